//! Seeded bugs: activates each for a range of seeds until one of them detects it.

use crate::config::{FaultKinds, SimConfig};
use crate::parallel::{run_seeds, threads};
use crate::run::{Failure, run_seed};
use crate::scenario::{Part, Scenario};
use crate::world::time::{MILLI, SECOND};
use seeded_bugs::SeededBug;
use std::ops::{ControlFlow, Range};

/// Result of the search for one seeded bug.
#[derive(Clone, Debug)]
pub struct BugHuntResult {
    /// The bug.
    pub bug: SeededBug,
    /// Number of seeds run with it.
    pub tried: u64,
    /// Number of seeds that detected it.
    pub found: u64,
    /// First failure that also occurred without the bug: a real violation.
    pub failure_without_bug: Option<Box<Failure>>,
    /// First failure caused by the bug.
    pub first: Option<Box<Failure>>,
}

/// Returns the configuration of a seed, extended by the faults and load that the bug needs to show.
fn config_for_bug(bug: SeededBug, seed: u64) -> SimConfig {
    let config = SimConfig {
        faulty_member: None,
        priorities: false,
        ..SimConfig::of(seed)
    };
    match bug {
        SeededBug::SlowLeaderStays => Scenario::SlowLeader(Part::Log).config(seed),
        SeededBug::StalledStoreLeads => Scenario::StalledLeader(Part::Store).config(seed),
        SeededBug::HandoverToSlowMember => Scenario::AllSlow(Part::Log).config(seed),
        SeededBug::PriorityOfSlowMember | SeededBug::PriorityOverridesOperator => {
            Scenario::Priority.config(seed)
        }
        SeededBug::StalledFollowerServes => Scenario::StalledFollower(Part::Store).config(seed),
        SeededBug::LeaderWaitsForOwnDisk | SeededBug::StoreAheadOfLog => {
            Scenario::PowerFailureAheadOfLog.config(seed)
        }
        SeededBug::LostChangeWaits => Scenario::ChangeLostWithLeader.config(seed),
        // At most one of these changes the configuration.
        _ => [for_state_bug, for_lease_bug, for_request_bug]
            .iter()
            .fold(config, |config, extend| extend(bug, config)),
    }
}

/// Extends a configuration for a bug in the log, the store, snapshots or watches.
fn for_state_bug(bug: SeededBug, config: SimConfig) -> SimConfig {
    let three = config.members.max(3);
    match bug {
        SeededBug::VoteNotPersisted | SeededBug::SentBeforeDurable => SimConfig {
            members: three,
            faults: FaultKinds {
                kill: true,
                power: true,
                vote_crashes: true,
                partition: true,
                ..config.faults
            },
            ..config
        },
        SeededBug::AuthNotRestored | SeededBug::AuthWithoutAppliedIndex | SeededBug::OldTokenAccepted => {
            SimConfig {
                members: three,
                users: true,
                snapshot_count: 10,
                catch_up_entries: 5,
                flush_age: SECOND / 5,
                faults: FaultKinds {
                    kill: true,
                    partition: true,
                    ..config.faults
                },
                ..config
            }
        }
        SeededBug::CorruptionTruncated => SimConfig {
            members: three,
            segment_bytes: 64 << 10,
            faults: FaultKinds {
                flip: true,
                members: false,
                ..config.faults
            },
            ..config
        },
        // Members must lag behind while their processes, and so their watches, stay alive.
        SeededBug::WatchNotRestored | SeededBug::LogReleasedAfterSnapshot => SimConfig {
            members: three,
            clients: 6,
            think_time: 5 * MILLI,
            watchers: 8,
            snapshot_count: 10,
            catch_up_entries: 5,
            faults: FaultKinds {
                partition: true,
                one_way: true,
                ..FaultKinds::default()
            },
            ..config
        },
        SeededBug::SnapshotWithoutLeases | SeededBug::LogReleasedEarly => SimConfig {
            members: three,
            lease_clients: 3,
            watchers: 4,
            snapshot_count: 10,
            catch_up_entries: 5,
            faults: FaultKinds {
                kill: true,
                partition: true,
                ..config.faults
            },
            ..config
        },
        SeededBug::CompactionDropsTombstone | SeededBug::ProgressBeforeEvents => SimConfig {
            compactor: true,
            watchers: 4,
            watch_queue: 1,
            keys: 3,
            ..config
        },
        // The leader must be ahead of its disk when a follower needs a snapshot.
        SeededBug::CheckpointWithoutHeldWrites => SimConfig {
            members: 5,
            clients: 6,
            think_time: 5 * MILLI,
            snapshot_count: 10,
            catch_up_entries: 5,
            fault_interval: 300 * MILLI,
            faults: FaultKinds {
                kill: true,
                crawl: true,
                ..FaultKinds::default()
            },
            ..config
        },
        _ => config,
    }
}

/// Extends a configuration for a bug in leases.
fn for_lease_bug(bug: SeededBug, config: SimConfig) -> SimConfig {
    let three = config.members.max(3);
    match bug {
        // The leader must pause between two steps of one decision.
        SeededBug::RevokeForwarded => SimConfig {
            members: three,
            clients: 1,
            lease_clients: 8,
            heartbeat: 30 * MILLI,
            election: 300 * MILLI,
            faults_for: 40 * SECOND,
            fault_interval: SECOND,
            faults: FaultKinds {
                pause: true,
                ..FaultKinds::default()
            },
            ..config
        },
        SeededBug::RevokeByFollower | SeededBug::RenewedWithoutLeadership => SimConfig {
            members: three,
            lease_clients: 8,
            heartbeat: 30 * MILLI,
            election: 300 * MILLI,
            faults: FaultKinds {
                pause: true,
                ..config.faults
            },
            ..config
        },
        // A leader that was taken for dead must still serve clients.
        SeededBug::PromotedWithoutGrace | SeededBug::LeaseEndKnownEarly => SimConfig {
            members: 3,
            pre_vote: true,
            heartbeat: 100 * MILLI,
            election: SECOND,
            clients: 1,
            watchers: 0,
            think_time: 20 * MILLI,
            users: false,
            alarms: false,
            lease_clients: 40,
            lock_clients: 2,
            faults_for: 60 * SECOND,
            loss_ppm: 0,
            delay_ppm: 0,
            fault_interval: 2 * SECOND,
            faults: FaultKinds {
                suspicion: true,
                ..FaultKinds::default()
            },
            ..config
        },
        _ => config,
    }
}

/// Extends a configuration for a bug that loses, repeats or delays reads and proposals.
fn for_request_bug(bug: SeededBug, config: SimConfig) -> SimConfig {
    let three = config.members.max(3);
    match bug {
        // A response must be duplicated or late, while only the requesting member lags behind.
        SeededBug::ReadContextReused => SimConfig {
            members: three,
            clients: 6,
            keys: 3,
            think_time: 5 * MILLI,
            delay_ppm: 300_000,
            duplicate_ppm: 300_000,
            fault_interval: 300 * MILLI,
            faults: FaultKinds {
                stall: true,
                ..FaultKinds::default()
            },
            ..config
        },
        SeededBug::ProposalTwice => SimConfig {
            members: three,
            older_members: true,
            duplicate_ppm: 100_000,
            ..config
        },
        SeededBug::RepeatedAtElection
        | SeededBug::RepeatedAfterSnapshot
        | SeededBug::ResentProposalAppended
        | SeededBug::ProposalGapAccepted => SimConfig {
            members: three,
            clients: 6,
            think_time: 5 * MILLI,
            snapshot_count: 10,
            catch_up_entries: 5,
            loss_ppm: 30_000,
            delay_ppm: 100_000,
            fault_interval: 500 * MILLI,
            faults: FaultKinds {
                one_way: true,
                transfer: true,
                ..FaultKinds::default()
            },
            ..config
        },
        // A proposal must be delayed until its receiver leads again.
        SeededBug::ProposalOfOldTerm => SimConfig {
            members: 3,
            pre_vote: true,
            older_members: false,
            clients: 6,
            think_time: 5 * MILLI,
            delay_ppm: 200_000,
            duplicate_ppm: 100_000,
            fault_interval: 200 * MILLI,
            faults: FaultKinds {
                suspicion: true,
                transfer: true,
                ..FaultKinds::default()
            },
            ..config
        },
        SeededBug::ProposalNotResent => SimConfig {
            faults: FaultKinds {
                reset: true,
                ..FaultKinds::default()
            },
            fault_interval: 300 * MILLI,
            ..config.with_one_faulty_member()
        },
        SeededBug::SuspicionWithoutPreVote => SimConfig {
            faults: FaultKinds {
                suspicion: true,
                ..FaultKinds::default()
            },
            ..config.with_one_faulty_member()
        },
        _ => config,
    }
}

/// Runs seeds with a bug until one detects it, or all of them with `all`.
pub fn find_seeded_bug(bug: SeededBug, seeds: Range<u64>, all: bool) -> BugHuntResult {
    let mut outcome = BugHuntResult {
        bug,
        tried: 0,
        found: 0,
        failure_without_bug: None,
        first: None,
    };
    let run = |seed| {
        seeded_bugs::switch_on(Some(bug));
        let found = run_seed(seed, Some(config_for_bug(bug, seed)), false).err();
        seeded_bugs::switch_on(None);
        // Without the bug, the same run must pass. Otherwise the failure has another cause.
        found.map(|failure| {
            (
                failure,
                run_seed(seed, Some(config_for_bug(bug, seed)), false).err(),
            )
        })
    };
    run_seeds(seeds, threads(), run, |_, found| {
        outcome.tried += 1;
        match found {
            None => return ControlFlow::Continue(()),
            Some((_, Some(real_violation))) => {
                outcome.failure_without_bug.get_or_insert(real_violation);
                return ControlFlow::Continue(());
            }
            Some((failure, None)) => {
                outcome.found += 1;
                outcome.first.get_or_insert(failure);
            }
        }
        match all {
            true => ControlFlow::Continue(()),
            false => ControlFlow::Break(()),
        }
    });
    outcome
}
