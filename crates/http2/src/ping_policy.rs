//! Disconnects clients that ping too often, like grpc-go's server (`keepalive.EnforcementPolicy`).
//!
//! Pings keep a connection alive through firewalls, and show that the server is reachable. Thousands of idle clients that
//! ping every second cost more than their requests. A client may ping at any time after the server has sent it something.
//!
//! etcd allows a client without an open request one ping in two hours. jetcd and Rust's etcd-client ping more often by
//! default, so the same interval applies here with and without requests.

use crate::error::{Error, Reason};
use std::time::{Duration, Instant};

/// Pings that may come too early, one after the other.
const STRIKES_MAX: u32 = 2;

pub(crate) struct PingPolicy {
    /// Minimum time between the pings of a client; `None` allows any number.
    interval_min: Option<Duration>,
    now: Option<Instant>,
    last_ping: Option<Instant>,
    strikes: u32,
    has_sent: bool,
}

impl PingPolicy {
    pub(crate) fn new(interval_min: Option<Duration>) -> PingPolicy {
        PingPolicy {
            interval_min,
            now: None,
            last_ping: None,
            strikes: 0,
            has_sent: false,
        }
    }

    /// Sets the time.
    pub(crate) fn advance(&mut self, now: Instant) {
        self.now = Some(now);
    }

    /// Notes that headers or data have been sent. The next ping is then allowed, and earlier ones are forgotten.
    pub(crate) fn sent(&mut self) {
        self.has_sent = true;
    }

    /// Checks a ping of the client. Fails after repeated violations.
    pub(crate) fn received(&mut self) -> Result<(), Error> {
        let (Some(interval_min), Some(now)) = (self.interval_min, self.now) else {
            return Ok(());
        };
        let last = self.last_ping.replace(now);
        let is_early = last.is_some_and(|last| now.saturating_duration_since(last) < interval_min);
        let has_sent = std::mem::take(&mut self.has_sent);
        self.strikes = if is_early && !has_sent {
            self.strikes + 1
        } else {
            0
        };
        match self.strikes > STRIKES_MAX {
            // Clients of grpc-go double their interval when they see this text.
            true => Err(Error::new(Reason::ENHANCE_YOUR_CALM, "too_many_pings")),
            false => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIN: Duration = Duration::from_secs(5);

    /// Pings every `interval`, and returns the number of the ping that ends the connection.
    fn last_ping(interval: Duration, mut before: impl FnMut(&mut PingPolicy)) -> Option<u32> {
        #[expect(clippy::disallowed_methods, reason = "a start for the times of the test")]
        let start = Instant::now();
        let mut policy = PingPolicy::new(Some(MIN));
        (1..100).find(|number| {
            policy.advance(start + interval * *number);
            before(&mut policy);
            policy.received().is_err()
        })
    }

    /// Fault: clients that keep the rules of grpc-go's documentation lose their connection, or others keep it.
    #[test]
    fn the_third_early_ping_ends_the_connection() {
        let second = Duration::from_secs(1);
        assert_eq!(
            last_ping(second, |_| {}),
            Some(4),
            "the first ping is never early"
        );
        assert_eq!(last_ping(MIN, |_| {}), None);
        assert_eq!(
            last_ping(second, PingPolicy::sent),
            None,
            "responses allow further pings"
        );
        let mut count = 0;
        let sometimes = |policy: &mut PingPolicy| {
            count += 1;
            if count % 3 == 0 {
                policy.sent();
            }
        };
        assert_eq!(last_ping(second, sometimes), None);
    }

    /// Fault: a client that pings at the minimum interval loses its connection, because the network delays some pings.
    #[test]
    fn a_timely_ping_makes_up_for_early_ones() {
        let mut count = 0;
        let jitter = |policy: &mut PingPolicy| {
            count += 1;
            policy.now = policy.now.map(|now| now + Duration::from_millis(count % 2));
        };
        assert_eq!(last_ping(MIN, jitter), None);
    }
}
