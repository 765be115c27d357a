//! Token bucket: limits a rate, and allows short bursts above it.

use std::time::{Duration, Instant};

/// Longest time for which a client can be in debt.
const DEBT_TIME: f64 = 10.0;

/// Rate of a bucket.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(super) struct Rate {
    /// Tokens that are added per second. Positive.
    pub(crate) per_second: f64,
    /// Tokens that the bucket can hold.
    pub(crate) burst: f64,
}

/// Tokens at a point in time.
#[derive(Clone, Copy, Debug)]
pub(super) struct TokenBucket {
    tokens: f64,
    updated: Instant,
}

impl TokenBucket {
    /// Creates a full bucket.
    pub(crate) fn new(rate: Rate, now: Instant) -> TokenBucket {
        TokenBucket {
            tokens: rate.burst,
            updated: now,
        }
    }

    /// Returns the time until the bucket has this many tokens.
    pub(crate) fn time_until(&mut self, tokens: f64, rate: Rate, now: Instant) -> Duration {
        self.refill(rate, now);
        Duration::from_secs_f64((tokens - self.tokens).max(0.0) / rate.per_second)
    }

    /// Takes tokens for something that has happened, or will. The bucket can go into debt, but never for longer than ten
    /// seconds: one large response should not lock a client out.
    pub(crate) fn charge(&mut self, tokens: f64, rate: Rate) {
        self.tokens = (self.tokens - tokens).max(-DEBT_TIME * rate.per_second);
    }

    /// Returns whether the bucket has been unused for long enough to be full, like a new one.
    pub(crate) fn is_full(&self, rate: Rate, now: Instant) -> bool {
        self.after(rate, now) >= rate.burst
    }

    fn refill(&mut self, rate: Rate, now: Instant) {
        self.tokens = self.after(rate, now);
        self.updated = self.updated.max(now);
    }

    fn after(&self, rate: Rate, now: Instant) -> f64 {
        let elapsed: Duration = now.saturating_duration_since(self.updated);
        (self.tokens + elapsed.as_secs_f64() * rate.per_second).min(rate.burst)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[expect(clippy::disallowed_methods, reason = "a start for the times of the test")]
    fn start() -> Instant {
        Instant::now()
    }

    /// Fault: a client gets more requests than configured over a longer time, or fewer.
    #[test]
    fn a_burst_is_followed_by_the_constant_rate() {
        let rate = Rate {
            per_second: 10.0,
            burst: 20.0,
        };
        let start = start();
        let mut bucket = TokenBucket::new(rate, start);
        let mut taken = |milliseconds: std::ops::Range<u64>| {
            let times = milliseconds.map(|after| start + Duration::from_millis(after));
            let take = |now: &Instant| {
                let has_token = bucket.time_until(1.0, rate, *now).is_zero();
                bucket.charge(f64::from(has_token), rate);
                has_token
            };
            times.filter(take).count()
        };
        // A request in every millisecond: the burst, and the rate.
        assert_eq!(taken(0..1050), 20 + 10);
        assert_eq!(taken(1050..6050), 50);
        assert_eq!(taken(60_000..60_050), 20);
    }

    #[test]
    fn debt_is_paid_within_ten_seconds() {
        let rate = Rate {
            per_second: 100.0,
            burst: 100.0,
        };
        let start = start();
        let mut bucket = TokenBucket::new(rate, start);
        assert_eq!(bucket.time_until(0.0, rate, start), Duration::ZERO);
        bucket.charge(1e12, rate);
        assert_eq!(
            bucket.time_until(0.0, rate, start + Duration::from_secs(9)),
            Duration::from_secs(1)
        );
        assert!(!bucket.is_full(rate, start + Duration::from_secs(10)));
        assert!(
            bucket
                .time_until(0.0, rate, start + Duration::from_millis(10_100))
                .is_zero()
        );
        assert!(bucket.is_full(rate, start + Duration::from_secs(12)));
    }
}
