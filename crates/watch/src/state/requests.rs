//! Handling of client requests and their responses.

use super::index::Id;
use super::progress::Occasion;
use super::watcher::{Entry, SyncState, Watcher, requested_range, watcher_bytes};
use super::{State, Stream, WATCHERS_PER_STEP};
use crate::stream::queue::header;
use crate::{NO_WATCH, WatchBug};
use model::pb::etcdserverpb::{WatchCreateRequest, WatchResponse};
use model::{Rejection, Revision};
use mvcc::Read;
use std::sync::Arc;
use std::task::Waker;
use support::seeded_bugs::{SeededBug, seeded_bug};

/// etcd's cancel reasons that are not gRPC statuses (etcd server/storage/mvcc/watcher.go).
const EMPTY_RANGE: &str = "mvcc: watcher range is empty";

impl State {
    /// Handles a create request. Returns the watch id if a watcher was created.
    #[seeded_bug(WatchBug::ConfirmedEarly, position(..) => current)]
    pub(crate) fn create(
        &mut self,
        stream_id: u64,
        request: &WatchCreateRequest,
        wakers: &mut Vec<Waker>,
    ) -> Option<i64> {
        if request.start_revision < 0 {
            self.reject(stream_id, request, Rejection::Compacted.message(), wakers);
            return None;
        }
        let range = requested_range(request);
        if range.is_empty() {
            self.reject(stream_id, request, EMPTY_RANGE, wakers);
            return None;
        }
        if self.watchers.len() >= self.watchers_max
            || self.watchers.bytes() + watcher_bytes(&range) > self.watcher_bytes_max
        {
            self.reject(stream_id, request, Rejection::TooManyRequests.message(), wakers);
            return None;
        }
        let stream = self.streams.get_mut(&stream_id)?;
        let Some(watch_id) = stream.choose_id(request.watch_id) else {
            self.reject(stream_id, request, model::sentences::DUPLICATE_WATCH_ID, wakers);
            return None;
        };

        let view = self.store.view();
        let current = self.revision.max(view.revision());
        let watcher = Arc::new(Watcher::new(watch_id, range, request, stream.queue.clone()));
        let recovery = view.recovery_after(watcher.start);
        let next = match watcher.start {
            Revision(0) => current.next(),
            start if start < view.compacted() || recovery.is_some() => start,
            start => self.ring.skip_unmatched(start, &watcher.range),
        };
        let response = WatchResponse {
            header: header(position(next, current)),
            watch_id,
            created: true,
            ..Default::default()
        };
        watcher.queue.enqueue_control(response, None, wakers);

        if watcher.start > self.revision {
            stream.not_started.insert((watcher.start, watch_id));
        }
        if watcher.progress_notify {
            stream.progress_watchers += 1;
            self.progress_timer.add(stream_id);
        }
        let queue = watcher.queue.clone();
        let id = self.watchers.insert(Entry {
            watcher,
            stream: stream_id,
            next,
            sync_state: SyncState::Blocked,
            idle: true,
        });
        stream.ids.insert(watch_id, id);
        queue.set_watchers(stream.ids.len());
        match recovery {
            Some(compacted) => self.cancel_compacted(id, compacted, wakers),
            None => self.schedule_resumed(id, view.compacted()),
        }
        Some(watch_id)
    }

    /// Rejects a create request.
    pub(crate) fn reject(
        &mut self,
        stream_id: u64,
        request: &WatchCreateRequest,
        reason: &str,
        wakers: &mut Vec<Waker>,
    ) {
        let revision = match request.start_revision {
            ..=0 => self.current(),
            start => position(Revision(start), self.current()),
        };
        if let Some(stream) = self.streams.get(&stream_id) {
            let response = WatchResponse {
                header: header(revision),
                watch_id: NO_WATCH,
                created: true,
                canceled: true,
                cancel_reason: reason.to_owned(),
                ..Default::default()
            };
            stream.queue.enqueue_control(response, None, wakers);
        }
    }

    /// Cancels a watcher and sends the response. Does nothing if the id is unknown.
    pub(crate) fn cancel(&mut self, stream_id: u64, watch_id: i64, reason: &str, wakers: &mut Vec<Waker>) {
        let Some(id) = self
            .streams
            .get(&stream_id)
            .and_then(|stream| stream.ids.get(&watch_id).copied())
        else {
            return;
        };
        let is_synced = |entry: &Entry| matches!(entry.sync_state, SyncState::Synced { .. });
        let was_synced = self.watchers.get(id).is_some_and(is_synced);
        if let Some(mut entry) = self.remove(id) {
            if was_synced {
                entry.next = entry.next.max(self.revision.next());
            }
            let response = WatchResponse {
                header: header(position(entry.next, self.current())),
                watch_id,
                canceled: true,
                cancel_reason: reason.to_owned(),
                ..Default::default()
            };
            entry
                .watcher
                .queue
                .enqueue_control(response, Some(&entry.watcher), wakers);
        }
    }

    /// Cancels a watcher that may have missed a compacted change. As in etcd, the header revision is 0 and there is no reason.
    pub(crate) fn cancel_compacted(&mut self, id: Id, compacted: Revision, wakers: &mut Vec<Waker>) {
        let Some(Entry { watcher, .. }) = self.remove(id) else {
            return;
        };
        let response = WatchResponse {
            header: header(Revision(0)),
            watch_id: watcher.watch_id,
            canceled: true,
            compact_revision: compacted.0,
            ..Default::default()
        };
        watcher.queue.enqueue_control(response, Some(&watcher), wakers);
    }

    /// Cancels the watchers that have waited for a revision which a recovery has now skipped.
    pub(crate) fn cancel_lost(&mut self, wakers: &mut Vec<Waker>) {
        let view = self.store.view();
        let ids = self.streams.values().flat_map(|stream| stream.ids.values());
        let lost =
            ids.filter_map(|id| Some((*id, view.recovery_after(self.watchers.get(*id)?.watcher.start)?)));
        for (id, compacted) in Vec::from_iter(lost) {
            self.cancel_compacted(id, compacted, wakers);
        }
    }

    /// Sends a progress response for all watchers of a stream, unless one waits for its start revision. If one is not
    /// synced, the response follows when it has caught up.
    #[seeded_bug(SeededBug::ProgressBeforeEvents, has_unsynced => false)]
    pub(crate) fn report_progress(&mut self, stream_id: u64, wakers: &mut Vec<Waker>) {
        let Some(stream) = self.streams.get_mut(&stream_id) else {
            return;
        };
        let has_unsynced = stream.synced < stream.ids.len();
        stream.awaits_progress = has_unsynced;
        if stream.ids.is_empty() || stream.awaits_progress {
            return;
        }
        while stream
            .not_started
            .first()
            .is_some_and(|(start, _)| *start <= self.revision)
        {
            stream.not_started.pop_first();
        }
        if stream.not_started.is_empty() {
            stream.queue.enqueue_progress(NO_WATCH, self.revision, wakers);
        }
    }

    /// Sends progress responses to the watchers of a stream that requested them, if they are synced. The interval's report
    /// leaves out those that received an event since the last one. Begins with watch id `from` and visits a limited
    /// number of watchers. Returns the watch id to continue with, if there are more.
    pub(crate) fn report_idle(
        &mut self,
        stream_id: u64,
        occasion: Occasion,
        from: i64,
        wakers: &mut Vec<Waker>,
    ) -> Option<i64> {
        let stream = self.streams.get(&stream_id)?;
        let mut watchers = stream.ids.range(from..);
        for (_, id) in watchers.by_ref().take(WATCHERS_PER_STEP) {
            let Some(entry) = self
                .watchers
                .get_mut(*id)
                .filter(|entry| entry.watcher.progress_notify)
            else {
                continue;
            };
            let synced = matches!(entry.sync_state, SyncState::Synced { .. });
            let is_due = entry.idle || occasion == Occasion::Compaction;
            if is_due && synced && entry.watcher.start <= self.revision {
                stream
                    .queue
                    .enqueue_progress(entry.watcher.watch_id, self.revision, wakers);
            }
            entry.idle |= occasion == Occasion::Interval;
        }
        watchers.next().map(|(watch_id, _)| *watch_id)
    }
}

/// Returns the revision for the header of a watcher that still needs revision `next`. The empty store's has no events.
fn position(next: Revision, current: Revision) -> Revision {
    Revision(next.0 - 1).min(current).max(Revision::EMPTY_STORE)
}

impl Stream {
    /// Returns whether a progress response waits for the watcher, if it starts after `revision`.
    pub(crate) fn has_recorded_start(&self, watcher: &Watcher, revision: Revision) -> bool {
        watcher.start <= revision || self.not_started.contains(&(watcher.start, watcher.watch_id))
    }

    /// Returns the requested id, or the next free one for 0; `None` if the requested id is in use.
    fn choose_id(&mut self, requested: i64) -> Option<i64> {
        if requested != 0 {
            return (!self.ids.contains_key(&requested)).then_some(requested);
        }
        while self.ids.contains_key(&self.next_id) {
            self.next_id += 1;
        }
        self.next_id += 1;
        Some(self.next_id - 1)
    }
}
