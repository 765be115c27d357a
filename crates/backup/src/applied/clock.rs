//! Time of day that ignores short jumps of the system's clock.

use std::time::Duration;

/// Difference from the monotonic clock above which the time of day has jumped.
const JUMP_MS: u64 = 2000;
/// Time after which a jump counts as a correction.
const JUMP_ACCEPTED_AFTER: Duration = Duration::from_secs(60);
/// Difference up to which the clocks of a member and of the destination agree.
pub(crate) const SKEW_MAX_MS: u64 = 30_000;

/// Follows the time of day, but continues with the monotonic clock during the first minute after a jump. If the clock of
/// the destination contradicts the jump, it is ignored for as long as that lasts.
#[derive(Default)]
pub(crate) struct SteadyClock {
    /// Monotonic time and time of day of the last accepted reading.
    accepted: Option<(Duration, u64)>,
    jumped: Option<Duration>,
    /// Whether the clock of the destination agreed at the last comparison since a jump was followed.
    agrees: Option<bool>,
}

impl SteadyClock {
    /// Returns the time for the backup. `now` is monotonic, `time_ms` the time of day.
    pub(crate) fn read(&mut self, now: Duration, time_ms: u64) -> u64 {
        if let Some((then, then_ms)) = self.accepted {
            let expected = then_ms + now.saturating_sub(then).as_millis() as u64;
            let jump_ms = expected.abs_diff(time_ms);
            if jump_ms > JUMP_MS {
                let is_recent = now < *self.jumped.get_or_insert(now) + JUMP_ACCEPTED_AFTER;
                if is_recent || (self.is_confirmed() && jump_ms > 2 * SKEW_MAX_MS) {
                    return expected;
                }
                self.agrees = None;
            }
        }
        (self.accepted, self.jumped) = (Some((now, time_ms)), None);
        time_ms
    }

    /// Records the times that this clock and that of the destination showed at an upload.
    pub(crate) fn compare(&mut self, own_ms: u64, stored_ms: u64) {
        let agrees = own_ms.abs_diff(stored_ms) <= SKEW_MAX_MS;
        if self.agrees.replace(agrees).is_none() && !agrees {
            tracing::warn!(
                own_ms,
                stored_ms,
                "the clocks of this member and of the backup destination differ"
            );
        }
    }

    /// Returns whether the clock of the destination agrees.
    pub(crate) fn is_confirmed(&self) -> bool {
        self.agrees == Some(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_lasting_jump_is_followed() {
        let mut clock = SteadyClock::default();
        let mut read = |seconds, time_ms| clock.read(Duration::from_secs(seconds), time_ms);
        assert_eq!(read(0, 1000), 1000);
        assert_eq!(read(1, 900_000), 2000);
        assert_eq!(read(2, 3001), 3001);
        assert_eq!(read(100, 900_000), 101_001);
        assert_eq!(read(160, 960_000), 960_000);
    }

    #[test]
    fn a_jump_that_the_destination_contradicts_is_not_followed() {
        let (mut clock, seconds) = (SteadyClock::default(), Duration::from_secs);
        clock.read(seconds(0), 1000);
        clock.compare(1000, 3000);
        assert_eq!(clock.read(seconds(1), 900_000), 2000);
        assert_eq!(clock.read(seconds(100), 999_000), 101_000);
        clock.compare(101_000, 999_000);
        assert_eq!(clock.read(seconds(101), 1_000_000), 1_000_000);
    }
}
