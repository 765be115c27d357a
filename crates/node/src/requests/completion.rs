//! Batches messages between the raft engine's threads and an RPC thread.
//!
//! Waking a task on another thread costs a system call, and tasks woken one by one write their responses one by one.
//! The engine therefore queues all completions of a batch per RPC thread and wakes that thread once. The thread wakes
//! all its tasks before any of them runs, so each connection sends its responses in one write. Proposals and ReadIndex
//! requests made in one poll are batched the other way.
//!
//! Batches can also be too large. If the apply thread answers all clients at once, it has nothing to do until their next
//! requests have been synced. It therefore splits large batches, at the cost of more syncs.

use super::pending::PendingRequests;
use super::waiter::{ReadIndexResult, RequestResult, Waiter};
use crate::error::to_rejection;
use bytes::Bytes;
use parking_lot::Mutex;
use raft_engine::ProposeError;
use std::mem;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::Notify;

/// Completions for the tasks and connections of one thread, and requests from them.
#[derive(Default)]
pub(crate) struct CompletionQueue {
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
    /// Queues completions for tasks of this thread. Can be called from any thread.
    pub(crate) fn push(&self, completions: &mut Vec<Completion>) {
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
    pub(crate) fn propose(&self, id: u64, entry: Bytes) {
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
    pub(crate) fn read_index(&self, reader: Waiter<ReadIndexResult>) {
        let mut requests = self.requests.lock();
        let first = requests.proposals.is_empty() && requests.readers.is_empty();
        requests.readers.push(reader);
        drop(requests);
        if first {
            self.wakeup.notify_one();
        }
    }

    /// Serves the queue until the future is dropped.
    pub(crate) async fn run(self: &Arc<Self>, engine: &raft_engine::Handle, pending: &PendingRequests) {
        loop {
            self.wakeup.notified().await;
            self.drain(engine, pending);
        }
    }

    /// Sends the batched requests to the engine and delivers the completions.
    fn drain(self: &Arc<Self>, engine: &raft_engine::Handle, pending: &PendingRequests) {
        let OutgoingRequests { proposals, readers } = mem::take(&mut *self.requests.lock());
        if !proposals.is_empty() {
            propose(engine, pending, proposals);
        }
        if !readers.is_empty() {
            let queue = Arc::clone(self);
            engine.read_index(Box::new(move |result| {
                queue.push(&mut vec![Completion::Confirmed(readers, result)]);
            }));
        }
        let completions = mem::take(&mut *self.completions.lock());
        completions.into_iter().for_each(Completion::deliver);
    }

    pub(crate) fn close(&self) {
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
pub(crate) fn propose(engine: &raft_engine::Handle, pending: &PendingRequests, proposals: Vec<(u64, Bytes)>) {
    let entries = proposals.iter().map(|(_, entry)| entry.clone()).collect();
    match engine.propose(entries) {
        Ok(()) => {}
        Err(error) if proposals.len() == 1 => reject(pending, &proposals, error),
        Err(_) => {
            for proposal in proposals {
                if let Err(error) = engine.propose(vec![proposal.1.clone()]) {
                    reject(pending, &[proposal], error);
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

/// Completions grouped by queue, so that each thread is woken once per batch.
#[derive(Default)]
pub(crate) struct CompletionBatch {
    queues: Vec<(Arc<CompletionQueue>, Vec<Completion>)>,
}

impl CompletionBatch {
    /// Adds a completion. Without a queue it is delivered immediately.
    pub(crate) fn add(&mut self, queue: Option<Arc<CompletionQueue>>, completion: Completion) {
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
    pub(crate) fn push_all(&mut self) {
        for (queue, completions) in &mut self.queues {
            if !completions.is_empty() {
                queue.push(completions);
            }
        }
        self.queues
            .retain(|(queue, _)| !queue.closed.load(Ordering::Relaxed));
    }
}
