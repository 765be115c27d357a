//! With one faulty member, no request at the others fails.

use sim::{FaultKinds, SECOND, SimConfig, Totals, run_seed};

/// Runs seeds in which only one member has these faults. The simulator checks each response of the others.
fn run(seeds: std::ops::Range<u64>, faults: FaultKinds) -> Totals {
    let mut totals = Totals::default();
    for seed in seeds {
        let config = SimConfig {
            faults,
            fault_interval: SECOND / 2,
            faults_for: 20 * SECOND,
            priorities: false,
            ..SimConfig::of(seed)
        };
        match run_seed(seed, Some(config.with_one_faulty_member()), false) {
            Ok(report) => totals.add(&report.totals),
            Err(failure) => panic!("{failure}"),
        }
    }
    totals
}

#[test]
#[cfg_attr(not(feature = "bugs"), ignore = "needs the feature bugs")]
fn healthy_members_serve_all_requests() {
    let faults = FaultKinds {
        kill: true,
        power: true,
        pause: true,
        partition: true,
        reset: true,
        ..FaultKinds::default()
    };
    let totals = run(0..10, faults);
    assert!(totals["kills"] > 10 && totals["leaders"] > 30, "{totals:?}");
}

#[test]
#[cfg_attr(not(feature = "bugs"), ignore = "needs the feature bugs")]
fn healthy_members_serve_all_requests_beside_slow_and_stalled_disks() {
    let faults = FaultKinds {
        stall: true,
        crawl: true,
        ..FaultKinds::default()
    };
    let totals = run(0..8, faults);
    assert!(totals["pauses"] > 30 && totals["leaders"] > 16, "{totals:?}");
}

#[test]
#[cfg_attr(not(feature = "bugs"), ignore = "needs the feature bugs")]
fn wrong_suspicion_deposes_no_leader() {
    let faults = FaultKinds {
        suspicion: true,
        ..FaultKinds::default()
    };
    assert_eq!(run(0..4, faults)["leaders"], 4);
}
