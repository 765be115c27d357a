//! Runs with an operator. `cargo run -p sim -- --operator --seeds A..B` runs more of them.

use sim::{Crash, Failure, Focus, Loss, OperatorReport, run_with_operator};

const SEEDS: u64 = 200;

#[test]
fn no_action_of_an_operator_forks_or_loses_data() {
    let mut totals = OperatorReport::default();
    for seed in 0..SEEDS {
        totals.add(
            &run_with_operator(seed, Focus::default(), false).unwrap_or_else(|failure| panic!("{failure}")),
        );
    }
    println!("{totals:#?}");
    let stops = [
        "replaced",
        "usurper",
        "dropped",
        "has yielded",
        "outvoted",
        "used ID",
        "copy",
        "second force",
    ];
    let others = [
        "crashes within a step",
        "repairs of a store",
        "repairs of a log",
        "migrations of a cluster",
        "runs of etcd",
        "conversions",
        "second ballots",
        "recoveries by force",
        "recoveries by replacement",
    ];
    for name in stops
        .map(|stop| format!("stops: {stop}"))
        .iter()
        .map(|it| &it[..])
        .chain(others)
    {
        assert!(totals.counts.contains_key(name), "no run has reached {name:?}");
    }
}

#[test]
fn the_same_seed_gives_the_same_run() {
    for seed in 0..5 {
        let hash = || {
            run_with_operator(seed, Focus::default(), false)
                .map(|report| report.hash)
                .ok()
        };
        assert_eq!(hash(), hash(), "seed {seed}");
    }
}

type Failed<'a> = (Box<Failure>, Focus<'a>);

/// Takes an action once for each of its disk operations, with a crash after that one. Returns their number.
fn crash_after_each_step(seed: u64, action: &str, loss: impl Fn(u64) -> Loss) -> Result<u64, Failed<'_>> {
    for after in 1.. {
        let crash = Crash {
            after,
            loss: loss(after),
        };
        let focus = Focus {
            action: Some(action),
            crash: Some(crash),
        };
        let report = run_with_operator(seed, focus, false).map_err(|failure| (failure, focus))?;
        if !report.counts.contains_key("crashes within a step") {
            return Ok(after - 1);
        }
    }
    unreachable!()
}

#[test]
fn each_procedure_survives_a_crash_after_each_step() {
    const LOSSES: [Loss; 4] = [Loss::AllButLast, Loss::All, Loss::Nothing, Loss::Half];
    for (action, steps_min) in [
        ("interrupt a founding", 20),
        ("add a member", 4),
        ("force", 10),
        ("lose all disks", 40),
        ("damage a store", 30),
        ("damage a log", 40),
        ("go back to etcd and forth", 30),
        ("change the engine", 9),
        ("lose the first site", 10),
    ] {
        let steps = crash_after_each_step(0, action, |step| LOSSES[step as usize % 4]);
        let steps = steps.unwrap_or_else(|(failure, focus)| panic!("{failure}\nwith {focus:?}"));
        println!("{action}: {steps} steps");
        assert!(steps >= steps_min, "{action} has only {steps} steps");
    }
}

#[cfg(feature = "bugs")]
mod seeded {
    use super::*;
    use startup::data_dir::{DataDirBug, StagingBug};
    use startup::engines::EngineBug;
    use startup::founding::FoundingBug;
    use startup::repair::RepairBug;
    use startup::{AuthorityBug, StartBug};

    const ETCD: &str = "go back to etcd and forth";

    /// A bug, the action that provokes it, and the crash after each step if it needs one.
    type Hunt = (&'static str, &'static str, Option<Loss>);

    /// Each bug is sought with one action, which takes a few seeds instead of hundreds. It counts only if the same run is
    /// correct without it.
    fn find(hunts: impl Iterator<Item = Hunt>) {
        let mut missed = Vec::new();
        for (bug, action, loss) in hunts {
            let focus = Focus {
                action: Some(action),
                crash: None,
            };
            let run = |seed| match loss {
                Some(loss) => crash_after_each_step(seed, action, |_| loss).err(),
                None => Some((run_with_operator(seed, focus, false).err()?, focus)),
            };
            let mut found = None;
            missed.extend(::seeded_bugs::local::undetected([bug].into_iter(), || {
                found = (0..if loss.is_some() { 24 } else { SEEDS }).find_map(run);
                found.is_some()
            }));
            if let Some((failure, focus)) = found {
                println!(
                    "{bug}, seed {}: {:?}",
                    failure.seed,
                    failure.violation.lines().next()
                );
                if let Err(failure) = run_with_operator(failure.seed, focus, false) {
                    panic!("violation without {bug}, with {focus:?}:\n{failure}");
                }
            }
        }
        assert!(missed.is_empty(), "seeded bugs were not detected: {missed:?}");
    }

    #[test]
    fn bugs_of_the_start_and_the_backup_are_found() {
        let action = |bug: &StartBug| match bug {
            StartBug::FlagsAreMembership | StartBug::UsedIdReused => "wipe",
            StartBug::CutLogLooksRestored | StartBug::CutLogLooksAlone => "damage a log",
            StartBug::OldForceFlagPreventsRepair => "damage a forced member",
            StartBug::RestoreTrustsFlags => "lose all disks",
            StartBug::OneWitnessSuffices => "lose a member that only some have met",
            StartBug::LineageNotCompared => "roll back the majority",
            StartBug::UsurperContinues => "begin beside a quorum",
            StartBug::ForcedOutMembersContinue => "replace a lost cluster",
            StartBug::YieldForgotten | StartBug::SiblingsContinue => "force after an outage",
        };
        let others = [
            (
                lineage::LineageBug::IndexMeansSameHistory.path(),
                "roll back the majority",
                None,
            ),
            (
                archive::HistoryBug::LastStartedIsCurrent.path(),
                "restore and undo",
                None,
            ),
        ];
        find(
            StartBug::ALL
                .iter()
                .map(|bug| (bug.path(), action(bug), None))
                .chain(others),
        );
    }

    #[test]
    fn bugs_of_the_evidence_are_found() {
        let action = |bug: &AuthorityBug| match bug {
            AuthorityBug::RestoreAlwaysWins => "begin beside a quorum",
            AuthorityBug::RestoreReplacesNothing => "replace a lost cluster",
            AuthorityBug::OutagesForgotten
            | AuthorityBug::CallerNotReported
            | AuthorityBug::ChoiceIgnored => "reuse a machine",
            AuthorityBug::UnwatchedAddressUnused => "lose a member behind a partition",
        };
        find(
            AuthorityBug::ALL
                .iter()
                .map(|bug| (bug.path(), action(bug), None)),
        );
    }

    #[test]
    fn bugs_of_a_founding_are_found() {
        let action = |bug: &FoundingBug| match bug {
            // Between members of this version, lineages and the start hide these. The crate `founding` tests them.
            FoundingBug::IdNotCompared
            | FoundingBug::OldClusterIgnored
            | FoundingBug::RevisionNotCompared => None,
            FoundingBug::MinorityStops => Some("return after a new founding"),
            FoundingBug::DirectoryNotCompared => Some("wipe while others are down"),
            FoundingBug::AcceptedIdDropped => Some("heal"),
            FoundingBug::IdOutlivesFounder => Some("interrupt a founding"),
            FoundingBug::ForcedClusterKeepsId => Some("force after an outage"),
        };
        find(
            FoundingBug::ALL
                .iter()
                .filter_map(|bug| Some((bug.path(), action(bug)?, None))),
        );
    }

    #[test]
    fn bugs_of_a_repair_are_found() {
        find(RepairBug::ALL.iter().map(|bug| match bug {
            RepairBug::NoNewEntry => (bug.path(), "damage a log", None),
            RepairBug::RenameNotSynced => (bug.path(), "damage a store", Some(Loss::AllButLast)),
            _ => (bug.path(), "damage a store", None),
        }));
    }

    #[test]
    fn bugs_of_a_change_of_the_engine_are_found() {
        let loss = |bug: &EngineBug| match bug {
            EngineBug::ConvertedNotFlushed | EngineBug::MembersNotExported => None,
            EngineBug::ConvertedNameNotSynced => Some(Loss::AllButLast),
            EngineBug::OldStoreRemovedEarly => Some(Loss::All),
        };
        find(
            EngineBug::ALL
                .iter()
                .map(|bug| (bug.path(), "change the engine", loss(bug))),
        );
    }

    #[test]
    fn bugs_without_links_are_found() {
        find(
            startup::LinkBug::ALL
                .iter()
                .map(|bug| (bug.path(), "change the engine", Some(Loss::All))),
        );
    }

    #[test]
    fn bugs_of_a_data_directory_are_found() {
        let conversions = DataDirBug::ALL.iter().map(|bug| match bug {
            DataDirBug::StoreNotDurable | DataDirBug::OldSegmentsNotSynced | DataDirBug::FileNotSynced => {
                (bug.path(), ETCD, Some(Loss::All))
            }
            _ => (bug.path(), ETCD, None),
        });
        let log = wal::WalBug::ALL.iter().map(|bug| match bug {
            wal::WalBug::EtcdFramesTruncated => (bug.path(), "start etcd after an earlier version", None),
            wal::WalBug::UncommittedMarkerUsed => (bug.path(), ETCD, None),
        });
        let restores = StagingBug::ALL.iter().filter_map(|bug| match bug {
            StagingBug::IgnoresOtherData | StagingBug::ReplacesOtherLog => None,
            StagingBug::DigestOutlivesStore => {
                Some((bug.path(), "start without the volume", Some(Loss::All)))
            }
            _ => Some((bug.path(), "lose all disks", Some(Loss::All))),
        });
        find(conversions.chain(log).chain(restores));
    }
}
