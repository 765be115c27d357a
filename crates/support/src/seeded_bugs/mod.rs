//! Bugs that the simulator can activate, to prove that it detects them. Most are modelled on bugs that etcd once had.
//!
//! The body of a function contains only correct code. An attribute above it states how a bug changes that code:
//!
//! ```
//! use support::seeded_bugs::{SeededBug, seeded_bug};
//!
//! #[seeded_bug(SeededBug::FsyncSkipped, syncs.push(..) => ())]
//! #[seeded_bug(SeededBug::AppliedIndexLate, index + 1 => _ - 1)]
//! #[seeded_bug(SeededBug::ClientRetries, return 0)]
//! fn append(index: u64, syncs: &mut Vec<u64>) -> u64 {
//!     syncs.push(index);
//!     index + 1
//! }
//!
//! assert_eq!(append(7, &mut Vec::new()), 8);
//! ```
//!
//! | form | with the bug |
//! | --- | --- |
//! | `BUG, CORRECT => WRONG` | the expression `WRONG` runs in place of `CORRECT` |
//! | `BUG, WRONG` | `WRONG` runs at the start of the function |
//!
//! `CORRECT` must match exactly one whole expression outside of macro calls, or the function does not compile. In it, `(..)`
//! and `{..}` match any content. In `WRONG`, `_` stands for the matched expression. If one expression contains that of
//! another attribute, its attribute comes first.
//!
//! The feature `seeded-bugs` is enabled only by the simulator. Without it, the compiler removes the bugs.
//!
//! A crate with a model of its own lists its bugs with [`declare!`], and checks the model with [`test_detection!`].

#[cfg(all(feature = "seeded-bugs", not(debug_assertions)))]
compile_error!(
    "seeded bugs are for the simulator: the feature `support/seeded-bugs` must be off in release builds"
);

pub mod local;

#[cfg(feature = "seeded-bugs")]
use std::cell::Cell;

#[doc(inline)]
pub use crate::{declare, ignored_unless_on, test_detection};
pub use seeded_bugs_macro::seeded_bug;

macro_rules! bugs {
    ($($name:ident $like:literal $what:literal;)*) => {
        /// Bug that the simulator must detect.
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        pub enum SeededBug {
            $(#[doc = $what] $name,)*
        }

        impl SeededBug {
            /// All seeded bugs.
            pub const ALL: &[SeededBug] = &[$(SeededBug::$name,)*];

            /// Returns a description of the wrong behaviour.
            pub fn description(self) -> &'static str {
                match self { $(SeededBug::$name => $what,)* }
            }

            /// Returns the etcd issue, or the rule, that the bug is modelled on.
            pub fn modelled_on(self) -> &'static str {
                match self { $(SeededBug::$name => $like,)* }
            }

            /// Returns the bug with this name.
            pub fn named(name: &str) -> Option<SeededBug> {
                SeededBug::ALL.iter().copied().find(|bug| format!("{bug:?}") == name)
            }
        }
    };
}

bugs! {
    FsyncSkipped "etcd#14370" "writes are acknowledged before they are durable";
    VoteNotPersisted "Raft 5.2" "term and vote are not written to the log";
    SyncErrorIgnored "fsyncgate" "a failed sync counts as successful";
    CorruptionTruncated "etcd#14143" "corruption in the middle of the log is truncated like a torn write";
    LogReleasedEarly "only durable entries may be released" "the log is released up to the applied index, not up to the durable one";
    AppliedIndexLate "etcd#13766" "the applied index is written one batch late";
    SnapshotWithoutLeases "etcd#13933" "a snapshot lacks the leases";
    ReadWithoutBarrier "etcd#7331" "linearizable reads do not contact a quorum";
    ReadContextReused "etcd#20418" "a retried ReadIndex request reuses its context";
    ProposalTwice "etcd#8335" "a forwarded proposal is delivered twice";
    ClientRetries "etcd#8335" "a client retries a write with an unknown outcome";
    RevokeByFollower "etcd#16822" "a deposed leader continues to revoke leases";
    RevokeForwarded "etcd#15247" "lease revocations of a deposed leader are forwarded to its successor";
    RenewedWithoutLeadership "etcd#20615" "a member renews leases without confirming its leadership";
    WatchSkipsRevision "etcd#17529" "a watcher misses the next revision after it has caught up";
    ProgressBeforeEvents "etcd#15220" "unsynced watchers receive progress notifications";
    WatchNotRestored "etcd#15271" "watchers are not notified of an installed snapshot";
    CompactionDropsTombstone "etcd#18089" "the tombstone at the compacted revision is removed";
    AuthNotRestored "etcd#14571" "users and roles are not reloaded from an installed snapshot";
    AuthWithoutAppliedIndex "etcd#11651" "changes to users and roles do not advance the durable applied index";
    OldTokenAccepted "etcd, auth revisions" "a token with an old auth revision is accepted";
    SentBeforeDurable "Raft 5.2" "votes and append responses are sent before they are durable";
    CompactionDropsReadable "etcd#17780" "compaction removes a readable version";
    LogReleasedAfterSnapshot "a follower must catch up" "the log is released as soon as a snapshot has been sent";
    RepeatedAtElection "exactly once" "proposals are repeated when a term begins, before their fate is known";
    RepeatedAfterSnapshot "exactly once" "proposals are repeated although a snapshot may contain them";
    ResentProposalAppended "exactly once" "a leader appends a proposal again that a follower has resent";
    ProposalOfOldTerm "exactly once" "a leader appends a proposal that was bound to an earlier term";
    ProposalGapAccepted "exactly once" "a leader appends proposals although earlier ones of their sender are missing";
    ProposalNotResent "no request fails" "a proposal that was lost on its way to the leader is not sent again";
    SuspicionWithoutPreVote "Raft thesis 9.6" "a member that suspects its leader raises the term at once";
    PromotedWithoutGrace "leases never end early" "a new leader allows no time for renewals by its predecessor";
    LeaseEndKnownEarly "no renewal after the end" "a revocation is confirmed while an earlier leader may still renew the lease";
    SlowLeaderStays "a slow leader hands over" "a leader with slow syncs or applies keeps leading";
    StalledStoreLeads "a slow leader hands over" "a leader whose store has stalled keeps leading";
    HandoverToSlowMember "no flapping" "a slow leader hands over to a member that is as slow";
    PriorityOfSlowMember "no flapping" "leadership returns to a slow member because of its priority";
    PriorityOverridesOperator "no flapping" "a leader that an operator has chosen hands over because of its priority";
    StalledFollowerServes "clients leave a stalled member" "a follower whose disk has stalled does not report that it lags";
    LeaderWaitsForOwnDisk "a quorum is enough" "a leader answers only after its own sync";
    AppliedBeforeCommit "Raft 5.3" "a leader applies entries that no quorum has";
    StoreAheadOfLog "a member must restart" "the store gets the writes of entries that the own log does not have";
    CheckpointWithoutHeldWrites "a snapshot is complete" "a checkpoint is created while writes wait for the log";
    LostChangeWaits "no wait for a timeout" "a membership change that is lost with its leader is not reported";
}

#[cfg(feature = "seeded-bugs")]
thread_local! {
    /// One per thread, because each simulation runs in its own thread.
    static SWITCHED_ON: Cell<Option<SeededBug>> = const { Cell::new(None) };
}

/// Activates a bug in this thread, or deactivates all.
#[cfg(feature = "seeded-bugs")]
pub fn switch_on(bug: Option<SeededBug>) {
    SWITCHED_ON.set(bug);
}

impl SeededBug {
    /// Returns whether the bug is active in this thread.
    #[cfg(feature = "seeded-bugs")]
    pub fn is_on(self) -> bool {
        SWITCHED_ON.get() == Some(self)
    }

    /// Returns false: seeded bugs are not compiled into this build.
    #[cfg(not(feature = "seeded-bugs"))]
    #[inline(always)]
    pub const fn is_on(self) -> bool {
        false
    }
}

#[cfg(all(test, feature = "seeded-bugs"))]
mod tests {
    use super::*;

    #[seeded_bug(SeededBug::FsyncSkipped, syncs.push(..) => ())]
    #[seeded_bug(SeededBug::AppliedIndexLate, 2 * (index + 1) => _ - 1)]
    #[seeded_bug(SeededBug::ProposalTwice, index + 1 => index + 2)]
    #[seeded_bug(SeededBug::ClientRetries, return 0)]
    fn append(index: u64, syncs: &mut Vec<u64>) -> u64 {
        syncs.push(index);
        2 * (index + 1)
    }

    #[test]
    fn each_attribute_changes_only_its_own_expression() {
        let run = |bug| {
            switch_on(bug);
            let mut syncs = Vec::new();
            (append(7, &mut syncs), syncs.len())
        };
        assert_eq!(run(None), (16, 1));
        assert_eq!(run(Some(SeededBug::FsyncSkipped)), (16, 0));
        assert_eq!(run(Some(SeededBug::AppliedIndexLate)), (15, 1));
        assert_eq!(run(Some(SeededBug::ProposalTwice)), (18, 1));
        assert_eq!(run(Some(SeededBug::ClientRetries)), (0, 0));
    }
}
