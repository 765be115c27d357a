//! Clients that each send one request after another, as in most workloads.

use super::event_loop::{At, EventLoop, Load};
use super::http2::Failure;
use crate::Error;
use crate::clock::Nanos;
use crate::load::pace::Pace;
use crate::load::phase_clock::PhaseClock;
use crate::stats::{Digest, Tally};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

/// Requests of the clients of one thread. The seed determines operation `number` of a run, regardless of the responses
/// and of the client that sends it. Only state that a plan keeps per client may differ.
pub(crate) trait Plan: Send {
    /// Encodes the next request of an operation into `body`. Returns its method.
    fn request(&mut self, number: u64, client: usize, body: &mut Vec<u8>) -> &'static str;
    /// Handles a response message to the request.
    fn on_response(&mut self, number: u64, client: usize, message: &[u8]) -> ResponseSummary;
    /// Returns the error with which a failed request ends the run. By default, failures are only counted.
    fn fatal_error(&self, _: &Failure) -> Option<Error> {
        None
    }
}

/// Summary of a response.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ResponseSummary {
    /// Hash of the parts that must be equal on every server.
    pub hash: u64,
    /// Number of items in the response: keys, leases.
    pub items: u64,
    /// Whether the operation requires another request, which this client sends immediately.
    pub more: bool,
}

impl ResponseSummary {
    /// Returns the summary of a response with one item, which ends the operation.
    pub(crate) fn one(hash: u64) -> ResponseSummary {
        ResponseSummary {
            hash,
            items: 1,
            more: false,
        }
    }
}

/// Operation in progress of a client.
struct Client {
    number: u64,
    due: Nanos,
    hash: u64,
    more: bool,
}

/// The clients of one thread.
pub(crate) struct Unary {
    plan: Box<dyn Plan>,
    pace: Pace,
    clients: Vec<Client>,
    idle: Vec<usize>,
    /// Number of the next operation, and the distance to the one after it.
    next: u64,
    step: u64,
    /// Number of operations that this thread may still begin. `None` if only the time is limited.
    left: Option<u64>,
    in_flight: usize,
    body: Vec<u8>,
    phase_clock: Arc<PhaseClock>,
    result: ThreadResult,
    fatal_error: Option<Error>,
}

/// Measurements of a thread.
#[derive(Default)]
pub(crate) struct ThreadResult {
    /// Measurements of each phase.
    pub tallies: Vec<Tally>,
    /// Hash over all phases.
    pub digest: Digest,
}

impl Unary {
    /// Creates the clients of thread `thread` of `threads`. `total` is the number of operations over all threads, if it
    /// is limited.
    pub(crate) fn new(
        plan: Box<dyn Plan>,
        pace: Pace,
        clients: usize,
        (thread, threads): (usize, usize),
        total: Option<u64>,
        phase_clock: Arc<PhaseClock>,
    ) -> Unary {
        let (thread, threads) = (thread as u64, threads as u64);
        let client = |_| Client {
            number: 0,
            due: 0,
            hash: 0,
            more: false,
        };
        Unary {
            plan,
            pace,
            clients: (0..clients).map(client).collect(),
            idle: (0..clients).rev().collect(),
            next: thread,
            step: threads,
            left: total.map(|total| (total + threads - 1 - thread) / threads),
            in_flight: 0,
            body: Vec::new(),
            phase_clock,
            result: ThreadResult::default(),
            fatal_error: None,
        }
    }

    /// Returns the measurements, or the error that has ended the run.
    pub(crate) fn into_result(self) -> Result<ThreadResult, Error> {
        self.fatal_error.map_or(Ok(self.result), Err)
    }

    fn begin(&mut self, event_loop: &mut EventLoop, client: usize, due: Nanos) {
        if let Some(left) = &mut self.left {
            *left -= 1;
        }
        let state = &mut self.clients[client];
        state.number = self.next;
        state.due = due;
        state.hash = 0;
        self.next += self.step;
        self.in_flight += 1;
        self.request(event_loop, client);
    }

    fn request(&mut self, event_loop: &mut EventLoop, client: usize) {
        self.body.clear();
        let state = &mut self.clients[client];
        state.more = false;
        let path = self.plan.request(state.number, client, &mut self.body);
        event_loop.call(
            client % event_loop.connections(),
            path,
            client as u64,
            &self.body,
            true,
        );
    }

    fn may_begin(&self) -> bool {
        self.left != Some(0) && !self.phase_clock.is_over()
    }

    /// Returns the measurements of the current phase. An operation counts in the phase in which it ends.
    fn tally(&mut self) -> &mut Tally {
        let phase = self.phase_clock.phase();
        if self.result.tallies.len() <= phase {
            self.result.tallies.resize(phase + 1, Tally::default());
        }
        &mut self.result.tallies[phase]
    }
}

impl Load for Unary {
    fn start(&mut self, event_loop: &mut EventLoop, now: Nanos) {
        if matches!(self.pace, Pace::Closed) {
            while self.may_begin()
                && let Some(client) = self.idle.pop()
            {
                self.begin(event_loop, client, now);
            }
        }
    }

    fn message(&mut self, tag: u64, message: &[u8], _: Nanos) {
        let client = tag as usize;
        let state = &mut self.clients[client];
        let response = self.plan.on_response(state.number, client, message);
        // A sum, because servers can split the same response into different messages.
        state.hash = state.hash.wrapping_add(response.hash);
        state.more = response.more;
        let tally = self.tally();
        tally.items += response.items;
        tally.bytes += message.len() as u64;
    }

    fn on_ready(&mut self, event_loop: &mut EventLoop, at: At, end: Option<Result<(), Failure>>, now: Nanos) {
        let Some(result) = end else { return };
        let client = at.tag as usize;
        if result.is_ok() && self.clients[client].more {
            return self.request(event_loop, client);
        }
        if let Some(error) = result.as_ref().err().and_then(|it| self.plan.fatal_error(it)) {
            self.fatal_error = Some(error);
            return self.phase_clock.end();
        }
        self.in_flight -= 1;
        let Client {
            due, number, hash, ..
        } = self.clients[client];
        let tally = self.tally();
        match result {
            Ok(()) => {
                tally.latencies.record(now.saturating_sub(due));
                if Digest::covers(number) {
                    self.result.digest.add(number, hash);
                }
            }
            Err(failure) => {
                tally.longest_failure = tally.longest_failure.max(now.saturating_sub(due));
                tally.fail(failure);
            }
        }
        self.phase_clock.completed.fetch_add(1, Relaxed);
        let next = match &mut self.pace {
            Pace::Closed => Some(now),
            Pace::Open(schedule) => schedule.take(now),
        };
        match next {
            Some(due) if self.may_begin() => self.begin(event_loop, client, due),
            _ => self.idle.push(client),
        }
    }

    fn due(&mut self, event_loop: &mut EventLoop, now: Nanos) -> Option<Nanos> {
        while self.may_begin()
            && let Some(&client) = self.idle.last()
            && let Pace::Open(schedule) = &mut self.pace
        {
            let Some(due) = schedule.take(now) else {
                return Some(schedule.next());
            };
            self.idle.pop();
            self.begin(event_loop, client, due);
        }
        None
    }

    fn finished(&self) -> bool {
        let is_done = self.in_flight == 0 && (self.left == Some(0) || self.phase_clock.is_over());
        is_done || self.fatal_error.is_some()
    }
}
