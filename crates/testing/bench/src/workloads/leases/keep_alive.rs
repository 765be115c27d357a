//! Lease renewals.

use crate::client::caller::Caller;
use crate::client::event_loop::{At, EventLoop, Load};
use crate::client::grpc;
use crate::client::grpc::method::{LEASE_GRANT, LEASE_KEEP_ALIVE};
use crate::client::http2::{Failure, Windows};
use crate::clock::{self, Nanos};
use crate::options::Options;
use crate::outcome::{Outcome, Phase};
use crate::server::Server;
use crate::stats::Tally;
use crate::{Error, Result};
use model::pb::etcdserverpb::{LeaseGrantRequest, LeaseGrantResponse, LeaseKeepAliveRequest};
use prost::Message;

/// Longer than any run.
const TTL: i64 = 3600;

/// Each client has a lease and a stream, and sends its next renewal after the response to the last one.
pub(crate) fn run(options: &Options) -> Result<Outcome> {
    let mut caller = Caller::connect(&options.endpoints[0])?;
    let mut renewals = Vec::new();
    for _ in 0..options.clients {
        let granted: LeaseGrantResponse = caller.call(LEASE_GRANT, &LeaseGrantRequest { ttl: TTL, id: 0 })?;
        renewals.push(LeaseKeepAliveRequest { id: granted.id }.encode_to_vec());
    }
    let server = Server::new(options);
    let mut event_loop = EventLoop::connect(&options.endpoints, options.conns, Windows::WIDE)?;
    let mut load = KeepAlive {
        sent: vec![0; renewals.len()],
        renewals,
        tally: Tally::default(),
        streams: Vec::new(),
        ends: clock::now() + clock::seconds(options.warmup),
        over: false,
        lost: None,
    };
    event_loop.run(&mut load, || false)?;

    // The second run opens new streams. A pending response on an old one would count for a new request.
    for at in load.streams.drain(..) {
        event_loop.cancel(at);
    }
    load.tally = Tally::default();
    load.over = false;
    let before = server.stats();
    let start = clock::now();
    load.ends = start + clock::seconds(options.seconds);
    event_loop.run(&mut load, || false)?;
    let length = clock::now() - start;
    if let Some(failure) = load.lost {
        return Err(Error::Rejected {
            path: LEASE_KEEP_ALIVE,
            failure,
        });
    }
    Ok(Outcome {
        phases: vec![Phase::new("run", length, load.tally).with_server_stats(&before, &server.stats())],
        ..Outcome::default()
    })
}

struct KeepAlive {
    renewals: Vec<Vec<u8>>,
    sent: Vec<Nanos>,
    streams: Vec<At>,
    tally: Tally,
    ends: Nanos,
    over: bool,
    lost: Option<Failure>,
}

impl Load for KeepAlive {
    fn start(&mut self, event_loop: &mut EventLoop, now: Nanos) {
        for (client, renewal) in self.renewals.iter().enumerate() {
            let connection = client % event_loop.connections();
            let at = event_loop.call(connection, LEASE_KEEP_ALIVE, client as u64, renewal, false);
            self.streams.push(at);
            self.sent[client] = now;
        }
    }

    fn message(&mut self, tag: u64, message: &[u8], now: Nanos) {
        // A TTL of 0 means that the lease does not exist.
        if grpc::number(message, 3) > 0 {
            self.tally.latencies.record(now - self.sent[tag as usize]);
            self.tally.items += 1;
        } else {
            self.tally.errors += 1;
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
            Some(Err(failure)) => {
                self.over = true;
                self.lost.get_or_insert(failure);
            }
            Some(Ok(())) => self.over = true,
            None if self.over => event_loop.cancel(at),
            None => {
                self.sent[at.tag as usize] = now;
                event_loop.send(at, &self.renewals[at.tag as usize]);
            }
        }
    }

    fn due(&mut self, _: &mut EventLoop, now: Nanos) -> Option<Nanos> {
        self.over |= now >= self.ends;
        Some(self.ends)
    }

    fn finished(&self) -> bool {
        self.over
    }
}
