//! The rules keep every invariant in the small worlds.

use raft_model::worlds::{BASE, SMALL};
use raft_model::{Bug, Goal, World};

/// Fault: a rule loses a write, serves a stale read, renews a revoked lease, or lets a member exit too early.
#[test]
fn small_worlds_keep_the_invariants_and_reach_their_goals() {
    for world in SMALL {
        let states = world.verify().unwrap_or_else(|error| panic!("{error}"));
        println!("{}: {states} states", world.name);
    }
}

/// Fault: a world passes although the situation that it is meant to examine never occurs.
#[test]
fn a_missed_goal_fails() {
    let world = World {
        goals: &[Goal::EarlyCommit],
        writes: 0,
        ..BASE
    };
    assert_eq!(
        world.verify(),
        Err("world base does not reach: early commit".to_owned())
    );
}

/// Fault: a world passes although the search has found a violation.
#[test]
fn a_violation_fails_with_its_steps() {
    let world = World {
        bugs: &[Bug::GrantUsedBySender],
        terms: 1,
        ..BASE
    };
    let steps = "a: Propose(Write)\na: Grant(1)\na: StepDown\na: CommitEarly(1)\n";
    assert_eq!(
        world.verify(),
        Err(format!("world base violates Durability:\n{steps}"))
    );
}
