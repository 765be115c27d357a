//! Time that includes the periods in which the machine was suspended.
//!
//! `Instant` and Tokio's timers stand still then, but the cluster lets leases expire.

use rustix::time::{ClockId, clock_gettime};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

#[cfg(any(target_os = "linux", target_os = "android"))]
const CLOCK: ClockId = ClockId::Boottime;
/// On macOS, this one counts while the machine sleeps.
#[cfg(not(any(target_os = "linux", target_os = "android")))]
const CLOCK: ClockId = ClockId::Monotonic;

/// Time between two looks at the clocks.
const LOOK_INTERVAL: Duration = Duration::from_millis(500);
/// The least difference between the clocks that is taken for a suspension.
const SUSPENSION_MIN: Duration = Duration::from_millis(50);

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
    #[cfg(test)]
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

/// Reports each time that the machine wakes up after `since`, so that thousands of deadlines need not look for themselves.
pub(crate) async fn report_wakeups(mut since: Moment, wakeups: &watch::Sender<()>) {
    loop {
        sleep(LOOK_INTERVAL).await;
        let now = Moment::now();
        if since.elapsed() > since.instant.elapsed() + SUSPENSION_MIN {
            since = now;
            wakeups.send_replace(());
        }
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

    /// Waits until no more than `margin` is left. Needs [`report_wakeups`].
    pub(crate) async fn within(self, margin: Duration, wakeups: &watch::Sender<()>) {
        let mut wakeups = wakeups.subscribe();
        while let Some(left) = self.left().checked_sub(margin).filter(|left| !left.is_zero()) {
            _ = tokio::time::timeout(left, wakeups.changed()).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: a laptop wakes up, and believes in a lock that somebody else has taken meanwhile.
    #[tokio::test(start_paused = true)]
    async fn a_deadline_passes_while_the_machine_is_suspended() {
        let (start, length) = (Moment::now(), 2 * LOOK_INTERVAL);
        let (deadline, wakeups) = (Deadline { start, length }, watch::Sender::new(()));
        // Tokio's clock stands still while this runs.
        let suspension = || {
            while !deadline.left().is_zero() {
                std::thread::park_timeout(deadline.left());
            }
        };
        let machine = async {
            suspension();
            report_wakeups(start, &wakeups).await;
        };
        tokio::select! {
            biased;
            () = deadline.within(Duration::ZERO, &wakeups) => {}
            () = machine => {}
        }
        assert!(deadline.left().is_zero() && start.instant.elapsed() < length * 3 / 4);
    }
}
