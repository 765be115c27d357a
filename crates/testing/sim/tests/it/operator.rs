//! Runs with an operator. `cargo run -p sim -- --operator --seeds A..B` runs more of them.

use sim::{OperatorReport, run_with_operator};
use startup::StartBug;

#[test]
fn no_action_of_an_operator_forks_or_loses_data() {
    let mut totals = OperatorReport::default();
    for seed in 0..200 {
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

/// Returns whether a run from `first` on has a violation. The first test shows that they have none without a bug.
fn is_found(bug: &str, first: u64) -> bool {
    let found = (first..200)
        .chain(0..first)
        .find_map(|seed| run_with_operator(seed, false).err());
    let what = found
        .as_ref()
        .map(|failure| (failure.seed, failure.violation.lines().next()));
    println!("{bug}: {what:?}");
    found.is_some()
}

::seeded_bugs::test_detection!(bugs_of_the_start_are_found, StartBug, || {
    let bug = StartBug::ALL.iter().find(|bug| bug.is_on()).expect("a bug is on");
    is_found(bug.path(), 0)
});
