//! All decisions of a running member about its founding, without I/O.

use crate::founding::agreement::Agreement;
use crate::founding::{FoundingBug, FoundingId, Record, Relation, Stage, Status};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use support::seeded_bugs::seeded_bug;

/// Time for which empty members wait for calls of a previous cluster. Its members call at least twice a second.
pub const LISTEN_TIME: Duration = Duration::from_millis(700);

/// Time after which the status of a member is forgotten.
const STATUS_LIFETIME: Duration = Duration::from_secs(5);

/// Time after which any member replaces a ballot that has not succeeded.
const BALLOT_TIMEOUT: Duration = Duration::from_secs(3);

/// Foreign foundings that a member remembers: more than can share its peer URLs.
const REFUSED_MAX: usize = 64;

/// The initial members that must take part in founding an empty cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Quorum {
    /// More than half, as in etcd.
    Majority,
    /// All of them.
    All,
}

/// The applied state of this member.
#[derive(Clone, Debug, Default)]
pub struct View {
    /// All members, and whether each has published its client URLs.
    pub members: BTreeMap<u64, bool>,
    /// Peer URLs of the voters.
    pub voters: BTreeMap<u64, Vec<String>>,
    /// Revision of the store.
    pub revision: i64,
    /// Whether this member has had a quorum since its start.
    pub is_ready: bool,
}

/// The state machine of one member. After each call, the caller must make a changed [`Founder::record`] durable before it
/// sends the status or acts on the stage. Times count from the moment at which the member began to answer calls.
#[derive(Debug)]
pub struct Founder {
    own: Status,
    quorum: Quorum,
    random: u128,
    /// Latest status of each other member, with its time.
    peers: BTreeMap<u64, (Duration, Status)>,
    /// Foundings that do not accept this new member; `None` for those without an ID.
    refused: BTreeSet<Option<FoundingId>>,
    /// Time of the last change of the promised ballot.
    promised_at: Duration,
}

impl Founder {
    /// Creates the state machine. `random` must differ between all processes.
    pub fn new(record: Record, view: View, quorum: Quorum, random: u128) -> Founder {
        let mut founder = Founder {
            own: Status::of_record(record),
            quorum,
            random,
            peers: BTreeMap::new(),
            refused: BTreeSet::new(),
            promised_at: Duration::ZERO,
        };
        if founder.own.record.stage == Stage::New {
            founder.own.record.revision = view.revision;
        }
        founder.set_view(view);
        founder
    }

    /// Returns the state that must be durable.
    pub fn record(&self) -> &Record {
        &self.own.record
    }

    /// Returns the message for other members.
    pub fn status(&self) -> &Status {
        &self.own
    }

    /// Takes note of the applied state.
    pub(crate) fn set_view(&mut self, view: View) {
        self.own.members = view.members;
        self.own.is_ready = view.is_ready;
        self.own.record.has_history |= view.is_ready;
        self.own.record.voters = view.voters;
    }

    /// Lets time pass, and begins a ballot if one is due.
    pub fn tick(&mut self, now: Duration) {
        self.peers.retain(|_, (at, _)| now < *at + STATUS_LIFETIME);
        let before = self.own.record.clone();
        self.agree(now, true);
        self.check_invariants(&before);
    }

    /// Handles the status that another member has sent.
    pub fn on_status(&mut self, peer: Status, now: Duration) {
        let member = peer.record.member;
        if peer.record.cluster != self.own.record.cluster || member == self.own.record.member {
            return;
        }
        let before = self.own.record.clone();
        match self.own.relation(&peer) {
            Relation::Same => self.follow(&peer.record),
            Relation::Foreign => self.note_foreign(&peer.record),
            Relation::Unknown => {}
        }
        if self.own.members.contains_key(&member) {
            self.peers.insert(member, (now, peer));
        }
        self.agree(now, false);
        self.check_invariants(&before);
    }

    /// Checks the promises on which other members rely. Breaking one could give two histories the same ID.
    fn check_invariants(&self, before: &Record) {
        let record = &self.own.record;
        assert!(
            before.stage.id().is_none() || record.stage == before.stage,
            "a founding ID never changes"
        );
        assert!(
            record.stage != Stage::New || before.stage == Stage::New,
            "a member is never new again"
        );
        assert!(
            record.promised >= before.promised,
            "a promise is never taken back"
        );
        let mut known = before.directories.iter().filter(|_| before.stage.id().is_some());
        assert!(
            known.all(|(member, number)| record.directories.get(member) == Some(number)),
            "a recorded directory never changes"
        );
    }

    /// Handles a member whose lineage or cluster ID shows another history, whatever its status says.
    pub(crate) fn on_foreign(&mut self, peer: &Record) {
        self.peers.remove(&peer.member);
        self.note_foreign(peer);
    }

    fn note_foreign(&mut self, peer: &Record) {
        if self.own.record.stage == Stage::New && !peer.is_empty() {
            self.own.has_heard = true;
            if self.refused.len() < REFUSED_MAX {
                self.refused.insert(peer.stage.id());
            }
        }
    }

    /// Handles a call from a member of this cluster that takes part in raft.
    pub fn on_call(&mut self, member: u64) {
        // The status of an initial member shows more. Any other member was added by a cluster that has run before.
        if self.own.record.stage == Stage::New && !self.own.members.contains_key(&member) {
            self.own.has_heard = true;
        }
    }

    /// Forgets that members with data have called.
    pub(crate) fn forget_calls(&mut self) {
        self.own.has_heard = false;
    }

    /// Returns whether this member is empty, and founds no cluster because there may be one.
    #[seeded_bug(FoundingBug::OldClusterIgnored, return false)]
    pub(crate) fn is_held_back(&self) -> bool {
        let objects = |peer: &Status| peer.has_heard || peer.record.stage != Stage::New;
        self.own.record.is_empty()
            && (self.own.has_heard || self.peers.values().any(|(_, peer)| objects(peer)))
    }

    /// Returns the initial members that an empty cluster needs, and that have not responded.
    pub(crate) fn missing(&self) -> impl Iterator<Item = u64> {
        let waits = self.quorum == Quorum::All && self.own.record.is_empty() && !self.is_held_back();
        let members = self.own.members.keys().copied();
        members.filter(move |member| {
            waits && *member != self.own.record.member && !self.peers.contains_key(member)
        })
    }

    /// Learns from a member with the same history.
    fn follow(&mut self, peer: &Record) {
        let own = &mut self.own.record;
        match (own.stage, peer.stage) {
            (Stage::Identified(_), _) => own.add_directory(peer.member, peer.directory),
            // The peer records this directory first, so that it recognizes the loss of it.
            (_, Stage::Identified(id))
                if peer.directories.contains_key(&own.member) && !self.refused.contains(&Some(id)) =>
            {
                own.stage = peer.stage;
                own.revision = peer.revision;
                own.add_directory(peer.member, peer.directory);
            }
            (Stage::New, Stage::Unidentified) if self.refused.is_empty() => own.stage = peer.stage,
            _ => {}
        }
        if own.stage == peer.stage {
            for (member, directory) in &peer.directories {
                own.add_directory(*member, *directory);
            }
        }
        self.own.has_heard &= own.stage == Stage::New;
    }

    fn agree(&mut self, now: Duration, may_begin: bool) {
        let own = &self.own;
        // A member that is ready has applied the current members.
        let takes_part = |status: &Status| match status.record.stage {
            Stage::New => true,
            Stage::Unidentified => status.is_ready,
            Stage::Identified(_) => false,
        };
        if !takes_part(own) || !own.members.contains_key(&own.record.member) || self.is_held_back() {
            return;
        }
        let partners = self.peers.values().map(|(_, peer)| peer).filter(|peer| {
            peer.record.stage == own.record.stage
                && takes_part(peer)
                && own.members.contains_key(&peer.record.member)
                && own.relation(peer) == Relation::Same
        });
        let needs_all =
            own.record.stage == Stage::Unidentified || (self.quorum == Quorum::All && own.record.is_empty());
        let agreement = Agreement {
            partners: partners.map(|peer| &peer.record).collect(),
            quorum: match needs_all {
                true => own.members.len(),
                false => own.members.len() / 2 + 1,
            },
            random: self.random,
        };
        let has_listened = now >= LISTEN_TIME || !own.record.is_empty() || own.members.len() == 1;
        let record = &mut self.own.record;
        let before = record.promised;
        // The lowest member begins, so that ballots seldom compete.
        let is_first = before.round == 0
            && agreement
                .partners
                .iter()
                .all(|partner| partner.member > record.member);
        let is_due = is_first || now >= self.promised_at + BALLOT_TIMEOUT;
        if may_begin && has_listened && is_due && agreement.partners.len() + 1 >= agreement.quorum {
            agreement.begin_ballot(record);
        }
        agreement.advance(record);
        if record.promised != before {
            self.promised_at = now;
        }
        self.own.has_heard &= record.stage == Stage::New;
    }
}
