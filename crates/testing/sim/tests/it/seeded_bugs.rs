//! Checks that the simulator detects every seeded bug, and that ordinary runs detect nine in ten.
//!
//! `finds.txt` has the seed that last detected each bug, because the search takes five times as long as these runs. A change
//! of the product can make a seed useless, and the test then searches again. It prints the new lines of the file:
//!
//! ```sh
//! cargo test -p sim --features bugs seeded_bugs:: -- --nocapture | sed -n 's/^found: //p' | sort
//! ```

use crate::seeds::SEEDS;
use sim::{Bug, run_seeds, threads};
use std::ops::ControlFlow;

const ORDINARY_SEEDS: u64 = 8000;

/// The run that detects a bug.
enum Find {
    Ordinary(u64),
    /// With settings for that bug.
    Directed(u64),
}

fn last_find(bug: Bug) -> Option<Find> {
    let (name, finds) = (
        bug.name() + " ",
        std::fs::read_to_string("tests/it/finds.txt").unwrap(),
    );
    let seed = finds.lines().find_map(|line| line.strip_prefix(&name))?;
    Some(match seed.strip_prefix("directed ") {
        Some(seed) => Find::Directed(seed.parse().unwrap()),
        None => Find::Ordinary(seed.parse().unwrap()),
    })
}

fn find(bug: Bug) -> Option<Find> {
    let ordinary = |seeds| bug.find(seeds).map(|failure| Find::Ordinary(failure.seed));
    let directed = |first| {
        bug.find_directed(first)
            .map(|failure| Find::Directed(failure.seed))
    };
    let search = || ordinary(0..ORDINARY_SEEDS).or_else(|| directed(0));
    match last_find(bug) {
        // The module `seeds` shows that these pass without the bug.
        Some(Find::Ordinary(seed)) if SEEDS.contains(&seed) => {
            bug.breaks(seed).then_some(Find::Ordinary(seed)).or_else(search)
        }
        Some(Find::Ordinary(seed)) => ordinary(seed..ORDINARY_SEEDS.min(seed + 1)).or_else(search),
        Some(Find::Directed(seed)) => directed(seed).or_else(search),
        None => search(),
    }
}

#[test]
fn every_seeded_bug_is_detected() {
    let (bugs, mut directed, mut missed) = (Bug::all(), Vec::new(), Vec::new());
    let run = |number| find(bugs[number as usize]);
    run_seeds(0..bugs.len() as u64, threads(), run, |number, found| {
        let name = bugs[number as usize].name();
        match found {
            Some(Find::Ordinary(seed)) => println!("found: {name} {seed}"),
            Some(Find::Directed(seed)) => {
                println!("found: {name} directed {seed}");
                directed.push(name);
            }
            None => missed.push(name),
        }
        ControlFlow::Continue(())
    });
    assert!(missed.is_empty(), "not detected: {missed:?}");
    assert!(
        10 * directed.len() <= bugs.len(),
        "too many need settings of their own: {directed:?}"
    );
}
