//! Publishes what the destination can restore.

use super::{Lane, Machine, Position};
use crate::Point;
use crate::bugs::UploadBug;
use crate::inventory::Contents;
use crate::state::{Health, RestorablePoint};
use std::time::Duration;

/// Returns the newest restorable state that is proven to be one of this member.
fn proven_point(contents: &Contents, position: Position) -> Option<Point> {
    let (end, proven) = (contents.range?.end(), position.proven.0);
    if end.index <= proven {
        return Some(end);
    }
    let objects = &contents.objects;
    let points = objects
        .segments
        .iter()
        .map(Point::from)
        .chain(objects.snapshots.iter().map(Point::from));
    let point = points.filter(|point| point.index <= proven).max()?;
    objects.restorable_range_at(point.index).map(|_| point)
}

impl Machine {
    /// Releases the entries that the destination has, and publishes what it can restore.
    pub(super) fn judge(&mut self) {
        let was_due = self.listings.was_due.take().unwrap_or(self.now);
        let (contents, is_broken) = (self.contents(), self.is_broken());
        let end = contents
            .and_then(|contents| contents.range)
            .map_or(0, |range| range.last_index);
        // Entries that are skipped by a gap keep their age, and so does the alert for a late listing that shows a loss.
        let waiting = self.pending_since().unwrap_or(self.now).min(was_due);
        let mut restorable = None;
        if let Some((contents, position)) = contents.zip(self.position) {
            let stored = contents.last().max(end).min(position.proven.0);
            self.state.timing.lock().release(stored);
            let mut buffer = self.state.buffer.lock();
            buffer.release(contents.last().min(stored));
            buffer.backlog.stored(stored);
            restorable = proven_point(contents, position).map(|point| (position.timeline, point));
        }
        let is_complete = !is_broken && self.pending_since().is_none();
        let contest = self.contest();
        let mut health = self.state.health.lock();
        let before = health.restorable.filter(|_| !is_broken);
        let listed_ms = self
            .now_ms
            .saturating_sub((self.now - health.listed).as_millis() as u64);
        let idle_ms = if is_complete {
            listed_ms
        } else {
            before.map_or(0, |point| point.time_ms)
        };
        let restorable = restorable.map(|(timeline, point)| RestorablePoint {
            timeline,
            index: point.index,
            revision: point.revision,
            time_ms: point.time_ms.max(idle_ms).min(self.now_ms),
        });
        let broken_since = is_broken.then(|| health.broken_since.unwrap_or(waiting).min(waiting));
        // The first segment behind the gap shows its age to a member that has just started.
        let behind = contents
            .filter(|_| is_broken && !UploadBug::RestartResetsGap.is_on())
            .and_then(|contents| contents.objects.segments.iter().find(|name| name.last > end));
        let age = Duration::from_millis(behind.map_or(0, |name| self.now_ms.saturating_sub(name.time_ms)));
        let error = |lane: Lane| self.lanes[lane as usize].error.clone();
        let contested = health.contest.map_or(self.now, |(_, since)| since);
        *health = Health {
            restorable,
            broken_since,
            broken_before: age.saturating_sub(self.now - broken_since.unwrap_or(self.now)),
            contest: contest.map(|timelines| (timelines, contested)),
            error: [Lane::Log, Lane::List, Lane::Tail, Lane::Mark]
                .into_iter()
                .find_map(error),
            snapshot_error: error(Lane::Snapshot),
            updated: self.now,
            ..*health
        };
    }
}
