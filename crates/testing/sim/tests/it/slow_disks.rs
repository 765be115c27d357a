//! Slow and stalled disks, and priorities. `QUORATE_SEEDS` plays each scenario with other seeds.

use sim::{Part, Scenario, run_seed};

fn play(scenario: Scenario) {
    for seed in support::seeds(0..2) {
        if let Err(failure) = run_seed(seed, Some(scenario.config(seed)), false) {
            panic!("{failure}\n{scenario:?}");
        }
    }
}

#[test]
fn slow_leader_hands_over_once_and_fails_no_request() {
    play(Scenario::SlowLeader(Part::Log));
    play(Scenario::SlowLeader(Part::Store));
}

#[test]
fn stalled_leader_hands_over_once_and_lags_only_for_its_store() {
    play(Scenario::StalledLeader(Part::Log));
    play(Scenario::StalledLeader(Part::Store));
}

#[test]
fn stalled_follower_lags_alone_and_only_for_its_store() {
    play(Scenario::StalledFollower(Part::Log));
    play(Scenario::StalledFollower(Part::Store));
}

#[test]
fn equally_slow_members_keep_their_leader() {
    play(Scenario::AllSlow(Part::Log));
    play(Scenario::AllSlow(Part::Store));
}

#[test]
fn priority_yields_to_slow_disks_and_to_the_operator() {
    play(Scenario::Priority);
}

#[test]
fn slow_leader_hands_over_to_a_member_that_reports_nothing() {
    play(Scenario::SlowLeaderAmongOlder);
}

#[test]
fn leader_applies_without_its_disk_and_restarts_after_a_power_failure() {
    play(Scenario::PowerFailureAheadOfLog);
}
