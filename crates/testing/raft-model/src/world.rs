//! Bounds of one search.

use crate::bug::Bug;
use crate::configuration::{Change, Configuration, Id, Members};
use crate::log::{Index, Log, Term};

/// Situation that a search must reach, so that it does not pass because nothing happens.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Goal {
    EarlyCommit,
    EarlyCommitAfterElection,
    EarlyCommitAfterChange,
    EarlyCommitAfterSnapshot,
    ImmediateAnswer,
    OrdinaryAnswer,
    TermQuery,
    SnapshotInstalled,
    UnsyncedEntryLost,
    Renewal,
    RenewalHeldByGrant,
    VoterAdded,
    VoterRemoved,
    LeaderRemoved,
    LearnerAdded,
    LearnerPromoted,
    VoterDemoted,
    JointEntered,
    JointLeft,
}

/// Cluster and bounds of a search. All worlds share the same rules.
#[derive(Clone, Copy, Debug)]
pub struct World {
    /// Name by which the example `search` selects the world.
    pub name: &'static str,
    pub initial: Configuration,
    pub changes: &'static [Change],
    /// Number of leaders, including the first.
    pub terms: Term,
    /// Number of writes and revocations. Changes and the empty entries of new leaders are additional.
    pub writes: u8,
    /// Whether a sync is a step of its own. Otherwise every entry is durable at once.
    pub slow_syncs: bool,
    pub crashes: bool,
    pub snapshots: bool,
    pub reads: bool,
    pub revocations: bool,
    pub goals: &'static [Goal],
    /// A field instead of the switch of `support::seeded_bugs`, which does not reach the threads of the checker.
    pub bugs: &'static [Bug],
}

impl World {
    pub(crate) fn has(&self, bug: Bug) -> bool {
        !self.bugs.is_empty() && self.bugs.contains(&bug)
    }

    fn configurations(&self) -> impl Iterator<Item = Configuration> {
        let later = self.changes.iter().map(|change| change.to);
        [self.initial].into_iter().chain(later)
    }

    /// Returns the number of members that are in any configuration.
    pub(crate) fn size(&self) -> usize {
        let all = self.configurations().map(Configuration::members);
        all.fold(Members::default(), Members::union).count().into()
    }

    /// Returns the first member that has the same role as `id` in every configuration.
    pub(crate) fn class(&self, id: Id) -> u8 {
        let is_alike = |other: &Id| self.configurations().all(|it| it.role(*other) == it.role(id));
        (0..id).find(is_alike).unwrap_or(id) as u8
    }

    pub(crate) fn has_term_queries(&self) -> bool {
        self.configurations().any(|it| it.voters.count() >= 4)
    }

    /// Returns the change at `index`, if that entry is one.
    pub(crate) fn change(&self, log: Log, index: Index) -> Option<Change> {
        log.change(index).map(|change| self.changes[usize::from(change)])
    }

    /// Returns the configuration that the change at `index` makes, or the initial one for 0.
    pub(crate) fn configuration(&self, log: Log, index: Index) -> Configuration {
        self.change(log, index).map_or(self.initial, |change| change.to)
    }
}
