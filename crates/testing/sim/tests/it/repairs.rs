//! Stores and logs rot, and the members repair themselves. `QUORATE_SEEDS` selects other seeds.

use sim::{Overlap, run_with_copies, run_with_damage, run_with_overlap};

#[test]
fn damage_is_repaired_and_does_not_spread() {
    let (mut stores, mut logs, mut crashes) = (0, 0, 0);
    for seed in support::seeds(0..8) {
        let report = run_with_damage(seed).unwrap_or_else(|violation| panic!("{violation}"));
        (stores, logs, crashes) = (
            stores + report.stores,
            logs + report.logs,
            crashes + report.crashes,
        );
    }
    println!("repairs of {stores} stores and {logs} logs, with {crashes} crashes");
    assert!(stores > 0 && logs > 0 && crashes > 0);
}

::seeded_bugs::test_detection!(bugs_about_damage_are_found, node::IntegrityBug, || {
    let found = (0..60).find_map(|seed| run_with_damage(seed).err());
    found
        .inspect(|violation| println!("{}", violation.lines().next().unwrap_or_default()))
        .is_some()
});

#[test]
fn copies_of_running_members_continue_from_the_best_log() {
    let run = |seed| run_with_copies(seed).unwrap_or_else(|violation| panic!("{violation}"));
    let mut short_logs = 0;
    for seed in support::seeds(0..10) {
        short_logs += run(seed).logs;
    }
    assert!(short_logs > 0);
}

#[test]
fn a_store_that_was_copied_before_its_log_catches_up() {
    let run = |seed| sim::run_with_old_stores(seed).unwrap_or_else(|violation| panic!("{violation}"));
    assert!(support::seeds(0..6).map(|seed| run(seed).stores).sum::<u64>() > 0);
}

fn copies_fail() -> bool {
    let found = (0..100).find_map(|seed| run_with_copies(seed).err());
    found
        .inspect(|violation| println!("{}", violation.lines().next().unwrap_or_default()))
        .is_some()
}

::seeded_bugs::test_detection!(
    bugs_in_elections_of_copies_are_found,
    raft_engine::LogLossBug,
    copies_fail
);
::seeded_bugs::test_detection!(
    bugs_in_short_logs_of_copies_are_found,
    startup::repair::ShortLogBug,
    copies_fail
);

const OVERLAPS: [Overlap; 4] = [
    Overlap::CutLog,
    Overlap::TwoDamaged,
    Overlap::HangingDisk,
    Overlap::SlowSource,
];

#[test]
fn a_second_fault_makes_no_repair_harmful() {
    for overlap in OVERLAPS {
        for seed in support::seeds(0..4) {
            if let Err(violation) = run_with_overlap(seed, overlap) {
                panic!("{overlap:?}, {violation}");
            }
        }
    }
}

/// Each bug is sought with the faults that provoke it, and counts only if the same run is correct without it.
#[cfg(feature = "bugs")]
#[test]
fn bugs_of_overlapping_faults_are_found() {
    use node::OverlapBug;
    use raft_engine::EngineBug;
    use sim::Scenario;
    let overlap = |overlap| -> Box<dyn Fn(u64) -> Option<String>> {
        Box::new(move |seed| run_with_overlap(seed, overlap).err())
    };
    let scenario = |scenario: Scenario| -> Box<dyn Fn(u64) -> Option<String>> {
        Box::new(move |seed| {
            sim::run_seed(seed, Some(scenario.config(seed)), false)
                .err()
                .map(|it| it.violation)
        })
    };
    let engine = EngineBug::ALL.iter().map(|bug| match bug {
        EngineBug::VoteWithLostTail => (bug.path(), overlap(Overlap::CutLog)),
        EngineBug::ReadBeforeFirstCommit => (bug.path(), scenario(Scenario::ReadsAfterTransfer)),
        EngineBug::ChangeGivenUpEarly => (bug.path(), scenario(Scenario::LeaderRemovedByFollower)),
    });
    let node = OverlapBug::ALL.iter().map(|bug| match bug {
        OverlapBug::RepairsTogether => (bug.path(), overlap(Overlap::TwoDamaged)),
        OverlapBug::HangingMemberCounts => (bug.path(), overlap(Overlap::HangingDisk)),
        OverlapBug::HeldWritesMissing => (bug.path(), overlap(Overlap::SlowSource)),
        OverlapBug::RenewalWaitsForStore => (bug.path(), scenario(Scenario::RenewalsBesideStalledStores)),
    });
    let mut missed = Vec::new();
    for (bug, run) in engine.chain(node) {
        let mut found = None;
        missed.extend(::seeded_bugs::local::undetected([bug].into_iter(), || {
            found = (0..40).find_map(|seed| Some((seed, run(seed)?)));
            found.is_some()
        }));
        if let Some((seed, violation)) = found {
            println!("{bug}, seed {seed}: {:?}", violation.lines().next());
            assert_eq!(run(seed), None, "violation without {bug}");
        }
    }
    assert!(missed.is_empty(), "seeded bugs were not detected: {missed:?}");
}
