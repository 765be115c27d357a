//! Lets a follower commit an entry without waiting for the leader's commit index, which saves a round trip.
//!
//! A *partner* is a follower that is a quorum together with the leader. After its own sync, the leader sends each partner
//! its durable index: a *grant*. Once the partner has synced an entry of that term up to the grant, the entry is durable on
//! a quorum, which is Raft's own rule for a commit. Only the leader decides who is a partner, for each grant.
//!
//! A partner can thus be ahead of the leader's commit index, but never of the highest grant. Reads use that instead.
//!
//! A grant is an append without entries, so a member that does not know the flag takes no harm from it. Grants are optional,
//! and live in memory for one term.
//!
//! The leader grants nothing in these cases:
//!
//! - A membership change is pending. A follower that applied its own removal early could exit before the leader had
//!   received its acknowledgment.
//! - Entries are queueing on the network, because reads would have to wait behind them.
//! - The grant would save less time than it costs (`round_trips`).
//!
//! Without a grant, the leader announces each commit, unless nobody waits for it (`commit_notices`).

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use raft::eraftpb::{Message, MessageType};
use raft::{Progress, ProgressState};
use support::seeded_bugs::seeded_bug;
use wal::Entry;

use super::round_trips::RoundTrips;
use crate::consensus::raft_node::RaftNode;
use crate::{DelayBug, RoundTripBug};

/// Flag in the `reject_hint` of an append: its `index` is a grant.
const IS_GRANT: u64 = 1 << 1;

/// Reads wait for granted entries, so nothing is granted while entries queue up. That shows in commits that take this much
/// longer than two round trips.
const QUEUE_TIME_MAX: Duration = Duration::from_millis(50);

/// Limit for uncommitted bytes, which notices a burst before its first commit. They take 42 ms at 100 Mbit/s.
const QUEUE_BYTES_MAX: u64 = 512 << 10;

/// Measures the time from the leader's sync of an entry to its commit, for one entry at a time.
#[derive(Default)]
struct CommitTimer {
    index: u64,
    started: Option<Duration>,
    last: Duration,
}

impl CommitTimer {
    /// Returns the last measurement, or the running one if it is longer.
    fn update(&mut self, raft: &RaftNode, now: Duration) -> Duration {
        let running = self.started.map(|started| now.saturating_sub(started));
        if self.index <= raft.committed() {
            self.last = running.unwrap_or(self.last);
            self.index = raft.persisted();
            self.started = (self.index > raft.committed()).then_some(now);
        }
        self.last.max(running.unwrap_or_default())
    }
}

/// Sent and received grants are apart. A leader that steps down within its term would otherwise count its own disk twice.
#[derive(Default)]
pub(crate) struct Grants {
    /// The state machine's test for entries that may be granted.
    pub(crate) is_allowed: Option<fn(&Entry) -> bool>,
    /// Last entry up to which all uncommitted ones have passed it in this term.
    allowed: u64,
    /// The highest grant for each follower in this term as leader.
    sent: BTreeMap<u64, u64>,
    /// The highest of them. It never falls within the term: a follower that restarts forgets what it has committed.
    highest_sent: u64,
    /// The highest of them that the caller was told.
    reported: u64,
    /// Term and index of the highest grant received.
    received: (u64, u64),
    commit_timer: CommitTimer,
}

impl Grants {
    pub(crate) fn role_changed(&mut self) {
        *self = Self {
            is_allowed: self.is_allowed,
            received: self.received,
            ..Self::default()
        };
    }

    pub(crate) fn highest_sent(&self) -> u64 {
        self.highest_sent
    }

    /// Returns an index that no member has committed beyond, as long as this leader has no successor.
    #[seeded_bug(RoundTripBug::ReadAtCommitIndex, return raft.committed())]
    pub(crate) fn read_index(&self, raft: &RaftNode) -> u64 {
        raft.committed().max(self.highest_sent)
    }

    /// Returns the uncommitted entries that were granted since the last call.
    pub(crate) fn take_granted(&mut self, raft: &RaftNode) -> RangeInclusive<u64> {
        let reported = std::mem::replace(&mut self.reported, self.highest_sent);
        reported.max(raft.committed()) + 1..=self.highest_sent
    }

    /// Sends the grants that are due, or commits what a grant allows.
    #[seeded_bug(RoundTripBug::CommitBeforeOwnSync, index.min(..) => index)]
    #[seeded_bug(RoundTripBug::GrantWithoutLimit, raft.commit_in_term(..) => raft.commit_in_term(raft.persisted()))]
    pub(crate) fn advance(&mut self, raft: &mut RaftNode, round_trips: &RoundTrips) {
        let (term, index) = self.received;
        if raft.is_leader() {
            self.send(raft, round_trips);
        } else if term == raft.term() && index > raft.committed() {
            raft.commit_in_term(index.min(raft.persisted()));
        }
    }

    #[seeded_bug(RoundTripBug::GrantBeforeSync, raft.persisted() => raft.log().last())]
    #[seeded_bug(RoundTripBug::GrantWithoutQuorum, raft.is_partner(to) => true)]
    #[seeded_bug(DelayBug::GrantsOnFullLink, is_queued => false)]
    fn send(&mut self, raft: &mut RaftNode, round_trips: &RoundTrips) {
        let durable = raft.persisted();
        let commit_time = self.commit_timer.update(raft, round_trips.now);
        // A follower that applied its own removal early could exit before the leader has its acknowledgement. And after its
        // first commit of the term a follower sends reads, which the leader drops until its own.
        if durable <= raft.committed() || raft.has_pending_change() || !raft.has_committed_in_term() {
            return;
        }
        for to in round_trips.gaining_from_grants() {
            let Some(peer) = raft.peer(to).filter(|it| it.state == ProgressState::Replicate) else {
                continue;
            };
            let is_queued = commit_time > 2 * round_trips.to_follower(to) + QUEUE_TIME_MAX
                || raft.log().bytes(raft.committed(), durable) > QUEUE_BYTES_MAX;
            if is_queued {
                continue;
            }
            let index = self.allowed_up_to(raft, durable).min(peer.next_idx - 1);
            if index > raft.committed().max(self.sent_to(to)) && raft.is_partner(to) {
                self.sent.insert(to, index);
                self.highest_sent = self.highest_sent.max(index);
                let grant = Message {
                    msg_type: MessageType::MsgAppend,
                    from: raft.id(),
                    to,
                    term: raft.term(),
                    log_term: raft.term(),
                    index,
                    reject_hint: IS_GRANT,
                    ..Message::default()
                };
                raft.outbox().push(grant);
            }
        }
    }

    /// Returns the index before the first uncommitted entry that may not be granted, and at most `end`.
    #[seeded_bug(RoundTripBug::EveryEntryGranted, return end)]
    fn allowed_up_to(&mut self, raft: &RaftNode, end: u64) -> u64 {
        self.allowed = self.allowed.max(raft.committed());
        while self.allowed < end
            && let Some((is_allowed, entry)) = self.is_allowed.zip(raft.log().get(self.allowed + 1))
            && is_allowed(entry)
        {
            self.allowed += 1;
        }
        self.allowed
    }

    fn sent_to(&self, id: u64) -> u64 {
        self.sent.get(&id).copied().unwrap_or(0)
    }

    /// Returns whether a message only announces a commit that its receiver has already made by itself. If the grant was
    /// lost, the next heartbeat has the commit index.
    pub(crate) fn is_redundant(&self, raft: &RaftNode, message: &Message) -> bool {
        let has_all =
            |peer: &Progress| peer.state == ProgressState::Replicate && peer.matched >= message.index;
        (1..=self.sent_to(message.to)).contains(&message.commit)
            && message.get_msg_type() == MessageType::MsgAppend
            && message.entries.is_empty()
            && raft.peer(message.to).is_some_and(has_all)
    }

    /// Returns whether an append is a grant. It needs no response.
    pub(crate) fn is_grant(append: &Message) -> bool {
        append.reject_hint & IS_GRANT != 0 && append.entries.is_empty()
    }

    pub(crate) fn receive(&mut self, raft: &RaftNode, grant: &Message) {
        if grant.term == raft.term() {
            self.accept(raft, grant.index);
        }
    }

    /// Records a grant from the leader of the current term, unless the entries were lost on their way.
    pub(crate) fn accept(&mut self, raft: &RaftNode, index: u64) {
        if raft.has_entry(index, raft.term()) {
            self.received = self.received.max((raft.term(), index));
        }
    }
}
