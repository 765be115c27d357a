//! Requests at followers take one round trip, and the rules that allow it are safe.

use sim::{Scenario, SimConfig, run_seed};

fn violation(seed: u64, config: SimConfig) -> Option<String> {
    run_seed(seed, Some(config), false).err().map(|it| it.to_string())
}

#[test]
fn scenarios_with_distant_members_pass() {
    for scenario in [
        Scenario::OneRoundTrip(3),
        Scenario::OneRoundTrip(5),
        Scenario::RevocationAheadOfLeader,
        Scenario::GrantsToStalledFollowers,
        Scenario::DeposedLeaderWithFollower,
    ] {
        for seed in 0..6 {
            if let Some(violation) = violation(seed, scenario.config(seed)) {
                panic!("{scenario:?}: {violation}");
            }
        }
    }
}

/// A bug counts only if the same run is correct without it.
#[cfg(feature = "bugs")]
#[test]
fn bugs_of_reads_and_grants_are_found() {
    use raft_engine::RoundTripBug::{self, *};
    let config = |bug: RoundTripBug, seed| match bug {
        GrantBeforeSync | GrantWithoutQuorum | GrantWithoutLimit | ReadAtCommitIndex => SimConfig {
            members: if bug == GrantWithoutQuorum { 5 } else { 3 },
            peer_delay: sim::SECOND / 250,
            clients: 6,
            think_time: sim::SECOND / 200,
            delay_ppm: 100_000,
            faulty_member: None,
            ..SimConfig::of(seed)
        },
        CommitBeforeOwnSync | ReadIndexCommitted | ResponseBeforeCommit => {
            Scenario::GrantsToStalledFollowers.config(seed)
        }
        EarlierRoundConfirms | ResponseWithoutQuorum | TermResponseOfLaterTerm | ConditionIgnored => {
            Scenario::DeposedLeaderWithFollower.config(seed)
        }
        EveryEntryGranted => Scenario::OneRoundTrip(3).config(seed),
        RenewalAtCommitIndex => Scenario::RevocationAheadOfLeader.config(seed),
    };
    let mut missed = Vec::new();
    for bug in RoundTripBug::ALL {
        let mut found = None;
        missed.extend(::seeded_bugs::local::undetected([bug.path()].into_iter(), || {
            found = (0..40).find_map(|seed| Some((seed, violation(seed, config(*bug, seed))?)));
            found.is_some()
        }));
        if let Some((seed, found)) = found {
            println!("{bug:?}, seed {seed}: {:?}", found.lines().last());
            assert_eq!(
                violation(seed, config(*bug, seed)),
                None,
                "violation without {bug:?}"
            );
        }
    }
    assert!(missed.is_empty(), "seeded bugs were not detected: {missed:?}");
}
