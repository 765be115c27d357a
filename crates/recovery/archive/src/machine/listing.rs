//! Lists the destination.

use super::{Lane, Machine, Operation, STOP_RETRY};
use crate::item::{Item, Listed};
use std::time::Duration;

/// Time between two complete listings for each page of objects, which bounds their cost.
const INTERVAL_PER_PAGE: Duration = Duration::from_secs(5);
const PAGE_OBJECTS: usize = 1000;
/// Longest time between two complete listings.
pub(crate) const LISTING_INTERVAL_MAX: Duration = Duration::from_secs(120);
/// Longest time without any listing on the member that uploads.
const UPLOADER_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(super) struct Listings {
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

    pub(super) fn listed(&mut self, started: Duration, is_complete: bool, rows: Vec<Listed>) {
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
    pub(super) fn advance(&mut self, started: Duration) {
        let Some(position) = &mut self.position else {
            return;
        };
        position.checked = position.checked.max(started);
        let Some(contents) = self.inventory.timelines.get(&position.timeline) else {
            return;
        };
        let next = self
            .inventory
            .usage
            .claimed(position.timeline)
            .max(contents.last().saturating_add(1));
        if next > position.next {
            (position.next, position.floor_ms) = (next, contents.end_ms());
            self.takeover.progress = self.now;
        }
    }
}
