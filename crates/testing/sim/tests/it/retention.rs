//! Runs in which members retain their log for followers that return. Ordinary seeds leave that off, to get more snapshots.

use sim::{Damage, Failure, Plot, Report, Scenario, SimConfig, run_seed};

fn play(seed: u64) -> Result<Report, Box<Failure>> {
    run_seed(seed, Some(Scenario::ReturningMembers.config(seed)), false)
}

fn run_with_retention(plot: Plot, seeds: std::ops::Range<u64>) {
    for seed in support::seeds(seeds) {
        let config = SimConfig {
            retains_log: true,
            // The first retains a fraction of the store, and the second everything.
            catch_up_entries: [5_000, 100_000][seed as usize % 2],
            memory_bytes: 32 << 10,
            segment_bytes: 4 << 10,
            snapshot_count: 20,
            flush_age: sim::SECOND / 2,
            // Runs with one faulty member assume that no other needs a snapshot.
            faulty_member: None,
            ..plot.config(seed)
        };
        run_seed(seed, Some(config), false).unwrap_or_else(|failure| panic!("{failure}"));
    }
}

#[test]
fn returning_members_catch_up_from_the_log() {
    for seed in support::seeds(0..2) {
        play(seed).unwrap_or_else(|failure| panic!("{failure}"));
    }
}

full_tests! {
    faults_cause_no_violation => run_with_retention(Plot::Faults, 0..8),
    repairs_cause_no_violation => run_with_retention(Plot::Damage(Damage::Random), 0..4),
    operators_cause_no_violation => run_with_retention(Plot::Operator(None), 0..4),
}

support::seeded_bugs::test_detection!(seeded_bugs_are_found, raft_engine::BacklogBug, || {
    (0..2).any(|seed| {
        play(seed)
            .inspect_err(|failure| println!("{:.100}", failure.violation))
            .is_err()
    })
});
