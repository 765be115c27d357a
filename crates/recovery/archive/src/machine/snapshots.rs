//! Decides on base snapshots, and begins timelines.

use super::{Lane, Machine, Operation};
use crate::bugs::UploadBug;
use crate::item::{Item, Kind};
use crate::{SnapshotName, Timeline};
use std::time::Duration;

/// Time between two attempts to upload a base snapshot.
pub(super) const RETRY: Duration = Duration::from_secs(30);
/// Time after which an applied entry that is not in the buffer counts as part of an installed snapshot.
pub(super) const APPEND_WAIT: Duration = Duration::from_secs(2);
/// Longest time that a snapshot waits for the log. It keeps the store from freeing space.
const LOG_WAIT: Duration = Duration::from_secs(60);

#[derive(Default)]
pub(super) struct Snapshots {
    /// A snapshot that waits until the log up to its index has times, because it must not be older than these.
    pub taken: Option<Taken>,
    /// Start of the last timeline that this member has begun. Listings may not show it yet.
    begun_ms: u64,
}

#[derive(Clone, Copy)]
pub(super) struct Taken {
    pub index: u64,
    pub revision: i64,
    pub time_ms: u64,
    pub at: Duration,
}

impl Machine {
    pub(super) fn needs_snapshot(&self) -> bool {
        let (Some(position), Some(contents)) = (self.position, self.contents()) else {
            return true;
        };
        let Some(newest) = contents.objects.snapshots.last() else {
            return true;
        };
        let known = self
            .inventory
            .items
            .get(&Kind::Snapshot(*newest).of(position.timeline));
        let seen_for = known.map_or(Duration::ZERO, |known| self.now - known.seen);
        let age = Duration::from_millis(self.now_ms.saturating_sub(newest.time_ms));
        age.max(seen_for) >= self.options.snapshot_interval
            || contents.is_requested
            || (self.is_broken() && !UploadBug::GapStays.is_on())
            || (self.is_uploading() && self.has_gap(position))
            || contents.goes_back
    }

    pub(super) fn poll_snapshot(&mut self) {
        let Some(taken) = self.snapshots.taken else {
            let is_needed = self.needs_snapshot();
            if !is_needed {
                self.lanes[Lane::Snapshot as usize].error = None;
            }
            let is_responsible =
                self.is_uploading() || (self.position.is_none() && self.may_begin_timeline());
            if is_needed && is_responsible && self.can_take_snapshot() && self.is_ready(Lane::Snapshot) {
                self.start(Lane::Snapshot, Operation::TakeSnapshot);
            }
            return;
        };
        if self.position.is_none() {
            // With the entries up to the snapshot, this member may still recognize a timeline.
            if self.state.buffer.lock().last() < taken.index && self.now < taken.at + APPEND_WAIT {
                return;
            }
            self.begin_timeline(taken.index);
        }
        let Some(position) = self.position else { return };
        let is_needed = self.needs_snapshot();
        let has_times = (position.next > taken.index && position.proven.0 >= taken.index)
            || UploadBug::SnapshotBeforeEntry.is_on();
        if is_needed && !has_times && self.now < taken.at + LOG_WAIT {
            return;
        }
        self.snapshots.taken = None;
        if !is_needed || !has_times {
            self.cancel(Lane::Snapshot);
            return self.pause(Lane::Snapshot, if is_needed { RETRY } else { Duration::ZERO });
        }
        // A later name than the others of this index is what answers a request.
        let same = self.contents().and_then(|contents| contents.newest);
        let same_ms = same
            .filter(|name| name.index == taken.index)
            .map_or(0, |name| name.time_ms + 1);
        let floor_ms = if UploadBug::SnapshotBeforeEntry.is_on() {
            0
        } else {
            position.floor_ms
        };
        let name = SnapshotName {
            index: taken.index,
            revision: taken.revision,
            time_ms: taken.time_ms.max(floor_ms).max(same_ms),
            member: self.own,
        };
        let link = self.state.buffer.lock().checksum(taken.index);
        self.start(
            Lane::Snapshot,
            Operation::UploadSnapshot(position.timeline, name, link),
        );
    }

    /// Begins a timeline with a snapshot at `index`.
    fn begin_timeline(&mut self, index: u64) {
        // It must begin after the timelines that it replaces, even if the clocks of the members differ.
        let others = self
            .inventory
            .timelines
            .iter()
            .filter(|(timeline, _)| !self.is_own(**timeline));
        let ends = others.map(|(_, contents)| contents.end_ms());
        let earliest_ms = self
            .inventory
            .usage
            .next_rank_ms()
            .max(self.snapshots.begun_ms + 1);
        let started_ms = ends.fold(self.now_ms.max(earliest_ms), u64::max);
        self.snapshots.begun_ms = started_ms;
        let forks = self.find_forks(index);
        self.enter(Some(Timeline {
            started_ms,
            cluster: self.cluster,
            member: self.own,
        }));
        self.set_forks(forks);
        self.position
            .iter_mut()
            .for_each(|position| position.checked = self.now);
        self.take_over();
    }

    pub(super) fn snapshot_taken(&mut self, index: u64, revision: i64) {
        self.state.buffer.lock().backlog.applied(self.now, index);
        self.snapshots.taken = Some(Taken {
            index,
            revision,
            time_ms: self.now_ms,
            at: self.now,
        });
    }

    pub(super) fn snapshot_uploaded(&mut self, item: Item) {
        self.inventory.stored(self.now, item);
        // A listing lets older objects expire.
        self.pause(Lane::List, Duration::ZERO);
        self.pause(
            Lane::Snapshot,
            self.options.interval.min(self.options.snapshot_interval),
        );
    }
}
