//! State of a connection that its task shares with the bodies of its calls.

use super::request_body::BodyState;
use crate::transport::unsent::UnsentHeaders;
use admission::memory::Charge;
use bytes::Bytes;
use futures::task::AtomicWaker;
use http::{HeaderMap, StatusCode};
use http2::{Connection, Reason, StreamId};
use parking_lot::{Mutex, MutexGuard};
use std::collections::HashMap;
use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Poll, Waker};

/// Wakes the task of a connection, unless it is running.
#[derive(Default)]
pub(super) struct TaskWaker {
    waker: AtomicWaker,
    is_running: AtomicBool,
}

impl TaskWaker {
    /// Wakes the task. Call after the change that it must see.
    pub(crate) fn wake(&self) {
        if !self.is_running.load(Ordering::SeqCst) {
            self.waker.wake();
        }
    }

    /// Begins a turn of the task, which will look for all changes before it ends.
    pub(crate) fn begin(&self, waker: &Waker) {
        self.waker.register(waker);
        self.is_running.store(true, Ordering::SeqCst);
    }

    /// Ends a turn. Changes made during the turn did not wake the task, so it must check for them after this.
    pub(crate) fn end(&self) {
        self.is_running.store(false, Ordering::SeqCst);
    }
}

/// An HTTP/2 connection. Its task holds the lock while it processes input or output, and never while a call runs.
pub(super) struct SharedConnection {
    pub(crate) task: Arc<TaskWaker>,
    /// Requests that are not calls of the API begin one at a time.
    pub(crate) page_turn: tokio::sync::Mutex<()>,
    state: Mutex<State>,
}

pub(super) struct State {
    pub(crate) http2: Connection,
    pub(crate) unsent: UnsentHeaders,
    /// Bodies of requests that have not ended, or have not been read.
    pub(crate) bodies: HashMap<StreamId, BodyState>,
    /// Requests whose handlers have stopped reading, until their end.
    pub(crate) discarded: HashMap<StreamId, Discarded>,
    /// Streams that accept no further data at the moment, and the calls that wait for them.
    blocked: HashMap<StreamId, Option<Waker>>,
}

/// The rest of a request that no handler reads.
pub(super) struct Discarded {
    /// Bytes that may still arrive.
    pub(crate) bytes_left: usize,
    /// Wakes the response that waits for the end.
    pub(crate) waker: Option<Waker>,
}

impl SharedConnection {
    pub(crate) fn new(http2: Connection) -> Arc<SharedConnection> {
        Arc::new(SharedConnection {
            task: Arc::default(),
            page_turn: Default::default(),
            state: Mutex::new(State {
                http2,
                unsent: UnsentHeaders::default(),
                bodies: HashMap::new(),
                discarded: HashMap::new(),
                blocked: HashMap::new(),
            }),
        })
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    pub(crate) fn send_headers(
        &self,
        stream: StreamId,
        status: StatusCode,
        headers: &HeaderMap,
        is_end: bool,
    ) {
        self.lock().http2.send_headers(stream, status, headers, is_end);
        self.task.wake();
    }

    /// Keeps the charge for the headers that were just written, until they have been sent.
    pub(crate) fn hold(&self, charge: Option<Charge>) {
        if let Some(charge) = charge {
            let state = &mut *self.lock();
            state.unsent.hold(charge, state.http2.output_len());
        }
    }

    /// Sends data, and waits until the stream accepts more.
    pub(crate) async fn send_data(&self, stream: StreamId, data: Bytes) {
        if !self.start_sending(stream, data) {
            self.drained(stream).await;
        }
    }

    /// Waits until a stream accepts more data, after [`start_sending`](Self::start_sending) has returned false.
    pub(crate) async fn drained(&self, stream: StreamId) {
        poll_fn(|cx| match self.lock().blocked.get_mut(&stream) {
            Some(waker) => {
                *waker = Some(cx.waker().clone());
                Poll::Pending
            }
            None => Poll::Ready(()),
        })
        .await;
    }

    /// Returns whether the stream accepts more data at once.
    pub(crate) fn start_sending(&self, stream: StreamId, data: Bytes) -> bool {
        let mut state = self.lock();
        let accepts_more = state.http2.send_data(stream, data, false);
        if !accepts_more {
            state.blocked.insert(stream, None);
        }
        drop(state);
        self.task.wake();
        accepts_more
    }

    /// Ends a response without trailers. All of its data must have been accepted.
    pub(crate) fn end(&self, stream: StreamId) {
        self.lock().http2.send_data(stream, Bytes::new(), true);
        self.task.wake();
    }

    pub(crate) fn send_trailers(&self, stream: StreamId, trailers: HeaderMap) {
        self.lock().http2.send_trailers(stream, trailers);
        self.task.wake();
    }

    /// Returns whether a response must wait for the end of its request. If its handler still reads, it never will.
    pub(crate) fn is_discarding(&self, stream: StreamId) -> bool {
        let mut state = self.lock();
        if let Some(body) = state.bodies.get_mut(&stream) {
            body.discarded_max = None;
        }
        state.discarded.contains_key(&stream)
    }

    pub(crate) fn reset(&self, stream: StreamId, reason: Reason) {
        let mut state = self.lock();
        state.http2.reset(stream, reason);
        state.blocked.remove(&stream);
        drop(state);
        self.task.wake();
    }
}

impl State {
    /// Wakes the calls whose streams accept data again.
    pub(crate) fn wake_drained(&mut self) {
        while let Some(stream) = self.http2.next_drained() {
            if let Some(Some(waker)) = self.blocked.remove(&stream) {
                waker.wake();
            }
        }
    }

    /// Passes data of a request to its body, or discards it.
    pub(crate) fn receive(&mut self, stream: StreamId, data: &[u8], is_end: bool) {
        if let Some(body) = self.bodies.get_mut(&stream) {
            return body.push(data, is_end);
        }
        let Some(discarded) = self.discarded.get_mut(&stream) else {
            return;
        };
        self.http2.release(stream, data.len());
        match discarded.bytes_left.checked_sub(data.len()) {
            Some(left) if !is_end => discarded.bytes_left = left,
            _ => {
                let waker = self
                    .discarded
                    .remove(&stream)
                    .and_then(|discarded| discarded.waker);
                waker.into_iter().for_each(Waker::wake);
            }
        }
    }

    /// Forgets a stream that the client has reset.
    pub(crate) fn forget(&mut self, stream: StreamId) {
        self.discarded.remove(&stream);
        self.blocked.remove(&stream);
        if let Some(body) = self.bodies.get_mut(&stream) {
            body.fail();
        }
    }

    /// Ends all bodies: nothing more will arrive.
    pub(crate) fn close(&mut self) {
        self.bodies.values_mut().for_each(BodyState::fail);
        self.blocked.clear();
    }
}
