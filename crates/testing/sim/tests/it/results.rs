//! Scenarios in which a result must be true. Ordinary seeds have no quota, no long lease and no mistyped URL, and ignore readiness.

use sim::{Failure, Scenario, run_seed};

fn play(scenario: Scenario) -> Result<(), Box<Failure>> {
    support::seeds(0..4).try_for_each(|seed| run_seed(seed, Some(scenario.config(seed)), false).map(drop))
}

fn fails(scenario: Scenario) -> bool {
    play(scenario)
        .inspect_err(|failure| println!("{:.100}", failure.violation))
        .is_err()
}

#[test]
fn a_write_that_fills_the_store_succeeds() {
    play(Scenario::FillingBurst).unwrap_or_else(|failure| panic!("{failure}"));
}

#[test]
fn crashes_do_not_restart_a_long_lease() {
    play(Scenario::IdleLease).unwrap_or_else(|failure| panic!("{failure}"));
}

#[test]
fn a_mistyped_voter_does_not_stop_a_single_member() {
    play(Scenario::MistypedVoter).unwrap_or_else(|failure| panic!("{failure}"));
}

#[test]
fn a_member_renews_leases_or_sends_its_clients_away() {
    play(Scenario::OneWayConnections).unwrap_or_else(|failure| panic!("{failure}"));
}

support::seeded_bugs::test_detection!(
    seeded_bugs_of_one_way_connections_are_found,
    node::OneWayBug,
    || { fails(Scenario::OneWayConnections) }
);
support::seeded_bugs::test_detection!(
    seeded_bugs_of_full_stores_are_found,
    node::FullStoreBug,
    || fails(Scenario::FillingBurst)
);
support::seeded_bugs::test_detection!(
    seeded_bugs_of_long_leases_are_found,
    node::LongLeaseBug,
    || fails(Scenario::IdleLease)
);
support::seeded_bugs::test_detection!(seeded_bugs_of_new_voters_are_found, node::PendingVoterBug, || {
    fails(Scenario::MistypedVoter)
});
