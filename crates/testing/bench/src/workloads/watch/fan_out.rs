//! Watchers of keys that are being written.

use super::{Target, WatchResponseKind};
use crate::client::event_loop::{At, EventLoop, Load};
use crate::client::grpc::method::PUT;
use crate::client::http2::{Failure, Windows};
use crate::clock::{self, Nanos};
use crate::keys::Keys;
use crate::load::pace::Pace;
use crate::options::{Options, Role};
use crate::outcome::{Outcome, Phase};
use crate::server::Server;
use crate::stats::Tally;
use crate::workloads::watch;
use crate::{Error, Result, roles};
use model::pb::etcdserverpb::PutRequest;
use prost::Message;
use std::collections::HashMap;

/// Largest number of puts in a closed loop whose events have not reached every watcher. The limit ensures that the run
/// measures delivery, and not the size of the server's buffers.
const OUTSTANDING: u64 = 8;

/// Number of watchers per prefix.
const PER_PREFIX: usize = 100;

/// Time in which all watchers must be created.
const CREATE_TIMEOUT: Nanos = 60 * clock::SECOND;

const WATCH_TAG: u64 = u64::MAX;

/// Runs watchers of one key.
pub(crate) fn run(options: &Options) -> Result<Outcome> {
    fan_out(options, Shape::OneKey)
}

/// Runs a hundred watchers per prefix. The prefixes are written in turn.
pub(crate) fn prefixes(options: &Options) -> Result<Outcome> {
    fan_out(options, Shape::Prefixes)
}

/// Runs watchers of one key, and the same number on connections that are never read.
pub(crate) fn slow(options: &Options) -> Result<Outcome> {
    fan_out(options, Shape::HalfSlow)
}

/// Runs one watcher. The leader gets the next put when the last one is answered and its event has arrived.
pub(crate) fn delay(options: &Options) -> Result<Outcome> {
    let options = Options {
        conns: 1,
        watchers: 1,
        ..options.clone()
    };
    fan_out(&options, Shape::OneEvent)
}

#[derive(Clone, Copy, PartialEq)]
enum Shape {
    OneEvent,
    OneKey,
    Prefixes,
    HalfSlow,
}

fn fan_out(options: &Options, shape: Shape) -> Result<Outcome> {
    let server = Server::new(options);
    let mut event_loop = EventLoop::connect(&options.endpoints, options.conns.max(1), Windows::WIDE)?;
    let readers = event_loop.connections();
    let mut unread_connections = 0;
    if shape == Shape::HalfSlow {
        for endpoint in options.endpoints.iter().cycle().take(readers) {
            event_loop.add(endpoint, Windows::NARROW)?;
            unread_connections += 1;
        }
    }
    let written_endpoint = match shape {
        Shape::OneEvent => roles::find(&options.all_endpoints(), Role::Leader)?,
        _ => options.endpoints[0].clone(),
    };
    let writer = event_loop.add(&written_endpoint, Windows::WIDE)?;
    let mut load = FanOut {
        keys: Keys::new(options),
        shape,
        watchers: options.watchers,
        readers,
        unread_connections,
        writer,
        created: 0,
        stage: Stage::Opening {
            until: clock::now() + CREATE_TIMEOUT,
        },
        pace: Pace::Closed,
        rate: options.rate,
        warmup: clock::seconds(options.warmup),
        length: clock::seconds(options.seconds),
        written: 0,
        delivered: 0,
        pending_puts: HashMap::new(),
        events: Tally::default(),
        puts: Tally::default(),
        server,
        phases: Vec::new(),
        stats: Default::default(),
        started: 0,
        lost: None,
    };
    event_loop.run(&mut load, || false)?;
    if let Some(reason) = load.lost {
        return Err(Error::Precondition(reason));
    }
    Ok(Outcome {
        phases: load.phases,
        ..Outcome::default()
    })
}

enum Stage {
    /// Waiting until all watchers are created.
    Opening {
        until: Nanos,
    },
    WarmUp {
        until: Nanos,
    },
    Measuring {
        until: Nanos,
    },
    Over,
}

struct FanOut {
    keys: Keys,
    shape: Shape,
    /// Number of watchers on connections that are read.
    watchers: usize,
    readers: usize,
    unread_connections: usize,
    writer: usize,
    created: usize,
    stage: Stage,
    pace: Pace,
    rate: Option<f64>,
    warmup: Nanos,
    length: Nanos,
    written: u64,
    delivered: u64,
    /// Scheduled times of the pending puts.
    pending_puts: HashMap<u64, Nanos>,
    events: Tally,
    puts: Tally,
    server: Server,
    phases: Vec<Phase>,
    stats: crate::server::ServerStats,
    started: Nanos,
    lost: Option<String>,
}

impl FanOut {
    fn groups(&self) -> usize {
        match self.shape {
            Shape::Prefixes => self.watchers.div_ceil(PER_PREFIX),
            Shape::OneEvent | Shape::OneKey | Shape::HalfSlow => 1,
        }
    }

    fn target(&self, watcher: usize) -> Target {
        let group = watcher % self.groups();
        let (key, end) = match self.shape {
            Shape::Prefixes => (format!("watched/{group:06}/"), format!("watched/{group:06}0")),
            Shape::OneEvent | Shape::OneKey | Shape::HalfSlow => {
                (format!("watched/{group:06}/key"), String::new())
            }
        };
        Target {
            key: key.into_bytes(),
            end: end.into_bytes(),
            start_revision: 0,
        }
    }

    /// Returns the average number of events per put.
    fn per_put(&self) -> u64 {
        (self.watchers / self.groups()).max(1) as u64
    }

    fn put(&mut self, event_loop: &mut EventLoop, due: Nanos) {
        let group = self.written as usize % self.groups();
        // The value begins with the scheduled time of the put, from which the latency of its events is computed.
        let mut value = due.to_le_bytes().to_vec();
        let filling = self.keys.value(self.written);
        value.extend_from_slice(filling.get(8..).unwrap_or_default());
        let request = PutRequest {
            key: format!("watched/{group:06}/key").into(),
            value: value.into(),
            ..PutRequest::default()
        };
        event_loop.call(self.writer, PUT, self.written, &request.encode_to_vec(), true);
        self.pending_puts.insert(self.written, due);
        self.written += 1;
    }

    fn write(&mut self, event_loop: &mut EventLoop, now: Nanos) -> Option<Nanos> {
        loop {
            let due = match &mut self.pace {
                Pace::Closed if self.shape == Shape::OneEvent => {
                    (self.delivered >= self.written && self.pending_puts.is_empty()).then_some(now)
                }
                Pace::Closed => (self.written * self.per_put()
                    < self.delivered + OUTSTANDING * self.per_put())
                .then_some(now),
                Pace::Open(schedule) => schedule.take(now),
            };
            match (due, &self.pace) {
                (Some(due), _) => self.put(event_loop, due),
                (None, Pace::Open(schedule)) => return Some(schedule.next()),
                (None, Pace::Closed) => return None,
            }
        }
    }
}

impl Load for FanOut {
    fn start(&mut self, event_loop: &mut EventLoop, _: Nanos) {
        for connection in 0..self.readers + self.unread_connections {
            let reader = connection % self.readers;
            let share = (reader..self.watchers).step_by(self.readers);
            let targets: Vec<_> = share.map(|watcher| self.target(watcher)).collect();
            watch::open(event_loop, connection, WATCH_TAG, targets.into_iter());
            if connection >= self.readers {
                event_loop.stop_reading(connection);
            }
        }
    }

    fn message(&mut self, tag: u64, message: &[u8], now: Nanos) {
        if tag != WATCH_TAG {
            return;
        }
        let events = &mut self.events;
        let kind = watch::read(message, |value| {
            let sent = value
                .first_chunk()
                .map_or(now, |sent| Nanos::from_le_bytes(*sent));
            events.latencies.record(now.saturating_sub(sent));
        });
        match kind {
            WatchResponseKind::Created => self.created += 1,
            WatchResponseKind::Events(count) => {
                self.delivered += count;
                events.items += count;
                events.bytes += message.len() as u64;
            }
            WatchResponseKind::Canceled => self.lost = Some("the server canceled a watcher".into()),
        }
    }

    fn on_ready(
        &mut self,
        event_loop: &mut EventLoop,
        at: At,
        end: Option<std::result::Result<(), Failure>>,
        now: Nanos,
    ) {
        match end {
            Some(Err(failure)) if at.tag == WATCH_TAG => self.lost = Some(failure.to_string()),
            Some(result) => {
                let due = self.pending_puts.remove(&at.tag).unwrap_or(now);
                match result {
                    Ok(()) => self.puts.latencies.record(now - due),
                    Err(failure) => self.puts.fail(failure),
                }
            }
            None if matches!(self.pace, Pace::Closed) && !matches!(self.stage, Stage::Opening { .. }) => {
                self.write(event_loop, now);
            }
            None => {}
        }
    }

    fn due(&mut self, event_loop: &mut EventLoop, now: Nanos) -> Option<Nanos> {
        match self.stage {
            Stage::Opening { until } if self.created < self.watchers => {
                if now > until {
                    self.lost = Some(format!(
                        "only {} of {} watchers were created",
                        self.created, self.watchers
                    ));
                }
                return None;
            }
            Stage::Opening { .. } => {
                self.pace = Pace::new(self.rate, 0, 1, now);
                self.stage = Stage::WarmUp {
                    until: now + self.warmup,
                };
            }
            Stage::WarmUp { until } if now >= until => {
                self.events = Tally::default();
                self.puts = Tally::default();
                self.stats = self.server.stats();
                self.started = clock::now();
                self.stage = Stage::Measuring {
                    until: self.started + self.length,
                };
            }
            Stage::Measuring { until } if now >= until => {
                let length = clock::now() - self.started;
                let stats = self.server.stats();
                let phase =
                    |name, tally| Phase::new(name, length, tally).with_server_stats(&self.stats, &stats);
                let puts = Phase::new("puts", length, std::mem::take(&mut self.puts));
                self.phases = vec![phase("events", std::mem::take(&mut self.events)), puts];
                self.stage = Stage::Over;
            }
            _ => {}
        }
        self.write(event_loop, now)
    }

    fn finished(&self) -> bool {
        matches!(self.stage, Stage::Over) || self.lost.is_some()
    }
}
