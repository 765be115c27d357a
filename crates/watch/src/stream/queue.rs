//! Queue of the responses of one stream. It is bounded, so that a slow client costs limited memory. Memory that several
//! responses share is counted with the first of them. Once that is sent, the queue may hold that much more than it
//! counts.
//!
//! Events and control responses (created, canceled) share one queue, so that neither overtakes the other.

use super::response::{EncodedEvents, Response};
use super::stored::StoredResponse;
use crate::WatchBug;
use crate::state::watcher::Watcher;
use crate::stats::EventCounters;
use crate::sync::Mutex;
use model::pb::etcdserverpb::{ResponseHeader, WatchResponse};
use model::{Revision, pb};
use mvcc::LargeRevision;
use std::collections::{HashSet, VecDeque};
use std::ops::Range;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use support::seeded_bugs::seeded_bug;

/// Number of queued control responses from which the stream's requests are not read any more.
const CONTROL_RESPONSES_PAUSE: usize = 256;

/// Maximum number of queued control responses. A client that keeps sending requests without reading responses loses the
/// stream.
const CONTROL_RESPONSES_MAX: usize = 1 << 16;

/// Limits for a response to which events are appended. A watcher that catches up gets responses of this size too.
const JOINED_BYTES_MAX: usize = 1 << 20;
const JOINED_EVENTS_MAX: usize = 1000;

/// Number of responses that are searched for a watcher's last one, on the apply thread.
const SEARCHED_RESPONSES_MAX: usize = 16;

/// A queue can hold this much without asking its [`QueueMemory`].
const UNCHARGED_BYTES: usize = if cfg!(debug_assertions) { 64 } else { 2 << 10 };

/// Memory of a response apart from its events: its place in a buffer that grows by doubling, or a [`StoredResponse`]. It is
/// several times that of a small event, and a stream can have a response for each of its watchers.
const RESPONSE_BYTES: usize = 2 * size_of::<Item>();

/// A queue can hold this many responses without a charge for [`RESPONSE_BYTES`].
const UNCHARGED_RESPONSES: usize = if cfg!(debug_assertions) { 2 } else { 8 };

/// Is charged for the responses in the queue of a stream. Called under the hub's lock, so it must be quick.
pub trait QueueMemory: Send + Sync {
    /// Changes the charge to `bytes`, and returns whether that was possible. A decrease always is. `is_awaited` says that
    /// the client has read everything else.
    fn resize(&self, bytes: usize, is_awaited: bool) -> bool;

    /// Returns whether responses should be small.
    fn is_scarce(&self) -> bool;
}

pub(crate) struct Queue {
    memory: Option<Arc<dyn QueueMemory>>,
    inner: Mutex<Inner>,
    pub(crate) counters: Arc<EventCounters>,
    responses_max: usize,
    bytes_max: usize,
    joins_responses: bool,
}

#[derive(Default)]
struct Inner {
    items: VecDeque<Item>,
    /// Number of control responses in `items`.
    control_responses: usize,
    bytes: usize,
    /// Number of events in `items`.
    events: usize,
    /// Watchers on the stream. Each adds one to the maximum number of responses.
    watchers: usize,
    /// Whether events were rejected since the queue last had room.
    rejected: bool,
    /// Size of a response for which there was no memory, although the queue was empty.
    needed: Option<usize>,
    is_charged: bool,
    closed: bool,
    receiver: Option<Waker>,
    sender: Option<Waker>,
    client: Option<Client>,
    /// The watcher whose events the receiver has taken. It asks for the next response when it has sent them.
    sending: Option<i64>,
}

type Client = Arc<dyn std::any::Any + Send + Sync>;

/// Queued responses of a closed stream. There can be one for each watcher, and dropping them takes time: do it without the
/// hub's lock.
#[derive(Default)]
pub(crate) struct UnsentResponses(#[expect(dead_code, reason = "kept to be dropped later")] VecDeque<Item>);

struct Item {
    response: Response,
    bytes: usize,
    kind: ItemKind,
    /// Takes the place of `response`.
    stored: Option<Box<StoredResponse>>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum ItemKind {
    Control,
    Events { fragment: bool },
}

impl Item {
    /// Returns the watch id, if this response has events.
    fn recipient(&self) -> Option<i64> {
        match &self.stored {
            Some(stored) => Some(stored.message.watch_id),
            None => (self.response.events() > 0).then_some(self.response.message.watch_id),
        }
    }

    fn first_revision(&self) -> Option<Revision> {
        self.stored
            .as_ref()
            .map(|stored| stored.revision.revision())
            .or_else(|| self.response.first_revision())
    }

    /// Returns whether this is a progress response for `watch_id`.
    fn is_progress(&self, watch_id: i64) -> bool {
        let is_event = matches!(self.kind, ItemKind::Events { .. });
        is_event
            && self.stored.is_none()
            && self.response.events() == 0
            && self.response.message.watch_id == watch_id
    }
}

/// The next thing to do for a stream.
pub enum Delivery {
    /// Send this response.
    Ready(Response),
    /// Read this response from the store, and send it unless it has no events.
    Stored(Box<StoredResponse>),
    /// Wait until the [`QueueMemory`] has this many bytes, and call [`resume`](crate::WatchReceiver::resume).
    NeedsMemory(usize),
}

/// A response taken from the queue.
pub(crate) struct DequeuedResponse {
    pub(crate) delivery: Delivery,
    pub(crate) fragment: bool,
    /// Whether there is room again for blocked watchers.
    pub(crate) has_room: bool,
}

/// Events for a watcher.
pub(crate) enum Events {
    /// Events for this watcher only.
    Own(Vec<bytes::Bytes>),
    /// Events that other watchers receive too.
    Shared(EncodedEvents),
}

/// Result of enqueueing a response.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum EnqueueResult {
    Queued,
    /// The queue has no room now.
    Full,
    /// The watcher or the stream has ended.
    Ended,
}

impl Queue {
    pub(crate) fn new(
        responses_max: usize,
        bytes_max: usize,
        joins_responses: bool,
        counters: Arc<EventCounters>,
        memory: Option<Arc<dyn QueueMemory>>,
    ) -> Queue {
        Queue {
            memory,
            inner: Mutex::new(Inner::default()),
            counters,
            responses_max,
            bytes_max,
            joins_responses,
        }
    }

    /// Queues events for a watcher. After `Full`, the queue signals when it has room (see
    /// [`DequeuedResponse::has_room`]).
    ///
    /// Events that the previous response shares take little additional memory and are accepted by a full queue. So identical
    /// watchers of a stream stay together and are served together again. A stream thus holds at most one additional
    /// response for each of its watchers.
    pub(crate) fn enqueue_events(
        &self,
        watcher: &Watcher,
        revision: Revision,
        events: Events,
        wakers: &mut Vec<Waker>,
    ) -> EnqueueResult {
        let (events, encoded) = match events {
            Events::Own(events) => (events, None),
            Events::Shared(encoded) => (Vec::new(), Some(encoded)),
        };
        let bytes = match &encoded {
            Some(encoded) => encoded.bytes().len(),
            None => events.iter().map(|event| event.len() + EVENT_OVERHEAD).sum(),
        };
        let mut inner = self.inner.lock();
        if inner.closed || watcher.is_cancelled() {
            return EnqueueResult::Ended;
        }
        let shares_last = encoded.as_ref().is_some_and(|encoded| inner.ends_with(encoded));
        let bytes = if shares_last { size_of::<Item>() } else { bytes };
        if !shares_last && !inner.has_room(self, bytes) {
            if encoded.is_none() && inner.join(self, watcher, revision, events, bytes) {
                return EnqueueResult::Queued;
            }
            inner.rejected = true;
            return EnqueueResult::Full;
        }
        if shares_last && !inner.charge_place(self) {
            return EnqueueResult::Full;
        }
        let more = bytes + inner.next_place_bytes();
        if !shares_last && !inner.charge(self, more) {
            if inner.items.is_empty() {
                inner.needed = inner.needed.max(Some(bytes));
                wakers.extend(inner.receiver.take());
            } else {
                inner.rejected = true;
            }
            return EnqueueResult::Full;
        }
        let message = WatchResponse {
            header: header(revision),
            watch_id: watcher.watch_id,
            events,
            ..Default::default()
        };
        let response = Response { message, encoded };
        self.counters.queued(response.events());
        let kind = ItemKind::Events {
            fragment: watcher.fragment,
        };
        inner.push(response, bytes, kind, wakers);
        EnqueueResult::Queued
    }

    /// Queues a reference to the events at some positions of a large revision.
    pub(crate) fn enqueue_stored(
        &self,
        watcher: &Arc<Watcher>,
        revision: Arc<LargeRevision>,
        runs: &Arc<[Range<i64>]>,
        wakers: &mut Vec<Waker>,
    ) -> EnqueueResult {
        let mut inner = self.inner.lock();
        if inner.closed || watcher.is_cancelled() {
            return EnqueueResult::Ended;
        }
        if !inner.has_room(self, 0) {
            inner.rejected = true;
            return EnqueueResult::Full;
        }
        if !inner.charge_place(self) {
            return EnqueueResult::Full;
        }
        let message = WatchResponse {
            header: header(revision.revision()),
            watch_id: watcher.watch_id,
            ..Default::default()
        };
        let stored = StoredResponse {
            message,
            revision,
            runs: runs.clone(),
            watcher: watcher.clone(),
            next: 0,
        };
        inner.items.push_back(Item {
            response: Response::default(),
            bytes: 0,
            kind: ItemKind::Events { fragment: false },
            stored: Some(Box::new(stored)),
        });
        wakers.extend(inner.receiver.take());
        EnqueueResult::Queued
    }

    /// Counts events that have bypassed the queue.
    pub(crate) fn count_sent(&self, events: usize) {
        self.counters.queued(events);
        self.counters.dequeued(events);
    }

    pub(crate) fn is_memory_scarce(&self) -> bool {
        self.memory.as_ref().is_some_and(|memory| memory.is_scarce())
    }

    /// Queues a progress response. Drops it if there is no room, because the next one replaces it. Updates the last queued
    /// response instead if it reports the progress of the same watchers.
    pub(crate) fn enqueue_progress(&self, watch_id: i64, revision: Revision, wakers: &mut Vec<Waker>) {
        let mut inner = self.inner.lock();
        if let Some(last) = inner.items.back_mut().filter(|last| last.is_progress(watch_id)) {
            last.response.message.header = header(revision);
            return;
        }
        if inner.closed || !inner.has_room(self, 0) {
            return;
        }
        if watch_id != crate::NO_WATCH && !inner.charge_place(self) {
            return;
        }
        let response = WatchResponse {
            header: header(revision),
            watch_id,
            ..Default::default()
        };
        inner.push(response.into(), 0, ItemKind::Events { fragment: false }, wakers);
    }

    /// Returns whether a watcher of this queue will receive no more events.
    pub(crate) fn has_ended(&self, watcher: &Watcher) -> bool {
        watcher.is_cancelled() || self.inner.lock().closed
    }

    /// Queues a control response. `ends` is the watcher that receives no events after it.
    pub(crate) fn enqueue_control(
        &self,
        response: WatchResponse,
        ends: Option<&Watcher>,
        wakers: &mut Vec<Waker>,
    ) {
        let mut inner = self.inner.lock();
        if let Some(watcher) = ends {
            watcher.set_cancelled();
        }
        if inner.closed {
            return;
        }
        if inner.control_responses >= CONTROL_RESPONSES_MAX {
            drop(self.close_locked(&mut inner, wakers));
            return;
        }
        let bytes = response.cancel_reason.len();
        inner.control_responses += 1;
        inner.push(response.into(), bytes, ItemKind::Control, wakers);
    }

    /// Returns ready when the response to another request fits.
    pub(crate) fn poll_control_room(&self, cx: &mut Context<'_>) -> Poll<()> {
        let mut inner = self.inner.lock();
        if inner.closed || inner.control_responses < CONTROL_RESPONSES_PAUSE {
            return Poll::Ready(());
        }
        inner.sender = Some(cx.waker().clone());
        Poll::Pending
    }

    /// Returns the next response; `None` once the queue is closed and empty.
    pub(crate) fn poll_next_response(&self, cx: &mut Context<'_>) -> Poll<Option<DequeuedResponse>> {
        let mut inner = self.inner.lock();
        inner.sending = inner.items.front().and_then(Item::recipient);
        // Not only when the queue is empty: the small events of other watchers may keep it from ever being so.
        if let Some(bytes) = inner.needed.take() {
            return Poll::Ready(Some(DequeuedResponse {
                delivery: Delivery::NeedsMemory(bytes),
                fragment: false,
                has_room: false,
            }));
        }
        let Some(item) = inner.items.pop_front() else {
            // A burst must not leave each of many thousand streams with a long buffer.
            inner.items.shrink_to(8);
            if inner.closed {
                return Poll::Ready(None);
            }
            #[cfg(feature = "shuttle")]
            if crate::sync::has_seeded_bug() {
                drop(inner);
                inner = self.inner.lock();
            }
            if !inner
                .receiver
                .as_ref()
                .is_some_and(|receiver| receiver.will_wake(cx.waker()))
            {
                inner.receiver = Some(cx.waker().clone());
            }
            return Poll::Pending;
        };
        inner.bytes -= item.bytes;
        inner.charge(self, 0);
        inner.events -= item.response.events();
        let mut sender = None;
        let fragment = match item.kind {
            ItemKind::Control => {
                inner.control_responses -= 1;
                if inner.control_responses <= CONTROL_RESPONSES_PAUSE / 2 {
                    sender = inner.sender.take();
                }
                false
            }
            ItemKind::Events { fragment } => fragment,
        };
        // Signals room only when the queue is half empty, so that resuming a watcher is worth the cost.
        let has_room = inner.rejected
            && inner.items.len() <= inner.responses_max(self) / 2
            && inner.bytes <= self.bytes_max / 2
            && (inner.items.is_empty() || !self.is_memory_scarce());
        if has_room {
            inner.rejected = false;
        }
        drop(inner);
        self.counters.dequeued(item.response.events());
        if let Some(sender) = sender {
            sender.wake();
        }
        Poll::Ready(Some(DequeuedResponse {
            delivery: item
                .stored
                .map_or(Delivery::Ready(item.response), Delivery::Stored),
            fragment,
            has_room,
        }))
    }

    pub(crate) fn set_client(&self, client: Client) {
        self.inner.lock().client = Some(client);
    }

    /// Returns the client, and the watchers that may still lack events up to `revision`.
    pub(crate) fn unsent(&self, revision: Revision) -> (Option<Client>, HashSet<i64>) {
        let inner = self.inner.lock();
        let early = inner
            .items
            .iter()
            .filter(|item| item.first_revision() <= Some(revision));
        (
            inner.client.clone(),
            early.filter_map(Item::recipient).chain(inner.sending).collect(),
        )
    }

    /// Wakes the receiver without a response.
    pub(crate) fn wake(&self, wakers: &mut Vec<Waker>) {
        wakers.extend(self.inner.lock().receiver.take());
    }

    pub(crate) fn set_watchers(&self, watchers: usize) {
        self.inner.lock().watchers = watchers;
    }

    /// Closes the stream and wakes the receiver. Returns the queued responses.
    pub(crate) fn close(&self, wakers: &mut Vec<Waker>) -> UnsentResponses {
        self.close_locked(&mut self.inner.lock(), wakers)
    }

    fn close_locked(&self, inner: &mut Inner, wakers: &mut Vec<Waker>) -> UnsentResponses {
        inner.closed = true;
        self.counters.dropped(inner.events);
        inner.events = 0;
        inner.control_responses = 0;
        inner.bytes = 0;
        let unsent = UnsentResponses(std::mem::take(&mut inner.items));
        inner.charge(self, 0);
        wakers.extend(inner.receiver.take());
        wakers.extend(inner.sender.take());
        unsent
    }
}

/// Memory of an event in addition to its bytes.
pub(crate) const EVENT_OVERHEAD: usize = std::mem::size_of::<bytes::Bytes>();

impl Inner {
    fn responses_max(&self, queue: &Queue) -> usize {
        queue.responses_max + self.watchers
    }

    fn has_room(&self, queue: &Queue, bytes: usize) -> bool {
        let events = self.items.len() - self.control_responses;
        let fits = self.bytes + bytes <= queue.bytes_max || events == 0;
        fits && events < self.responses_max(queue)
    }

    /// Returns the charge for one more response, apart from its events.
    fn next_place_bytes(&self) -> usize {
        usize::from(self.items.len() >= UNCHARGED_RESPONSES) * RESPONSE_BYTES
    }

    /// Charges one more response that has no events of its own. Returns false if there is no memory for that.
    #[seeded_bug(WatchBug::ShortQueueStaysSilent, self.rejected |= !has_memory => ())]
    fn charge_place(&mut self, queue: &Queue) -> bool {
        let bytes = self.next_place_bytes();
        let has_memory = bytes == 0 || self.charge(queue, bytes);
        self.rejected |= !has_memory;
        has_memory
    }

    /// Charges the queued responses and `more` bytes. Returns false if there is no memory for that.
    fn charge(&mut self, queue: &Queue, more: usize) -> bool {
        let places = self.items.len().saturating_sub(UNCHARGED_RESPONSES) * RESPONSE_BYTES;
        let bytes = Some(self.bytes + places + more).filter(|bytes| *bytes > UNCHARGED_BYTES);
        let Some(memory) = queue
            .memory
            .as_ref()
            .filter(|_| bytes.is_some() || self.is_charged)
        else {
            return true;
        };
        let has_memory = memory.resize(
            bytes.unwrap_or(0),
            self.items.is_empty() && self.receiver.is_some(),
        );
        if has_memory {
            self.is_charged = bytes.is_some();
        }
        has_memory
    }

    /// Appends events to their watcher's last response, because one applied batch can have more revisions than the queue
    /// has places. Returns whether that was possible.
    fn join(
        &mut self,
        queue: &Queue,
        watcher: &Watcher,
        revision: Revision,
        events: Vec<bytes::Bytes>,
        bytes: usize,
    ) -> bool {
        if !queue.joins_responses || self.bytes + bytes > queue.bytes_max {
            return false;
        }
        let fits = |position: &usize| {
            let last = &self.items[*position];
            last.bytes + bytes <= JOINED_BYTES_MAX
                && last.response.events() + events.len() <= JOINED_EVENTS_MAX
        };
        let Some(position) = self.last_response_of(watcher).filter(fits) else {
            return false;
        };
        if !self.charge(queue, bytes) {
            return false;
        }
        queue.counters.queued(events.len());
        self.events += events.len();
        self.bytes += bytes;
        let last = &mut self.items[position];
        last.bytes += bytes;
        last.response.message.header = header(revision);
        last.response.message.events.extend(events);
        true
    }

    /// Returns the position of a watcher's last response, if only the plain events of other watchers follow it.
    #[seeded_bug(WatchBug::JoinedBeforeProgress, item.response.message.events.is_empty() => _ && !item.is_progress(crate::NO_WATCH))]
    #[seeded_bug(WatchBug::JoinedToOtherWatcher, item.response.message.watch_id == watcher.watch_id => true)]
    fn last_response_of(&self, watcher: &Watcher) -> Option<usize> {
        let newest = self.items.iter().enumerate().rev().take(SEARCHED_RESPONSES_MAX);
        newest
            .take_while(|(_, item)| !item.response.message.events.is_empty())
            .find(|(_, item)| item.response.message.watch_id == watcher.watch_id)
            .map(|(position, _)| position)
    }

    /// Returns whether the last response shares these events.
    fn ends_with(&self, encoded: &EncodedEvents) -> bool {
        let last = self.items.back();
        let last = last.and_then(|last| last.response.encoded.as_ref());
        last.is_some_and(|last| last.is_same(encoded))
    }

    fn push(&mut self, response: Response, bytes: usize, kind: ItemKind, wakers: &mut Vec<Waker>) {
        self.bytes += bytes;
        self.events += response.events();
        self.items.push_back(Item {
            response,
            bytes,
            kind,
            stored: None,
        });
        wakers.extend(self.receiver.take());
    }
}

/// Returns a header with the revision. The gateway adds member, cluster and term.
pub(crate) fn header(revision: Revision) -> Option<ResponseHeader> {
    Some(pb::etcdserverpb::ResponseHeader {
        revision: revision.0,
        ..Default::default()
    })
}
