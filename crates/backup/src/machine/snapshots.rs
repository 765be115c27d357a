//! Decides on base snapshots, and begins timelines.

use super::facts::Facts;
use super::history::History;
use super::lanes::{Lanes, SNAPSHOT_RETRY};
use super::operation::{Lane, Operation};
use crate::bugs::UploadBug;
use crate::format::item::Kind;
use crate::{SnapshotName, Timeline};
use std::time::Duration;
use support::seeded_bugs::seeded_bug;

/// Time after which an applied entry that is not in the buffer counts as part of an installed snapshot.
pub(super) const APPEND_WAIT: Duration = Duration::from_secs(2);
/// Longest time that a snapshot waits for the log. It keeps the store from freeing space.
const LOG_WAIT: Duration = Duration::from_secs(60);

#[derive(Default)]
pub(super) struct Snapshots {
    /// A snapshot that waits until the log up to its index has times, because it must not be older than these.
    pub(crate) taken: Option<Taken>,
    /// Start of the last timeline that this member has begun. Listings may not show it yet.
    begun_ms: u64,
}

#[derive(Clone, Copy)]
pub(super) struct Taken {
    pub(crate) index: u64,
    pub(crate) revision: i64,
    pub(crate) time_ms: u64,
    pub(crate) at: Duration,
}

/// Returns whether the timeline lacks a base snapshot, or a new one is due by its age, a request or a jump of the time.
pub(super) fn is_due(facts: &Facts, history: &History) -> bool {
    let (Some(position), Some(contents)) = (history.position(), history.contents(facts)) else {
        return true;
    };
    let Some(newest) = contents.objects.snapshots.last() else {
        return true;
    };
    let known = facts
        .inventory
        .items
        .get(&Kind::Snapshot(*newest).of(position.timeline));
    let seen_for = known.map_or(Duration::ZERO, |known| facts.now - known.seen);
    let age = Duration::from_millis(facts.now_ms.saturating_sub(newest.time_ms));
    age.max(seen_for) >= facts.options.snapshot_interval || contents.is_requested || contents.goes_back
}

impl Taken {
    /// Returns whether the time is over in which the last entries of the snapshot can still reach the buffer.
    pub(crate) fn has_settled(&self, now: Duration) -> bool {
        now >= self.at + APPEND_WAIT
    }
}

impl Snapshots {
    pub(crate) fn on_taken(&mut self, facts: &Facts, index: u64, revision: i64) {
        facts.state.buffer.lock().backlog.applied(facts.now, index);
        self.taken = Some(Taken {
            index,
            revision,
            time_ms: facts.now_ms,
            at: facts.now,
        });
    }

    /// Uploads the taken snapshot once the log up to its index has times, or discards it.
    #[seeded_bug(UploadBug::SnapshotBeforeEntry, position.next > taken.index && position.proven.0 >= taken.index => true)]
    #[seeded_bug(UploadBug::SnapshotBeforeEntry, position.floor_ms => 0)]
    pub(crate) fn upload(&mut self, facts: &Facts, history: &History, lanes: &mut Lanes, is_needed: bool) {
        let (Some(position), Some(taken)) = (history.position(), self.taken) else {
            return;
        };
        let has_times = position.next > taken.index && position.proven.0 >= taken.index;
        if is_needed && !has_times && facts.now < taken.at + LOG_WAIT {
            return;
        }
        self.taken = None;
        if !is_needed || !has_times {
            lanes.cancel(Lane::Snapshot);
            return lanes.pause(
                Lane::Snapshot,
                if is_needed { SNAPSHOT_RETRY } else { Duration::ZERO },
            );
        }
        // A later name than the others of this index is what answers a request.
        let same = history.contents(facts).and_then(|contents| contents.newest);
        let same_ms = same
            .filter(|name| name.index == taken.index)
            .map_or(0, |name| name.time_ms.saturating_add(1));
        let name = SnapshotName {
            index: taken.index,
            revision: taken.revision,
            time_ms: taken.time_ms.max(position.floor_ms).max(same_ms),
            member: facts.own,
        };
        let link = facts.state.buffer.lock().checksum(taken.index);
        lanes.start(
            Lane::Snapshot,
            Operation::UploadSnapshot(position.timeline, name, link),
        );
    }

    /// Names a new timeline. It begins after the timelines that it replaces, even if the clocks of the members differ.
    pub(crate) fn new_timeline(&mut self, facts: &Facts) -> Timeline {
        let timelines = facts.inventory.timelines.iter();
        let others = timelines.filter(|(timeline, _)| !facts.is_own(**timeline));
        let ends = others.map(|(_, contents)| contents.end_ms());
        let earliest_ms = facts
            .inventory
            .usage
            .next_rank_ms()
            .max(self.begun_ms.saturating_add(1));
        self.begun_ms = ends.fold(facts.now_ms.max(earliest_ms), u64::max);
        Timeline {
            started_ms: self.begun_ms,
            cluster: facts.cluster,
            member: facts.own,
        }
    }
}
