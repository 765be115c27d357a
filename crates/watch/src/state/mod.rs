//! The hub's state behind its lock: all watchers, and the position of each.
//!
//! Invariants, see [`State::check_invariants`]:
//! * a watcher is in the index exactly while it is [`SyncState::Synced`]; it has then been sent every matching change
//!   up to `revision`, or waits for a later revision;
//! * a watcher that is [`SyncState::Unsynced`] is in `unsynced` under its `next`, which is at most `revision`;
//! * a watcher that is [`SyncState::Overtaken`] is in `overtaken` under its `next`;
//! * the ring holds every revision after `evicted_up_to` and up to `revision`.

mod deliver;
pub(crate) mod index;
mod invariants;
mod large;
pub(crate) mod progress;
mod requests;
mod reserve;
pub(crate) mod ring;
pub(crate) mod watcher;

use crate::Stats;
use crate::options::Options;
use crate::stream::queue::{Queue, UnsentResponses};
use index::{FilteredIndex, Id};
use model::{KeyRange, Revision};
use mvcc::{LargeRevision, Read, RevisionChanges, Store};
use progress::ProgressTimer;
use ring::{RevisionEvents, Ring};
use std::collections::{BTreeMap, BTreeSet, VecDeque, btree_map};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::Waker;
use support::seeded_bugs::{SeededBug, seeded_bug};
use watcher::{Entry, SyncState, WatcherSlab};

pub(crate) struct State {
    pub(crate) store: Store,
    pub(crate) ring: Ring,
    /// Newest published revision.
    pub(crate) revision: Revision,
    pub(crate) watchers: WatcherSlab,
    pub(crate) unsynced: BTreeSet<(Revision, Id)>,
    pub(crate) overtaken: BTreeSet<(Revision, Id)>,
    /// Ordered, so that streams are woken and closed in the same order every time.
    pub(crate) streams: BTreeMap<u64, Stream>,
    pub(crate) progress_timer: ProgressTimer,
    pub(crate) held_views: large::HeldViews,
    /// Large revisions whose watchers wait for a pass.
    pub(crate) unread_large: VecDeque<LargeRevision>,
    /// Watchers of closed streams that are still to be removed.
    closed: Vec<btree_map::IntoValues<i64, Id>>,
    pub(super) index: FilteredIndex,
    pub(super) synced: usize,
    streams_opened: u64,
    pub(crate) watchers_max: usize,
    watcher_bytes_max: usize,
    /// Reused between calls to avoid allocations.
    matches: Vec<deliver::Match>,
    matches_max: usize,
}

/// A stream and its watchers by watch id.
pub(crate) struct Stream {
    pub(crate) queue: Arc<Queue>,
    pub(crate) ids: BTreeMap<i64, Id>,
    /// Number of watchers with `progress_notify`.
    pub(crate) progress_watchers: usize,
    pub(crate) next_id: i64,
    pub(crate) synced: usize,
    /// Whether a request for progress waits for watchers that are not synced.
    pub(crate) awaits_progress: bool,
    /// Start revisions and ids of the watchers that waited for a later revision at the last progress request.
    pub(crate) not_started: BTreeSet<(Revision, i64)>,
}

/// Maximum number of watchers that are visited without releasing the hub's lock, which delays all writes.
pub(crate) const WATCHERS_PER_STEP: usize = 1000;

impl State {
    pub(crate) fn new(store: Store, options: &Options) -> State {
        let revision = store.view().revision();
        let mut progress_timer = ProgressTimer::new(options.progress_interval);
        progress_timer.take_compacted(store.view().compacted());
        State {
            ring: Ring::new(
                revision,
                options.ring_revisions_max,
                options.ring_bytes_max,
                options.reserve_bytes,
            ),
            revision,
            store,
            watchers: WatcherSlab::new(options.watcher_bytes_max / 4 * 3),
            unsynced: BTreeSet::new(),
            overtaken: BTreeSet::new(),
            streams: BTreeMap::new(),
            progress_timer,
            held_views: Default::default(),
            unread_large: VecDeque::new(),
            closed: Vec::new(),
            index: FilteredIndex::default(),
            synced: 0,
            streams_opened: 0,
            watchers_max: options.watchers_max,
            watcher_bytes_max: options.watcher_bytes_max,
            matches: Vec::new(),
            matches_max: deliver::matches_max(options),
        }
    }

    /// Returns the revision for response headers. The store may be slightly ahead of the hub.
    pub(crate) fn current(&self) -> Revision {
        self.revision.max(self.store.view().revision())
    }

    /// Returns whether some watcher is not synced.
    pub(crate) fn has_lag(&self) -> bool {
        self.synced < self.watchers.len()
    }

    /// Returns whether some watcher waits for a pass.
    pub(crate) fn has_waiting(&self) -> bool {
        !self.unsynced.is_empty() || !self.overtaken.is_empty() || !self.unread_large.is_empty()
    }

    pub(crate) fn open(&mut self, queue: Arc<Queue>) -> u64 {
        self.streams_opened += 1;
        queue.counters.streams.fetch_add(1, Ordering::Relaxed);
        let stream = Stream {
            queue,
            ids: BTreeMap::new(),
            progress_watchers: 0,
            next_id: 0,
            synced: 0,
            awaits_progress: false,
            not_started: BTreeSet::new(),
        };
        self.streams.insert(self.streams_opened, stream);
        self.streams_opened
    }

    /// Closes a stream. Returns its queued responses, to be dropped without the hub's lock. Removes its watchers, or the
    /// first of them if there are many: [`State::remove_closed`] removes the others.
    pub(crate) fn close(&mut self, stream_id: u64, wakers: &mut Vec<Waker>) -> UnsentResponses {
        let Some(stream) = self.streams.remove(&stream_id) else {
            return UnsentResponses::default();
        };
        stream.queue.counters.streams.fetch_sub(1, Ordering::Relaxed);
        let unsent = stream.queue.close(wakers);
        self.progress_timer.remove(stream_id);
        self.closed.push(stream.ids.into_values());
        self.remove_closed();
        unsent
    }

    /// Removes some watchers of closed streams. Returns whether others remain.
    pub(crate) fn remove_closed(&mut self) -> bool {
        for _ in 0..WATCHERS_PER_STEP {
            let Some(ids) = self.closed.last_mut() else {
                return false;
            };
            match ids.next() {
                Some(id) => {
                    self.unschedule_watcher(id);
                    self.watchers.remove(id);
                }
                None => _ = self.closed.pop(),
            }
        }
        self.has_closed()
    }

    /// Returns whether watchers of closed streams are still to be removed.
    pub(crate) fn has_closed(&self) -> bool {
        !self.closed.is_empty()
    }

    /// Delivers the changes of one revision.
    #[seeded_bug(SeededBug::WatchNotRestored, self.skip_to_revision(..) => ())]
    pub(crate) fn publish(&mut self, changes: Arc<RevisionChanges>, wakers: &mut Vec<Waker>) {
        let revision = changes.revision;
        if revision <= self.revision {
            return;
        }
        if revision != self.revision.next() {
            // Does not happen in normal operation. The history has the skipped revisions.
            self.skip_to_revision(Revision(revision.0 - 1));
        }
        let revision_events = Arc::new(RevisionEvents::new(changes));
        self.revision = revision;
        self.ring.push(revision_events.clone(), self.has_lag());
        if self.synced > 0 {
            self.deliver(&revision_events, wakers);
        }
    }

    /// Moves the hub to revision `to`, which the store reached without published changes. Synced watchers read the
    /// history.
    pub(crate) fn skip_to_revision(&mut self, to: Revision) {
        self.unsync(to.max(self.revision), |_| true);
    }

    /// Moves the hub to revision `to`, and lets the synced watchers of the affected ranges read the history.
    fn unsync(&mut self, to: Revision, is_affected: impl Fn(&KeyRange) -> bool) {
        let reached = self.revision.next();
        self.revision = to;
        self.ring.reset(to);
        for id in self.watchers.synced() {
            let Some(entry) = self.watchers.get_mut(id) else {
                continue;
            };
            let next = entry.next.max(reached);
            if next <= to && is_affected(&entry.watcher.range) {
                self.unschedule_watcher(id);
                if let Some(entry) = self.watchers.get_mut(id) {
                    entry.next = next;
                }
                self.schedule_watcher(id);
            }
        }
    }

    /// Reschedules the blocked watchers of a stream. Begins with watch id `from` and visits a limited number of watchers.
    /// Returns the watch id to continue with, if there are more.
    pub(crate) fn resume(&mut self, stream_id: u64, from: i64) -> Option<i64> {
        let mut watchers = self.streams.get(&stream_id)?.ids.range(from..);
        let visited = watchers.by_ref().take(WATCHERS_PER_STEP);
        let is_blocked = |id: &Id| {
            self.watchers
                .get(*id)
                .is_some_and(|entry| entry.sync_state == SyncState::Blocked)
        };
        let blocked: Vec<Id> = visited.map(|(_, id)| *id).filter(is_blocked).collect();
        let next = watchers.next().map(|(watch_id, _)| *watch_id);
        for id in blocked {
            self.schedule_watcher(id);
        }
        next
    }

    /// Moves the unsynced watchers to `overtaken` whose next revision is compacted and no longer in the ring.
    pub(crate) fn note_overtaken(&mut self, compacted: Revision) {
        while let Some((next, id)) = self.unsynced.first().copied() {
            if next >= compacted || next > self.ring.evicted_up_to() {
                return;
            }
            self.unsynced.pop_first();
            self.schedule_resumed(id, compacted);
        }
    }

    /// Like [`State::schedule_watcher`], but never serves compacted revisions from the ring: whether a watch can be
    /// resumed must not depend on what a member happens to have in memory.
    pub(crate) fn schedule_resumed(&mut self, id: Id, compacted: Revision) {
        match self.watchers.get_mut(id) {
            Some(entry) if entry.next < compacted => {
                entry.sync_state = SyncState::Overtaken;
                self.overtaken.insert((entry.next, id));
            }
            _ => self.schedule_watcher(id),
        }
    }

    /// Adds a watcher to the index or to `unsynced`, depending on its `next`.
    pub(crate) fn schedule_watcher(&mut self, id: Id) {
        let Some(entry) = self.watchers.get_mut(id) else {
            return;
        };
        if entry.next <= self.revision {
            entry.sync_state = SyncState::Unsynced;
            self.unsynced.insert((entry.next, id));
            return;
        }
        let slot = self
            .index
            .of_mut(entry.watcher.kinds)
            .insert(&entry.watcher.range, id);
        entry.sync_state = SyncState::Synced { slot };
        self.synced += 1;
        if let Some(stream) = self.streams.get_mut(&entry.stream) {
            stream.synced += 1;
        }
    }

    /// Removes a watcher from the index or from `unsynced`, before it is scheduled again or removed.
    fn unschedule_watcher(&mut self, id: Id) {
        let Some(entry) = self.watchers.get_mut(id) else {
            return;
        };
        match entry.sync_state {
            SyncState::Synced { slot } => {
                let index = self.index.of_mut(entry.watcher.kinds);
                // Removing another watcher would silently end its events.
                assert!(
                    index.get(&entry.watcher.range, slot) == Some(id),
                    "watcher {id} is not in its slot of the index"
                );
                self.synced -= 1;
                if let Some(stream) = self.streams.get_mut(&entry.stream) {
                    stream.synced -= 1;
                }
                let moved = index.remove(&entry.watcher.range, slot);
                entry.sync_state = SyncState::Blocked;
                if let Some(moved) = moved.and_then(|moved| self.watchers.get_mut(moved)) {
                    moved.sync_state = SyncState::Synced { slot };
                }
            }
            SyncState::Unsynced => {
                self.unsynced.remove(&(entry.next, id));
            }
            SyncState::Overtaken => {
                self.overtaken.remove(&(entry.next, id));
            }
            SyncState::CatchingUp | SyncState::Blocked => {}
        }
    }

    /// Removes a watcher completely.
    pub(crate) fn remove(&mut self, id: Id) -> Option<Entry> {
        self.unschedule_watcher(id);
        let entry = self.watchers.remove(id)?;
        if let Some(stream) = self.streams.get_mut(&entry.stream) {
            stream.ids.remove(&entry.watcher.watch_id);
            stream
                .not_started
                .remove(&(entry.watcher.start, entry.watcher.watch_id));
            stream.queue.set_watchers(stream.ids.len());
            if entry.watcher.progress_notify {
                stream.progress_watchers -= 1;
                if stream.progress_watchers == 0 {
                    self.progress_timer.remove(entry.stream);
                }
            }
        }
        Some(entry)
    }

    /// Returns the statistics that the state has.
    pub(crate) fn stats(&self) -> Stats {
        Stats {
            streams: self.streams.len() as u64,
            watchers: self.watchers.len() as u64,
            slow_watchers: (self.watchers.len() - self.synced) as u64,
            ..Stats::default()
        }
    }
}
