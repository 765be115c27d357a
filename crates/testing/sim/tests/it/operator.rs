//! Runs with an operator. `cargo run -p sim -- --operator --seeds A..B` runs more of them.

use sim::{OperatorReport, run_with_operator};

const SEEDS: u64 = 200;

#[test]
fn no_action_of_an_operator_forks_or_loses_data() {
    let mut totals = OperatorReport::default();
    for seed in 0..SEEDS {
        totals.add(&run_with_operator(seed, false).unwrap_or_else(|failure| panic!("{failure}")));
    }
    println!("{totals:#?}");
    let stops = [
        "replaced",
        "usurper",
        "has yielded",
        "outvoted",
        "used ID",
        "copy",
        "second force",
    ];
    let others = [
        "crashes within a step",
        "repairs",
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
        let hash = || run_with_operator(seed, false).map(|report| report.hash).ok();
        assert_eq!(hash(), hash(), "seed {seed}");
    }
}

/// Each bug is sought with the one action that provokes it, which takes a few seeds instead of hundreds.
#[cfg(feature = "bugs")]
#[test]
fn seeded_bugs_of_the_start_and_the_backup_are_found() {
    use startup::StartBug;
    let action = |bug: &StartBug| match bug {
        StartBug::FlagsAreMembership | StartBug::UsedIdReused => "wipe",
        StartBug::RestoreTrustsFlags => "lose all disks",
        StartBug::OneWitnessSuffices => "lose a member that only some have met",
        StartBug::LineageNotCompared => "roll back the majority",
        StartBug::UsurperContinues => "wipe while others are down",
        StartBug::ForcedOutMembersContinue | StartBug::YieldForgotten | StartBug::SiblingsContinue => {
            "force after an outage"
        }
    };
    let others = [
        (
            lineage::LineageBug::IndexMeansSameHistory.path(),
            "roll back the majority",
        ),
        (
            archive::HistoryBug::LastStartedIsCurrent.path(),
            "restore and undo",
        ),
    ];
    let mut missed = Vec::new();
    for (bug, action) in StartBug::ALL
        .iter()
        .map(|bug| (bug.path(), action(bug)))
        .chain(others)
    {
        let mut found = None;
        missed.extend(::seeded_bugs::local::undetected([bug].into_iter(), || {
            found = (0..SEEDS).find_map(|seed| sim::run_with_action(seed, action).err());
            found.is_some()
        }));
        if let Some(failure) = found {
            println!(
                "{bug}, seed {}: {:?}",
                failure.seed,
                failure.violation.lines().next()
            );
            if let Err(failure) = sim::run_with_action(failure.seed, action) {
                panic!("violation without {bug}, with only {action:?}:\n{failure}");
            }
        }
    }
    assert!(missed.is_empty(), "seeded bugs were not detected: {missed:?}");
}
