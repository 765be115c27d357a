//! Limits the frames that make work and lead nowhere: resets, pings, settings, empty frames, tiny windows.
//!
//! Each such frame has a price. Answered requests and sent data earn it back, and so does time. A client that makes
//! requests therefore never runs out, however many it cancels now and then. A client that only makes work is
//! disconnected.
//!
//! A client may open many streams at once, so their end must not use up the budget. It can cancel all of them without a
//! price, and can save what the responses to all of them earn.

use crate::error::{Error, Reason};
use std::time::{Duration, Instant};

/// Price of a frame without progress.
pub(crate) const FRAME: u32 = 1;
/// Price of a request that was begun in vain: its client has cancelled it, or has made an error.
pub(crate) const REQUEST: u32 = 5;
/// Earned by a response, and by a frame of data that the client has received. It may answer with two window updates and a
/// ping.
const PROGRESS: u32 = 8;
const SAVINGS_MAX: u32 = 10_000;
const EARNED_PER_SECOND: u32 = 1_000;

/// Times that a client can cancel all its streams in a row. Calls that waited for a free stream follow the first ones.
const CANCELLED_ROUNDS: u32 = 3;
/// A higher limit of streams does not raise the budget further.
const STREAMS_MAX: u32 = 100_000;

pub(crate) struct Budget {
    left: u32,
    /// Streams that the client may have open.
    streams: u32,
    /// Cancellations without a price. Each second adds one for each of `streams`.
    cancellations: u32,
    /// Time until which the time has been credited.
    credited: Option<Instant>,
}

impl Budget {
    /// Creates the budget of a client that may have this many streams open.
    pub(crate) fn new(streams: u32) -> Budget {
        let streams = streams.min(STREAMS_MAX);
        Budget {
            left: SAVINGS_MAX,
            streams,
            cancellations: CANCELLED_ROUNDS * streams,
            credited: None,
        }
    }

    /// Counts a stream that the client has cancelled. Pays `price` for it if too many were.
    pub(crate) fn cancel(&mut self, price: u32) -> Result<(), Error> {
        match self.cancellations.checked_sub(1) {
            Some(left) => {
                self.cancellations = left;
                Ok(())
            }
            None => self.spend(price),
        }
    }

    /// Pays for a frame. Fails if too many have come.
    pub(crate) fn spend(&mut self, price: u32) -> Result<(), Error> {
        match self.left.checked_sub(price) {
            Some(left) => {
                self.left = left;
                Ok(())
            }
            None => Err(Error::new(
                Reason::ENHANCE_YOUR_CALM,
                "too many frames without progress",
            )),
        }
    }

    /// Credits progress of the client.
    pub(crate) fn earn(&mut self) {
        self.left = (self.left + PROGRESS).min(SAVINGS_MAX + PROGRESS * self.streams);
    }

    /// Credits the time since the last call.
    pub(crate) fn advance(&mut self, now: Instant) {
        const STEP: Duration = Duration::from_millis(100);
        let credited = *self.credited.get_or_insert(now);
        let elapsed = now.saturating_duration_since(credited);
        if elapsed >= STEP {
            let millis = elapsed.as_millis().min(60_000) as u64;
            let earned = |per_second: u32| (millis * u64::from(per_second) / 1000) as u32;
            self.left = (self.left + earned(EARNED_PER_SECOND))
                .min(SAVINGS_MAX)
                .max(self.left);
            self.cancellations =
                (self.cancellations + earned(self.streams)).min(CANCELLED_ROUNDS * self.streams);
            self.credited = Some(now);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[expect(clippy::disallowed_methods, reason = "a start for the times of the test")]
    fn time_and_progress_pay_for_frames() {
        let start = Instant::now();
        let mut budget = Budget::new(100);
        budget.advance(start);
        while budget.spend(REQUEST).is_ok() {}
        budget.earn();
        assert!(budget.spend(PROGRESS).is_ok() && budget.spend(FRAME).is_err());
        for second in 1..20 {
            budget.advance(start + Duration::from_secs(second));
            assert!(budget.spend(EARNED_PER_SECOND).is_ok() && budget.spend(FRAME).is_err());
        }
        budget.advance(start + Duration::from_secs(1_000_000));
        assert!(budget.spend(SAVINGS_MAX).is_ok() && budget.spend(FRAME).is_err());
    }
}
