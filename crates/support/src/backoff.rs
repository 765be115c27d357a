//! Pauses between attempts.

use std::time::Duration;

/// Exponential backoff: each pause is twice as long as the one before, up to a limit.
#[derive(Clone, Copy, Debug)]
pub struct Backoff {
    min: Duration,
    max: Duration,
    next: Duration,
}

impl Backoff {
    /// Starts with a pause of `min`.
    pub const fn new(min: Duration, max: Duration) -> Backoff {
        Backoff { min, max, next: min }
    }

    /// Returns the pause after a failed attempt.
    pub fn pause(&mut self) -> Duration {
        let pause = self.next.min(self.max);
        self.next = pause.saturating_mul(2);
        pause
    }

    /// Starts again with the shortest pause.
    pub fn reset(&mut self) {
        self.next = self.min;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_up_to_the_limit_until_a_reset() {
        let mut backoff = Backoff::new(Duration::from_secs(2), Duration::from_secs(9));
        assert_eq!([(); 5].map(|()| backoff.pause().as_secs()), [2, 4, 8, 9, 9]);
        backoff.reset();
        assert_eq!(backoff.pause().as_secs(), 2);

        let mut unlimited = Backoff::new(Duration::from_secs(1), Duration::MAX);
        assert_eq!((0..100).map(|_| unlimited.pause()).last(), Some(Duration::MAX));
    }
}
