//! Lists the destination, and finds the timeline of this member in it.

use super::{Lane, Machine, Operation, Position, STOP_RETRY};
use crate::Timeline;
use crate::inventory::Contents;
use crate::item::{Item, Listed};
use std::time::Duration;

/// Time between two complete listings for each page of objects, which bounds their cost.
const INTERVAL_PER_PAGE: Duration = Duration::from_secs(5);
const PAGE_OBJECTS: usize = 1000;
/// Longest time between two complete listings.
pub(crate) const LISTING_INTERVAL_MAX: Duration = Duration::from_secs(120);
/// Longest time without any listing on the member that uploads.
const UPLOADER_INTERVAL: Duration = Duration::from_secs(10);
/// Time for which a newer timeline may lack entries before this member replaces it.
const HIDDEN_MAX: Duration = Duration::from_secs(30);

#[derive(Default)]
pub(super) struct Listings {
    /// Time since which a newer timeline hides the entries of this member from a restore.
    hidden_since: Option<Duration>,
    /// This timeline and older ones are hidden, and must not be continued.
    pub given_up: Option<Timeline>,
    /// Start of the last listing that showed the end of the log.
    pub last: Option<Duration>,
    /// Time at which the complete listing that has just arrived was overdue.
    pub was_due: Option<Duration>,
    /// An object of this member with the time of day of its upload, to compare with the clock of the destination.
    pub probe: Option<(Item, u64)>,
}

impl Machine {
    pub(super) fn poll_listings(&mut self) {
        // The decision for a new timeline needs a listing that is older than the snapshot.
        if self.position.is_none() && (self.is_running(Lane::Snapshot) || self.snapshots.taken.is_some()) {
            return;
        }
        if self.is_ready(Lane::List) {
            return self.start(Lane::List, Operation::List);
        }
        let (Some(position), Some(last)) = (self.position, self.listings.last) else {
            return;
        };
        let due = match self.pending_since() {
            _ if self.is_uploading() => last + UPLOADER_INTERVAL,
            Some(_) if self.stopped.is_some() => last + STOP_RETRY,
            Some(since) => (since + self.patience()).max(last + self.stall()),
            None => return,
        };
        if self.now >= due && self.is_ready(Lane::Tail) {
            let tail = self.contents().and_then(|contents| contents.tail);
            let from = tail.map_or(0, |tail| tail.first);
            self.start(Lane::Tail, Operation::ListTail(position.timeline, from));
        }
    }

    pub(super) fn listed(&mut self, started: Duration, is_complete: bool, mut rows: Vec<Listed>) {
        if is_complete {
            let pages = (rows.len() / PAGE_OBJECTS + 1).min(1000) as u32;
            // Half of the time is left for the listing itself.
            self.pause(
                Lane::List,
                (INTERVAL_PER_PAGE * pages).min(LISTING_INTERVAL_MAX / 2),
            );
            let previous = std::mem::replace(&mut self.state.health.lock().listed, started);
            self.listings.was_due = Some(previous + LISTING_INTERVAL_MAX);
            self.cleanup.is_due = [true; 2];
            self.lanes[Lane::Tail as usize].error = None;
        }
        rows.retain(|row| row.item.timeline.cluster == self.cluster);
        self.notice_rivals(&rows);
        self.inventory.listed(self.now, started, &rows, is_complete);
        self.listings.last = self.listings.last.max(Some(started));
        if let Some((item, time_ms)) = self.listings.probe {
            let known = self.inventory.items.get(&item);
            if let Some((_, stored_ms)) = known.and_then(|known| known.listed) {
                self.state.clock.lock().compare(time_ms, stored_ms);
            }
            self.listings
                .probe
                .take_if(|_| known.is_none_or(|known| known.listed.is_some()));
        }
        self.advance(started);
    }

    /// Moves the position behind the objects of a listing that began at `started`.
    fn advance(&mut self, started: Duration) {
        let Some(position) = &mut self.position else {
            return;
        };
        position.checked = position.checked.max(started);
        let Some(contents) = self.inventory.timelines.get(&position.timeline) else {
            return;
        };
        let next = contents.claimed.max(contents.last().saturating_add(1));
        if next > position.next {
            (position.next, position.floor_ms) = (next, contents.end_ms());
            self.takeover.progress = self.now;
        }
    }

    /// Returns whether the timeline is known to belong to another founding.
    pub(super) fn is_foreign(&self, contents: &Contents) -> bool {
        let own = self.view.founding;
        own.is_some_and(|own| contents.foundings.iter().any(|id| *id != own))
    }

    /// Returns whether the timeline is known to belong to the founding of this member.
    pub(super) fn is_own(&self, contents: &Contents) -> bool {
        self.view.founding.is_some_and(|own| contents.foundings == [own])
    }

    /// Moves to the newest timeline that provably has the log of this member.
    pub(super) fn find_timeline(&mut self) {
        if self.contents().is_some_and(|contents| self.is_foreign(contents)) {
            self.enter(None);
        }
        self.leave_hidden();
        let current = self
            .position
            .map(|position| position.timeline)
            .max(self.listings.given_up);
        let newer = self.inventory.timelines.iter().rev();
        let mut found = None;
        for (timeline, contents) in newer.take_while(|(timeline, _)| Some(**timeline) > current) {
            let mut buffer = self.state.buffer.lock();
            let is_same = match contents
                .tail
                .and_then(|tail| Some(buffer.link_at(tail.last)? == tail.link))
            {
                Some(is_same) => is_same && !self.is_foreign(contents),
                // A timeline that is ahead can be from before a rollback of all disks.
                None => self.is_own(contents) && self.view.applied.max(buffer.last()) >= contents.last(),
            };
            if is_same {
                found = Some(*timeline);
            }
            // A restore prefers this timeline to the older ones.
            if is_same || self.is_own(contents) {
                break;
            }
        }
        if let Some(timeline) = found {
            self.enter(Some(timeline));
            // Only a complete listing shows other timelines.
            let listed = self.state.health.lock().listed;
            self.advance(listed);
        }
    }

    /// Gives up the timeline if a newer one stays behind it, because a restore prefers that one. It can be from a member
    /// of this cluster that had no entries to prove it with.
    fn leave_hidden(&mut self) {
        let Some(position) = self.position else { return };
        let end = |contents: &Contents| contents.last().max(contents.newest.map_or(0, |name| name.index));
        let newer = self.inventory.timelines.iter().rev();
        let hiding = newer
            .take_while(|(timeline, _)| **timeline > position.timeline)
            .find(|(_, contents)| {
                !self.is_foreign(contents) && (1..position.next - 1).contains(&end(contents))
            })
            .map(|(timeline, _)| *timeline);
        let since = self.listings.hidden_since.unwrap_or(self.now);
        self.listings.hidden_since = hiding.map(|_| since);
        if hiding.is_some() && self.state.health.lock().listed >= since + HIDDEN_MAX {
            self.enter(None);
            // The newer one can still turn out to have the log of this member.
            let older = self
                .inventory
                .timelines
                .keys()
                .rfind(|timeline| Some(**timeline) < hiding);
            self.listings.given_up = older.copied().max(Some(position.timeline));
        }
    }

    /// Leaves the present timeline, as a member that does not upload.
    pub(super) fn enter(&mut self, timeline: Option<Timeline>) {
        self.step_down();
        self.log = Default::default();
        self.listings.hidden_since = None;
        self.listings.last = Some(self.state.health.lock().listed);
        for lane in [Lane::Log, Lane::Tail, Lane::Merge] {
            self.cancel(lane);
        }
        self.takeover = Default::default();
        self.takeover.progress = self.now;
        self.position = timeline.map(|timeline| Position {
            timeline,
            next: 1,
            floor_ms: 0,
            checked: Duration::ZERO,
        });
    }
}
