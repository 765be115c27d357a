//! Runs the calls of one connection within its task.
//!
//! A task per call would be woken, scheduled and freed by the runtime. Here, a call that can make progress only adds its
//! number to a list. The first of them wakes the connection's task, which polls all of them and then sends their
//! responses together.

use super::shared_connection::TaskWaker;
use futures::FutureExt;
use http2::StreamId;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::future::Future;
use std::panic::AssertUnwindSafe;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};

/// The open calls of a connection.
pub(super) struct Calls {
    open: HashMap<StreamId, Call>,
    ready: Arc<ReadyQueue>,
    /// Empty between polls. Keeps its memory.
    polled: Vec<StreamId>,
}

pub(super) struct Call {
    future: Pin<Box<dyn Future<Output = Result<(), Panicked>> + Send>>,
    state: Arc<CallWaker>,
    waker: Waker,
}

type Panicked = Box<dyn std::any::Any + Send>;

/// Calls that can make progress.
struct ReadyQueue {
    streams: Mutex<Vec<StreamId>>,
    task: Arc<TaskWaker>,
}

struct CallWaker {
    stream: StreamId,
    /// Whether the call is in the queue.
    is_queued: AtomicBool,
    queue: Arc<ReadyQueue>,
}

impl Wake for CallWaker {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if !self.is_queued.swap(true, Ordering::AcqRel) {
            let mut streams = self.queue.streams.lock();
            streams.push(self.stream);
            let is_first = streams.len() == 1;
            drop(streams);
            if is_first {
                self.queue.task.wake();
            }
        }
    }
}

impl Calls {
    /// Creates the list for the connection whose task `task` wakes.
    pub(crate) fn new(task: Arc<TaskWaker>) -> Calls {
        Calls {
            open: HashMap::new(),
            ready: Arc::new(ReadyQueue {
                streams: Mutex::default(),
                task,
            }),
            polled: Vec::new(),
        }
    }

    /// Adds a call. It is polled by the next [`poll`](Self::poll).
    pub(crate) fn start(&mut self, stream: StreamId, call: impl Future<Output = ()> + Send + 'static) {
        let state = Arc::new(CallWaker {
            stream,
            is_queued: AtomicBool::new(false),
            queue: Arc::clone(&self.ready),
        });
        let waker = Waker::from(Arc::clone(&state));
        waker.wake_by_ref();
        // The runtime's budget per task would otherwise pause a connection with many calls after each hundred of them.
        let future = tokio::task::unconstrained(AssertUnwindSafe(call).catch_unwind());
        let future = Box::pin(future);
        self.open.insert(stream, Call { future, state, waker });
    }

    /// Removes a call whose client has cancelled it. Drop it without holding the connection's lock, which the call's body
    /// takes.
    pub(crate) fn cancel(&mut self, stream: StreamId) -> Option<Call> {
        self.open.remove(&stream)
    }

    /// Polls each call that was woken once. Passes the streams of those that have panicked to `failed`.
    pub(crate) fn poll(&mut self, mut failed: impl FnMut(StreamId)) {
        std::mem::swap(&mut self.polled, &mut *self.ready.streams.lock());
        for stream in self.polled.drain(..) {
            // Calls can have been cancelled since.
            let Some(call) = self.open.get_mut(&stream) else {
                continue;
            };
            call.state.is_queued.store(false, Ordering::Release);
            let polled = call.future.as_mut().poll(&mut Context::from_waker(&call.waker));
            if let Poll::Ready(result) = polled {
                self.open.remove(&stream);
                if result.is_err() {
                    failed(stream);
                }
            }
        }
    }

    /// Returns whether a call can make progress.
    pub(crate) fn has_ready(&self) -> bool {
        !self.ready.streams.lock().is_empty()
    }
}
