//! Clients that were sent to other servers a moment ago.

use std::collections::VecDeque;
use std::net::IpAddr;
use std::time::Duration;
use tokio::time::Instant;

/// Time within which a client that was sent away connects again. Includes a TLS handshake.
const RECONNECT_TIME: Duration = Duration::from_secs(1);

/// Clients that were sent away and have not connected again, by their address (`None` for Unix sockets), with the time.
#[derive(Default)]
pub(super) struct Departures(VecDeque<(Option<IpAddr>, Instant)>);

impl Departures {
    pub fn add(&mut self, client: Option<IpAddr>, now: Instant) {
        self.expire(now);
        self.0.push_back((client, now));
    }

    /// Returns whether a new connection comes from a client that was sent away. True once for each time.
    pub fn take(&mut self, client: Option<IpAddr>, now: Instant) -> bool {
        self.expire(now);
        let found = self.0.iter().position(|(departed, _)| *departed == client);
        found.and_then(|index| self.0.remove(index)).is_some()
    }

    fn expire(&mut self, now: Instant) {
        self.0
            .retain(|(_, since)| now.duration_since(*since) <= RECONNECT_TIME);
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
        departures.add(one, now);
        departures.add(one, now);
        assert!(!departures.take(two, now));
        assert!(departures.take(one, now));
        assert!(departures.take(one, now));
        assert!(!departures.take(one, now));
        departures.add(one, now);
        assert!(!departures.take(one, now + 2 * RECONNECT_TIME));
    }
}
