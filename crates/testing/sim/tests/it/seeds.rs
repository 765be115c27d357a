//! Seeds that run on every change.
//!
//! A failing seed is reported with its last events. `cargo run -p sim -- --seed N --trace` reproduces it.
//! `QUORATE_SEEDS` selects other seeds.

use sim::{Damage, Plot, Scenario, Totals, run_seed, run_seeds, threads};
use std::collections::BTreeMap;
use std::ops::{ControlFlow, Range};

/// The number of seeds that run before a release.
pub(crate) const FULL_SEEDS: u64 = 1000;

pub(crate) const RARE_OUTCOMES: &str = "stops: replaced, stops: usurper, stops: dropped, stops: has yielded, stops: outvoted, stops: used ID, \
    stops: copy, stops: second force, crashes within a step, repairs of a store, repairs of a log, runs of etcd, \
    migrations of a cluster, conversions, second ballots, recoveries by force, recoveries by replacement, \
    logs that end before their stores, stores that end before their logs begin, promotions of the standby";

pub(crate) fn selected() -> Range<u64> {
    support::seeds(0..support::repetitions(150, FULL_SEEDS))
}

type Counts = BTreeMap<String, u64>;

/// Runs seeds, and panics at the first failure.
fn run(seeds: Range<u64>) -> Counts {
    let mut totals = Totals::default();
    let one = |seed| run_seed(seed, None, false);
    run_seeds(seeds, threads(), one, |_, ended| {
        totals.add(&ended.unwrap_or_else(|failure| panic!("{failure}")).totals);
        ControlFlow::Continue(())
    });
    totals
        .counts()
        .map(|(name, count)| (name.to_owned(), count))
        .collect()
}

#[cfg(not(feature = "bugs"))]
#[test]
fn faults_cause_no_violation_in_a_sample() {
    let totals = run(support::seeds(0..25));
    assert!(totals["answered"] > 0, "{totals:?}");
}

/// A follower with a corrupt log gets a delayed heartbeat from the time before the other follower's disk hung.
#[test]
fn an_old_heartbeat_lets_no_needed_member_stop() {
    let seed = 1_799_144_003;
    let config = Plot::Damage(Damage::HangingDisk).config(seed);
    run_seed(seed, Some(config), false).unwrap_or_else(|failure| panic!("{failure}"));
}

full_tests! {
    faults_cause_no_violation => check_totals(&run(selected())),
}

fn check_totals(totals: &Counts) {
    println!("{totals:#?}");
    let total = |name: &str| totals.get(name).copied().unwrap_or(0);
    // Catches changes that let the runs test nothing.
    for (name, per_hundred_seeds) in [
        ("simulated seconds", 2000),
        ("answered", 50_000),
        ("watch events", 25_000),
        ("kills", 100),
        ("power failures", 30),
        ("partitions", 30),
        ("leaders", 100),
        ("snapshots", 25),
        ("expired", 100),
        ("forbidden", 150),
    ] {
        assert!(100 * total(name) > per_hundred_seeds * total("seeds"), "{name}");
    }
    // The checks below need many runs. For a sample, the module `pinned` reaches the rare outcomes.
    if total("seeds") < FULL_SEEDS {
        return;
    }
    for name in RARE_OUTCOMES.split(", ") {
        assert!(total(name) > 0, "no run has reached {name:?}");
    }
    assert!(100 * total("exempt writes") <= 2 * total("acknowledged writes"));
    // Catches an exemption that has become the rule.
    for (name, per_thousand_seeds) in [
        ("exempt stops: missed bootstrap", 10),
        ("exempt stops: old copy", 10),
        ("exempt rejections: overtaken change", 10),
        ("exempt rejections: overtaken read", 1000),
        ("exempt elections: detour", 2),
    ] {
        assert!(
            1000 * total(name) <= per_thousand_seeds * total("seeds"),
            "{name}"
        );
    }
}

/// Runs each plot, because the ordinary seeds can leave one out.
fn run_each(plots: impl IntoIterator<Item = Plot>) {
    for plot in plots {
        for seed in support::seeds(0..support::repetitions(1, 3)) {
            run_seed(seed, Some(plot.config(seed)), false).unwrap_or_else(|failure| panic!("{failure}"));
        }
    }
}

/// The buffers of the log hold only a few entries, so members keep delaying proposals and rejecting appends.
fn run_with_little_memory() {
    for seed in support::seeds(0..support::repetitions(8, 16)) {
        let mut config = Plot::Faults.config(seed);
        // Runs with one faulty member assume that no other needs a snapshot, which takes a long log.
        config.faulty_member = None;
        config.memory_bytes = 4096 << (seed % 4);
        run_seed(seed, Some(config), false).unwrap_or_else(|failure| panic!("{failure}"));
    }
}

fn run_with_few_wake_ups() {
    for seed in support::seeds(0..support::repetitions(24, 200)) {
        let mut config = Plot::Faults.config(seed);
        config.saves_wake_ups = true;
        run_seed(seed, Some(config), false).unwrap_or_else(|failure| panic!("{failure}"));
    }
}

full_tests! {
    faults_with_few_wake_ups_cause_no_violation => run_with_few_wake_ups(),
    faults_with_little_memory_cause_no_violation => run_with_little_memory(),
    each_scenario_passes => run_each(Scenario::all().into_iter().map(Plot::Scenario)),
    each_scenario_of_damage_passes => run_each(Damage::ALL.map(Plot::Damage)),
}

#[test]
fn same_seed_gives_same_run() {
    let seeds = if crate::IS_FULL {
        support::repetitions(6, 12)
    } else {
        3
    };
    for seed in 0..seeds {
        let hash = |seed| match run_seed(seed, None, false) {
            Ok(report) => report.hash,
            Err(failure) => failure.hash,
        };
        assert_eq!(hash(seed), hash(seed), "seed {seed}");
    }
}

/// Few ordinary seeds lose acknowledged writes.
fn lose_the_ends_of_logs() {
    let plot = Plot::Damage(Damage::Copies);
    let run =
        |seed| run_seed(seed, Some(plot.config(seed)), false).unwrap_or_else(|failure| panic!("{failure}"));
    let accepted: u64 = support::seeds(0..24)
        .map(|seed| run(seed).totals["accepted losses"])
        .sum();
    assert!(accepted > 0);
}

full_tests! {
    no_member_serves_or_reuses_a_revision_after_a_loss => lose_the_ends_of_logs(),
}
