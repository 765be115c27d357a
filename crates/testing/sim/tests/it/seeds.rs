//! Seeds that run on every change.
//!
//! A failing seed is reported with its last events. `cargo run -p sim -- --seed N --trace` reproduces it.
//! `QUORATE_SEEDS` selects other seeds.

use sim::{Failure, SECOND, Totals, run_seed, run_seeds, threads};
use std::ops::{ControlFlow, Range};

/// Default seeds. They take some twenty seconds on two cores.
const SEEDS: Range<u64> = 0..500;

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
    let seeds = totals.seeds;
    assert!(totals.time > seeds * 20 * SECOND);
    assert!(totals.answered > 500 * seeds && totals.watch_events > 500 * seeds);
    assert!(totals.kills > seeds && totals.power > seeds && totals.partitions > seeds);
    assert!(totals.leaders > seeds && totals.snapshots > seeds / 4 && totals.expired > seeds);
    assert!(totals.forbidden > 5 * seeds);
}

#[test]
fn same_seed_gives_same_run() {
    for seed in [3, 17, 10_000, 10_001, 10_002, 10_003] {
        let hash = |seed| match run_seed(seed, None, false) {
            Ok(report) => report.hash,
            Err(failure) => failure.hash,
        };
        assert_eq!(hash(seed), hash(seed), "seed {seed}");
    }
}
