//! Finds the timeline that has the history of this member, and leaves it when that can no longer be proven.

use super::{Lane, Machine, Position};
use crate::Timeline;
use crate::bugs::HistoryBug;
use crate::usage::compare_foundings;
use lineage::{Lineage, Relation};
use std::collections::BTreeMap;
use std::time::Duration;

/// Time for which a member with a leader may fail to prove more of its timeline.
const DOUBT_MAX: Duration = Duration::from_secs(10);
/// Segments whose checksums are compared. Each one stands for the whole log before it.
const SEGMENTS_COMPARED: usize = 64;

/// An index, and the checksum of the log there. 0 means that its uploader had no checksum that proves anything.
pub(super) type Checkpoint = (u64, u32);

#[derive(Default)]
pub(super) struct History {
    /// Timelines that this member has left, with the index beyond which a new proof must reach.
    left: BTreeMap<Timeline, u64>,
    /// Time since which the end of the timeline is not proven, and the proof has not advanced.
    doubted: Option<Duration>,
    /// End of a claim that this member has read.
    pub claim: Option<Checkpoint>,
}

/// Result of a comparison with the log of this member.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(super) enum Standing {
    /// The logs are equal up to here.
    Proven(Checkpoint),
    Diverged,
    Unknown,
}

impl Machine {
    /// Returns whether the timeline is known to belong to another cluster or founding.
    pub(super) fn is_foreign(&self, timeline: Timeline) -> bool {
        timeline.cluster != self.cluster
            || self
                .inventory
                .usage
                .marks(timeline)
                .is_foreign(self.view.founding)
    }

    /// Returns whether the timeline is known to belong to the founding of this member.
    pub(super) fn is_own(&self, timeline: Timeline) -> bool {
        let founding = self.inventory.usage.marks(timeline).founding();
        !self.is_foreign(timeline) && compare_foundings(self.view.founding, founding).is_one_history()
    }

    /// Compares the log of this member with another one, up to the last checkpoint that this member has applied.
    pub(super) fn compare_log(&self, newest_first: impl Iterator<Item = Checkpoint>) -> Standing {
        let buffer = self.state.buffer.lock();
        let (mut own, mut other) = (Lineage::at(buffer.last()), Lineage::at(0));
        let applied = newest_first
            .filter(|(index, link)| *index <= buffer.last() && buffer.checksums.is_evidence(*index, *link));
        for (index, link) in applied.take(SEGMENTS_COMPARED) {
            other.head = other.head.max(index);
            own.checksums
                .extend(buffer.checksum(index).map(|sum| (index, sum)));
            // Of two different checksums for one index, the one that contradicts counts.
            if other
                .checksums
                .get(&index)
                .is_none_or(|sum| own.checksums.get(&index) == Some(sum))
            {
                other.checksums.insert(index, link);
            }
        }
        let end = other
            .checksums
            .last_key_value()
            .map(|(index, link)| (*index, *link));
        match (lineage::compare(&own, &other), end) {
            (_, Some(end)) if HistoryBug::IndexMeansSameHistory.is_on() => Standing::Proven(end),
            (Relation::Equal | Relation::Continues, Some(end)) => Standing::Proven(end),
            (Relation::Diverged, _) => Standing::Diverged,
            _ => Standing::Unknown,
        }
    }

    /// Compares the log of this member with that of a timeline.
    pub(super) fn standing(&self, timeline: Timeline) -> Standing {
        if self.is_foreign(timeline) {
            return Standing::Diverged;
        }
        let is_current = self
            .position
            .is_some_and(|position| position.timeline == timeline);
        let claim = self.history.claim.filter(|_| is_current);
        let contents = self.inventory.timelines.get(&timeline);
        let segments = contents.into_iter().flat_map(|contents| {
            let segments = contents.objects.segments.iter().rev();
            contents.tail.iter().chain(segments)
        });
        self.compare_log(
            claim
                .into_iter()
                .chain(segments.map(|name| (name.last, name.link))),
        )
    }

    /// Returns the last index of a timeline's log, if this member has all of that log.
    pub(super) fn proven_end(&self, timeline: Timeline) -> Option<u64> {
        let last = self.inventory.timelines.get(&timeline)?.last();
        matches!(self.standing(timeline), Standing::Proven((index, _)) if index >= last).then_some(last)
    }

    /// Extends the proof for the timeline of this member, or leaves it.
    pub(super) fn prove(&mut self) {
        let Some(mut position) = self.position else { return };
        match self.standing(position.timeline) {
            Standing::Diverged => return self.leave("another history was written to it"),
            Standing::Proven(end) if end.0 > position.proven.0 => {
                position.proven = end;
                self.position = Some(position);
                self.history.doubted = None;
            }
            _ => {}
        }
        let end = self
            .history
            .claim
            .map_or(0, |claim| claim.0)
            .max(position.next - 1);
        // A member without a leader may only lag.
        let is_doubted = end > position.proven.0 && self.view.leader != 0;
        let since = self.history.doubted.unwrap_or(self.now);
        self.history.doubted = is_doubted.then_some(since);
        if is_doubted && self.now >= since + DOUBT_MAX {
            self.leave("this member cannot prove that it has the same history");
        }
    }

    /// Moves to the timeline of the highest rank that provably has the log of this member.
    pub(super) fn find_timeline(&mut self) {
        let usage = &self.inventory.usage;
        let current = self.position.map(|position| usage.rank(position.timeline));
        let higher = self.inventory.ranked.iter().rev().copied();
        let mut found = None;
        for timeline in higher.take_while(|timeline| Some(usage.rank(*timeline)) > current) {
            // A fork begins with entries that both histories have.
            let mut parents = usage.marks(timeline).forks.iter();
            if parents.any(|parent| self.is_in(*parent)) {
                continue;
            }
            let left = self.history.left.get(&timeline).copied();
            found = self
                .proven_end(timeline)
                .filter(|end| Some(*end) > left)
                .map(|_| timeline);
            // A restore prefers this timeline to those below, and the member may still catch up with it.
            if found.is_some() || (self.is_own(timeline) && self.standing(timeline) != Standing::Diverged) {
                break;
            }
        }
        if let Some(timeline) = found {
            self.enter(Some(timeline));
            // Only a complete listing shows other timelines.
            let listed = self.state.health.lock().listed;
            self.advance(listed);
            self.prove();
        }
    }

    /// Returns whether this member has the whole log of a timeline, and has not left it.
    fn is_in(&self, timeline: Timeline) -> bool {
        let left = self.history.left.get(&timeline).copied();
        self.proven_end(timeline).is_some_and(|end| Some(end) > left)
    }

    /// Gives up the timeline, until a proof reaches further than the present one.
    pub(super) fn leave(&mut self, reason: &str) {
        let Some(position) = self.position else { return };
        tracing::warn!(timeline = %position.timeline, reason, "leaving the timeline of the continuous backup");
        let usage = &self.inventory.usage;
        let lower = self.inventory.ranked.iter();
        let lower = lower.filter(|timeline| usage.rank(**timeline) < usage.rank(position.timeline));
        self.history
            .left
            .extend(lower.map(|timeline| (*timeline, u64::MAX)));
        self.history.left.insert(position.timeline, position.proven.0);
        // A new timeline needs a snapshot that is newer than the listing.
        self.snapshots.taken = None;
        self.cancel(Lane::Snapshot);
        self.enter(None);
    }

    /// Gives up the timeline for good, although it has the history of this member.
    pub(super) fn abandon(&mut self, reason: &str) {
        let timeline = self.position.map(|position| position.timeline);
        self.leave(reason);
        self.history
            .left
            .extend(timeline.map(|timeline| (timeline, u64::MAX)));
    }

    /// Moves to another timeline, as a member that does not upload.
    pub(super) fn enter(&mut self, timeline: Option<Timeline>) {
        self.step_down();
        self.log = Default::default();
        self.rivals.reset();
        (self.history.doubted, self.history.claim) = (None, None);
        self.listings.last = Some(self.state.health.lock().listed);
        for lane in [Lane::Log, Lane::Tail, Lane::Merge, Lane::Mark] {
            self.cancel(lane);
        }
        self.takeover = Default::default();
        self.takeover.progress = self.now;
        self.position = timeline.map(|timeline| Position {
            timeline,
            next: 1,
            proven: (0, 0),
            floor_ms: 0,
            checked: Duration::ZERO,
        });
    }
}
