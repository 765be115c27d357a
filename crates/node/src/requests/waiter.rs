//! Receivers of results: a task that waits for one result, or a connection that polls those of all its calls.

use model::{Rejection, Response};
use parking_lot::{Mutex, MutexGuard};
use raft_engine::ReadError;
use std::sync::Arc;
use std::task::{Context, Waker};
use tokio::sync::oneshot;

/// Result of a proposal.
pub(crate) type RequestResult = Result<Response, Rejection>;

/// Confirmed read index, or the reason why it was not confirmed.
pub(crate) type ReadIndexResult = Result<u64, ReadError>;

/// Receiver of one result.
pub(crate) enum Waiter<T> {
    /// A task.
    Task(oneshot::Sender<T>),
    /// A connection, which has given the call a number.
    Inbox(Arc<Inbox>, u64),
}

/// A result for a connection.
pub(crate) enum Arrival {
    /// Result of the proposal with this number.
    Applied(u64, RequestResult),
    /// Result of the read barrier with this number.
    Confirmed(u64, ReadIndexResult),
}

impl Waiter<RequestResult> {
    /// Passes the result on. It is dropped if its receiver has given up.
    pub(crate) fn send(self, result: RequestResult) {
        match self {
            Waiter::Task(sender) => drop(sender.send(result)),
            Waiter::Inbox(inbox, number) => inbox.push(Arrival::Applied(number, result)),
        }
    }
}

impl Waiter<ReadIndexResult> {
    /// Passes the result on. It is dropped if its receiver has given up.
    pub(crate) fn send(self, result: ReadIndexResult) {
        match self {
            Waiter::Task(sender) => drop(sender.send(result)),
            Waiter::Inbox(inbox, number) => inbox.push(Arrival::Confirmed(number, result)),
        }
    }
}

/// Results for one connection. The task of the connection is woken by the first of them.
#[derive(Default)]
pub(crate) struct Inbox(Mutex<Arrivals>);

#[derive(Default)]
struct Arrivals {
    results: Vec<Arrival>,
    waker: Option<Waker>,
}

impl Inbox {
    fn push(&self, result: Arrival) {
        let mut arrivals = self.0.lock();
        arrivals.results.push(result);
        Self::wake_task(arrivals);
    }

    /// Lets the task poll once more.
    pub(crate) fn wake(&self) {
        Self::wake_task(self.0.lock());
    }

    fn wake_task(mut arrivals: MutexGuard<'_, Arrivals>) {
        let waker = arrivals.waker.take();
        // Woken without the lock, which the task will take.
        drop(arrivals);
        if let Some(waker) = waker {
            waker.wake();
        }
    }

    /// Exchanges the results for the empty vector `taken`, so that its memory is used again. If there are none,
    /// registers the task of `cx`.
    pub(crate) fn take(&self, taken: &mut Vec<Arrival>, cx: &mut Context<'_>) {
        let mut arrivals = self.0.lock();
        if arrivals.results.is_empty() {
            arrivals.waker = Some(cx.waker().clone());
        } else {
            std::mem::swap(&mut arrivals.results, taken);
        }
    }
}
