//! Serves the watches of many clients with few watches at the cluster. A state machine without I/O.
//!
//! Watchers with the same `Interest` share one upstream watch where that loses and repeats nothing:
//!
//! * A new watcher joins a shared watch that has not passed its start revision yet.
//! * Any other watcher gets an upstream watch of its own. When it has caught up, `WatchHub::merge` moves it to an
//!   existing one.
//! * A client that does not read its responses leaves the shared watch when its queue is full. When the queue has room
//!   again, its watchers continue where they stopped, from the cluster's history. So do those of a client whose
//!   events find no memory.
//!
//! Calls leave [`Action`]s for the caller, see [`WatchHub::take_actions`].

mod interest;
mod placement;
mod requests;
mod shared_watch;
mod stream;

pub use interest::Caller;
pub(crate) use interest::Interest;
pub(crate) use stream::NO_WATCH;

use bytes::Bytes;
use model::pb::etcdserverpb::{WatchCreateRequest, WatchResponse};
use shared_watch::{SharedWatch, WatcherId, revision};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use stream::{RESPONSE_BYTES, Stream};
use support::seeded_bugs::seeded_bug;
use tonic::Status;

/// Bytes of memory that a queued event takes in addition to its content.
const EVENT_OVERHEAD: usize = 64;

support::seeded_bugs::declare! {
    /// Bugs that the test with random clients must find.
    pub enum ProxyBug {
        /// Watchers whose events found no memory never continue.
        StaysPaused,
        /// A watcher that is behind is confirmed with the cluster's revision.
        ConfirmedEarly,
        /// A watcher that joins ahead of a watch is confirmed with that one's revision.
        ConfirmedLate,
        /// A response with a part of the history has the cluster's revision.
        HeaderAheadOfEvents,
    }
}

/// Limits of a hub.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Size of a stream's queue, in bytes, from which its watchers are paused. The queue can exceed it by one response.
    pub queue_bytes: usize,
    /// Size of responses, in bytes, from which they are split for clients that ask for fragments.
    pub fragment_bytes: usize,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            queue_bytes: 4 << 20,
            // The default of etcd's --max-request-bytes, which is its limit for fragments.
            fragment_bytes: 3 << 19,
        }
    }
}

/// Work for the caller of a hub.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Action {
    /// Open the upstream watch with this ID, see [`WatchHub::upstream_request`].
    Open(u64),
    /// Ask the server of this upstream watch for a progress response.
    RequestProgress(u64),
    /// End this upstream watch.
    Close(u64),
    /// This stream has a response, see [`WatchHub::pop`].
    Wake(u64),
}

/// The watchers of all clients.
pub struct WatchHub {
    limits: Limits,
    streams: HashMap<u64, Stream>,
    shared: BTreeMap<u64, SharedWatch>,
    by_interest: HashMap<Arc<Interest>, BTreeSet<u64>>,
    last_id: u64,
    /// The newest revision that clients have read or written.
    newest: i64,
    actions: Vec<Action>,
    coalesced_events: u64,
}

impl WatchHub {
    /// Creates a hub without watchers.
    pub fn new(limits: Limits) -> WatchHub {
        WatchHub {
            limits,
            streams: HashMap::new(),
            shared: BTreeMap::new(),
            by_interest: HashMap::new(),
            last_id: 0,
            newest: 0,
            actions: Vec::new(),
            coalesced_events: 0,
        }
    }

    /// Returns the actions since the last call, in order.
    pub fn take_actions(&mut self) -> Vec<Action> {
        std::mem::take(&mut self.actions)
    }

    /// Returns the number of watchers that need no upstream watch of their own.
    pub(crate) fn coalesced_watchers(&self) -> usize {
        let saved = |shared: &SharedWatch| shared.watchers.len().saturating_sub(1);
        self.shared.values().map(saved).sum()
    }

    /// Returns the number of upstream watches.
    pub(crate) fn upstream_watches(&self) -> usize {
        self.shared.len()
    }

    /// Returns the number of responses with events that the cluster did not have to send since the last call.
    pub(crate) fn take_coalesced_events(&mut self) -> u64 {
        std::mem::take(&mut self.coalesced_events)
    }

    /// Returns the request for an upstream watch, which continues after the last received event. `None` if the watch is
    /// not needed any more.
    pub fn upstream_request(&self, id: u64) -> Option<(WatchCreateRequest, Caller)> {
        let shared = self.shared.get(&id)?;
        let interest = &shared.interest;
        Some((interest.request(shared.next), interest.caller().clone()))
    }

    /// Returns the upstream watch after `previous`, or else the first one.
    pub(crate) fn upstream_after(&self, previous: u64) -> Option<u64> {
        let mut later = self.shared.range(previous + 1..).chain(&self.shared);
        later.next().map(|(id, _)| *id)
    }

    /// Returns the upstream watches that would resume before the newest known revision, and so could meet a compaction.
    pub fn outdated_upstream_watches(&self) -> Vec<u64> {
        let revisions = self.shared.values().map(|shared| shared.header.revision);
        let newest = revisions.fold(self.newest, i64::max);
        let outdated = self.shared.iter().filter(|(_, shared)| shared.next <= newest);
        outdated.map(|(id, _)| *id).collect()
    }

    /// Sets the newest revision that clients have read or written.
    pub fn set_newest_revision(&mut self, revision: i64) {
        self.newest = revision;
    }

    /// Handles a response of an upstream watch. Fragments must have been joined.
    pub fn receive(&mut self, id: u64, response: WatchResponse) {
        self.receive_within(id, response, &mut |_, _, _| true);
    }

    /// Like [`WatchHub::receive`], but asks `charge` before it queues events, with the stream, the memory of its queue, and
    /// the memory to add. After a refusal, the stream's watchers pause until [`WatchHub::memory_available`].
    pub fn receive_within(
        &mut self,
        id: u64,
        response: WatchResponse,
        charge: &mut dyn FnMut(u64, usize, usize) -> bool,
    ) {
        let Some(shared) = self.shared.get_mut(&id) else {
            return;
        };
        if let Some(header) = response.header {
            shared.header = header;
        }
        if response.canceled && response.created && shared.is_created {
            // Clients can recover from this, e.g. with a new token, but only on a new stream.
            let reason = format!("cannot resume the watch: {}", response.cancel_reason);
            self.fail(id, &Status::unavailable(reason));
        } else if response.canceled {
            self.canceled(id, &response);
        } else if response.created {
            self.created(id);
        } else if let (Some(first), Some(last)) = (response.events.first(), response.events.last()) {
            let revisions = (revision(first), revision(last));
            self.deliver(id, &response, revisions, charge);
            self.merge(id);
        } else {
            self.progressed(id, response.watch_id == NO_WATCH);
            self.merge(id);
        }
    }

    /// Ends the streams of all clients that use an upstream watch, because it cannot be continued.
    pub(crate) fn fail(&mut self, id: u64, error: &Status) {
        let Some(shared) = self.shared.get(&id) else {
            return;
        };
        let streams: BTreeSet<u64> = shared.watchers.keys().map(|(stream, _)| *stream).collect();
        for id in streams {
            self.remove_watchers(id);
            if let Some(stream) = self.streams.get_mut(&id) {
                stream.error = Some(error.clone());
                self.actions.push(Action::Wake(id));
            }
        }
    }

    fn created(&mut self, id: u64) {
        let Some(shared) = self.shared.get_mut(&id) else {
            return;
        };
        shared.created();
        if !shared.is_synced || !shared.awaiting_progress.is_empty() {
            // The response shows when the watch has caught up, even if there are no events.
            self.actions.push(Action::RequestProgress(id));
        }
        let watchers: Vec<WatcherId> = shared.watchers.keys().copied().collect();
        for watcher_id in watchers {
            self.confirm(watcher_id, id);
        }
        self.merge(id);
    }

    /// Tells a client that its watcher exists, if the cluster has confirmed the upstream watch.
    #[seeded_bug(ProxyBug::ConfirmedEarly, shared.header_for(..) => shared.header)]
    fn confirm(&mut self, (stream_id, watch_id): WatcherId, id: u64) {
        let shared = self.shared.get(&id).filter(|shared| shared.is_created);
        let stream = self.streams.get_mut(&stream_id);
        if let (Some(shared), Some(stream)) = (shared, stream)
            && stream.creating == Some(watch_id)
        {
            stream.creating = None;
            let from = shared.watchers.get(&(stream_id, watch_id)).copied().unwrap_or(0);
            let mut header = shared.header_for(from);
            // From an earlier revision, a client would resume with events that it has not asked for.
            header.revision = header.revision.max(self.newest.min(from - 1));
            stream.push_control(WatchResponse {
                header: Some(header),
                watch_id,
                created: true,
                ..WatchResponse::default()
            });
            self.actions.push(Action::Wake(stream_id));
        }
    }

    /// Passes on the end of a watch, such as after a compaction.
    fn canceled(&mut self, id: u64, response: &WatchResponse) {
        let Some(shared) = self.remove_shared(id) else {
            return;
        };
        let compacted = response.compact_revision;
        for (&watcher_id, &from) in &shared.watchers {
            if compacted > 0
                && (from >= compacted || from > shared.next.max(1))
                && !rpc_client::Continuity::has_ended(response)
            {
                // Joined ahead of the watch, and may have missed nothing.
                let id = self.subscribe(watcher_id, &shared.interest, from);
                self.confirm(watcher_id, id);
                continue;
            }
            let (stream_id, watch_id) = watcher_id;
            let Some(stream) = self.streams.get_mut(&stream_id) else {
                continue;
            };
            stream.watchers.remove(&watch_id);
            let is_rejected = stream.creating == Some(watch_id);
            if is_rejected {
                stream.creating = None;
            }
            stream.push_control(WatchResponse {
                header: Some(shared.header_for(from)),
                watch_id: if is_rejected { NO_WATCH } else { watch_id },
                created: is_rejected,
                ..response.clone()
            });
            self.actions.push(Action::Wake(stream_id));
        }
    }

    #[seeded_bug(ProxyBug::HeaderAheadOfEvents, shared.header_for(..) => shared.header)]
    fn deliver(
        &mut self,
        id: u64,
        response: &WatchResponse,
        (first, last): (i64, i64),
        charge: &mut dyn FnMut(u64, usize, usize) -> bool,
    ) {
        let Some(shared) = self.shared.get_mut(&id) else {
            return;
        };
        shared.received(last);
        if !shared.is_synced {
            self.actions.push(Action::RequestProgress(id));
        }
        let mut paused = Vec::new();
        let mut receivers = 0;
        let event_bytes = |event: &Bytes| event.len() + EVENT_OVERHEAD;
        let all_bytes: usize = response.events.iter().map(event_bytes).sum();
        for (watcher_id, from) in &shared.watchers {
            let (stream_id, watch_id) = *watcher_id;
            let Some(stream) = self.streams.get_mut(&stream_id) else {
                continue;
            };
            // Only watchers that joined ahead of the watch need to skip events.
            let skipped = match *from > first {
                true => response.events.partition_point(|event| revision(event) < *from),
                false => 0,
            };
            let (skipped, events) = response.events.split_at(skipped);
            if events.is_empty() {
                continue;
            }
            let bytes = all_bytes - skipped.iter().map(event_bytes).sum::<usize>();
            let is_full = stream.bytes() >= self.limits.queue_bytes;
            if !is_full && !stream.lacks_memory {
                stream.lacks_memory = !charge(stream_id, stream.memory_bytes(), bytes + RESPONSE_BYTES);
            }
            if is_full || stream.lacks_memory {
                paused.push((*watcher_id, first.max(*from)));
                continue;
            }
            receivers += 1;
            let response = WatchResponse {
                header: Some(shared.header_for(*from)),
                watch_id,
                events: events.to_vec(),
                ..WatchResponse::default()
            };
            let has_fragments = stream
                .watchers
                .get(&watch_id)
                .is_some_and(|watcher| watcher.fragment);
            if has_fragments && bytes >= self.limits.fragment_bytes {
                for piece in stream::split(response, self.limits.fragment_bytes) {
                    let bytes = piece.events.iter().map(event_bytes).sum();
                    stream.push(piece, bytes);
                }
            } else {
                stream.push(response, bytes);
            }
            self.actions.push(Action::Wake(stream_id));
        }
        self.coalesced_events += u64::saturating_sub(receivers, 1);
        for (watcher_id, next) in paused {
            self.pause(watcher_id, next);
        }
    }

    /// Handles a response without events: a regular one, or one to [`Action::RequestProgress`].
    fn progressed(&mut self, id: u64, is_requested: bool) {
        let Some(shared) = self.shared.get_mut(&id) else {
            return;
        };
        let header = shared.header;
        shared.progressed(header.revision);
        // A lower revision than that of a received event would make clients repeat events after a lost connection.
        let is_ahead = |from: i64| from > header.revision + 1;
        let response = |watch_id| WatchResponse {
            header: Some(header),
            watch_id,
            ..WatchResponse::default()
        };
        if is_requested {
            let streams: Vec<u64> = shared.awaiting_progress.keys().copied().collect();
            // This can be the response to an earlier request. That to the last one follows.
            shared
                .awaiting_progress
                .retain(|_, newest| *newest > header.revision);
            for stream_id in streams {
                let Some(stream) = self.streams.get_mut(&stream_id) else {
                    continue;
                };
                let watchers = shared
                    .watchers
                    .range((stream_id, i64::MIN)..=(stream_id, i64::MAX));
                let ready = watchers.filter(|(_, from)| !is_ahead(**from));
                let ready: Vec<i64> = ready.map(|((_, watch_id), _)| *watch_id).collect();
                // The revision holds for the whole stream only if this is the only upstream watch.
                match ready.len() == stream.watchers.len() {
                    true => stream.push_control(response(NO_WATCH)),
                    false => ready.into_iter().for_each(|id| stream.push_control(response(id))),
                }
                self.actions.push(Action::Wake(stream_id));
            }
            return;
        }
        for ((stream_id, watch_id), from) in &shared.watchers {
            if let Some(stream) = self.streams.get_mut(stream_id)
                && stream
                    .watchers
                    .get(watch_id)
                    .is_some_and(|watcher| watcher.progress_notify)
                && !is_ahead(*from)
                && stream.bytes() < self.limits.queue_bytes
            {
                stream.push_control(response(*watch_id));
                self.actions.push(Action::Wake(*stream_id));
            }
        }
    }

    fn new_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }
}
