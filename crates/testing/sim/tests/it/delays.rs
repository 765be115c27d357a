//! Logs that hang, and links that are slow or narrow. `QUORATE_SEEDS` plays each scenario with other seeds.

use sim::{Scenario, SimConfig, run_seed};

fn violation(seed: u64, config: SimConfig) -> Option<String> {
    run_seed(seed, Some(config), false)
        .err()
        .map(|failure| failure.to_string())
}

fn play(scenario: Scenario) {
    for seed in support::seeds(0..3) {
        if let Some(violation) = violation(seed, scenario.config(seed)) {
            panic!("{violation}\n{scenario:?}");
        }
    }
}

#[test]
fn a_member_serves_its_clients_while_its_log_hangs() {
    play(Scenario::BusyFollowerWithoutLog);
    play(Scenario::BusyLeaderWithoutLog);
}

#[test]
fn the_leader_and_its_leases_stay_while_nothing_can_be_committed() {
    play(Scenario::AllLogsHang);
    play(Scenario::MostLogsHang);
    play(Scenario::RenewalsWithoutCommits);
}

#[test]
fn reads_and_leases_work_over_slow_links() {
    play(Scenario::SlowLinks);
}

#[test]
fn reads_and_renewals_overtake_writes_that_fill_the_links() {
    play(Scenario::NarrowLinks);
}

#[test]
fn the_leader_catches_up_with_its_followers_or_warns() {
    play(Scenario::LeaderAfterFollower);
}

/// A bug counts only if the same run is correct without it.
#[cfg(feature = "bugs")]
#[test]
fn bugs_with_delays_are_found() {
    use raft_engine::DelayBug::{self, *};
    let config = |bug: DelayBug, seed| match bug {
        ReceiptAcknowledges | RenewalWaitsForCommit => Scenario::RenewalsWithoutCommits.config(seed),
        ReceiptIgnored | HeldWritesSkipped => Scenario::BusyLeaderWithoutLog.config(seed),
        HandoverWithoutVotes => Scenario::MostLogsHang.config(seed),
        LateResponseIgnored => Scenario::SlowLinks.config(seed),
        GrantsOnFullLink | NothingOvertakes => Scenario::NarrowLinks.config(seed),
        LeaderStaysBehind => Scenario::LeaderAfterFollower.config(seed),
        LaterRoundsConfirmed | ReadSkipsGrants => SimConfig {
            members: 3,
            peer_delay: sim::SECOND / 250,
            clients: 6,
            think_time: sim::SECOND / 200,
            delay_ppm: 100_000,
            faulty_member: None,
            ..SimConfig::of(seed)
        },
    };
    let mut missed = Vec::new();
    for bug in DelayBug::ALL {
        let mut found = None;
        missed.extend(::seeded_bugs::local::undetected([bug.path()].into_iter(), || {
            found = (0..40).find(|seed| violation(*seed, config(*bug, *seed)).is_some());
            found.is_some()
        }));
        if let Some(seed) = found {
            println!("{bug:?}: seed {seed}");
            assert_eq!(
                violation(seed, config(*bug, seed)),
                None,
                "violation without {bug:?}"
            );
        }
    }
    assert!(missed.is_empty(), "seeded bugs were not detected: {missed:?}");
}
