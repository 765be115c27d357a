//! Requests of one connection that wait for the log or for a read barrier.
//!
//! Each request to the asynchronous methods of [`Handle`] has a future, a channel and a timer. They cost more than a
//! small request. A connection with many of them therefore polls all results itself. Checks, time limits and errors are
//! those of the asynchronous methods.

use super::Handle;
use super::proposal::{EncodedRequest, Proposal};
use crate::requests::completion::{self, CompletionQueue};
use crate::requests::pending::{PendingRequest, RequestIdHasher};
use crate::requests::waiter::{Arrival, Inbox, ReadIndexResult, Waiter};
use crate::state::inner::NodeInner;
use crate::{Caller, Error, Patience, RequestStats, Result};
use model::Response;
use model::pb::etcdserverpb as pb;
use std::collections::{HashMap, VecDeque};
use std::hash::BuildHasherDefault;
use std::mem;
use std::pin::Pin;
use std::sync::Arc;
use std::task::Context;
use std::time::Duration;
use telemetry::traces::{SpanContext, TracedRequest};
use tokio::time::Sleep;

/// Requests of one connection, with a state `P` for each proposal and `R` for each read. Dropping this abandons them:
/// proposals that are not in the log yet are dropped.
pub struct PendingCalls<P, R> {
    node: Arc<NodeInner>,
    /// Queue of the thread that the connection runs on, if it has one.
    queue: Option<Arc<CompletionQueue>>,
    inbox: Arc<Inbox>,
    /// Empty between polls, which use its memory again.
    arrivals: Vec<Arrival>,
    /// Time of the last poll.
    now: Duration,
    /// Request ids and proposals, by the number of their call.
    proposals: HashMap<u64, (u64, Call<P>), BuildHasherDefault<RequestIdHasher>>,
    /// Reads for which no barrier has been requested yet.
    new_reads: Vec<Call<R>>,
    /// Requested barriers, by number.
    barriers: VecDeque<Barrier<R>>,
    next_barrier: u64,
    timer: DeadlineTimer,
    patience: Patience,
}

/// Outcome of a call.
pub enum CallResult<P, R> {
    /// The response to a proposal.
    Applied(P, Result<Response>),
    /// The outcome of a read barrier. The read can now begin, unless it failed.
    Confirmed(R, Result<ReadPermit>),
}

/// Permits one read: its barrier has passed, or it needs none. See [`Keys::range_now`](crate::Keys::range_now).
pub struct ReadPermit {
    /// When the request began.
    pub(crate) started: Duration,
}

struct Call<T> {
    state: T,
    started: Duration,
    deadline: Duration,
}

struct Barrier<R> {
    number: u64,
    started: Duration,
    reads: Vec<Call<R>>,
}

impl<T> Call<T> {
    /// Returns whether the client has set a shorter time limit than the server.
    fn has_own_timeout(&self, timeout_max: Duration) -> bool {
        self.deadline < self.started + timeout_max
    }
}

impl Handle {
    /// Returns the pending calls of a new connection. Call on the thread that will poll them.
    pub fn pending_calls<P, R>(&self) -> PendingCalls<P, R> {
        PendingCalls {
            queue: self.node.completion_queue(),
            inbox: Arc::default(),
            arrivals: Vec::new(),
            now: self.node.clock.now(),
            node: Arc::clone(&self.node),
            proposals: HashMap::default(),
            new_reads: Vec::new(),
            barriers: VecDeque::new(),
            next_barrier: 0,
            timer: DeadlineTimer::default(),
            patience: Patience::Leaves,
        }
    }
}

impl<P, R> PendingCalls<P, R> {
    /// Sets the patience of further proposals, and of all reads.
    pub fn set_patience(&mut self, patience: Patience) {
        self.patience = patience;
    }

    /// Proposes a request. `number` identifies the call and must be unique. The client waits at most for `timeout`.
    pub fn propose(&mut self, number: u64, proposal: Proposal, timeout: Option<Duration>, state: P) {
        self.propose_charged(number, proposal, timeout, None, state);
    }

    /// Like [`propose`](Self::propose). Values in the response are charged to `memory` while the request is applied.
    pub fn propose_charged(
        &mut self,
        number: u64,
        proposal: Proposal,
        timeout: Option<Duration>,
        memory: Option<Arc<dyn mvcc::ReadMemory>>,
        state: P,
    ) {
        let Proposal { id, entry } = proposal;
        let request = PendingRequest {
            waiter: Waiter::Inbox(Arc::clone(&self.inbox), number),
            queue: self.queue.clone(),
            memory,
            patience: self.patience,
        };
        self.node.requests.insert(id, request);
        let call = self.call(timeout, state);
        self.proposals.insert(number, (id, call));
        match &self.queue {
            Some(queue) => queue.propose(id, entry),
            None => completion::propose(&self.node.engine, &self.node.requests, vec![(id, entry)]),
        }
    }

    /// Lets the spans of a proposal belong to the span `parent`. Call before [`propose`](Self::propose).
    pub fn trace(&self, proposal: &Proposal, parent: SpanContext) {
        if let Some(traces) = &self.node.entry_traces {
            let id = proposal.id;
            // Not `self.now`, which is before the beginning of the call.
            traces.propose(TracedRequest { id, parent }, self.node.clock.now());
        }
    }

    /// Returns facts about a write that is about to be proposed, for the report if it is slow.
    pub fn write_stats(&self, write: &EncodedRequest) -> RequestStats {
        RequestStats::of_write(&write.command, self.now)
    }

    /// Returns facts about a read that has just ended, for the report if it was slow.
    pub fn read_stats(&self, request: &pb::RangeRequest, caller: &Caller) -> RequestStats {
        RequestStats::of_read(request, caller, self.now, self.node.clock.now())
    }

    /// Waits for a read barrier, which [`end_batch`](Self::end_batch) requests.
    pub fn confirm_read(&mut self, timeout: Option<Duration>, state: R) {
        let call = self.call(timeout, state);
        self.new_reads.push(call);
    }

    /// Permits a serializable read.
    pub fn permit_serializable_read(&self) -> ReadPermit {
        ReadPermit { started: self.now }
    }

    /// Requests one barrier for all reads since the last call. Call before the task returns.
    pub fn end_batch(&mut self) {
        if !self.new_reads.is_empty() {
            let number = self.next_barrier;
            self.next_barrier += 1;
            self.barriers.push_back(Barrier {
                number,
                started: self.now,
                reads: mem::take(&mut self.new_reads),
            });
            let reader = Waiter::Inbox(Arc::clone(&self.inbox), number);
            self.node.request_read_index(self.queue.as_deref(), reader);
        }
        if self.timer.needs_poll() {
            self.inbox.wake();
        }
    }

    /// Abandons a proposal whose client has cancelled it, and returns its state. Reads end with their barrier.
    pub fn cancel(&mut self, number: u64) -> Option<P> {
        let (id, call) = self.proposals.remove(&number)?;
        self.node.requests.take(id);
        Some(call.state)
    }

    /// Appends the calls that have ended to `results`, and registers the task of `cx` for the next one. Call whenever
    /// the task runs, before new calls are added: their time limits begin here.
    pub fn poll(&mut self, cx: &mut Context<'_>, results: &mut Vec<CallResult<P, R>>) {
        self.now = self.node.clock.now();
        loop {
            let mut arrivals = mem::take(&mut self.arrivals);
            self.inbox.take(&mut arrivals, cx);
            let is_empty = arrivals.is_empty();
            for arrival in arrivals.drain(..) {
                match arrival {
                    Arrival::Applied(number, result) => {
                        if let Some((_, call)) = self.proposals.remove(&number) {
                            results.push(CallResult::Applied(call.state, result.map_err(Error::from)));
                        }
                    }
                    Arrival::Confirmed(number, result) => self.end_barrier(number, result, results),
                }
            }
            self.arrivals = arrivals;
            if is_empty {
                break;
            }
        }
        while self.timer.poll(self.now, cx) {
            self.end_overdue(results);
        }
    }

    fn call<T>(&mut self, timeout: Option<Duration>, state: T) -> Call<T> {
        let timeout_max = self.node.request_timeout();
        let deadline = self.now + timeout.map_or(timeout_max, |timeout| timeout.min(timeout_max));
        self.timer.add(deadline);
        Call {
            state,
            started: self.now,
            deadline,
        }
    }

    fn end_barrier(&mut self, number: u64, result: ReadIndexResult, results: &mut Vec<CallResult<P, R>>) {
        let Some(index) = self.barriers.iter().position(|barrier| barrier.number == number) else {
            return;
        };
        if self.patience == Patience::Waits && result == Err(raft_engine::ReadError::NoLeader) {
            let reader = Waiter::Inbox(Arc::clone(&self.inbox), number);
            return self.node.request_read_index(self.queue.as_deref(), reader);
        }
        let Some(mut barrier) = self.barriers.remove(index) else {
            return;
        };
        let outcome = self
            .node
            .require_voter_or_replica()
            .and_then(|()| self.node.end_read_barrier(barrier.started, Some(result)));
        results.extend(barrier.reads.drain(..).map(|Call { state, started, .. }| {
            let permit = outcome.map(|()| ReadPermit { started });
            CallResult::Confirmed(state, permit.map_err(Error::from))
        }));
        if self.new_reads.capacity() == 0 {
            self.new_reads = barrier.reads;
        }
    }

    /// Ends the calls whose deadline has passed, and sets the timer for the others.
    fn end_overdue(&mut self, results: &mut Vec<CallResult<P, R>>) {
        let (node, now) = (&self.node, self.now);
        let timeout_max = node.request_timeout();
        for (_, (id, call)) in self.proposals.extract_if(|_, (_, call)| call.deadline <= now) {
            node.requests.take(id);
            let error = match call.has_own_timeout(timeout_max) {
                true => Error::DeadlineExceeded,
                false => node.proposal_timed_out(call.started),
            };
            results.push(CallResult::Applied(call.state, Err(error)));
        }
        for barrier in &mut self.barriers {
            for call in barrier.reads.extract_if(.., |call| call.deadline <= now) {
                let outcome = match call.has_own_timeout(timeout_max) {
                    true => Err(Error::DeadlineExceeded),
                    false => node.end_read_barrier(call.started, None).map_err(Error::from),
                };
                let permit = outcome.map(|()| ReadPermit {
                    started: call.started,
                });
                results.push(CallResult::Confirmed(call.state, permit));
            }
        }
        self.barriers.retain(|barrier| !barrier.reads.is_empty());
        let proposals = self.proposals.values().map(|(_, call)| call.deadline);
        let reads = self.barriers.iter().flat_map(|barrier| &barrier.reads);
        if let Some(next) = proposals.chain(reads.map(|call| call.deadline)).min() {
            self.timer.add(next);
        }
    }
}

impl<P, R> Drop for PendingCalls<P, R> {
    fn drop(&mut self) {
        for (id, _) in self.proposals.values() {
            self.node.requests.take(*id);
        }
    }
}

/// Wakes a task at the earliest deadline. Most calls end long before theirs, so it is set every few seconds, not for
/// each call.
#[derive(Default)]
struct DeadlineTimer {
    deadline: Option<Duration>,
    /// `None` until it is polled with a new deadline.
    sleep: Option<Pin<Box<Sleep>>>,
}

impl DeadlineTimer {
    fn add(&mut self, deadline: Duration) {
        if self.deadline.is_none_or(|earliest| deadline < earliest) {
            self.deadline = Some(deadline);
            self.sleep = None;
        }
    }

    fn needs_poll(&self) -> bool {
        self.deadline.is_some() && self.sleep.is_none()
    }

    /// Returns whether the deadline has passed, and then removes it.
    fn poll(&mut self, now: Duration, cx: &mut Context<'_>) -> bool {
        /// Resolution of tokio's timers.
        const RESOLUTION: Duration = Duration::from_millis(1);
        let Some(deadline) = self.deadline else {
            return false;
        };
        let sleep = self.sleep.get_or_insert_with(|| {
            let left = deadline.saturating_sub(now).max(RESOLUTION);
            Box::pin(tokio::time::sleep(left))
        });
        if sleep.as_mut().poll(cx).is_pending() {
            return false;
        }
        *self = DeadlineTimer::default();
        true
    }
}
