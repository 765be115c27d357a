//! Clients that were sent to other servers a moment ago.
//!
//! The next connection from such a client is closed, because jetcd would come straight back and only retries once. That can
//! affect another program on the same host if it uses the same HTTP/2 settings.
//!
//! A member without a leader doesn't simply close its port. The port is still needed for health checks, status requests and
//! serializable reads, and clients with one endpoint would back off for up to two minutes after many failed connections. A
//! follower with a slow network refuses nothing, because it can't know whether the others are any faster.

use http2::Fingerprint;
use std::collections::VecDeque;
use std::net::IpAddr;
use std::time::Duration;
use tokio::time::Instant;

/// Time within which a client that was sent away connects again. Includes a TLS handshake.
const RECONNECT_TIME: Duration = Duration::from_secs(1);

/// A client that was sent away.
struct Departure {
    /// `None` for Unix sockets.
    address: Option<IpAddr>,
    /// Tells it from other programs at that address.
    fingerprint: Option<Fingerprint>,
    time: Instant,
}

/// Clients that were sent away and have not connected again.
#[derive(Default)]
pub(super) struct Departures(VecDeque<Departure>);

impl Departures {
    pub(crate) fn add(&mut self, address: Option<IpAddr>, fingerprint: Option<Fingerprint>, now: Instant) {
        self.expire(now);
        self.0.push_back(Departure {
            address,
            fingerprint,
            time: now,
        });
    }

    /// Returns whether any client at this address was sent away.
    pub(crate) fn has(&mut self, address: Option<IpAddr>, now: Instant) -> bool {
        self.expire(now);
        self.0.iter().any(|departure| departure.address == address)
    }

    /// Returns whether a new connection comes from a client that was sent away. True once for each time. A connection
    /// without a fingerprint may be that of any client at its address.
    pub(crate) fn take(
        &mut self,
        address: Option<IpAddr>,
        fingerprint: Option<Fingerprint>,
        now: Instant,
    ) -> bool {
        self.expire(now);
        let found = self.0.iter().position(|departure| {
            departure.address == address && (fingerprint.is_none() || departure.fingerprint == fingerprint)
        });
        found.and_then(|index| self.0.remove(index)).is_some()
    }

    fn expire(&mut self, now: Instant) {
        self.0
            .retain(|departure| now.duration_since(departure.time) <= RECONNECT_TIME);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Catches: clients that prefer the member that is cut off never leave it, or others cannot reach it.
    #[test]
    fn only_the_next_connection_of_a_departed_client_is_rejected() {
        let now = Instant::now();
        let (one, two) = (
            Some(IpAddr::from([10, 0, 0, 1])),
            Some(IpAddr::from([10, 0, 0, 2])),
        );
        let mut departures = Departures::default();
        departures.add(one, None, now);
        departures.add(one, None, now);
        assert!(!departures.take(two, None, now));
        assert!(departures.take(one, None, now));
        assert!(departures.take(one, None, now));
        assert!(!departures.take(one, None, now));
        departures.add(one, None, now);
        assert!(!departures.take(one, None, now + 2 * RECONNECT_TIME));
    }
}
