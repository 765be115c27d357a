//! The two halves of a watch stream, for the gateway.

mod fragment;
pub(crate) mod queue;
pub(crate) mod response;
pub(crate) mod stored;

use crate::hub::Shared;
use model::KeyRange;
use model::pb::etcdserverpb::{WatchCreateRequest, WatchResponse};
use queue::{Delivery, Queue};
use response::Response;
use std::collections::VecDeque;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

/// Accepts the client's requests. All responses come through [`WatchReceiver`], in order with the events.
///
/// Dropping it does not close the stream: a client that has ended its requests still receives events.
pub struct WatchSender {
    pub(crate) shared: Arc<Shared>,
    pub(crate) stream: u64,
    pub(crate) queue: Arc<Queue>,
}

impl WatchSender {
    /// Returns ready when the response to another request has room. Wait for it before reading a request from the
    /// client. A client that sends requests without reading responses is thus throttled, and finally loses the stream.
    pub fn poll_ready(&self, cx: &mut Context<'_>) -> Poll<()> {
        self.queue.poll_control_room(cx)
    }

    /// Creates a watcher or rejects the request, and queues the response. The gateway must check permissions before
    /// (see [`WatchSender::reject`]).
    ///
    /// Returns the watch id; `None` if the request was rejected.
    pub fn create(&self, request: &WatchCreateRequest) -> Option<i64> {
        let replay_bytes = self.shared.options.short_replay_bytes;
        let (watch_id, replay) = self.shared.update(|state, wakers| {
            let watch_id = state.create(self.stream, request, wakers)?;
            Some((
                watch_id,
                state.begin_short_replay(self.stream, watch_id, replay_bytes),
            ))
        })?;
        if let Some(replay) = replay {
            replay.run(&self.shared);
        }
        Some(watch_id)
    }

    /// Names the client for [`Hub::audience`](crate::Hub::audience).
    #[doc(hidden)]
    pub fn set_client(&self, client: Arc<dyn std::any::Any + Send + Sync>) {
        self.queue.set_client(client);
    }

    /// Rejects a create request for a reason outside the hub, such as missing permissions.
    pub fn reject(&self, request: &WatchCreateRequest, reason: &str) {
        self.shared
            .update(|state, wakers| state.reject(self.stream, request, reason, wakers));
    }

    /// Cancels a watcher as requested by its client. An unknown id gets no response.
    pub fn cancel(&self, watch_id: i64) {
        self.cancel_with_reason(watch_id, "");
    }

    /// Cancels a watcher for a reason that is sent to the client.
    pub fn cancel_with_reason(&self, watch_id: i64, reason: &str) {
        self.shared
            .update(|state, wakers| state.cancel(self.stream, watch_id, reason, wakers));
    }

    /// Returns up to `limit` watchers of the stream with their ranges, ordered by id and starting at `from`.
    pub fn watchers(&self, from: i64, limit: usize) -> Vec<(i64, KeyRange)> {
        self.shared.with_state(|state, _| {
            let ids = state
                .streams
                .get(&self.stream)
                .map(|stream| stream.ids.range(from..));
            let watchers = ids.into_iter().flatten().take(limit);
            let range = |id| Some(state.watchers.get(id)?.watcher.range.clone());
            watchers
                .filter_map(|(watch_id, id)| Some((*watch_id, range(*id)?)))
                .collect()
        })
    }

    /// Requests a progress response for the stream. It waits for watchers that are catching up. Nothing is sent
    /// while one has not reached its start revision, and the client has to ask again.
    pub fn request_progress(&self) {
        self.shared
            .update(|state, wakers| state.report_progress(self.stream, wakers));
    }
}

/// Source of the responses to the client. Dropping it closes the stream and all its watchers.
pub struct WatchReceiver {
    pub(crate) shared: Arc<Shared>,
    pub(crate) stream: u64,
    pub(crate) queue: Arc<Queue>,
    pub(crate) fragment_bytes: usize,
    /// Remaining fragments of a response.
    pub(crate) pieces: VecDeque<WatchResponse>,
}

impl WatchReceiver {
    /// Returns the next response; its header has only the revision. `None` once the hub has closed the stream, because
    /// the server stops or the client left too many responses unread.
    pub fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Option<WatchResponse>> {
        self.poll_encoded(cx)
            .map(|response| response.map(Response::into_message))
    }

    /// Like [`poll_next`](Self::poll_next), but leaves events that several watchers receive in their shared encoding.
    pub fn poll_encoded(&mut self, cx: &mut Context<'_>) -> Poll<Option<Response>> {
        loop {
            match ready!(self.poll_delivery(cx)) {
                None => return Poll::Ready(None),
                Some(Delivery::Ready(response)) => return Poll::Ready(Some(response)),
                Some(Delivery::NeedsMemory(_)) => self.resume(),
                Some(Delivery::Stored(mut stored)) => match stored.read(usize::MAX) {
                    Ok(events) if events.is_empty() => {}
                    Ok(events) => {
                        let bytes_max = if stored.accepts_fragments() {
                            self.fragment_bytes
                        } else {
                            usize::MAX
                        };
                        self.pieces = fragment::split_response(
                            WatchResponse {
                                events,
                                ..stored.message
                            },
                            bytes_max,
                        );
                    }
                    // Later responses would hide the gap.
                    Err(_) => drop(
                        self.shared
                            .update(|state, wakers| state.close(self.stream, wakers)),
                    ),
                },
            }
        }
    }

    /// Like [`poll_encoded`](Self::poll_encoded), but never reads the store.
    #[doc(hidden)]
    pub fn poll_delivery(&mut self, cx: &mut Context<'_>) -> Poll<Option<Delivery>> {
        if self.pieces.is_empty() {
            let Some(dequeued) = ready!(self.queue.poll_next_response(cx)) else {
                return Poll::Ready(None);
            };
            if dequeued.has_room {
                self.resume();
            }
            match dequeued.delivery {
                Delivery::Ready(response)
                    if dequeued.fragment && !fragment::fits(&response, self.fragment_bytes) =>
                {
                    self.pieces = fragment::split_response(response.into_message(), self.fragment_bytes);
                }
                delivery => return Poll::Ready(Some(delivery)),
            }
        }
        Poll::Ready(self.pieces.pop_front().map(|piece| Delivery::Ready(piece.into())))
    }

    /// Lets the blocked watchers of the stream try again.
    #[doc(hidden)]
    pub fn resume(&self) {
        self.shared.has_room(self.stream);
    }
}

impl Drop for WatchReceiver {
    fn drop(&mut self) {
        self.shared
            .update(|state, wakers| state.close(self.stream, wakers));
    }
}
