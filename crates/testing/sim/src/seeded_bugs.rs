//! Looks for each seeded bug in the ordinary runs, whose settings depend on the seed alone.

use crate::host::journal::Loss;
use crate::plot::{Damage, Part, Plot, Scenario, Stress};
use crate::run::{Failure, crash_after_each_step, plot_of, run_seed};
use std::ops::Range;
use support::seeded_bugs::SeededBug;

/// Between members of this version, other rules hide these. The tests of their own crates find them.
const HIDDEN: [&str; 5] = [
    "IdNotCompared",
    "OldClusterIgnored",
    "RevisionNotCompared",
    "IgnoresOtherData",
    "ReplacesOtherLog",
];

/// A bug that the simulator must find.
#[derive(Clone, Copy, Debug)]
pub enum Bug {
    /// One of the module `support::seeded_bugs`.
    Shared(SeededBug),
    /// One that a crate declares itself, by its path.
    Local(&'static str),
}

/// Returns the plot that is likely to show a bug, or those of an enum. To save time, the search skips the other seeds.
fn likely_plot(name: &str) -> Option<Plot> {
    let action = |name| Plot::Operator(Some(name));
    Some(match name {
        "VoteNotPersisted" | "SentBeforeDurable" => Plot::Stress(Stress::Votes),
        "AuthNotRestored" | "AuthWithoutAppliedIndex" | "OldTokenAccepted" => Plot::Stress(Stress::Users),
        "AttemptBug" => Plot::Stress(Stress::LockRetries),
        "CredentialsBug" => Plot::Stress(Stress::Users),
        "CorruptionTruncated" => Plot::Stress(Stress::FlippedBits),
        "WatchNotRestored" | "LogReleasedAfterSnapshot" => Plot::Stress(Stress::LaggingWatches),
        "SnapshotWithoutLeases" | "LogReleasedEarly" => Plot::Stress(Stress::Snapshots),
        "CompactionDropsTombstone" | "ProgressBeforeEvents" => Plot::Stress(Stress::Compactions),
        "HistoryGapBug" | "WatchBug" => Plot::Stress(Stress::Compactions),
        "CheckpointWithoutHeldWrites" => Plot::Stress(Stress::SlowSnapshots),
        "RevokeForwarded" => Plot::Stress(Stress::PausedExpiry),
        "RevokeByFollower" | "RenewedWithoutLeadership" => Plot::Stress(Stress::PausedRenewals),
        "PromotedWithoutGrace" | "LeaseEndKnownEarly" => Plot::Stress(Stress::SuspectedLeases),
        "ReadContextReused" => Plot::Stress(Stress::LateReads),
        "ProposalTwice" => Plot::Stress(Stress::Duplicates),
        "RepeatedAtElection" | "RepeatedAfterSnapshot" | "ResentProposalAppended" | "ProposalGapAccepted" => {
            Plot::Stress(Stress::LostProposals)
        }
        "ProposalOfOldTerm" => Plot::Stress(Stress::LateProposals),
        "ProposalNotResent" => Plot::Stress(Stress::Resets),
        "SuspicionWithoutPreVote" => Plot::Stress(Stress::Suspicion),
        "GrantBeforeSync"
        | "GrantWithoutLimit"
        | "ReadAtCommitIndex"
        | "LaterRoundsConfirmed"
        | "ReadSkipsGrants" => Plot::Stress(Stress::Grants(3)),
        "GrantWithoutQuorum" => Plot::Stress(Stress::Grants(5)),
        "SlowLeaderStays" => Plot::Scenario(Scenario::SlowLeader(Part::Log)),
        "NeedlessDetour" => Plot::Scenario(Scenario::SlowLeaderAmongOlder),
        "StalledStoreLeads" => Plot::Scenario(Scenario::StalledLeader(Part::Store)),
        "HandoverToSlowMember" => Plot::Scenario(Scenario::AllSlow(Part::Log)),
        "PriorityOfSlowMember" | "PriorityOverridesOperator" => Plot::Scenario(Scenario::Priority),
        "StalledFollowerServes" => Plot::Scenario(Scenario::StalledFollower(Part::Store)),
        "LeaderWaitsForOwnDisk" | "StoreAheadOfLog" => Plot::Scenario(Scenario::PowerFailureAheadOfLog),
        "LostChangeWaits" => Plot::Scenario(Scenario::ChangeLostWithLeader),
        "CommitBeforeOwnSync" | "ReadIndexCommitted" | "ResponseBeforeCommit" => {
            Plot::Scenario(Scenario::GrantsToStalledFollowers)
        }
        "EarlierRoundConfirms" | "ResponseWithoutQuorum" | "TermResponseOfLaterTerm" | "ConditionIgnored" => {
            Plot::Scenario(Scenario::DeposedLeaderWithFollower)
        }
        "EveryEntryGranted" => Plot::Scenario(Scenario::OneRoundTrip(3)),
        "RenewalAtCommitIndex" => Plot::Scenario(Scenario::RevocationAheadOfLeader),
        "ReceiptAcknowledges" | "RenewalWaitsForCommit" => Plot::Scenario(Scenario::RenewalsWithoutCommits),
        "ReceiptIgnored" | "HeldWritesSkipped" => Plot::Scenario(Scenario::BusyLeaderWithoutLog),
        "HandoverWithoutVotes" => Plot::Scenario(Scenario::MostLogsHang),
        "LateResponseIgnored" | "GrantWakesNoJob" => Plot::Scenario(Scenario::SlowLinks),
        "GrantsOnFullLink" | "NothingOvertakes" => Plot::Scenario(Scenario::NarrowLinks),
        "LeaderStaysBehind" => Plot::Scenario(Scenario::LeaderAfterFollower),
        "ReadBeforeFirstCommit" => Plot::Scenario(Scenario::ReadsAfterTransfer),
        "ChangeGivenUpEarly" => Plot::Scenario(Scenario::LeaderRemovedByFollower),
        "RenewalWaitsForStore" => Plot::Scenario(Scenario::RenewalsBesideStalledStores),
        "GuestBug" => Plot::Scenario(Scenario::SmallQuotas),
        "SiteBug" | "LearnerBug" => Plot::Scenario(Scenario::CutOffReplica),
        "SilentWatch" => Plot::Scenario(Scenario::MuteReplica),
        "DemotedMemberRefuses" | "SwitchIgnoresLag" => Plot::Scenario(Scenario::Switch),
        "IntegrityBug" => Plot::Damage(Damage::Random),
        "LogLossBug" | "ShortLogBug" | "ConsentBug" | "LossAcceptedUnasked" => Plot::Damage(Damage::Copies),
        "VoteWithLostTail" => Plot::Damage(Damage::CutLog),
        "RepairsTogether" => Plot::Damage(Damage::TwoDamaged),
        "HangingMemberCounts" => Plot::Damage(Damage::HangingDisk),
        "HeldWritesMissing" => Plot::Damage(Damage::SlowSource),
        "RevisionNotRaised" | "StrandedReplicaWaits" | "PromotionBug" => action("lose the first site"),
        "LogNotHeld" | "LogNotCompared" => action("force a promotion"),
        "ReplicaIsReplaced" => action("lose a replica and a voter"),
        "FlagsAreMembership" | "UsedIdReused" => action("wipe"),
        "CutLogLooksRestored" | "CutLogLooksAlone" | "NoNewEntry" | "CauseBug" => action("damage a log"),
        "OldForceFlagPreventsRepair" => action("damage a forced member"),
        "RestoreTrustsFlags" | "StagingBug" => action("lose all disks"),
        "ChoiceKeepsRevision" => action("keep the old side"),
        "RestoreKeepsRevision" => action("restore"),
        "ForceKeepsRevision" => action("force"),
        "RestoreIgnoresOriginal" => action("try a restore"),
        "OneWitnessSuffices" => action("lose a member that only some have met"),
        "LineageNotCompared" | "LineageBug" => action("roll back the majority"),
        "UsurperContinues" | "RestoreAlwaysWins" => action("begin beside a quorum"),
        "ForcedOutMembersContinue" | "RestoreReplacesNothing" => action("replace a lost cluster"),
        "YieldForgotten" | "SiblingsContinue" | "ForcedClusterKeepsId" => action("force after an outage"),
        "AddedAddressYields" => action("add an unrelated cluster"),
        "GrownClusterYields" => action("roll back the first member"),
        "HistoryBug" => action("restore and undo"),
        "AuthorityBug" => action("reuse a machine"),
        "UnwatchedAddressUnused" => action("lose a member behind a partition"),
        "MinorityStops" => action("return after a new founding"),
        "DirectoryNotCompared" => action("wipe while others are down"),
        "ReadyBug" => action("kill a slow founder"),
        "AcceptedIdDropped" => action("heal"),
        "IdOutlivesFounder" => action("interrupt a founding"),
        "RepairBug" => action("damage a store"),
        "EngineBug" | "LinkBug" => action("change the engine"),
        "DataDirBug" | "WalBug" => action("go back to etcd and forth"),
        "EtcdFramesTruncated" => action("start etcd after an earlier version"),
        "DigestOutlivesStore" => action("start without the volume"),
        _ => return None,
    })
}

impl Bug {
    /// Returns all of them.
    pub fn all() -> Vec<Bug> {
        let mut paths = vec![
            state_machine::lineage::LineageBug::IndexMeansSameHistory.path(),
            backup::HistoryBug::LastStartedIsCurrent.path(),
            mvcc::HistoryGapBug::ReplacedPutOverlooked.path(),
            watch::WatchBug::ConfirmedEarly.path(),
        ];
        macro_rules! add {
            ($($bugs:ty)*) => { $(paths.extend(<$bugs>::ALL.iter().map(|bug| bug.path()));)* };
        }
        add!(wal::WalBug node::GuestBug node::IntegrityBug node::OverlapBug node::ReadyBug node::SiteBug);
        add!(node::CredentialsBug node::StopBug node::WakeupBug raft_engine::HandoverBug startup::YieldBug);
        add!(raft_engine::DelayBug raft_engine::EngineBug raft_engine::LearnerBug);
        add!(lease::lock::AttemptBug raft_engine::LogLossBug raft_engine::RoundTripBug);
        add!(startup::AuthorityBug startup::CauseBug startup::LinkBug startup::PromotionBug startup::StartBug);
        add!(startup::data_dir::DataDirBug startup::data_dir::StagingBug startup::engines::EngineBug);
        add!(startup::founding::FoundingBug startup::repair::RepairBug startup::repair::ShortLogBug);
        add!(node::RecoveryBug startup::data_dir::ConsentBug);
        paths.retain(|path| !HIDDEN.iter().any(|name| path.ends_with(name)));
        let shared = SeededBug::ALL.iter().copied().map(Bug::Shared);
        shared.chain(paths.into_iter().map(Bug::Local)).collect()
    }

    /// Returns its name.
    pub fn name(self) -> String {
        match self {
            Bug::Shared(bug) => format!("{bug:?}"),
            Bug::Local(path) => path.to_owned(),
        }
    }

    fn plot(self) -> Plot {
        self.name()
            .rsplit("::")
            .find_map(likely_plot)
            .unwrap_or(Plot::Faults)
    }

    fn with<T>(self, run: impl Fn() -> Option<T>) -> Option<T> {
        let mut found = None;
        match self {
            Bug::Shared(bug) => {
                support::seeded_bugs::switch_on(Some(bug));
                found = run();
                support::seeded_bugs::switch_on(None);
            }
            Bug::Local(path) => drop(support::seeded_bugs::local::undetected(
                [path].into_iter(),
                || {
                    found = run();
                    true
                },
            )),
        }
        found
    }

    /// Returns whether the ordinary run of a seed fails with the bug. The caller must know that it passes without it.
    #[doc(hidden)]
    pub fn breaks(self, seed: u64) -> bool {
        self.with(|| run_seed(seed, None, false).err()).is_some()
    }

    /// Returns the first of these ordinary runs that fails with the bug, and passes without it.
    pub fn find(self, seeds: Range<u64>) -> Option<Box<Failure>> {
        let plot = self.plot();
        seeds.filter(|seed| plot_of(*seed) == plot).find_map(|seed| {
            let run = || run_seed(seed, None, false).err();
            self.with(run).filter(|_| run().is_none())
        })
    }

    /// Like [`find`](Self::find), with settings for this bug: its action with a crash after each step, or further runs of
    /// its plot.
    pub fn find_directed(self, seeds: Range<u64>) -> Option<Box<Failure>> {
        let loss = self.name().rsplit("::").find_map(|name| match name {
            "RenameNotSynced" | "ConvertedNameNotSynced" => Some(Loss::AllButLast),
            "OldStoreRemovedEarly" | "StoreNotDurable" | "OldSegmentsNotSynced" | "FileNotSynced" => {
                Some(Loss::All)
            }
            "LinkBug" | "StagingBug" => Some(Loss::All),
            _ => None,
        });
        let run = |seed| match loss {
            Some(loss) => crash_after_each_step(seed, self.plot(), |_| loss).err(),
            None => run_seed(seed, Some(self.plot().config(seed)), false).err(),
        };
        let seeds = seeds.take(loss.map_or(1000, |_| 24));
        let mut failures = seeds.filter_map(|seed| self.with(|| run(seed)));
        failures.find(|failure| run_seed(failure.seed, failure.config.clone(), false).is_ok())
    }
}
