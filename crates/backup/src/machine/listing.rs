//! Lists the destination.

use super::facts::Facts;
use super::history::History;
use super::lanes::{Lanes, STOP_RETRY};
use super::operation::{Lane, Operation};
use super::takeover;
use crate::applied::state::LISTING_INTERVAL_MAX;
use crate::format::item::Item;
use std::time::Duration;

/// Time between two complete listings for each page of objects, which bounds their cost.
const INTERVAL_PER_PAGE: Duration = Duration::from_secs(5);
const PAGE_OBJECTS: usize = 1000;
/// Longest time without any listing on the member that uploads.
const UPLOADER_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(super) struct Listings {
    /// Start of the last listing that showed the end of the log.
    pub(crate) last: Option<Duration>,
    /// Time at which the complete listing that has just arrived was overdue.
    pub(crate) was_due: Option<Duration>,
    /// An object of this member with the time of day of its upload, to compare with the clock of the destination.
    probe: Option<(Item, u64)>,
}

impl Listings {
    pub(crate) fn poll(&self, facts: &Facts, history: &History, lanes: &mut Lanes, is_uploading: bool) {
        if lanes.is_ready(Lane::List) {
            return lanes.start(Lane::List, Operation::List);
        }
        let (Some(position), Some(last)) = (history.position(), self.last) else {
            return;
        };
        let due = match facts.pending_since() {
            Some(_) if facts.stopped.is_some() => last + STOP_RETRY,
            _ if is_uploading => last + UPLOADER_INTERVAL,
            Some(since) => (since + takeover::delay(facts, position)).max(last + facts.stall_time()),
            None => return,
        };
        if facts.now >= due && lanes.is_ready(Lane::Tail) {
            let tail = history.contents(facts).and_then(|contents| contents.tail);
            let from = tail.map_or(0, |tail| tail.first);
            lanes.start(Lane::Tail, Operation::ListTail(position.timeline, from));
        }
    }

    /// Records a complete listing with this number of objects, and schedules the next one.
    pub(crate) fn completed(&mut self, facts: &Facts, lanes: &mut Lanes, started: Duration, objects: usize) {
        let pages = (objects / PAGE_OBJECTS + 1).min(1000) as u32;
        // Half of the time is left for the listing itself.
        lanes.pause(
            Lane::List,
            (INTERVAL_PER_PAGE * pages).min(LISTING_INTERVAL_MAX / 2),
        );
        let previous = std::mem::replace(&mut facts.state.health.lock().listed, started);
        self.was_due = Some(previous + LISTING_INTERVAL_MAX);
        lanes.clear_error(Lane::Tail);
    }

    /// Records a listing of any kind, after the inventory has got its rows.
    pub(crate) fn listed(&mut self, facts: &Facts, started: Duration) {
        self.last = self.last.max(Some(started));
        let Some((item, time_ms)) = self.probe else { return };
        match facts.inventory.items.get(&item).map(|known| known.listed) {
            Some(None) => return,
            Some(Some((_, stored_ms))) => facts.state.clock.lock().compare(time_ms, stored_ms),
            None => {}
        }
        self.probe = None;
    }

    /// Notes the time of an upload. An object that an earlier attempt has stored says nothing about the clocks.
    pub(crate) fn uploaded(&mut self, facts: &Facts, item: Item) {
        if facts
            .inventory
            .items
            .get(&item)
            .is_some_and(|known| known.listed.is_none())
        {
            self.probe.get_or_insert((item, facts.now_ms));
        }
    }
}
