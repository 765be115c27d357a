//! State of the members and the network, and the record of commits that the properties check.

use crate::configuration::{Configuration, Id, Members};
use crate::log::{FIRST_TERM, Index, Log, Term};
use crate::world::World;
use std::hash::{Hash, Hasher};
use std::ops::{Deref, DerefMut, Range};

const MEMBERS_MAX: usize = 6;
const TERMS_MAX: usize = 4;

/// One value for each term.
#[derive(Clone, Copy, PartialEq, Default, Debug)]
pub(crate) struct PerTerm<T>([T; TERMS_MAX]);

impl<T> std::ops::Index<Term> for PerTerm<T> {
    type Output = T;

    fn index(&self, term: Term) -> &T {
        &self.0[usize::from(term - FIRST_TERM)]
    }
}

impl<T> std::ops::IndexMut<Term> for PerTerm<T> {
    fn index_mut(&mut self, term: Term) -> &mut T {
        &mut self.0[usize::from(term - FIRST_TERM)]
    }
}

/// Memory and disk of a member, and the messages that only concern this member.
#[derive(Clone, Copy, PartialEq, Default, Debug)]
pub(crate) struct Member {
    /// Members of one class are interchangeable.
    class: u8,
    pub term: Term,
    pub is_leader: bool,
    /// Includes the compacted entries, for the properties. The rules use [`Member::term_at`].
    pub log: Log,
    /// Log after a crash. It can still contain entries that `log` has replaced.
    pub disk: Log,
    pub snapshot: Index,
    pub disk_snapshot: Index,
    pub commit: Index,
    /// Index of the last applied configuration change, or 0.
    pub applied_change: Index,
    /// Highest grant that this leader has sent in its term.
    pub grant_sent: Index,
    /// Highest grant that the network holds for this member.
    pub grants: PerTerm<Index>,
    /// Highest acknowledgement that the network holds from this member.
    pub acknowledged: PerTerm<Index>,
}

impl Member {
    pub(crate) fn durable(&self) -> Index {
        self.log.matching(self.disk)
    }

    /// Returns the term of an entry, or 0 if it is compacted or missing.
    pub(crate) fn term_at(&self, index: Index) -> Term {
        if index < self.snapshot {
            0
        } else {
            self.log.term(index)
        }
    }

    pub(crate) fn configuration(&self, world: &World) -> Configuration {
        world.configuration(self.log, self.applied_change)
    }

    pub(crate) fn has_committed_in_term(&self) -> bool {
        self.term_at(self.commit) == self.term
    }

    pub(crate) fn has_pending_change(&self) -> bool {
        self.log.last_change() > self.applied_change
    }

    /// Returns all fields in a form that can be sorted. `roles` replaces the IDs in the rest of the state.
    fn key(&self, roles: u8) -> [u64; 4] {
        // The pattern lets the compiler find a field that is missing in the key.
        let Member {
            class,
            term,
            is_leader,
            log,
            disk,
            snapshot,
            disk_snapshot,
            commit,
            applied_change,
            grant_sent,
            grants,
            acknowledged,
        } = *self;
        let snapshots = snapshot << 4 | disk_snapshot;
        let small = [
            class,
            roles,
            term,
            is_leader.into(),
            snapshots,
            commit,
            applied_change,
            grant_sent,
        ];
        let word = |indexes: PerTerm<Index>| u64::from(u32::from_be_bytes(indexes.0));
        let messages = word(grants) << 32 | word(acknowledged);
        [u64::from_be_bytes(small), log.bits(), disk.bits(), messages]
    }
}

/// All members of a world, without an allocation.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) struct Cluster {
    members: [Member; MEMBERS_MAX],
    size: usize,
}

impl Deref for Cluster {
    type Target = [Member];

    fn deref(&self) -> &[Member] {
        &self.members[..self.size]
    }
}

impl DerefMut for Cluster {
    fn deref_mut(&mut self) -> &mut [Member] {
        &mut self.members[..self.size]
    }
}

/// Appends and snapshots of one term. The network can deliver any of them at any time, also after a crash of the leader.
#[derive(Clone, Copy, PartialEq, Default, Debug)]
pub(crate) struct Sent {
    /// Empty before the election, and when no member can receive these messages any more.
    pub leader: Members,
    pub log: Log,
    pub snapshot: Index,
    /// Members that were in the leader's configuration at any time.
    pub recipients: Members,
}

/// Means by which an answer proves that no later leader was elected before the read began.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) enum Proof {
    /// The leader and the reader are a quorum.
    Partner,
    /// A quorum has echoed a heartbeat.
    Heartbeats,
    /// The reader must have this number of term answers from the listed voters.
    TermAnswers(u8),
}

/// Progress of a read.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) enum Stage {
    /// The request is in the network.
    Requested,
    /// The leader waits for echoes, and for the commit of the read index.
    Confirming,
    /// The answer is in the network. The reader commits the index `commit`.
    Answered { proof: Proof, commit: Index },
}

/// The read that the properties observe.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) struct Read {
    pub reader: Id,
    /// Highest index that any member had committed when the read began. Hidden from the rules.
    pub must_see: Index,
    pub stage: Stage,
    /// Term in the request, and later that of the leader which has received it.
    pub term: Term,
    /// Read index, once a leader has chosen it.
    pub index: Index,
    /// Members whose echo or term answer can arrive.
    pub witnesses: Members,
    /// Voters that a conditional answer lists.
    pub listed: Members,
}

/// Violations that only the step which causes them can see.
#[derive(Clone, Copy, PartialEq, Default, Hash, Debug)]
pub(crate) struct Violations {
    pub different_commits: bool,
    pub incomplete_leader: bool,
    pub early_removal: bool,
}

/// State of a world.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct State {
    pub(crate) members: Cluster,
    pub(crate) sent: PerTerm<Sent>,
    /// Term of the latest leader.
    pub(crate) last_term: Term,
    pub(crate) writes: u8,
    pub(crate) read: Option<Read>,
    /// Entries that any member has ever committed.
    pub(crate) committed: Log,
    pub(crate) violations: Violations,
}

impl State {
    /// Returns a cluster whose first member leads, and has committed an entry of its term.
    pub(crate) fn new(world: &World) -> State {
        let mut members = Cluster {
            members: Default::default(),
            size: world.size(),
        };
        for (id, member) in members.iter_mut().enumerate() {
            (member.class, member.term, member.is_leader) = (world.class(id), FIRST_TERM, id == 0);
        }
        let mut sent = PerTerm::<Sent>::default();
        sent[FIRST_TERM].leader = Members::default().with(0);
        sent[FIRST_TERM].recipients = world.initial.members();
        State {
            members,
            sent,
            last_term: FIRST_TERM,
            writes: 0,
            read: None,
            committed: Log::default(),
            violations: Violations::default(),
        }
    }

    pub(crate) fn ids(&self) -> Range<Id> {
        0..self.members.size
    }

    pub(crate) fn select(&self, condition: impl Fn(Id, &Member) -> bool) -> Members {
        let mut selected = Members::default();
        for id in self.ids() {
            if condition(id, &self.members[id]) {
                selected = selected.with(id);
            }
        }
        selected
    }

    /// Returns the member that still leads in `term`.
    pub(crate) fn leader(&self, term: Term) -> Option<Id> {
        self.members.iter().position(|it| it.is_leader && it.term == term)
    }

    /// Returns whether `log` has the committed entries up to `index`.
    pub(crate) fn is_committed(&self, log: Log, index: Index) -> bool {
        log.matching(self.committed) >= index
    }

    /// Raises the commit index of a member, and records violations. Every rule commits through this function.
    pub(crate) fn commit(&mut self, world: &World, id: Id, index: Index) {
        let member = &mut self.members[id];
        member.commit = member.commit.max(index);
        let entries = member.log.prefix(index);
        if self.committed.starts_with(entries) {
            return;
        }
        if !entries.starts_with(self.committed) {
            self.violations.different_commits = true;
            return;
        }
        for later in member.term + 1..=self.last_term {
            self.violations.incomplete_leader |= !self.sent[later].log.starts_with(entries);
        }
        for new in self.committed.last_index() + 1..=index {
            let is_removal = world.change(entries, new).is_some_and(|it| it.removes_member());
            self.violations.early_removal |= is_removal && !member.is_leader;
        }
        self.committed = entries;
    }
}

/// The checker tells states apart only by their hash. States that differ only in the names of interchangeable members
/// have the same hash, so it visits one of them.
impl Hash for State {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        let mut keys = [[0; 4]; MEMBERS_MAX];
        for id in self.ids() {
            let mut roles = self.read.map_or(0, |read| {
                let bit = |set: Members| u8::from(set.contains(id));
                u8::from(read.reader == id) << 2 | bit(read.witnesses) << 1 | bit(read.listed)
            });
            for sent in &self.sent.0 {
                roles = roles << 1 | u8::from(sent.leader.contains(id));
            }
            keys[id] = self.members[id].key(roles);
        }
        let keys = &mut keys[self.ids()];
        keys.sort_unstable_by(|a, b| (a[0], a[1], a[2], a[3]).cmp(&(b[0], b[1], b[2], b[3])));
        u64::hash_slice(keys.as_flattened(), hasher);
        for term in FIRST_TERM..=self.last_term {
            // Recipients are whole classes, so they do not depend on names.
            let sent = &self.sent[term];
            hasher.write_u64(sent.log.bits());
            hasher.write_u16(u16::from_be_bytes([sent.snapshot, sent.recipients.0]));
        }
        let read = self.read.map_or([0; 6], |read| {
            let (stage, commit, needed) = match read.stage {
                Stage::Requested => (1, 0, 0),
                Stage::Confirming => (2, 0, 0),
                Stage::Answered { proof, commit } => match proof {
                    Proof::Partner => (3, commit, 0),
                    Proof::Heartbeats => (4, commit, 0),
                    Proof::TermAnswers(needed) => (5, commit, needed),
                },
            };
            [stage, commit, needed, read.must_see, read.term, read.index]
        });
        hasher.write(&read);
        (
            self.last_term,
            self.writes,
            self.committed.bits(),
            self.violations,
        )
            .hash(hasher);
    }
}
