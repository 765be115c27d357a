//! A watcher: its request and its position.

use super::index::Id;
use crate::stream::queue::Queue;
use bytes::Bytes;
use model::pb::etcdserverpb::WatchCreateRequest;
use model::pb::etcdserverpb::watch_create_request::FilterType;
use model::{EventKind, KeyRange, Revision};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

/// Request of a watcher. Shared with the code that serves it without the hub's lock.
pub(crate) struct Watcher {
    /// Watch id, unique within the stream.
    pub(crate) watch_id: i64,
    pub(crate) range: KeyRange,
    /// Requested start revision; 0 means the next one.
    pub(crate) start: Revision,
    pub(crate) prev_kv: bool,
    pub(crate) fragment: bool,
    pub(crate) progress_notify: bool,
    pub(crate) kinds: Kinds,
    pub(crate) queue: Arc<Queue>,
    cancelled: AtomicBool,
}

impl Watcher {
    pub(crate) fn new(
        watch_id: i64,
        range: KeyRange,
        request: &WatchCreateRequest,
        queue: Arc<Queue>,
    ) -> Watcher {
        let filtered = |filter: FilterType| request.filters.contains(&(filter as i32));
        Watcher {
            watch_id,
            range,
            start: Revision(request.start_revision),
            prev_kv: request.prev_kv,
            fragment: request.fragment,
            progress_notify: request.progress_notify,
            kinds: Kinds {
                puts: !filtered(FilterType::Noput),
                deletes: !filtered(FilterType::Nodelete),
            },
            queue,
            cancelled: AtomicBool::new(false),
        }
    }

    pub(crate) fn wants(&self, kind: EventKind) -> bool {
        self.kinds.contains(kind)
    }

    /// Returns range, filters and `prev_kv`. Watchers with equal specs receive identical events.
    pub(crate) fn spec(&self) -> WatchSpec {
        WatchSpec {
            range: self.range.clone(),
            kinds: self.kinds,
            prev_kv: self.prev_kv,
        }
    }

    /// Returns the oldest revision whose events are complete for this watcher. A cancellation names it, because clients
    /// restart from there.
    pub(crate) fn oldest_revision(&self, compacted: Revision) -> Revision {
        if self.prev_kv { compacted.next() } else { compacted }
    }

    /// Makes the queue reject further events for this watcher. Call it with the queue locked, so that no event follows
    /// the cancel response.
    pub(crate) fn set_cancelled(&self) {
        self.cancelled.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_cancelled(&self) -> bool {
        self.cancelled.load(Ordering::Relaxed)
    }
}

/// Range, filters and `prev_kv` of a watcher; see [`Watcher::spec`].
#[derive(PartialEq, Eq, Hash)]
pub(crate) struct WatchSpec {
    pub(crate) range: KeyRange,
    pub(crate) kinds: Kinds,
    pub(crate) prev_kv: bool,
}

/// The kinds of events that pass a watcher's filters.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Kinds {
    puts: bool,
    deletes: bool,
}

impl Kinds {
    pub(crate) fn contains(self, kind: EventKind) -> bool {
        match kind {
            EventKind::Put => self.puts,
            EventKind::Delete => self.deletes,
        }
    }
}

/// Returns the requested range. The keys are copied, because those of the request share the memory of everything that
/// the client sent with them.
pub(crate) fn requested_range(request: &WatchCreateRequest) -> KeyRange {
    let key: &[u8] = if request.key.is_empty() {
        &[0]
    } else {
        &request.key
    };
    // One allocation and one reference count for both.
    let mut keys = Bytes::from([key, &request.range_end].concat());
    KeyRange::new(keys.split_to(key.len()), keys)
}

/// Returns the memory of a watcher whose range no other one shares.
pub(crate) fn watcher_bytes(range: &KeyRange) -> usize {
    /// The watcher, and its places in the hub, its stream and the index. Measured with jemalloc.
    const FIXED_BYTES: usize = 400;
    let keys = match range {
        KeyRange::Single(key) | KeyRange::From(key) => key.len(),
        KeyRange::Interval(start, end) => start.len() + end.len(),
    };
    // The allocator rounds up by a quarter at most.
    FIXED_BYTES + keys + keys / 4
}

/// A watcher in the hub's [`WatcherSlab`].
pub(crate) struct Entry {
    pub(crate) watcher: Arc<Watcher>,
    /// Id of its stream.
    pub(crate) stream: u64,
    /// First revision that was not delivered yet. Not updated while the watcher is synced: it has then received
    /// everything up to the hub's revision, or waits for a later one. Not updated during a pass either.
    pub(crate) next: Revision,
    pub(crate) sync_state: SyncState,
    /// Whether it received no event since the stream's last progress report.
    pub(crate) idle: bool,
}

/// Synchronization state of a watcher.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum SyncState {
    /// Up to date, and in the index at this slot.
    Synced { slot: u32 },
    /// Its next revision is compacted, and it waits for a search of its range.
    Overtaken,
    /// Behind, and waits to be caught up.
    Unsynced,
    /// In a pass, which serves it without the hub's lock.
    CatchingUp,
    /// Waits for room in the stream's queue (etcd: victim).
    Blocked,
}

/// All watchers of the hub. Ids of removed watchers are reused.
#[derive(Default)]
pub(crate) struct WatcherSlab {
    entries: Vec<Option<Entry>>,
    free: Vec<Id>,
    bytes: usize,
    /// See [`crate::Hub::excess_watcher_bytes`].
    pub(crate) excess: Arc<AtomicUsize>,
    /// The bytes from which there is an excess.
    share: usize,
}

impl WatcherSlab {
    pub(crate) fn new(share: usize) -> WatcherSlab {
        WatcherSlab {
            share,
            ..WatcherSlab::default()
        }
    }

    fn set_bytes(&mut self, bytes: usize) {
        self.bytes = bytes;
        let excess = bytes.saturating_sub(self.share);
        self.excess.store(excess, Ordering::Relaxed);
    }

    pub(crate) fn len(&self) -> usize {
        self.entries.len() - self.free.len()
    }

    /// Returns the sum of [`watcher_bytes`].
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the end of the ids in use.
    pub(crate) fn slots(&self) -> Id {
        self.entries.len() as Id
    }

    pub(crate) fn insert(&mut self, entry: Entry) -> Id {
        self.set_bytes(self.bytes + watcher_bytes(&entry.watcher.range));
        match self.free.pop() {
            Some(id) => {
                self.entries[id as usize] = Some(entry);
                id
            }
            None => {
                self.entries.push(Some(entry));
                (self.entries.len() - 1) as Id
            }
        }
    }

    pub(crate) fn remove(&mut self, id: Id) -> Option<Entry> {
        let entry = self.entries.get_mut(id as usize)?.take()?;
        // Otherwise its pass still holds it.
        if entry.sync_state != SyncState::CatchingUp {
            self.release(&entry.watcher);
        }
        self.free.push(id);
        Some(entry)
    }

    /// Stops counting the memory of a removed watcher.
    pub(crate) fn release(&mut self, watcher: &Watcher) {
        self.set_bytes(self.bytes - watcher_bytes(&watcher.range));
    }

    /// Returns the synced watchers.
    pub(crate) fn synced(&self) -> Vec<Id> {
        let is_synced = |entry: &Entry| matches!(entry.sync_state, SyncState::Synced { .. });
        let synced = self.iter().filter(|(_, entry)| is_synced(entry));
        synced.map(|(id, _)| id).collect()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (Id, &Entry)> {
        (0..)
            .zip(&self.entries)
            .filter_map(|(id, entry)| Some((id, entry.as_ref()?)))
    }

    pub(crate) fn get(&self, id: Id) -> Option<&Entry> {
        self.entries.get(id as usize)?.as_ref()
    }

    pub(crate) fn get_mut(&mut self, id: Id) -> Option<&mut Entry> {
        self.entries.get_mut(id as usize)?.as_mut()
    }
}
