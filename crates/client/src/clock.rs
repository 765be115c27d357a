//! Time that includes the periods in which the machine was suspended.
//!
//! `Instant` and Tokio's timers stand still then, but the cluster lets leases expire.

use rustix::time::{ClockId, clock_gettime};
use std::time::Duration;
use tokio::time::Instant;

#[cfg(any(target_os = "linux", target_os = "android"))]
const CLOCK: ClockId = ClockId::Boottime;
/// On macOS, this one counts while the machine sleeps.
#[cfg(not(any(target_os = "linux", target_os = "android")))]
const CLOCK: ClockId = ClockId::Monotonic;

/// How late a sleeping task may notice that its deadline has passed during a suspension.
const NAP_MAX: Duration = Duration::from_millis(800);

/// A point in time, on Tokio's clock and on one that never stands still.
#[derive(Clone, Copy, Debug)]
pub struct Moment {
    instant: Instant,
    since_boot: Duration,
}

impl Moment {
    /// Reads the clocks.
    pub fn now() -> Moment {
        Moment {
            instant: Instant::now(),
            since_boot: clock_gettime(CLOCK).try_into().unwrap_or_default(),
        }
    }

    /// Assumes that the machine has not been suspended since `instant`.
    pub(crate) fn at(instant: Instant) -> Moment {
        Moment {
            instant,
            since_boot: Moment::now().since_boot.saturating_sub(instant.elapsed()),
        }
    }

    pub(crate) fn instant(self) -> Instant {
        self.instant
    }

    pub(crate) fn elapsed(self) -> Duration {
        let now = Moment::now();
        (now.instant - self.instant).max(now.since_boot.saturating_sub(self.since_boot))
    }
}

/// The end of a period.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Deadline {
    pub(crate) start: Moment,
    pub(crate) length: Duration,
}

impl Deadline {
    pub(crate) fn left(self) -> Duration {
        self.length.saturating_sub(self.start.elapsed())
    }

    /// Waits until no more than `margin` is left.
    pub(crate) async fn within(self, margin: Duration) {
        while let Some(left) = self.left().checked_sub(margin).filter(|left| !left.is_zero()) {
            tokio::time::sleep(left.min(NAP_MAX)).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: a laptop wakes up, and believes in a lock that somebody else has taken meanwhile.
    #[tokio::test]
    async fn a_deadline_passes_while_the_machine_is_suspended() {
        // By Tokio's clock, the period has not even begun.
        let start = Moment {
            instant: Instant::now() + Duration::from_secs(3600),
            ..Moment::now()
        };
        let length = Duration::from_millis(20);
        let deadline = Deadline { start, length };
        let passed = tokio::time::timeout(Duration::from_secs(60), deadline.within(Duration::ZERO));
        assert!(passed.await.is_ok() && deadline.left().is_zero());
    }
}
