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
    pub name: ClientName,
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
    pub fn new() -> Clients {
        Clients {
            clients: HashMap::new(),
            sweep_at: SWEEP_MIN,
        }
    }

    /// Returns a client, which is kept while the result is in use.
    pub fn get(&mut self, name: ClientName, options: &Options, now: Instant) -> Arc<Client> {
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

    /// Counts a request.
    pub fn request(&self, now: Instant) -> Result<(), Exceeded> {
        if self.requests.is_none() && self.bytes.is_none() {
            return Ok(());
        }
        let mut used = self.used.lock();
        // Bytes first: a request that they do not allow costs no token.
        if let (Some(rate), Some(bucket)) = (self.bytes, &mut used.bytes)
            && !bucket.has_credit(rate, now)
        {
            return Err(self.exceeded(Limit::Bytes, self.limits.bytes_per_second));
        }
        if let (Some(rate), Some(bucket)) = (self.requests, &mut used.requests)
            && !bucket.take(rate, now)
        {
            return Err(self.exceeded(Limit::Requests, self.limits.requests_per_second));
        }
        Ok(())
    }

    /// Counts bytes that were received or sent.
    pub fn charge(&self, bytes: u64) {
        if let Some(rate) = self.bytes
            && let Some(bucket) = &mut self.used.lock().bytes
        {
            bucket.charge(bytes as f64, rate);
        }
    }

    /// Counts a watch until [`end_watches`](Self::end_watches), also if it exceeds the limit.
    pub fn begin_watch(&self) -> Result<(), Exceeded> {
        let mut used = self.used.lock();
        used.watches += 1;
        match self.limits.watches > 0 && used.watches > self.limits.watches {
            true => Err(self.exceeded(Limit::Watches, self.limits.watches)),
            false => Ok(()),
        }
    }

    pub fn end_watches(&self, count: u64) {
        self.used.lock().watches -= count;
    }

    /// Returns whether a violation should be logged. Then it is not for a while.
    pub fn should_report(&self, now: Instant) -> bool {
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
        while busy.request(start).is_ok() {}
        drop(busy);
        for number in 1..100_000 {
            clients.get(address(number), &options, start);
        }
        assert!(clients.len() <= 2 * SWEEP_MIN, "{} clients", clients.len());
        let busy = clients.get(address(0), &options, start);
        assert!(busy.request(start).is_err(), "the burst was used before");
        let later = start + Duration::from_secs(1);
        assert!(busy.request(later).is_ok() && busy.request(later).is_ok());
        assert_eq!(busy.request(later).unwrap_err().limit, Limit::Requests);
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
        assert_eq!(client.request(start).unwrap_err().limit, Limit::Bytes);
        assert!(client.request(start + Duration::from_secs(1)).is_ok());
    }

    #[test]
    fn violations_are_reported_once_a_minute() {
        let start = start();
        let client = Clients::new().get(address(0), &options(), start);
        let seconds = (0..300).filter(|second| client.should_report(start + Duration::from_secs(*second)));
        assert_eq!(seconds.collect::<Vec<_>>(), [0, 60, 120, 180, 240]);
    }
}
