//! The generator's loop, which connects the schedule, the API server's state and the watches with the sockets.

use super::api_server::{ApiServer, Progress};
use super::measurements::Measurements;
use super::objects::Resource;
use super::requests;
use super::schedule::{Mix, Operation};
use super::watch::Watch;
use crate::client::grpc::method::WATCH;
use crate::client::http2::Failure;
use crate::client::pool::{Pool, Reply};
use crate::client::resolve;
use crate::clock::{self, Nanos, SECOND};
use crate::{Error, Result};
use prost::Message;
use std::collections::HashMap;
use std::ops::ControlFlow;
use std::time::Duration;

/// The loop sleeps between ticks, because a wake-up for each response would cost as much as the server's work.
const TICK: Nanos = 2_000_000;
/// Below the 5,000 unapplied entries at which etcd rejects requests. Further operations wait, and their latency shows it.
const IN_FLIGHT_MAX: usize = 4000;
/// Each resource has a channel for its requests. Those of the watchers follow.
const REQUEST_CHANNELS: usize = Resource::ALL.len();

/// Connects to all endpoints, so that the watches spread over them.
pub(super) fn connect(endpoints: &[String], watchers: usize, timeout: Nanos) -> Result<Pool> {
    let addresses = endpoints.iter().map(|endpoint| Ok(resolve(endpoint)?.1));
    let mut pool = Pool::new(addresses.collect::<Result<_>>()?, REQUEST_CHANNELS + watchers);
    let deadline = clock::now() + timeout;
    while !pool.is_connected() {
        if clock::now() > deadline {
            return Err(Error::Precondition("cannot connect to all of --endpoints".into()));
        }
        pool.reconnect(clock::now());
        pool.flush();
        sleep_until(clock::now() + TICK);
        pool.receive(|_| ControlFlow::Continue(()))?;
    }
    Ok(pool)
}

/// Returns the time slept.
#[expect(clippy::disallowed_methods, reason = "the load follows a schedule")]
fn sleep_until(time: Nanos) -> Nanos {
    let before = clock::now();
    std::thread::sleep(Duration::from_nanos(time.saturating_sub(before)));
    clock::now() - before
}

pub(super) struct Driver {
    mix: Mix,
    api_server: ApiServer,
    /// The tag of a watch is its index. Requests have higher tags.
    watches: Vec<Watch>,
    in_flight: HashMap<u64, Operation>,
    next_tag: u64,
    body: Vec<u8>,
    measurements: Measurements,
    timeout: Nanos,
    has_given_up: bool,
}

impl Driver {
    pub(super) fn new(
        mix: Mix,
        api_server: ApiServer,
        watches: Vec<Watch>,
        measurements: Measurements,
        timeout: Nanos,
    ) -> Driver {
        Driver {
            mix,
            api_server,
            next_tag: watches.len() as u64,
            watches,
            in_flight: HashMap::new(),
            body: Vec::new(),
            measurements,
            timeout,
            has_given_up: false,
        }
    }

    /// Starts the operations that are due before `end`, until `is_done` or the timeout. Returns the time slept.
    pub(super) fn run(
        &mut self,
        pool: &mut Pool,
        end: Nanos,
        is_done: impl Fn(&Driver, Nanos) -> bool,
    ) -> Result<Nanos> {
        let mut slept = 0;
        let mut next_check = 0;
        while !self.has_given_up {
            let tick = clock::now();
            let has_more = pool.receive(|reply| self.on_reply(reply))?;
            let now = clock::now();
            while let Some(operation) = self.mix.take(now.min(end.saturating_sub(1))) {
                self.measurements.on_due(&operation, now);
                self.api_server.submit(operation);
            }
            pool.reconnect(now);
            self.open_watches(pool, now);
            self.send_requests(pool, now);
            pool.flush();
            if is_done(self, now) {
                break;
            }
            if now >= next_check {
                next_check = now + SECOND;
                let is_overdue = self.waits(now).any(|wait| wait > self.timeout);
                self.has_given_up = is_overdue;
            }
            if !has_more {
                slept += sleep_until(tick + TICK);
            }
        }
        Ok(slept)
    }

    /// Waits for the outstanding responses and events, so that a stall at the end counts.
    pub(super) fn finish(mut self, pool: &mut Pool) -> Result<(Measurements, Vec<Watch>)> {
        self.run(pool, 0, |driver, now| driver.waits(now).next().is_none())?;
        self.measurements.unanswered = self.outstanding().count() as u64;
        Ok((self.measurements, self.watches))
    }

    fn outstanding(&self) -> impl Iterator<Item = &Operation> {
        self.in_flight.values().chain(self.api_server.queued())
    }

    /// Returns how long each outstanding operation and each lagging watch has waited.
    fn waits(&self, now: Nanos) -> impl Iterator<Item = Nanos> {
        let watches = self.watches.iter().filter_map(move |watch| watch.behind(now));
        self.outstanding()
            .map(move |operation| now - operation.due)
            .chain(watches)
    }

    fn open_watches(&mut self, pool: &mut Pool, now: Nanos) {
        for (tag, watch) in (0..).zip(&mut self.watches) {
            let channel = REQUEST_CHANNELS + watch.watcher;
            pool.set_paused(channel, watch.pause.contains(&now));
            if watch.open_at.is_some_and(|time| time <= now) {
                let request =
                    requests::watch(watch.resource.prefix(), watch.ledger.revision + 1).encode_to_vec();
                if pool.call(channel, WATCH, tag, &request, false).is_some() {
                    watch.open_at = None;
                }
            }
        }
    }

    fn send_requests(&mut self, pool: &mut Pool, now: Nanos) {
        while self.in_flight.len() < IN_FLIGHT_MAX
            && let Some((operation, method)) = self.api_server.next_request(now, &mut self.body)
        {
            let channel = operation.action.resource() as usize;
            let Some(endpoint) = pool.call(channel, method, self.next_tag, &self.body, true) else {
                return self.api_server.requeue(operation);
            };
            self.measurements.endpoints[endpoint].sent += 1;
            self.in_flight.insert(self.next_tag, operation);
            self.next_tag += 1;
        }
    }

    fn on_reply(&mut self, reply: Reply<'_>) -> ControlFlow<()> {
        if let Some(watch) = self.watches.get_mut(reply.tag as usize) {
            match reply.message {
                Ok(response) => return watch.on_response(response, reply.time),
                Err(_) => watch.on_end(reply.time),
            }
        } else if let Some(operation) = self.in_flight.remove(&reply.tag) {
            match reply.message {
                Ok(response) => self.on_response(&operation, response, reply.time),
                Err(failure) => self.on_failure(operation, reply.endpoint, failure),
            }
        }
        ControlFlow::Continue(())
    }

    fn on_response(&mut self, operation: &Operation, response: &[u8], now: Nanos) {
        let progress = self.api_server.on_response(operation, response, now);
        self.measurements
            .on_response(operation, response.len(), progress != Progress::Continues, now);
        if let Progress::Changed(resource, change) = progress {
            for watch in self.watches.iter_mut().filter(|watch| watch.resource == resource) {
                watch.ledger.on_write(change, now);
            }
        }
    }

    fn on_failure(&mut self, mut operation: Operation, endpoint: usize, failure: Option<Failure>) {
        let failure = failure.unwrap_or_else(|| Failure {
            code: 13,
            message: "the call ended without a response".into(),
        });
        // gRPC repeats an unprocessed request once, without telling the application.
        if failure.is_refusal() && !operation.was_refused {
            operation.was_refused = true;
            self.measurements.endpoints[endpoint].refused += 1;
            return self.api_server.requeue(operation);
        }
        self.api_server.release(&operation.action);
        self.measurements.on_failure(&operation, endpoint, failure);
    }
}
