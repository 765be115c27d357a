//! State that the clients share with the simulation: their calls in flight, and the checkers.

use crate::call::{Call, CallResponse, is_definite};
use crate::oracle::{Checker, PendingCall, Violation, WatchChecker};
use crate::trace::EventTrace;
use crate::world::time::Nanos;
use crate::world::transport::Outbox;
use model::Rejection;
use model::pb::etcdserverpb as pb;
use node::Error;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use tokio::sync::{mpsc, oneshot};

/// State that the clients share with the simulation.
#[derive(Default)]
pub(crate) struct SharedState {
    /// True time.
    pub now: Nanos,
    /// Checks every response.
    pub checker: Checker,
    /// Trace of this run.
    pub trace: Arc<Mutex<EventTrace>>,
    /// Outgoing messages.
    pub outbox: Outbox,
    /// Hosts to which clients send requests.
    pub endpoints: Vec<usize>,
    /// The host of each member.
    pub hosts: BTreeMap<u64, usize>,
    /// Commands for the simulation.
    pub commands: Vec<ClusterCommand>,
    /// Clients must stop.
    pub stop: bool,
    /// All faults have ended.
    pub healed: bool,
    /// The only member with faults, if the run has one.
    pub faulty_member: Option<usize>,
    /// First violation found.
    pub violation: Option<Violation>,
    /// Checkers of the watches, by number.
    pub watches: BTreeMap<u64, WatchChecker>,
    /// Number of times that a lock was taken.
    pub locks: u64,
    /// Events delivered to watchers.
    pub events: u64,
    pub(super) waiting: BTreeMap<u64, Waiting>,
    /// Readers of the watches, and the members that serve them.
    pub(super) streams: BTreeMap<u64, (usize, mpsc::UnboundedSender<pb::WatchResponse>)>,
    pub(super) next: u64,
}

pub(super) struct Waiting {
    pub member: usize,
    pub pending: PendingCall,
    pub response: oneshot::Sender<node::Result<CallResponse>>,
}

/// Commands of clients to the simulation.
#[derive(Clone, Debug)]
pub(crate) enum ClusterCommand {
    /// Starts a machine for an added member. Contains all members as returned by the cluster.
    Start(u64, Vec<pb::Member>),
    /// The member was removed from the cluster.
    Removed(u64),
}

/// Outcome of a call.
#[derive(Clone, PartialEq, Debug)]
pub(super) enum Outcome {
    /// The request was applied.
    Done(CallResponse),
    /// The request was definitely not applied.
    Rejected(Rejection),
    /// The request may have been applied.
    Unknown,
}

impl SharedState {
    /// Returns the state of the clients of a history, before their first call.
    pub(crate) fn new(history: usize, outbox: Outbox, trace: Arc<Mutex<EventTrace>>) -> SharedState {
        SharedState {
            outbox,
            trace,
            next: (history as u64) << 32,
            ..SharedState::default()
        }
    }

    /// Returns the history whose clients have sent the call or watch with this number.
    pub(crate) fn history_of(number: u64) -> usize {
        (number >> 32) as usize
    }

    /// Adds a line to the trace.
    pub(crate) fn record(&mut self, line: &str) {
        self.trace.lock().record(self.now, line);
    }

    /// Keeps the violation if it is the first.
    pub(crate) fn check(&mut self, check: Result<(), Violation>) {
        if let Err(violation) = check
            && self.violation.is_none()
        {
            self.violation = Some(violation);
        }
    }

    /// Checks a response and wakes the client that waits for it.
    pub(crate) fn on_response(
        &mut self,
        number: u64,
        response: node::Result<CallResponse>,
        applied: Range<u64>,
    ) {
        let Some(Waiting {
            member,
            mut pending,
            response: to,
        }) = self.waiting.remove(&number)
        else {
            return;
        };
        pending.applied = applied;
        let check = self.checker.end(&pending, &response, self.now);
        self.record(&format!("#{number} returned {}", summarize(&response)));
        self.check(check);
        if self.faulty_member.is_some_and(|faulty| faulty != member)
            && let Err(error) = &response
            && (!is_definite(error) || *error == Error::Rejected(Rejection::TooManyRequests))
            // A transfer to the faulty member may fail.
            && !matches!(pending.call, Call::MoveLeader(_))
        {
            self.check(Err(format!(
                "call #{number} failed at the healthy member h{member}: {error}"
            )));
        }
        let _ = to.send(response);
    }

    /// Checks a response on a watch and passes it to the reader. `None` ends the stream.
    pub(crate) fn on_watch_response(&mut self, number: u64, response: Option<pb::WatchResponse>) {
        let Some(watch) = self.watches.get_mut(&number) else {
            return;
        };
        let Some(response) = response else {
            self.streams.remove(&number);
            return;
        };
        let before = watch.events;
        let check = watch.receive(&response, &self.checker.kv_model);
        self.events += watch.events - before;
        if !response.events.is_empty() {
            let last = watch.next - 1;
            self.checker.observe_revision(last);
        }
        if let Err(violation) = check {
            let violation =
                format!("watch {number}: {violation}\n  watcher: {watch:?}\n  response: {response:?}");
            self.check(Err(violation));
        }
        if let Some((_, stream)) = self.streams.get(&number) {
            let _ = stream.send(response);
        }
    }
}

/// Summarises a response for the trace.
fn summarize(response: &node::Result<CallResponse>) -> String {
    match response {
        Ok(CallResponse::Range(response)) => {
            let revision = response.header.as_ref().map_or(0, |header| header.revision);
            format!("{} of {} keys at {revision}", response.kvs.len(), response.count)
        }
        Ok(CallResponse::Put(response)) => {
            format!(
                "written at {}",
                response.header.as_ref().map_or(0, |header| header.revision)
            )
        }
        Ok(CallResponse::Delete(response)) => format!(
            "{} deleted at {}",
            response.deleted,
            response.header.as_ref().map_or(0, |header| header.revision)
        ),
        Ok(CallResponse::Txn(response)) => format!(
            "{} at {}",
            response.succeeded,
            response.header.as_ref().map_or(0, |header| header.revision)
        ),
        Ok(other) => format!("{other:?}"),
        Err(error) => format!("error: {error}"),
    }
}

impl SharedState {
    /// Returns the member that serves a watch, or `None` if the watch has no reader.
    pub(crate) fn serving(&self, number: u64) -> Option<usize> {
        self.streams.get(&number).map(|(member, _)| *member)
    }

    /// Ends all watch streams, so that their clients choose members again.
    pub(crate) fn close_streams(&mut self) {
        self.streams.clear();
    }
}
