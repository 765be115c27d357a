//! Checks that the simulator detects every seeded bug, and that ordinary runs detect nine in ten.
//!
//! `finds.txt` has the seed that last detected each bug, because the search takes five times as long as these runs. A change
//! of the product can make a seed useless, and the test then searches again. It prints the new lines of the file:
//!
//! ```sh
//! cargo test -p sim --features bugs seeded_bugs:: -- --nocapture | sed -n 's/^found: //p' | sort
//! ```

use crate::parts::PARTS;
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

fn is_directed(bug: Bug) -> bool {
    matches!(last_find(bug), Some(Find::Directed(_)))
}

fn detect_part(part: usize) {
    let bugs: Vec<Bug> = Bug::all()
        .into_iter()
        .skip(part)
        .step_by(PARTS as usize)
        .collect();
    let mut missed = Vec::new();
    let mut newly_directed = Vec::new();
    let run = |number| find(bugs[number as usize]);
    run_seeds(0..bugs.len() as u64, threads(), run, |number, found| {
        let bug = bugs[number as usize];
        let name = bug.name();
        match found {
            Some(Find::Ordinary(seed)) => println!("found: {name} {seed}"),
            Some(Find::Directed(seed)) => {
                println!("found: {name} directed {seed}");
                if !is_directed(bug) {
                    newly_directed.push(name);
                }
            }
            None => missed.push(name),
        }
        ControlFlow::Continue(())
    });
    assert!(missed.is_empty(), "not detected: {missed:?}");
    assert!(
        newly_directed.is_empty(),
        "finds.txt must list these as directed: {newly_directed:?}"
    );
}

// One for each of `PARTS`.
full_tests! {
    bugs_are_detected_0 => detect_part(0),
    bugs_are_detected_1 => detect_part(1),
    bugs_are_detected_2 => detect_part(2),
    bugs_are_detected_3 => detect_part(3),
    bugs_are_detected_4 => detect_part(4),
    bugs_are_detected_5 => detect_part(5),
    bugs_are_detected_6 => detect_part(6),
    bugs_are_detected_7 => detect_part(7),
    bugs_are_detected_8 => detect_part(8),
    bugs_are_detected_9 => detect_part(9),
}

/// The tests above keep `finds.txt` from leaving out a directed one.
#[test]
fn ordinary_runs_detect_nine_in_ten() {
    let bugs = Bug::all();
    let directed: Vec<&Bug> = bugs.iter().filter(|bug| is_directed(**bug)).collect();
    assert!(
        10 * directed.len() <= bugs.len(),
        "too many need settings of their own: {directed:?}"
    );
}
