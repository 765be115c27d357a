//! The clients whose use is known. Their number is bounded.

use super::limits::{ClientName, Exceeded, Limit, Limits, Options};
use super::token_bucket::{Rate, TokenBucket};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Clients from which on idle ones are forgotten.
const SWEEP_MIN: usize = 1024;
/// Disconnected clients that are remembered. Beyond that, one gets a full burst when it returns.
const DISCONNECTED_MAX: usize = 100_000;
/// Time between log messages about the same client.
const REPORT_INTERVAL: Duration = Duration::from_secs(60);

/// All clients that are connected, and those whose last requests still count.
pub(super) struct Clients {
    clients: HashMap<ClientName, Arc<Client>>,
    /// Number of clients from which on idle ones are looked for.
    sweep_at: usize,
}

/// Use of one client, over all its connections.
pub(super) struct Client {
    pub(crate) name: ClientName,
    limits: Limits,
    requests: Option<Rate>,
    bytes: Option<Rate>,
    used: Mutex<Used>,
}

struct Used {
    requests: Option<TokenBucket>,
    bytes: Option<TokenBucket>,
    watches: u64,
    reported: Option<Instant>,
}

impl Clients {
    pub(crate) fn new() -> Clients {
        Clients {
            clients: HashMap::new(),
            sweep_at: SWEEP_MIN,
        }
    }

    /// Returns a client, which is kept while the result is in use.
    pub(crate) fn get(&mut self, name: ClientName, options: &Options, now: Instant) -> Arc<Client> {
        if let Some(client) = self.clients.get(&name) {
            return Arc::clone(client);
        }
        if self.clients.len() >= self.sweep_at {
            self.sweep(now);
        }
        let client = Arc::new(Client::new(name.clone(), options.of(&name), now));
        self.clients.insert(name, Arc::clone(&client));
        client
    }

    /// Forgets the clients that are not different from new ones.
    fn sweep(&mut self, now: Instant) {
        let is_connected = |client: &Arc<Client>| Arc::strong_count(client) > 1;
        self.clients
            .retain(|_, client| is_connected(client) || !client.is_idle(now));
        let connected = self
            .clients
            .values()
            .filter(|client| is_connected(client))
            .count();
        if self.clients.len() - connected > DISCONNECTED_MAX {
            self.clients.retain(|_, client| is_connected(client));
        }
        // So that the cost of a sweep is spread over as many new clients.
        self.sweep_at = (2 * self.clients.len()).max(SWEEP_MIN);
    }

    #[cfg(test)]
    fn len(&self) -> usize {
        self.clients.len()
    }
}

impl Client {
    fn new(name: ClientName, limits: Limits, now: Instant) -> Client {
        let (requests, bytes) = (limits.request_rate(), limits.byte_rate());
        Client {
            name,
            limits,
            requests,
            bytes,
            used: Mutex::new(Used {
                requests: requests.map(|rate| TokenBucket::new(rate, now)),
                bytes: bytes.map(|rate| TokenBucket::new(rate, now)),
                watches: 0,
                reported: None,
            }),
        }
    }

    /// Returns whether a request would have to wait.
    pub(crate) fn is_throttled(&self, now: Instant) -> bool {
        let waits = self.waits(&mut self.used.lock(), now);
        waits.iter().any(|wait| !wait.is_zero())
    }

    /// Counts a request, and returns the time until its turn. Rejects it if that is above `delay_max`.
    pub(crate) fn request(&self, now: Instant, delay_max: Duration) -> Result<Duration, Exceeded> {
        if self.requests.is_none() && self.bytes.is_none() {
            return Ok(Duration::ZERO);
        }
        let mut used = self.used.lock();
        let [for_bytes, for_requests] = self.waits(&mut used, now);
        if for_bytes > delay_max {
            return Err(self.exceeded(Limit::Bytes, self.limits.bytes_per_second));
        }
        if for_requests > delay_max {
            return Err(self.exceeded(Limit::Requests, self.limits.requests_per_second));
        }
        // The debt makes later requests wait behind this one.
        if let (Some(rate), Some(bucket)) = (self.requests, &mut used.requests) {
            bucket.charge(1.0, rate);
        }
        Ok(for_bytes.max(for_requests))
    }

    /// Returns the time until the bytes are paid, and until there is a token for a request.
    fn waits(&self, used: &mut Used, now: Instant) -> [Duration; 2] {
        let buckets = [
            (self.bytes, &mut used.bytes, 0.0),
            (self.requests, &mut used.requests, 1.0),
        ];
        buckets.map(|(rate, bucket, tokens)| match (rate, bucket) {
            (Some(rate), Some(bucket)) => bucket.time_until(tokens, rate, now),
            _ => Duration::ZERO,
        })
    }

    /// Counts bytes that were received or sent.
    pub(crate) fn charge(&self, bytes: u64) {
        if let Some(rate) = self.bytes
            && let Some(bucket) = &mut self.used.lock().bytes
        {
            bucket.charge(bytes as f64, rate);
        }
    }

    /// Counts a watch until [`end_watches`](Self::end_watches), also if it exceeds the limit.
    pub(crate) fn begin_watch(&self) -> Result<(), Exceeded> {
        let mut used = self.used.lock();
        used.watches += 1;
        match self.limits.watches > 0 && used.watches > self.limits.watches {
            true => Err(self.exceeded(Limit::Watches, self.limits.watches)),
            false => Ok(()),
        }
    }

    pub(crate) fn end_watches(&self, count: u64) {
        self.used.lock().watches -= count;
    }

    /// Returns whether a violation should be logged. Then it is not for a while.
    pub(crate) fn should_report(&self, now: Instant) -> bool {
        let mut used = self.used.lock();
        let is_due = used
            .reported
            .is_none_or(|reported| now.saturating_duration_since(reported) >= REPORT_INTERVAL);
        if is_due {
            used.reported = Some(now);
        }
        is_due
    }

    fn is_idle(&self, now: Instant) -> bool {
        let used = self.used.lock();
        let is_full = |rate: Option<Rate>, bucket: &Option<TokenBucket>| match (rate, bucket) {
            (Some(rate), Some(bucket)) => bucket.is_full(rate, now),
            _ => true,
        };
        is_full(self.requests, &used.requests) && is_full(self.bytes, &used.bytes)
    }

    fn exceeded(&self, limit: Limit, value: u64) -> Exceeded {
        Exceeded {
            limit,
            value,
            client: self.name.clone(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[expect(clippy::disallowed_methods, reason = "a start for the times of the test")]
    fn start() -> Instant {
        Instant::now()
    }

    fn address(number: u32) -> ClientName {
        ClientName::Address(std::net::Ipv4Addr::from_bits(number).into())
    }

    fn options() -> Options {
        Options {
            default: Limits {
                requests_per_second: 2,
                burst: 4,
                bytes_per_second: 100,
                watches: 2,
            },
            ..Options::default()
        }
    }

    /// Fault: a client escapes its limit by connecting again, or each new address costs memory for good.
    #[test]
    fn clients_are_forgotten_when_their_use_no_longer_counts() {
        let (options, start) = (options(), start());
        let mut clients = Clients::new();
        let busy = clients.get(address(0), &options, start);
        while busy.request(start, Duration::ZERO).is_ok() {}
        drop(busy);
        for number in 1..100_000 {
            clients.get(address(number), &options, start);
        }
        assert!(clients.len() <= 2 * SWEEP_MIN, "{} clients", clients.len());
        let busy = clients.get(address(0), &options, start);
        assert!(
            busy.request(start, Duration::ZERO).is_err(),
            "the burst was used before"
        );
        let later = start + Duration::from_secs(1);
        assert!(busy.request(later, Duration::ZERO).is_ok() && busy.request(later, Duration::ZERO).is_ok());
        assert_eq!(
            busy.request(later, Duration::ZERO).unwrap_err().limit,
            Limit::Requests
        );
    }

    /// Fault: a short burst fails, or waiting lets a client exceed its rate.
    #[test]
    fn requests_wait_for_their_turn_for_a_bounded_time() {
        let (start, max) = (start(), Duration::from_secs(1));
        let client = Clients::new().get(address(0), &options(), start);
        assert!(!client.is_throttled(start));
        let delays = std::iter::from_fn(|| client.request(start, max).ok());
        assert_eq!(
            delays.map(|delay| delay.as_millis()).collect::<Vec<_>>(),
            [0, 0, 0, 0, 500, 1000]
        );
        assert!(client.is_throttled(start + max));
        assert_eq!(
            client.request(start + max, max),
            Ok(max / 2),
            "rejected requests cost nothing"
        );

        let later = start + 60 * max;
        assert_eq!(client.request(later, max), Ok(Duration::ZERO));
        client.charge(150);
        assert_eq!(client.request(later, max), Ok(max / 2));
        client.charge(100);
        assert_eq!(client.request(later, max).unwrap_err().limit, Limit::Bytes);
    }

    #[test]
    fn watches_and_bytes_are_limited() {
        let (options, start) = (options(), start());
        let client = Clients::new().get(address(0), &options, start);
        assert!(client.begin_watch().is_ok() && client.begin_watch().is_ok());
        assert_eq!(client.begin_watch().unwrap_err().limit, Limit::Watches);
        client.end_watches(2);
        assert!(client.begin_watch().is_ok());

        client.charge(150);
        assert_eq!(
            client.request(start, Duration::ZERO).unwrap_err().limit,
            Limit::Bytes
        );
        assert!(
            client
                .request(start + Duration::from_secs(1), Duration::ZERO)
                .is_ok()
        );
    }

    #[test]
    fn violations_are_reported_once_a_minute() {
        let start = start();
        let client = Clients::new().get(address(0), &options(), start);
        let seconds = (0..300).filter(|second| client.should_report(start + Duration::from_secs(*second)));
        assert_eq!(seconds.collect::<Vec<_>>(), [0, 60, 120, 180, 240]);
    }
}
