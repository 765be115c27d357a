//! Stream of a client: its watchers, and the responses that it has not received yet.

use super::interest::{Caller, Interest};
use model::pb::etcdserverpb::WatchResponse;
use prost::Message;
use prost::encoding::encoded_len_varint;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use tonic::Status;

/// Watch ID of responses that belong to no watcher.
pub(crate) const NO_WATCH: i64 = -1;

/// Memory of a queued response apart from its events.
pub(super) const RESPONSE_BYTES: usize = size_of::<(WatchResponse, usize)>();

#[derive(Default)]
pub(super) struct Stream {
    pub(crate) caller: Caller,
    pub(crate) watchers: BTreeMap<i64, Watcher>,
    /// Watcher whose creation the cluster has not confirmed. Clients match confirmations by their order, so that there
    /// is at most one.
    pub(crate) creating: Option<i64>,
    /// Number of watchers that wait until the queue has room.
    pub(crate) paused: usize,
    /// Whether they also wait for memory.
    pub(crate) lacks_memory: bool,
    /// Error that ends the stream.
    pub(crate) error: Option<Status>,
    next_id: i64,
    queue: VecDeque<(WatchResponse, usize)>,
    bytes: usize,
}

pub(super) struct Watcher {
    pub(crate) interest: Arc<Interest>,
    pub(crate) progress_notify: bool,
    pub(crate) fragment: bool,
    pub(crate) position: Position,
}

/// Source of a watcher's next events.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Position {
    /// The shared watch with this ID.
    Shared(u64),
    /// None, because the queue is full. Continues at this revision.
    Paused(i64),
}

impl Stream {
    pub(crate) fn new(caller: Caller) -> Stream {
        Stream {
            caller,
            ..Stream::default()
        }
    }

    /// Returns the requested ID, or the next free one for 0; `None` if the requested ID is in use.
    pub(crate) fn choose_id(&mut self, requested: i64) -> Option<i64> {
        if requested != 0 {
            return (!self.watchers.contains_key(&requested)).then_some(requested);
        }
        while self.watchers.contains_key(&self.next_id) {
            self.next_id += 1;
        }
        self.next_id += 1;
        Some(self.next_id - 1)
    }

    /// Returns the size of the queued responses in bytes. Memory that several streams share counts for each of them.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the memory of the queue. The responses are larger than a small event.
    pub(super) fn memory_bytes(&self) -> usize {
        self.bytes + self.queue.len() * RESPONSE_BYTES
    }

    pub(crate) fn push(&mut self, response: WatchResponse, bytes: usize) {
        self.bytes += bytes;
        self.queue.push_back((response, bytes));
    }

    /// Queues a response without events.
    pub(crate) fn push_control(&mut self, response: WatchResponse) {
        let bytes = response.encoded_len();
        self.push(response, bytes);
    }

    pub(crate) fn pop(&mut self) -> Option<WatchResponse> {
        let (response, bytes) = self.queue.pop_front()?;
        self.bytes -= bytes;
        if self.queue.is_empty() {
            // A burst must not leave each of many thousand streams with a long buffer.
            self.queue.shrink_to(8);
        }
        Some(response)
    }
}

/// Splits a response into pieces that are smaller than `bytes_max` or have a single event. All but the last have
/// `fragment` set.
pub(super) fn split(response: WatchResponse, bytes_max: usize) -> Vec<WatchResponse> {
    let WatchResponse { events, .. } = response;
    let piece = WatchResponse {
        events: Vec::new(),
        fragment: true,
        ..response
    };
    let mut pieces = vec![piece.clone()];
    let mut bytes = piece.encoded_len();
    for event in events {
        let event_bytes = 1 + encoded_len_varint(event.len() as u64) + event.len();
        if bytes + event_bytes >= bytes_max && pieces.last().is_some_and(|last| !last.events.is_empty()) {
            pieces.push(piece.clone());
            bytes = piece.encoded_len();
        }
        bytes += event_bytes;
        if let Some(last) = pieces.last_mut() {
            last.events.push(event);
        }
    }
    if let Some(last) = pieces.last_mut() {
        last.fragment = false;
    }
    pieces
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;

    /// Fault: a client that asked for fragments receives a message above its limit, or loses events.
    #[test]
    fn pieces_stay_below_the_limit_or_hold_one_event() {
        let pieces = |events: &[usize], bytes_max| -> Vec<(Vec<usize>, bool)> {
            let response = WatchResponse {
                events: events.iter().map(|len| Bytes::from(vec![1; *len])).collect(),
                ..WatchResponse::default()
            };
            split(response, bytes_max)
                .iter()
                .map(|piece| (piece.events.iter().map(Bytes::len).collect(), piece.fragment))
                .collect()
        };
        assert_eq!(pieces(&[10, 10], 1000), [(vec![10, 10], false)]);
        assert_eq!(
            pieces(&[400, 400, 400, 5000, 1], 1000),
            [
                (vec![400, 400], true),
                (vec![400], true),
                (vec![5000], true),
                (vec![1], false)
            ]
        );
    }
}
