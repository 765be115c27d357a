//! Seeds that run on every change.
//!
//! A failing seed is reported with its last events. `cargo run -p sim -- --seed N --trace` reproduces it.
//! `QUORATE_SEEDS` selects other seeds.

use sim::{Damage, Failure, Plot, Scenario, Totals, run_seed, run_seeds, threads};
use std::ops::{ControlFlow, Range};

/// Default seeds.
const SEEDS: Range<u64> = 0..1000;

/// Runs seeds until the first failure.
fn run(seeds: Range<u64>, totals: &mut Totals) -> Result<(), Box<Failure>> {
    let mut outcome = Ok(());
    let one = |seed| run_seed(seed, None, false);
    run_seeds(seeds, threads(), one, |_, ended| match ended {
        Ok(report) => {
            totals.add(&report.totals);
            ControlFlow::Continue(())
        }
        Err(failure) => {
            outcome = Err(failure);
            ControlFlow::Break(())
        }
    });
    outcome
}

#[test]
fn faults_cause_no_violation() {
    let mut totals = Totals::default();
    if let Err(failure) = run(support::seeds(SEEDS), &mut totals) {
        panic!("{failure}");
    }
    println!("{totals:#?}");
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
        assert!(100 * totals[name] > per_hundred_seeds * totals["seeds"], "{name}");
    }
    let outcomes = "stops: replaced, stops: usurper, stops: dropped, stops: has yielded, stops: outvoted, stops: used ID, \
        stops: copy, stops: second force, crashes within a step, repairs of a store, repairs of a log, runs of etcd, \
        migrations of a cluster, conversions, second ballots, recoveries by force, recoveries by replacement, \
        logs that end before their stores, stores that end before their logs begin, promotions of the standby";
    for name in outcomes.split(", ") {
        assert!(totals[name] > 0, "no run has reached {name:?}");
    }
    assert!(totals.exempt_percent() <= 2.0);
}

/// The ordinary seeds can leave one out.
#[test]
fn each_scenario_and_each_damage_passes() {
    for plot in Scenario::all()
        .into_iter()
        .map(Plot::Scenario)
        .chain(Damage::ALL.map(Plot::Damage))
    {
        for seed in support::seeds(0..3) {
            run_seed(seed, Some(plot.config(seed)), false).unwrap_or_else(|failure| panic!("{failure}"));
        }
    }
}

#[test]
fn same_seed_gives_same_run() {
    for seed in 0..12 {
        let hash = |seed| match run_seed(seed, None, false) {
            Ok(report) => report.hash,
            Err(failure) => failure.hash,
        };
        assert_eq!(hash(seed), hash(seed), "seed {seed}");
    }
}
