//! Notes which clients renew leases and cause load.

use super::Shared;
use admission::client_identity::ClientIdentity;
use api::outcome::Outcome;
use bytes::Bytes;
use model::LeaseId;
use model::pb::mvccpb::Event;
use node::RequestStats;
use node::attribution::{LeaseClient, Load, Sampler, Source, Usage, pb};
use parking_lot::Mutex;
use prost::Message;
use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

/// The sampled load of this member.
#[derive(Default)]
pub(crate) struct LoadMeter {
    sampler: Sampler,
    load: Mutex<Load>,
}

impl LoadMeter {
    /// Counts a call that has ended. All of it is attributed to its first key.
    #[inline]
    pub(crate) fn count_call(
        &self,
        client: &ClientIdentity,
        stats: &RequestStats,
        outcome: Outcome,
        response_bytes: usize,
    ) {
        let mut usage = read_usage(response_bytes);
        if outcome == Outcome::Applied {
            usage.written_bytes = stats.request_bytes as u64;
        }
        self.count(client, &stats.user, &stats.key, usage);
    }

    #[inline]
    pub(crate) fn count(&self, client: &ClientIdentity, user: &str, key: &[u8], usage: Usage) {
        if let Some(weight) = self.sampler.weight(usage, random()) {
            self.add(client, user, key, usage, weight);
        }
    }

    /// Counts the events of a watch response.
    pub(crate) fn count_events(&self, client: &ClientIdentity, user: &str, response: &watch::Response) {
        /// Events of one response whose keys are looked at. Each stands for its neighbours.
        const KEYS_MAX: usize = 4;
        let bytes = match &response.encoded {
            Some(encoded) => encoded.bytes().len(),
            None => total_len(&response.message.events),
        };
        let Some(weight) = self
            .sampler
            .weight(event_usage(response.events(), bytes), random())
        else {
            return;
        };
        let events = response.clone().into_message().events;
        for part in events.chunks(events.len().div_ceil(KEYS_MAX).max(1)) {
            let event = Event::decode(part[random() as usize % part.len()].clone()).unwrap_or_default();
            let key = mvcc::Kv::decode(event.kv).map(|kv| kv.key).unwrap_or_default();
            self.add(
                client,
                user,
                &key,
                event_usage(part.len(), total_len(part)),
                weight,
            );
        }
    }

    #[cold]
    fn add(&self, client: &ClientIdentity, user: &str, key: &[u8], usage: Usage, weight: u64) {
        let source = match (user, &client.certificate) {
            ("", Some(name)) => Source::Anonymous(name),
            ("", None) => Source::Anonymous(host(&client.address)),
            _ => Source::User(user),
        };
        self.load.lock().add(source, key, usage, weight);
    }

    fn end_window(&self, now: Duration) {
        self.sampler.end_window();
        self.load.lock().end_window(now);
    }

    pub(crate) fn report(&self, totals: bool, now: Duration) -> pb::Observations {
        self.load.lock().report(totals, now)
    }
}

/// Ends a window of the load at regular intervals, until it is dropped.
pub(crate) async fn end_windows(shared: Arc<Shared>) {
    /// The monitor wakes up at the same interval.
    const WINDOW: Duration = Duration::from_secs(9);
    let mut ticks = shared.monitor.interval(WINDOW);
    loop {
        ticks.tick().await;
        shared.load.end_window(shared.started.elapsed());
    }
}

/// Names the user of the current call for the load, if the node may not do that: it only describes proposals and reads of keys.
pub(crate) fn attribute_to(user: &str) {
    RequestStats::update(|stats| user.clone_into(&mut stats.user));
}

/// Returns the load of a request that only reads.
#[inline]
pub(crate) fn read_usage(response_bytes: usize) -> Usage {
    Usage {
        requests: 1,
        read_bytes: response_bytes as u64,
        ..Usage::default()
    }
}

fn event_usage(events: usize, bytes: usize) -> Usage {
    Usage {
        watch_events: events as u64,
        read_bytes: bytes as u64,
        ..Usage::default()
    }
}

fn total_len(events: &[Bytes]) -> usize {
    events.iter().map(Bytes::len).sum()
}

/// Returns cheap random bits. Counting every n-th request would miss clients that take turns.
#[inline]
fn random() -> u32 {
    thread_local!(static STATE: Cell<u64> = const { Cell::new(0) });
    STATE.with(|state| {
        // Knuth's linear congruential generator, whose low bits are weak.
        state.set(
            state
                .get()
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1),
        );
        (state.get() >> 40) as u32
    })
}

/// Returns an address without its port. IPv4 clients of an IPv6 socket get their usual form.
fn host(address: &str) -> &str {
    let end = address.bytes().rposition(|byte| byte == b':');
    let host = &address[..end.unwrap_or(address.len())];
    if host.as_bytes().first() != Some(&b'[') {
        return host;
    }
    let host = host.trim_matches(['[', ']']);
    host.strip_prefix("::ffff:")
        .filter(|rest| rest.contains('.'))
        .unwrap_or(host)
}

/// Returns the address of a request's sender, with its port.
pub(crate) fn address_of<T>(request: &tonic::Request<T>) -> &str {
    let client = request.extensions().get::<Arc<ClientIdentity>>();
    client.map_or("", |client| &client.address)
}

/// Returns the sender of a lease request, without its user.
pub(crate) fn lease_client<T>(request: &tonic::Request<T>) -> Arc<LeaseClient> {
    let client = request.extensions().get::<Arc<ClientIdentity>>();
    let certificate = client.and_then(|client| client.certificate.as_deref());
    let address = client
        .filter(|client| client.ip.is_some())
        .map(|client| host(&client.address));
    let agent = request
        .metadata()
        .get("user-agent")
        .map(|agent| agent.as_encoded_bytes());
    let library = String::from_utf8_lossy(agent.unwrap_or_default());
    LeaseClient::new(
        "",
        certificate.unwrap_or_default(),
        address.unwrap_or_default(),
        &library,
    )
}

impl Shared {
    /// Notes that a client has been granted these leases, or has renewed them.
    pub(crate) fn note_owner(
        &self,
        client: &Arc<LeaseClient>,
        leases: impl IntoIterator<Item = LeaseId>,
        renewed: bool,
    ) {
        let now = self.started.elapsed();
        let mut ledger = self.node.ledger().lock();
        for id in leases {
            ledger.served(id, Arc::clone(client), renewed, now, || {
                self.node.leases().read(|leases| leases.contains(id))
            });
        }
    }
}

#[cfg(test)]
#[test]
fn addresses_lose_their_ports() {
    let addresses = ["10.0.0.1:5", "[::ffff:10.0.0.1]:5", "[2001:db8::1]:5", "unix"];
    assert_eq!(
        addresses.map(host),
        ["10.0.0.1", "10.0.0.1", "2001:db8::1", "unix"]
    );
}
