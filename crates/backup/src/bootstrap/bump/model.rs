//! Takes one cluster through restores, promotions and restores on start, in any order. Its client remembers the highest
//! revision that it has seen.

use super::revision_bump;
use crate::{Object, SnapshotName, Timeline};
use state_machine::membership::next_revision::{RevisionBug, after_promotion, after_restore};
use support::SplitMix64;

struct World {
    random: SplitMix64,
    now_ms: u64,
    seen: i64,
    /// The timeline of the running cluster.
    timeline: Timeline,
    /// The objects in the backup.
    listing: Vec<(String, u64)>,
    /// The states that can be restored, oldest first.
    uploaded: Vec<(Timeline, i64)>,
}

impl World {
    fn new(seed: u64) -> World {
        let now_ms = 1_800_000_000_000;
        let timeline = Timeline {
            started_ms: now_ms,
            cluster: 1,
            member: 1,
        };
        let mut world = World {
            random: SplitMix64(seed),
            now_ms,
            seen: 1,
            timeline,
            listing: Vec::new(),
            uploaded: Vec::new(),
        };
        world.upload();
        world
    }

    fn write(&mut self, rate_max: u64) {
        let seconds = 1 + self.random.below(600);
        self.now_ms += seconds * 1000;
        self.seen += (seconds * self.random.below(rate_max)) as i64;
    }

    fn upload(&mut self) {
        let name = SnapshotName {
            index: self.uploaded.len() as u64 + 1,
            revision: self.seen,
            time_ms: self.now_ms,
            member: 1,
        };
        self.listing
            .push((Object::Snapshot(self.timeline, name).path(), 1));
        self.uploaded.push((self.timeline, self.seen));
    }

    /// Returns whether the client sees a revision twice, or one that JSON rounds.
    fn continue_at(&mut self, revision: i64) -> bool {
        self.timeline.started_ms = self.now_ms;
        self.timeline.cluster += 1;
        self.listing.push((format!("{}/mark", self.timeline), 0));
        revision <= std::mem::replace(&mut self.seen, revision) || revision >= 1 << 53
    }
}

/// The clocks are right, and disks get lost. The backup survives, but can lack all data of the latest clusters.
fn breaks_with_backup(seed: u64) -> bool {
    let mut world = World::new(seed);
    (0..6).any(|_| {
        let (began, kind) = (world.seen, world.random.below(4));
        world.write(9_000);
        // The manual asks for --min-revision if the disks are lost again, and the backup knows nothing of the first time.
        if kind == 0 || world.random.one_in(2) {
            world.upload();
        }
        world.write(9_000);
        let (timeline, restored) = world.random.pick(&world.uploaded);
        let in_backup = world
            .uploaded
            .iter()
            .map(|(_, revision)| *revision)
            .max()
            .unwrap();
        let revision = match kind {
            0 => after_restore(in_backup, world.now_ms),
            1 => after_restore(world.seen, world.now_ms),
            2 => after_promotion(began, world.now_ms),
            _ => {
                let mut ends = world.uploaded.iter().filter(|(other, _)| *other == timeline);
                let end = ends.next_back().map_or(restored, |(_, end)| *end);
                end + revision_bump(&world.listing, timeline, end) as i64
            }
        };
        world.continue_at(revision)
    })
}

/// There are only snapshots. Either the clocks are right and disks get lost, or the disks survive and clocks show anything.
fn breaks_with_snapshots(seed: u64) -> bool {
    let (mut world, has_right_clocks) = (World::new(seed), seed.is_multiple_of(2));
    if world.random.one_in(3) {
        // What 0.6 chose on a machine without data.
        world.seen = world.now_ms as i64 * 10 + 1_000_000_000_000;
    }
    (0..6).any(|_| {
        if world.random.one_in(3) {
            // Sooner after another recovery, a promotion gets ahead of the clock, and the restore needs --min-revision.
            world.now_ms += 3 * 3_600_000;
            world.seen = after_promotion(world.seen, world.now_ms);
        }
        world.write(if has_right_clocks { 9_000 } else { 500_000 });
        world.upload();
        let ((_, restored), now_ms) = (world.random.pick(&world.uploaded), world.now_ms);
        let revision = if has_right_clocks {
            // The machine may have the newest data, none, or some from before earlier recoveries.
            let (_, outdated) = world.random.pick(&world.uploaded);
            let own = world.random.pick(&[world.seen, 0, outdated]);
            after_restore(own.max(restored), now_ms)
        } else {
            let clock = world
                .random
                .pick(&[0, now_ms - 3_600_000, now_ms + 3_600_000, now_ms * 1000]);
            after_restore(world.seen, clock)
        };
        world.continue_at(revision)
    })
}

/// A replica is promoted that has missed a restore, or the promotion of another one.
fn breaks_with_second_promotion(seed: u64) -> bool {
    let mut world = World::new(seed);
    let replicated = world.seen;
    if world.random.one_in(2) {
        world.seen = after_restore(replicated, world.now_ms);
    }
    (0..2).any(|_| {
        world.write(9_000);
        world.continue_at(after_promotion(replicated, world.now_ms))
    })
}

fn first_failure() -> Option<(usize, u64)> {
    let stories = [
        breaks_with_backup,
        breaks_with_snapshots,
        breaks_with_second_promotion,
    ];
    (0..2000).find_map(|seed| Some((stories.iter().position(|breaks| breaks(seed))?, seed)))
}

#[test]
fn revisions_never_repeat() {
    assert_eq!(first_failure(), None);
}

support::seeded_bugs::test_detection!(seeded_bugs_are_found, RevisionBug, || first_failure().is_some());
