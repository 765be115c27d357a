//! Limits per client: requests and bytes per second, and open watches.
//!
//! A client is a user, otherwise a certificate, otherwise an address. `token_bucket`, `limits` and `clients` decide, and
//! take the time as an argument. This file connects them with the calls, the metrics and the log. Without any limit, the
//! gateway has no [`ClientLimiter`].

mod clients;
mod limits;
mod token_bucket;

pub use limits::{Limits, Options};

use crate::client_identity::{ClientIdentity, limited_address};
use clients::{Client, Clients};
use limits::{ClientName, Exceeded, Limit};
use parking_lot::Mutex;
use prometheus::{IntCounter, IntCounterVec, Opts, Registry};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tonic::Status;

/// Longest time for which a request waits for its turn.
const DELAY_MAX: Duration = Duration::from_secs(1);
/// The same if no other request of its connection waits. Kubernetes' API server sends its readiness probe over a
/// connection of its own and waits for two seconds, so the probe succeeds while other connections exceed the limit.
const FIRST_DELAY_MAX: Duration = Duration::from_millis(1500);

/// Enforces the limits of all clients.
pub struct ClientLimiter {
    options: Options,
    clients: Mutex<Clients>,
    rejections: IntCounterVec,
    delays: IntCounter,
}

/// A client, with the limiter that knows it.
#[derive(Clone)]
pub struct LimitedClient {
    limiter: Arc<ClientLimiter>,
    client: Arc<Client>,
    /// Turn of the last request of this connection that had to wait.
    last_turn: Arc<Mutex<Instant>>,
}

impl ClientLimiter {
    /// Returns `None` if there are no limits.
    pub fn new(options: &Options, registry: &Registry) -> prometheus::Result<Option<Arc<ClientLimiter>>> {
        if !options.has_limits() {
            return Ok(None);
        }
        let help = "Requests that were rejected because their client exceeded a limit.";
        let rejections = IntCounterVec::new(
            Opts::new("quorate_client_limit_rejections_total", help),
            &["limit"],
        )?;
        registry.register(Box::new(rejections.clone()))?;
        for limit in Limit::ALL {
            rejections.with_label_values(&[limit.subject()]);
        }
        let delays = IntCounter::new(
            "quorate_client_limit_delays_total",
            "Requests that waited because their client exceeded a limit.",
        )?;
        registry.register(Box::new(delays.clone()))?;
        let mut options = options.clone();
        let addresses = options.addresses.drain();
        options.addresses = addresses
            .map(|(address, limits)| (limited_address(address), limits))
            .collect();
        Ok(Some(Arc::new(ClientLimiter {
            options,
            clients: Mutex::new(Clients::new()),
            rejections,
            delays,
        })))
    }

    /// Returns the client of a request. `user` is empty for requests without one.
    pub fn client(self: &Arc<Self>, identity: &ClientIdentity, user: &str, now: Instant) -> LimitedClient {
        let mut last = identity.limited.lock();
        if let Some(limited) = &*last
            && limited.client.name.is_of(user)
        {
            return limited.clone();
        }
        let name = ClientName::new(identity, user);
        let limited = LimitedClient {
            client: self.clients.lock().get(name, &self.options, now),
            limiter: Arc::clone(self),
            last_turn: Arc::new(Mutex::new(now)),
        };
        last.insert(limited).clone()
    }
}

impl LimitedClient {
    /// Returns whether a request would have to wait, or be rejected.
    pub fn is_throttled(&self, now: Instant) -> bool {
        self.client.is_throttled(now)
    }

    /// Counts a request and returns how long it must wait, or rejects it.
    pub fn admit(&self, now: Instant) -> Result<Duration, Status> {
        let mut last_turn = self.last_turn.lock();
        let delay_max = if *last_turn <= now {
            FIRST_DELAY_MAX
        } else {
            DELAY_MAX
        };
        let admitted = self.client.request(now, delay_max);
        let delay = admitted.map_err(|exceeded| self.reject(&exceeded, now))?;
        if !delay.is_zero() {
            *last_turn = now + delay;
            self.limiter.delays.inc();
        }
        Ok(delay)
    }

    /// Counts bytes that were received or sent.
    pub fn charge(&self, bytes: u64) {
        self.client.charge(bytes);
    }

    /// Returns the error for the client, and counts and logs the violation.
    fn reject(&self, exceeded: &Exceeded, now: Instant) -> Status {
        let rejections = &self.limiter.rejections;
        rejections.with_label_values(&[exceeded.limit.subject()]).inc();
        if self.client.should_report(now) {
            tracing::warn!(
                client = %exceeded.client,
                limit = exceeded.limit.setting(),
                value = exceeded.value,
                "client exceeds its limit; rejecting requests"
            );
        }
        Status::resource_exhausted(exceeded.to_string())
    }
}

impl ClientName {
    fn new(identity: &ClientIdentity, user: &str) -> ClientName {
        match (user, &identity.certificate, identity.ip) {
            ("", Some(name), _) => ClientName::Certificate(Arc::clone(name)),
            ("", None, Some(ip)) => ClientName::Address(ip),
            ("", None, None) => ClientName::Local,
            (user, ..) => ClientName::User(user.into()),
        }
    }

    /// Returns whether requests of a user belong to this client, if they come over the same connection.
    fn is_of(&self, user: &str) -> bool {
        match self {
            ClientName::User(name) => **name == *user,
            _ => user.is_empty(),
        }
    }
}

/// The open watches of one stream.
pub struct OpenWatches {
    client: LimitedClient,
    count: u64,
}

impl OpenWatches {
    pub fn new(client: LimitedClient) -> OpenWatches {
        OpenWatches { client, count: 0 }
    }

    /// Counts a watch until it is canceled. The response to a rejected one cancels it, too.
    pub fn begin(&mut self, now: Instant) -> Result<(), Status> {
        self.count += 1;
        let begun = self.client.client.begin_watch();
        begun.map_err(|exceeded| self.client.reject(&exceeded, now))
    }

    /// Ends a watch that was canceled.
    pub fn end(&mut self) {
        if self.count > 0 {
            self.count -= 1;
            self.client.client.end_watches(1);
        }
    }
}

impl Drop for OpenWatches {
    fn drop(&mut self) {
        self.client.client.end_watches(self.count);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: the readiness probe of an API server fails while its other connections are busy.
    #[test]
    fn a_quiet_connection_gets_a_turn_beside_a_busy_one() {
        #[expect(clippy::disallowed_methods, reason = "a start for the times of the test")]
        let start = Instant::now();
        let options = Options {
            default: Limits {
                requests_per_second: 100,
                ..Limits::default()
            },
            ..Options::default()
        };
        let limiter = ClientLimiter::new(&options, &Registry::new()).unwrap().unwrap();
        let connect = || LimitedClient {
            client: limiter.clients.lock().get(ClientName::Local, &options, start),
            limiter: Arc::clone(&limiter),
            last_turn: Arc::new(Mutex::new(start)),
        };
        let (busy, probe) = (connect(), connect());
        for second in (0..20).step_by(2) {
            let now = start + Duration::from_secs(second);
            while busy.admit(now).is_ok() {}
            assert!(probe.admit(now).unwrap() <= FIRST_DELAY_MAX);
            assert!(
                probe.admit(now).is_err(),
                "only its first request may wait longer"
            );
        }
    }
}
