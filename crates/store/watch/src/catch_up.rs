//! Catches up unsynced watchers in batches.
//!
//! Each pass reads one range of revisions, from the ring or from the store, and serves every unsynced watcher whose
//! next revision lies in it. Passes over the store move towards newer revisions (elevator order). So the history is
//! read once per sweep instead of once per watcher, and no watcher starves. Watchers with equal range, filters and
//! position are matched once and share one encoding. The hub's lock is not held during reads and matching. Meanwhile
//! the watchers being served are in state [`SyncState::CatchingUp`].
//!
//! Such groups are common, because after a restart clients may create a thousand watchers with the same start revision. To
//! keep a group together, a full queue still accepts a response that has the same events as the previous one. A stream can
//! therefore hold one extra response per watcher. Live events are only encoded once anyway, so they need groups only if a
//! revision has too many matches.

use crate::hub::Shared;
use crate::overtaken::Searches;
use crate::state::State;
use crate::state::index::{Id, Index};
use crate::state::ring::RevisionEvents;
use crate::state::watcher::{SyncState, Watcher};
use crate::stream::queue::{EnqueueResult, Events};
use crate::stream::response::EncodedEvents;
use crate::{Error, WatchBug};
use bytes::Bytes;
use model::{EventKind, Revision};
use mvcc::{ChangesLimit, History, KeyChange, Kv, LargeRevision, Read};
use seeded_bugs::{SeededBug, seeded_bug};
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::Waker;

/// Maximum number of revisions in a batch, and so in a response.
const REVISIONS_MAX: usize = 1000;
/// Approximate maximum size of a batch in bytes. A batch has at least one revision.
const BYTES_MAX: usize = 1 << 20;
/// The same while memory is scarce. Each client that stops reading holds on to one response.
const SCARCE_BYTES_MAX: usize = 64 << 10;
/// Maximum number of watchers served by one batch.
const WATCHERS_MAX: usize = 1024;
/// Approximate maximum number of matches in memory.
const MATCHES_MAX: usize = 1 << 18;

/// Position of the passes over the store's history.
#[derive(Default)]
pub(crate) struct HistoryCursor {
    next: Revision,
    searches: Searches,
}

/// Consecutive revisions, `from..=last_revision`, and their changes.
struct HistoryBatch {
    revisions: Vec<Arc<RevisionEvents>>,
    /// Takes the place of `revisions`.
    large: Option<Arc<LargeRevision>>,
    /// Whether `from` is the store's compacted revision, whose previous versions are gone. The ring still has them.
    begins_compacted: bool,
    from: Revision,
    last_revision: Revision,
}

struct UnsyncedWatcher {
    id: Id,
    watcher: Arc<Watcher>,
    next: Revision,
    outcome: Outcome,
}

/// Result of a batch for one watcher.
#[derive(Clone, Copy)]
enum Outcome {
    /// No event of the batch matched.
    Unmatched,
    /// All matching events were queued.
    Served,
    /// The stream's queue has no room. The first matching event is in this revision.
    Full(Revision),
    /// The previous version of a matching event is compacted.
    LacksPrevious,
}

impl Shared {
    /// Makes one pass over the ring and one over the store. Returns whether unsynced watchers remain.
    pub(crate) fn catch_up(&self) -> Result<bool, Error> {
        let Some(mut cursor) = self.history_cursor.try_lock() else {
            return Ok(false);
        };
        if let Some(batch) = self.read_ring() {
            self.serve(&batch);
        }
        if let Some(batch) = self.read_history(&mut cursor)? {
            self.serve(&batch);
        }
        let is_searching = cursor.searches.advance(self)?;
        Ok(is_searching
            || self.with_state(|state, _| !state.unsynced.is_empty() || !state.overtaken.is_empty()))
    }

    fn read_ring(&self) -> Option<HistoryBatch> {
        self.with_state(|state, _| {
            let oldest = (state.ring.evicted_up_to().next(), 0);
            let from = state.unsynced.range(oldest..).next()?.0;
            let revisions = state.ring.read(from, REVISIONS_MAX, bytes_max(state));
            let last_revision = revisions.last()?.revision();
            Some(HistoryBatch {
                revisions,
                large: None,
                begins_compacted: false,
                from,
                last_revision,
            })
        })
    }

    fn read_history(&self, cursor: &mut HistoryCursor) -> Result<Option<HistoryBatch>, Error> {
        let found = self.with_state(|state, _| {
            let view = state.store.view();
            state.note_overtaken(view.compacted());
            let evicted_up_to = (state.ring.evicted_up_to(), Id::MAX);
            let next = (cursor.next, 0);
            let mut waiting = (next <= evicted_up_to)
                .then(|| state.unsynced.range(next..=evicted_up_to))
                .into_iter()
                .flatten();
            let from = match waiting.next() {
                Some((next, _)) => *next,
                None => state.unsynced.first().filter(|first| **first <= evicted_up_to)?.0,
            };
            Some((state.store.clone(), view, from, bytes_max(state)))
        });
        let Some((store, view, from, bytes)) = found else {
            return Ok(None);
        };
        let limit = ChangesLimit {
            revisions: REVISIONS_MAX,
            bytes,
        };
        let (last_revision, changes, large) = match store.history(&view, from, limit)? {
            History::Changes(changes) => (
                changes.last().map_or(view.revision(), |last| last.revision),
                changes,
                None,
            ),
            History::Large(large) => (
                large.revision(),
                Vec::new(),
                Some(self.with_state(|state, _| state.held_views.share(large))),
            ),
        };
        self.counters
            .history_revisions
            .fetch_add(changes.len() as u64, Ordering::Relaxed);
        cursor.next = last_revision.next();
        Ok(Some(HistoryBatch {
            revisions: changes
                .into_iter()
                .map(|changes| Arc::new(RevisionEvents::new(changes)))
                .collect(),
            large,
            begins_compacted: from == view.compacted(),
            from,
            last_revision,
        }))
    }

    fn serve(&self, batch: &HistoryBatch) {
        let mut watchers = self.take_unsynced(batch);
        if let Some(large) = &batch.large {
            let mut wakers = Vec::new();
            for UnsyncedWatcher { watcher, outcome, .. } in &mut watchers {
                if watcher.prev_kv && batch.begins_compacted && large.revision() == batch.from {
                    *outcome = Outcome::LacksPrevious;
                } else if watcher.queue.enqueue_stored(watcher, large, &mut wakers) == EnqueueResult::Full {
                    *outcome = Outcome::Full(large.revision());
                }
            }
            wakers.into_iter().for_each(Waker::wake);
            return self.return_watchers(batch, watchers);
        }
        let changes = batch
            .revisions
            .iter()
            .map(|revision_events| revision_events.changes.changes.len())
            .sum::<usize>();
        let groups = group_identical(batch, &watchers);
        for groups in groups.chunks((MATCHES_MAX / changes.max(1)).max(1)) {
            let mut wakers = Vec::new();
            enqueue_matches(batch, &mut watchers, groups, &mut wakers);
            wakers.into_iter().for_each(Waker::wake);
        }
        self.return_watchers(batch, watchers);
    }

    /// Removes the unsynced watchers within the batch from the hub's queue and returns them.
    fn take_unsynced(&self, batch: &HistoryBatch) -> Vec<UnsyncedWatcher> {
        self.with_state(|state, _| {
            let waiting: Vec<(Revision, Id)> = state
                .unsynced
                .range((batch.from, 0)..=(batch.last_revision, Id::MAX))
                .take(WATCHERS_MAX)
                .copied()
                .collect();
            let mut watchers = Vec::with_capacity(waiting.len());
            for (next, id) in waiting {
                state.unsynced.remove(&(next, id));
                if let Some(entry) = state.watchers.get_mut(id) {
                    entry.sync_state = SyncState::CatchingUp;
                    watchers.push(UnsyncedWatcher {
                        id,
                        watcher: entry.watcher.clone(),
                        next,
                        outcome: Outcome::Unmatched,
                    });
                }
            }
            state.deferred_progress = Some(BTreeSet::new());
            watchers
        })
    }

    /// Returns the watchers to the hub, at their new positions. Then answers the requests for progress that came meanwhile.
    #[seeded_bug(SeededBug::WatchSkipsRevision, batch.last_revision.next() => _.next())]
    fn return_watchers(&self, batch: &HistoryBatch, watchers: Vec<UnsyncedWatcher>) {
        self.with_state(|state, wakers| {
            for unsynced in watchers {
                // The watcher may have been canceled meanwhile, and its id reused.
                let same = |entry: &&mut crate::state::watcher::Entry| {
                    Arc::ptr_eq(&entry.watcher, &unsynced.watcher)
                };
                let Some(entry) = state.watchers.get_mut(unsynced.id).filter(same) else {
                    continue;
                };
                if let Outcome::Full(revision) = unsynced.outcome {
                    entry.next = revision;
                    entry.sync_state = SyncState::Blocked;
                    continue;
                }
                if let Outcome::LacksPrevious = unsynced.outcome {
                    state.cancel_without_previous(unsynced.id, batch.from, wakers);
                    continue;
                }
                if let Outcome::Served = unsynced.outcome {
                    entry.idle = false;
                }
                entry.next = batch.last_revision.next();
                state.schedule_watcher(unsynced.id);
            }
            for stream_id in state.deferred_progress.take().unwrap_or_default() {
                state.report_progress(stream_id, wakers);
            }
        });
    }
}

/// Returns the size of the next batch. All streams share their memory, so any of them can tell.
fn bytes_max(state: &State) -> usize {
    let first = state.unsynced.first().and_then(|(_, id)| state.watchers.get(*id));
    match first.is_some_and(|entry| entry.watcher.queue.is_memory_scarce()) {
        true => SCARCE_BYTES_MAX,
        false => BYTES_MAX,
    }
}

/// Groups watchers that must receive the same events: those with equal specs and positions. Returns indexes into
/// `watchers`.
fn group_identical(batch: &HistoryBatch, watchers: &[UnsyncedWatcher]) -> Vec<Vec<usize>> {
    let mut numbers = HashMap::new();
    let mut groups: Vec<Vec<usize>> = Vec::new();
    for (index, unsynced) in watchers.iter().enumerate() {
        let from = unsynced.next.max(batch.from);
        let number = *numbers
            .entry((unsynced.watcher.spec(), from))
            .or_insert(groups.len());
        match groups.get_mut(number) {
            Some(group) => group.push(index),
            None => groups.push(vec![index]),
        }
    }
    groups
}

/// Queues the matching events of each group, in one response per watcher.
#[seeded_bug(WatchBug::HeaderAheadOfEvents, batch.last_revision => _.next())]
#[seeded_bug(WatchBug::PreviousVersionOmitted, batch.begins_compacted => false)]
fn enqueue_matches(
    batch: &HistoryBatch,
    watchers: &mut [UnsyncedWatcher],
    groups: &[Vec<usize>],
    wakers: &mut Vec<Waker>,
) {
    // One watcher represents each group.
    let representatives: Vec<&UnsyncedWatcher> = groups.iter().map(|group| &watchers[group[0]]).collect();
    let mut index = Index::default();
    for (number, representative) in representatives.iter().enumerate() {
        index.insert(&representative.watcher.range, number as Id);
    }
    // Collected per group, so that they are in revision order without sorting.
    let mut matches: Vec<Vec<(u32, u32)>> = vec![Vec::new(); groups.len()];
    for (at, revision_events) in batch.revisions.iter().enumerate() {
        for (number, change) in revision_events.changes.changes.iter().enumerate() {
            index.matching(&change.key, |found| {
                for id in found {
                    let representative = representatives[*id as usize];
                    if representative.next <= revision_events.revision()
                        && representative.watcher.wants(change.kind)
                    {
                        matches[*id as usize].push((at as u32, number as u32));
                    }
                }
            });
        }
    }
    for (group, matches) in groups.iter().zip(matches) {
        let Some(first) = matches.first() else {
            continue;
        };
        let revision_events = |found: &(u32, u32)| &batch.revisions[found.0 as usize];
        let prev_kv = watchers[group[0]].watcher.prev_kv;
        let lacks_previous = |found: &(u32, u32)| {
            let changes = &revision_events(found).changes;
            changes.revision == batch.from && !is_creation(&changes.changes[found.1 as usize])
        };
        if prev_kv && batch.begins_compacted && matches.iter().any(lacks_previous) {
            for position in group {
                watchers[*position].outcome = Outcome::LacksPrevious;
            }
            continue;
        }
        let event = |found: &(u32, u32)| revision_events(found).event(found.1 as usize, prev_kv);
        let mut events: Vec<Bytes> = matches.iter().map(event).collect();
        let shared = (group.len() > 1).then(|| EncodedEvents::new(&events));
        let revision = batch.last_revision;
        for position in group {
            let unsynced = &mut watchers[*position];
            let events = match &shared {
                Some(shared) => Events::Shared(shared.clone()),
                None => Events::Own(std::mem::take(&mut events)),
            };
            let queue = &unsynced.watcher.queue;
            unsynced.outcome = match queue.enqueue_events(&unsynced.watcher, revision, events, wakers) {
                EnqueueResult::Queued | EnqueueResult::Ended => Outcome::Served,
                EnqueueResult::Full => Outcome::Full(revision_events(first).revision()),
            };
        }
    }
}

fn is_creation(change: &KeyChange) -> bool {
    change.kind == EventKind::Put && Kv::decode(change.kv.clone()).is_ok_and(|kv| kv.create == kv.modified)
}
