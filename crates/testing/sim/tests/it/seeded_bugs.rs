//! Checks that the simulator detects every seeded bug, and that ordinary runs detect nine in ten.

use sim::{Bug, run_seeds, threads};
use std::ops::ControlFlow;

const ORDINARY_SEEDS: u64 = 8000;

#[test]
fn every_seeded_bug_is_detected() {
    let (bugs, mut directed, mut missed) = (Bug::all(), Vec::new(), Vec::new());
    let find = |number| {
        let bug = bugs[number as usize];
        (
            bug.name(),
            bug.find(0..ORDINARY_SEEDS).ok_or_else(|| bug.find_directed()),
        )
    };
    run_seeds(0..bugs.len() as u64, threads(), find, |_, (name, found)| {
        match found {
            Ok(failure) => println!("{name}: seed {}", failure.seed),
            Err(Some(_)) => directed.push(name),
            Err(None) => missed.push(name),
        }
        ControlFlow::Continue(())
    });
    println!(
        "of {} bugs, these need settings of their own: {directed:?}",
        bugs.len()
    );
    assert!(missed.is_empty(), "not detected: {missed:?}");
    assert!(10 * directed.len() <= bugs.len());
}
