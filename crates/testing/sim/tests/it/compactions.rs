//! Runs in which members compact by themselves. In ordinary seeds, only clients do.

use sim::{Failure, Scenario, run_seed};
use std::ops::Range;

fn play(seeds: Range<u64>) -> Result<(), Box<Failure>> {
    for seed in seeds {
        for scenario in [Scenario::FullStore, Scenario::AgingHistory] {
            run_seed(seed, Some(scenario.config(seed)), false)?;
        }
    }
    Ok(())
}

#[test]
fn members_discard_only_the_history_that_their_settings_allow() {
    play(support::seeds(0..2)).unwrap_or_else(|failure| panic!("{failure}"));
}

support::seeded_bugs::test_detection!(seeded_bugs_are_found, node::CompactionBug, || {
    play(0..2)
        .inspect_err(|failure| println!("{:.100}", failure.violation))
        .is_err()
});
