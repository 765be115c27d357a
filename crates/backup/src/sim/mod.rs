//! Deterministic simulation of the uploaders of several members with a faulty destination.
//!
//! `QUORATE_SEEDS=A..B` selects the seeds, and `BACKUP_TRACE=1` prints the faults and the changes of the destination.

mod checks;
mod cluster;
mod faults;
mod operator;
mod recovery;
mod requests;
mod store;
mod world;

use crate::{HistoryBug, UploadBug};
use faults::{options, simulate};
use std::collections::BTreeSet;
use std::time::Duration;
use world::{World, seconds};

/// Seeds that have found a fault.
const FAILED_SEEDS: &[u64] = &[
    27,
    67,
    86,
    120,
    135,
    155,
    190,
    332,
    1814,
    1_798_266_308,
    1_799_038_103,
];

#[test]
fn the_rules_hold_with_any_faults() {
    let seeds: BTreeSet<u64> = match std::env::var("QUORATE_SEEDS") {
        Ok(_) => support::seeds(0..24).collect(),
        // A seed proves that it finds a bug only if it passes without it.
        Err(_) => {
            let finding = UploadBug::ALL.iter().map(|bug| first_seed(*bug));
            (0..support::repetitions(4, 24))
                .chain(finding)
                .chain(HistoryBug::ALL.iter().map(|bug| first_history_seed(*bug)))
                .chain(FAILED_SEEDS.iter().copied())
                .collect()
        }
    };
    let results = seeds.into_iter().map(simulate);
    let (mut time, mut failures) = (Duration::ZERO, Vec::new());
    for result in results {
        match result {
            Ok(simulated) => time += simulated,
            Err(error) => failures.push(error),
        }
    }
    println!("simulated {:.1} hours", time.as_secs_f64() / 3600.0);
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

support::seeded_bugs::test_detection!(the_simulation_finds_seeded_bugs, UploadBug, || {
    let bug = UploadBug::ALL
        .iter()
        .find(|bug| bug.is_on())
        .expect("a bug is on");
    is_found(bug.path(), first_seed(*bug))
});

support::seeded_bugs::test_detection!(the_operator_finds_seeded_bugs, HistoryBug, || {
    let bug = HistoryBug::ALL
        .iter()
        .find(|bug| bug.is_on())
        .expect("a bug is on");
    is_found(bug.path(), first_history_seed(*bug))
});

/// Returns whether the pinned seed finds the active bug. If it does not, prints how to get a new one.
fn is_found(bug: &str, seed: u64) -> bool {
    if simulate(seed).is_err() {
        return true;
    }
    if std::env::var_os("QUORATE_RENEW_SEEDS").is_some() {
        let new = (0..1000).find(|seed| simulate(*seed).is_err());
        println!("{bug}: replace seed {seed} in {} with {new:?}", file!());
    } else {
        let command =
            "QUORATE_RENEW_SEEDS=1 cargo test -p backup --features support/seeded-bugs finds_seeded_bugs";
        println!("{bug}: seed {seed} is stale. To search for a new one, run: {command}");
    }
    false
}

fn first_history_seed(bug: HistoryBug) -> u64 {
    match bug {
        HistoryBug::StopReliesOnOthers => 3,
        HistoryBug::DeletesRunningUpload => 4,
        HistoryBug::IndexMeansSameHistory => 8,
        HistoryBug::LateEntriesKeepTimes => 10,
        HistoryBug::RepeatsRefusedWrite => 15,
        HistoryBug::ForkReplacesParent => 25,
        HistoryBug::IgnoresOtherKey => 28,
        HistoryBug::LastStartedIsCurrent => 32,
    }
}

/// Returns a seed that finds the bug.
fn first_seed(bug: UploadBug) -> u64 {
    match bug {
        UploadBug::IgnoresClaim | UploadBug::StopsAtOnce => 2,
        UploadBug::IgnoresLostObjects => 6,
        UploadBug::SnapshotBeforeEntry => 10,
        UploadBug::NoTimeout => 13,
        UploadBug::PendingFreezes | UploadBug::ExpiresOtherFounding | UploadBug::FutureTimeSticks => 18,
        UploadBug::GapStays => 24,
        UploadBug::ExpiresByOwnClock => 27,
        UploadBug::LeaderNeverUploads => 44,
        UploadBug::RestartResetsGap => 51,
        UploadBug::TrustsReplacement => 89,
        UploadBug::DropsFailedMerge => 184,
    }
}

/// Fault: after a crash of the uploader, writes stay out of the backup for long.
#[test]
fn another_member_takes_over_within_ten_seconds() {
    let mut worst = Duration::ZERO;
    for phase in 0..24 {
        let mut world = World::new(phase, 3, Some(1), options(1, 5000, 5000));
        (world.step, world.write_percent) = (Duration::from_millis(250), 100);
        world.run(seconds(25) + world.step * phase as u32).unwrap();
        let uploader = world.uploaders(0)[0];
        world.clusters[0].members[uploader].restart = Duration::MAX;
        world.kill((0, uploader));
        for _ in 0..60 {
            world.step().unwrap();
            let missing = world.clusters[0].log.get(world.reach(0) as usize + 1);
            worst = worst.max(missing.map_or(Duration::ZERO, |entry| world.now + world.step - entry.at));
        }
    }
    println!("worst lag: {worst:?}");
    assert!(worst <= seconds(10), "{worst:?}");
}

/// Fault: in a busy cluster, a member that does not upload waits for its timeout when it stops, and reports lost writes.
#[test]
fn a_stopping_member_reports_only_writes_that_are_missing() {
    for (phase, is_down) in (0..24).flat_map(|phase| [(phase, false), (phase, true)]) {
        let mut world = World::new(phase, 3, Some(1), options(1, 5000, 5000));
        (world.step, world.write_percent) = (Duration::from_millis(250), 100);
        world.run(seconds(25) + world.step * phase as u32).unwrap();
        if is_down {
            world.conditions.down = (Duration::MAX, None);
            world.step().unwrap();
        }
        let at = phase as usize % 3;
        let applied = world.clusters[0].members[at].applied;
        world.clusters[0].members[at].restart = Duration::MAX;
        world.stop((0, at));
        while world.clusters[0].members[at].process.is_some() {
            world.step().unwrap();
        }
        let outcome = (world.checks.has_warned_at_stop, world.reach(0) < applied);
        assert_eq!(outcome, (is_down, is_down), "phase {phase}");
    }
}

/// Fault: a stopping member loses its claim to the next uploader, and does not list the segment of the winner.
#[test]
fn a_stop_during_a_takeover_reports_no_missing_writes() {
    for (phase, after) in (0..32).flat_map(|phase| [(phase, 1), (phase, 2)]) {
        let mut world = World::new(phase, 5, Some(1), options(1, 5000, 5000));
        (world.step, world.write_percent) = (Duration::from_millis(250), 100);
        world.run(seconds(25)).unwrap();
        let uploader = world.uploaders(0)[0];
        world.clusters[0].members[uploader].restart = Duration::MAX;
        world.kill((0, uploader));
        world.run(world.step * phase as u32).unwrap();
        let at = (uploader + 2 * after) % 5;
        world.clusters[0].members[at].restart = Duration::MAX;
        world.stop((0, at));
        world.run(seconds(6)).unwrap();
        assert!(!world.checks.has_warned_at_stop, "phase {phase}, member {at}");
    }
}
