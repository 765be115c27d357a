//! Crash points of runs with some thousands of operations. `QUORATE_SEEDS=A..B` tests more seeds.

use sim::{FaultKinds, Plot, SECOND, Scenario, SimConfig, Totals, crash_points};
#[cfg(feature = "bugs")]
use support::seeded_bugs::SeededBug;

/// Returns a configuration that exercises everything stored on disk: puts, deletes, transactions, compactions, leases,
/// locks, membership changes, small segments, flushes and snapshots.
///
/// The only fault is the isolation of the leader, in clusters of several members.
fn busy(seed: u64, members: usize) -> SimConfig {
    SimConfig {
        members,
        snapshot_count: if members == 1 { 40 } else { 10 },
        catch_up_entries: 5,
        flush_age: SECOND / 10,
        segment_bytes: 4 << 10,
        clients: 6,
        keys: 40,
        think_time: SECOND / 50,
        faults_for: 18 * SECOND,
        fault_interval: SECOND,
        faults: FaultKinds {
            members: members == 1,
            ..FaultKinds::default()
        },
        loss_ppm: 0,
        duplicate_ppm: 0,
        delay_ppm: 0,
        peer_delay: 0,
        watchers: 1,
        lease_clients: 2,
        lock_clients: 2,
        compactor: true,
        users: members == 1,
        alarms: false,
        corruption_checks: false,
        priorities: false,
        plot: if members > 1 {
            Plot::Scenario(Scenario::IsolatedLeader)
        } else {
            Plot::Faults
        },
        faulty_member: None,
        ..SimConfig::of(seed)
    }
}

fn check(seeds: std::ops::Range<u64>, members: usize, patterns: usize) -> Totals {
    let mut sum = Totals::default();
    for seed in seeds {
        let report = crash_points(seed, busy(seed, members), patterns);
        let report = report.unwrap_or_else(|failure| panic!("{failure}"));
        sum.add(&report.totals);
    }
    println!(
        "{} successful calls, {} snapshots, {} crash points, {} restarts, {} entries replayed",
        sum["answered"], sum["snapshots"], sum["crash points"], sum["restarts"], sum["replayed"]
    );
    sum
}

/// Catches acknowledged writes that are not durable, a log truncated or released too early, a recovered state that does
/// not match the log, and a failed start after a power failure, also of a new data directory.
#[test]
#[cfg_attr(not(feature = "bugs"), ignore = "needs the feature bugs")]
fn single_member_recovers_all_acknowledged_writes() {
    let report = check(support::seeds(1..2), 1, support::repetitions(1, 3));
    assert!(report["answered"] + report["rejected"] >= 1900, "{report:?}");
}

/// The sample's share of the test above.
#[cfg(not(feature = "bugs"))]
#[test]
fn single_member_recovers_in_a_short_run() {
    let config = SimConfig {
        faults_for: SECOND,
        ..busy(1, 1)
    };
    let report = crash_points(1, config, 1).unwrap_or_else(|failure| panic!("{failure}"));
    assert!(report.totals["restarts"] >= 50, "{report:?}");
}

/// Catches votes and append responses that are not durable, and half-installed snapshots.
#[test]
#[cfg_attr(not(feature = "bugs"), ignore = "needs the feature bugs")]
fn members_recover_votes_and_reported_log() {
    let report = check(support::seeds(5..6), 3, 3);
    assert!(report["answered"] >= 500, "{report:?}");
    assert!(report["snapshots"] > 0, "{report:?}");
}

/// Catches crash points that detect nothing.
#[cfg(feature = "bugs")]
fn detect(bug: SeededBug) {
    support::seeded_bugs::switch_on(Some(bug));
    let report = crash_points(1, busy(1, 1), 6);
    support::seeded_bugs::switch_on(None);
    let found = report.expect_err("the seeded bug was not found");
    println!("{bug:?}: {}", found.violation);
}

#[cfg(feature = "bugs")]
full_tests! {
    skipped_fsync_is_detected => detect(SeededBug::FsyncSkipped),
    early_release_of_the_log_is_detected => detect(SeededBug::LogReleasedEarly),
    late_applied_index_is_detected => detect(SeededBug::AppliedIndexLate),
}
