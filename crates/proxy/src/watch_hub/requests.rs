//! Requests of clients, and the delivery of responses to them.

use super::stream::{NO_WATCH, Position, Stream, Watcher};
use super::{Action, Caller, Interest, ProxyBug, WatchHub, WatcherId};
use model::Rejection;
use model::pb::etcdserverpb::{ResponseHeader, WatchCreateRequest, WatchResponse};
use std::collections::BTreeSet;
use std::sync::Arc;
use support::seeded_bugs::seeded_bug;
use tonic::Status;

impl WatchHub {
    /// Opens a stream for a client. Returns its ID.
    pub fn open(&mut self, caller: Caller) -> u64 {
        let id = self.new_id();
        self.streams.insert(id, Stream::new(caller));
        id
    }

    /// Closes a stream with all its watchers.
    pub fn close(&mut self, stream_id: u64) {
        self.remove_watchers(stream_id);
        self.streams.remove(&stream_id);
    }

    /// Returns the memory of a stream's queue in bytes.
    pub(crate) fn memory_bytes(&self, stream_id: u64) -> usize {
        self.streams.get(&stream_id).map_or(0, Stream::memory_bytes)
    }

    /// Lets the watchers of a stream try again after [`WatchHub::receive_within`] found no memory for them.
    #[seeded_bug(ProxyBug::StaysPaused, stream.lacks_memory = false => stream.lacks_memory = true)]
    pub fn memory_available(&mut self, stream_id: u64) {
        if let Some(stream) = self.streams.get_mut(&stream_id) {
            stream.lacks_memory = false;
            self.actions.push(Action::Wake(stream_id));
        }
    }

    /// Returns whether the stream can take another request. Otherwise a created watcher is not confirmed yet.
    pub fn is_ready(&self, stream_id: u64) -> bool {
        self.streams
            .get(&stream_id)
            .is_some_and(|stream| stream.creating.is_none())
    }

    /// Returns the next response for a client, or the error that ends the stream. Continues the stream's paused watchers
    /// when half of the queue is sent.
    pub fn pop(&mut self, stream_id: u64) -> Option<Result<WatchResponse, Status>> {
        let stream = self.streams.get_mut(&stream_id)?;
        let response = stream.pop();
        if stream.paused > 0 && !stream.lacks_memory && stream.bytes() <= self.limits.queue_bytes / 2 {
            self.resume(stream_id);
        }
        match response {
            Some(response) => Some(Ok(response)),
            None => self.streams.get_mut(&stream_id)?.error.take().map(Err),
        }
    }

    /// Creates a watcher.
    pub fn create(&mut self, stream_id: u64, request: &WatchCreateRequest) {
        let Some(stream) = self.streams.get_mut(&stream_id) else {
            return;
        };
        let start = request.start_revision;
        let chosen = match start < 0 {
            true => Err(Rejection::Compacted.message()),
            false => stream
                .choose_id(request.watch_id)
                .ok_or(model::sentences::DUPLICATE_WATCH_ID),
        };
        let watch_id = match chosen {
            Ok(watch_id) => watch_id,
            Err(reason) => return self.reject(stream_id, reason),
        };
        let interest = Arc::new(Interest::new(request, stream.caller.clone()));
        stream.watchers.insert(
            watch_id,
            Watcher {
                interest: interest.clone(),
                progress_notify: request.progress_notify,
                fragment: request.fragment,
                position: Position::Paused(start),
            },
        );
        stream.creating = Some(watch_id);
        let watcher_id = (stream_id, watch_id);
        let id = self.subscribe(watcher_id, &interest, start);
        self.confirm(watcher_id, id);
    }

    /// Answers a request for a watcher with the reason why it is not created.
    pub(crate) fn reject(&mut self, stream_id: u64, reason: &str) {
        if let Some(stream) = self.streams.get_mut(&stream_id) {
            stream.push_control(WatchResponse {
                header: Some(ResponseHeader::default()),
                watch_id: NO_WATCH,
                created: true,
                canceled: true,
                cancel_reason: reason.to_owned(),
                ..WatchResponse::default()
            });
            self.actions.push(Action::Wake(stream_id));
        }
    }

    /// Cancels a watcher. Does nothing if the ID is unknown, as in etcd.
    pub fn cancel(&mut self, stream_id: u64, watch_id: i64) {
        let Some(stream) = self.streams.get_mut(&stream_id) else {
            return;
        };
        let Some(watcher) = stream.watchers.remove(&watch_id) else {
            return;
        };
        let header = match watcher.position {
            Position::Shared(id) => {
                let header = self.shared.get(&id).and_then(|shared| {
                    Some(shared.header_for(*shared.watchers.get(&(stream_id, watch_id))?))
                });
                self.detach((stream_id, watch_id), id);
                header
            }
            Position::Paused(_) => {
                stream.paused -= 1;
                None
            }
        };
        if let Some(stream) = self.streams.get_mut(&stream_id) {
            stream.push_control(WatchResponse {
                header: Some(header.unwrap_or_default()),
                watch_id,
                canceled: true,
                ..WatchResponse::default()
            });
            self.actions.push(Action::Wake(stream_id));
        }
    }

    /// Requests progress responses for the watchers of a stream. Watchers that have not caught up get theirs later.
    /// `newest` is the newest revision that the client can know of. The last response is at least as new.
    pub fn request_progress(&mut self, stream_id: u64, newest: i64) {
        let Some(stream) = self.streams.get(&stream_id) else {
            return;
        };
        let positions = stream.watchers.values().map(|watcher| watcher.position);
        let shared: BTreeSet<u64> = positions
            .filter_map(|position| match position {
                Position::Shared(id) => Some(id),
                Position::Paused(_) => None,
            })
            .collect();
        for id in shared {
            if let Some(shared) = self.shared.get_mut(&id) {
                shared.awaiting_progress.insert(stream_id, newest);
                self.actions.push(Action::RequestProgress(id));
            }
        }
    }

    /// Stops delivering events to a watcher until its stream has room.
    pub(super) fn pause(&mut self, watcher_id: WatcherId, next: i64) {
        let (stream_id, watch_id) = watcher_id;
        let Some(stream) = self.streams.get_mut(&stream_id) else {
            return;
        };
        let Some(watcher) = stream.watchers.get_mut(&watch_id) else {
            return;
        };
        let position = std::mem::replace(&mut watcher.position, Position::Paused(next));
        stream.paused += 1;
        if let Position::Shared(id) = position {
            self.detach(watcher_id, id);
        }
    }

    /// Continues the paused watchers of a stream.
    fn resume(&mut self, stream_id: u64) {
        let Some(stream) = self.streams.get_mut(&stream_id) else {
            return;
        };
        stream.paused = 0;
        let watchers = stream.watchers.iter();
        let paused: Vec<_> = watchers
            .filter_map(|(watch_id, watcher)| match watcher.position {
                Position::Paused(next) => Some((*watch_id, watcher.interest.clone(), next)),
                Position::Shared(_) => None,
            })
            .collect();
        for (watch_id, interest, next) in paused {
            self.subscribe((stream_id, watch_id), &interest, next);
        }
    }

    pub(super) fn remove_watchers(&mut self, stream_id: u64) {
        let Some(stream) = self.streams.get_mut(&stream_id) else {
            return;
        };
        stream.creating = None;
        stream.paused = 0;
        for (watch_id, watcher) in std::mem::take(&mut stream.watchers) {
            if let Position::Shared(id) = watcher.position {
                self.detach((stream_id, watch_id), id);
            }
        }
    }
}
