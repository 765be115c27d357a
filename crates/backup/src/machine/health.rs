//! Publishes what the destination can restore.
//!
//! A member reads a listing as `quorateutl backup list` does, but only counts the objects that continue its own log. The
//! backup is incomplete if it lacks a write or a base snapshot, has a gap, cannot be listed, or needs a choice of timeline.

use super::facts::Facts;
use super::history::{History, Position};
use super::lanes::Lanes;
use super::operation::Lane;
use crate::Point;
use crate::applied::state::{Health, RestorablePoint};
use crate::bugs::UploadBug;
use crate::catalog::inventory::Contents;
use std::time::Duration;
use support::seeded_bugs::seeded_bug;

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

/// Releases the entries that the destination has, and publishes what it can restore.
/// `is_broken` is whether the end of the log cannot be restored. `was_due` is the time at which a complete listing that has
/// just arrived was overdue, and otherwise the present.
#[seeded_bug(UploadBug::RestartResetsGap, name.last > end => false)]
pub(super) fn update(facts: &Facts, history: &History, lanes: &Lanes, is_broken: bool, was_due: Duration) {
    let (contents, position) = (history.contents(facts), history.position());
    let end = contents
        .and_then(|contents| contents.range)
        .map_or(0, |range| range.last_index);
    // Entries that are skipped by a gap keep their age, and so does the alert for a late listing that shows a loss.
    let waiting = facts.pending_since().unwrap_or(facts.now).min(was_due);
    let mut restorable = None;
    if let Some((contents, position)) = contents.zip(position) {
        let stored = contents.last().max(end).min(position.proven.0);
        facts.state.timing.lock().release(stored);
        let mut buffer = facts.state.buffer.lock();
        buffer.release(contents.last().min(stored));
        buffer.backlog.stored(stored);
        restorable = proven_point(contents, position).map(|point| (position.timeline, point));
    }
    let is_complete = !is_broken && facts.pending_since().is_none();
    let contest = facts
        .inventory
        .contest(position.map(|position| position.timeline));
    let mut health = facts.state.health.lock();
    let before = health.restorable.filter(|_| !is_broken);
    let idle_ms = if is_complete {
        facts.time_ms_at(health.listed)
    } else {
        before.map_or(0, |point| point.time_ms)
    };
    let restorable = restorable.map(|(timeline, point)| RestorablePoint {
        timeline,
        index: point.index,
        revision: point.revision,
        time_ms: point.time_ms.max(idle_ms).min(facts.now_ms),
    });
    let broken_since = is_broken.then(|| health.broken_since.unwrap_or(waiting).min(waiting));
    // The first segment behind the gap shows its age to a member that has just started.
    let behind = contents
        .filter(|_| is_broken)
        .and_then(|contents| contents.objects.segments.iter().find(|name| name.last > end));
    let age = Duration::from_millis(behind.map_or(0, |name| facts.now_ms.saturating_sub(name.time_ms)));
    let error = |lane: Lane| lanes.error(lane).cloned();
    let contested = health.contest.map_or(facts.now, |(_, since)| since);
    *health = Health {
        restorable,
        broken_since,
        broken_before: age.saturating_sub(facts.now - broken_since.unwrap_or(facts.now)),
        contest: contest.map(|timelines| (timelines, contested)),
        error: [Lane::Log, Lane::List, Lane::Tail, Lane::Mark]
            .into_iter()
            .find_map(error),
        snapshot_error: error(Lane::Snapshot),
        updated: facts.now,
        ..*health
    };
}
