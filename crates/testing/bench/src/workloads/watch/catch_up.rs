//! Watchers with a start revision in the past.

use super::{Target, WatchResponseKind};
use crate::client::caller::Caller;
use crate::client::event_loop::{At, EventLoop, Load};
use crate::client::grpc::method::RANGE;
use crate::client::http2::{Failure, Windows};
use crate::clock::{self, Nanos};
use crate::keys::END;
use crate::load::runner::{Job, LoadRunner};
use crate::options::Options;
use crate::outcome::{Outcome, Phase};
use crate::server::Server;
use crate::stats::Tally;
use crate::workloads::background::fail_on_errors;
use crate::workloads::put::Put;
use crate::workloads::watch;
use crate::{Error, Result};
use model::pb::etcdserverpb::{RangeRequest, RangeResponse};

/// Time without events after which the run fails.
const EVENT_TIMEOUT: Nanos = 60 * clock::SECOND;

/// Writes `--events` events, then opens `--watchers` watchers of all keys that start before them.
pub(crate) fn run(options: &Options) -> Result<Outcome> {
    let mut caller = Caller::connect(&options.endpoints[0])?;
    let request = RangeRequest {
        key: END.into(),
        ..RangeRequest::default()
    };
    let now: RangeResponse = caller.call(RANGE, &request)?;
    let start_revision = now.header.unwrap_or_default().revision + 1;
    let job = Job {
        connections: 8,
        clients: 256,
        rate: None,
        total: Some(options.events),
        plan: &|_| Box::new(Put::new(options, Vec::new())),
    };
    let mut puts = LoadRunner::start(options, &job)?;
    puts.phase("write events", 0.0)?;
    let mut outcome = fail_on_errors(puts.finish()?)?;

    let server = Server::new(options);
    let mut event_loop = EventLoop::connect(&options.endpoints, options.conns, Windows::WIDE)?;
    let mut load = CatchUp {
        watchers: options.watchers,
        start_revision,
        missing: options.events * options.watchers as u64,
        started: 0,
        last_response: 0,
        tally: Tally::default(),
        lost: None,
    };
    let before = server.stats();
    let start = clock::now();
    event_loop.run(&mut load, || false)?;
    let length = clock::now() - start;
    if let Some(failure) = load.lost {
        return Err(Error::Precondition(format!(
            "a watch ended with {} events missing: {failure}",
            load.missing
        )));
    }
    let mut phase = Phase::new("catch up", length, load.tally).with_server_stats(&before, &server.stats());
    phase.rate = phase.items_rate;
    outcome.phases.push(phase);
    outcome.hash = None;
    Ok(outcome)
}

struct CatchUp {
    watchers: usize,
    start_revision: i64,
    missing: u64,
    started: Nanos,
    /// Time of the last response.
    last_response: Nanos,
    tally: Tally,
    lost: Option<Failure>,
}

impl Load for CatchUp {
    fn start(&mut self, event_loop: &mut EventLoop, now: Nanos) {
        self.started = now;
        self.last_response = now;
        let connections = event_loop.connections();
        for connection in 0..connections {
            let share = (connection..self.watchers).step_by(connections).count();
            let target = Target {
                key: b"b/".to_vec(),
                end: END.to_vec(),
                start_revision: self.start_revision,
            };
            watch::open(event_loop, connection, 0, std::iter::repeat_n(target, share));
        }
    }

    fn message(&mut self, _: u64, message: &[u8], now: Nanos) {
        self.last_response = now;
        let late = now - self.started;
        let tally = &mut self.tally;
        let kind = watch::read(message, |_| tally.latencies.record(late));
        match kind {
            WatchResponseKind::Events(events) => {
                self.missing = self.missing.saturating_sub(events);
                tally.items += events;
                tally.bytes += message.len() as u64;
            }
            WatchResponseKind::Canceled => {
                let failure = Failure {
                    code: 1,
                    message: "the server canceled a watcher".into(),
                };
                self.lost.get_or_insert(failure);
            }
            WatchResponseKind::Created => {}
        }
    }

    fn on_ready(
        &mut self,
        _: &mut EventLoop,
        _: At,
        end: Option<std::result::Result<(), Failure>>,
        _: Nanos,
    ) {
        if let Some(end) = end {
            let over = Failure {
                code: 0,
                message: "the server ended the stream".into(),
            };
            self.lost.get_or_insert(end.err().unwrap_or(over));
        }
    }

    fn due(&mut self, _: &mut EventLoop, now: Nanos) -> Option<Nanos> {
        if now > self.last_response + EVENT_TIMEOUT {
            let failure = Failure {
                code: 4,
                message: "no events for a minute".into(),
            };
            self.lost.get_or_insert(failure);
        }
        None
    }

    fn finished(&self) -> bool {
        self.missing == 0 || self.lost.is_some()
    }
}
