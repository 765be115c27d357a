//! Batches messages between the raft engine's threads and an RPC thread.
//!
//! Waking a task on another thread costs a system call, and tasks woken one by one write their responses one by one.
//! The engine therefore queues all completions of a batch per RPC thread and wakes that thread once. The thread wakes
//! all its tasks before any of them runs, so each connection sends its responses in one write. Proposals and ReadIndex
//! requests made in one poll are batched the other way.

use crate::inner::{NodeInner, to_rejection};
use crate::pending::{PendingRequests, RequestResult};
use crate::waiter::Waiter;
use bytes::Bytes;
use parking_lot::Mutex;
use raft_engine::{ProposeError, ReadError};
use std::cell::RefCell;
use std::mem;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use tokio::sync::Notify;

thread_local! {
    /// Queue of this thread while [`run_completion_queue`] runs on it.
    static COMPLETION_QUEUE: RefCell<Option<Arc<CompletionQueue>>> = const { RefCell::new(None) };
}

/// Confirmed read index, or the reason why it was not confirmed.
pub(crate) type ReadIndexResult = Result<u64, ReadError>;

/// Completions for the tasks and connections of one thread, and requests from them.
pub(crate) struct CompletionQueue {
    node: Weak<NodeInner>,
    /// Completions from the engine.
    completions: Mutex<Vec<Completion>>,
    /// Set when the queue is no longer drained; `push` then delivers completions on the calling thread. Written while
    /// holding the lock of `completions`.
    closed: AtomicBool,
    /// Requests to the engine. Accessed only by this thread.
    requests: Mutex<OutgoingRequests>,
    wakeup: Notify,
}

/// A result and its receivers.
pub(crate) enum Completion {
    Applied(Waiter<RequestResult>, RequestResult),
    Confirmed(Vec<Waiter<ReadIndexResult>>, ReadIndexResult),
}

#[derive(Default)]
struct OutgoingRequests {
    /// Request ids and entries.
    proposals: Vec<(u64, Bytes)>,
    readers: Vec<Waiter<ReadIndexResult>>,
}

impl Completion {
    fn deliver(self) {
        match self {
            Completion::Applied(waiter, result) => waiter.send(result),
            Completion::Confirmed(waiters, result) => {
                for waiter in waiters {
                    waiter.send(result);
                }
            }
        }
    }
}

impl CompletionQueue {
    /// Returns the queue of the current thread, if it has one for this node.
    pub fn current(node: &NodeInner) -> Option<Arc<CompletionQueue>> {
        COMPLETION_QUEUE.with_borrow(|queue| {
            let same_node = |queue: &&Arc<CompletionQueue>| std::ptr::eq(queue.node.as_ptr(), node);
            queue.as_ref().filter(same_node).cloned()
        })
    }

    /// Queues completions for tasks of this thread. Can be called from any thread.
    pub fn push(&self, completions: &mut Vec<Completion>) {
        let mut queued = self.completions.lock();
        if self.closed.load(Ordering::Relaxed) {
            drop(queued);
            return completions.drain(..).for_each(Completion::deliver);
        }
        let was_empty = queued.is_empty();
        queued.append(completions);
        drop(queued);
        if was_empty {
            self.wakeup.notify_one();
        }
    }

    /// Proposes an entry at the end of the current poll. If raft rejects it, the pending request gets the error. Call
    /// only from the thread of this queue.
    pub fn propose(&self, id: u64, entry: Bytes) {
        let mut requests = self.requests.lock();
        let first = requests.proposals.is_empty() && requests.readers.is_empty();
        requests.proposals.push((id, entry));
        drop(requests);
        if first {
            self.wakeup.notify_one();
        }
    }

    /// Requests a read barrier at the end of the current poll; one ReadIndex serves all requests of the poll. Call only
    /// from the thread of this queue.
    pub fn read_index(&self, reader: Waiter<ReadIndexResult>) {
        let mut requests = self.requests.lock();
        let first = requests.proposals.is_empty() && requests.readers.is_empty();
        requests.readers.push(reader);
        drop(requests);
        if first {
            self.wakeup.notify_one();
        }
    }

    /// Sends the batched requests to the engine and delivers the completions.
    fn drain(self: &Arc<Self>, node: &NodeInner) {
        let OutgoingRequests { proposals, readers } = mem::take(&mut *self.requests.lock());
        if !proposals.is_empty() {
            propose(node, proposals);
        }
        if !readers.is_empty() {
            self.request_read_index(node, readers);
        }
        let completions = mem::take(&mut *self.completions.lock());
        completions.into_iter().for_each(Completion::deliver);
    }

    fn request_read_index(self: &Arc<Self>, node: &NodeInner, readers: Vec<Waiter<ReadIndexResult>>) {
        let queue = Arc::clone(self);
        node.engine.read_index(Box::new(move |result| {
            queue.push(&mut vec![Completion::Confirmed(readers, result)]);
        }));
    }

    fn close(&self) {
        let completions = {
            let mut completions = self.completions.lock();
            self.closed.store(true, Ordering::Relaxed);
            mem::take(&mut *completions)
        };
        completions.into_iter().for_each(Completion::deliver);
    }
}

/// Proposes a batch. The engine accepts or rejects a batch as a whole, so after a rejection each entry is proposed
/// alone.
pub(crate) fn propose(node: &NodeInner, proposals: Vec<(u64, Bytes)>) {
    let entries = proposals.iter().map(|(_, entry)| entry.clone()).collect();
    match node.engine.propose(entries) {
        Ok(()) => {}
        Err(error) if proposals.len() == 1 => reject(&node.requests, &proposals, error),
        Err(_) => {
            for proposal in proposals {
                if let Err(error) = node.engine.propose(vec![proposal.1.clone()]) {
                    reject(&node.requests, &[proposal], error);
                }
            }
        }
    }
}

fn reject(requests: &PendingRequests, proposals: &[(u64, Bytes)], error: ProposeError) {
    for (id, _) in proposals {
        if let Some(waiting) = requests.take(*id) {
            waiting.waiter.send(Err(to_rejection(error)));
        }
    }
}

/// Runs the completion queue of the current thread until dropped. The thread's runtime must be single-threaded.
pub(crate) async fn run_completion_queue(node: &Arc<NodeInner>) {
    /// Closes the queue and unregisters it from the thread when the future is dropped.
    struct QueueGuard(Arc<CompletionQueue>);
    impl Drop for QueueGuard {
        fn drop(&mut self) {
            self.0.close();
            // Fails only while the thread exits, which drops the queue as well.
            let _ = COMPLETION_QUEUE.try_with(|queue| queue.take());
        }
    }

    let queue = Arc::new(CompletionQueue {
        node: Arc::downgrade(node),
        completions: Mutex::default(),
        requests: Mutex::default(),
        wakeup: Notify::new(),
        closed: AtomicBool::new(false),
    });
    COMPLETION_QUEUE.set(Some(Arc::clone(&queue)));
    let guard = QueueGuard(queue);
    loop {
        guard.0.wakeup.notified().await;
        guard.0.drain(node);
    }
}

/// Completions grouped by queue, so that each thread is woken once per batch.
#[derive(Default)]
pub(crate) struct CompletionBatch {
    queues: Vec<(Arc<CompletionQueue>, Vec<Completion>)>,
}

impl CompletionBatch {
    /// Adds a completion. Without a queue it is delivered immediately.
    pub fn add(&mut self, queue: Option<Arc<CompletionQueue>>, completion: Completion) {
        let Some(queue) = queue else {
            return completion.deliver();
        };
        match self
            .queues
            .iter_mut()
            .find(|(other, _)| Arc::ptr_eq(other, &queue))
        {
            Some((_, completions)) => completions.push(completion),
            None => self.queues.push((queue, vec![completion])),
        }
    }

    /// Pushes the added completions to their queues. Keeps the groups, because the next batch is for the same few
    /// threads.
    pub fn push_all(&mut self) {
        for (queue, completions) in &mut self.queues {
            if !completions.is_empty() {
                queue.push(completions);
            }
        }
        self.queues
            .retain(|(queue, _)| !queue.closed.load(Ordering::Relaxed));
    }
}
