//! Time of day that ignores short jumps of the system's clock.

use std::time::Duration;

/// Difference from the monotonic clock above which the time of day has jumped.
const JUMP_MS: u64 = 2000;
/// Time after which a jump counts as a correction.
const JUMP_ACCEPTED_AFTER: Duration = Duration::from_secs(60);

/// Follows the time of day, but continues with the monotonic clock during the first minute after a jump.
#[derive(Default)]
pub(crate) struct SteadyClock {
    /// Monotonic time and time of day of the last accepted reading.
    accepted: Option<(Duration, u64)>,
    jumped: Option<Duration>,
}

impl SteadyClock {
    /// Returns the time for the backup. `now` is monotonic, `time_ms` the time of day.
    pub fn read(&mut self, now: Duration, time_ms: u64) -> u64 {
        if let Some((then, then_ms)) = self.accepted {
            let expected = then_ms + now.saturating_sub(then).as_millis() as u64;
            if expected.abs_diff(time_ms) > JUMP_MS
                && now < *self.jumped.get_or_insert(now) + JUMP_ACCEPTED_AFTER
            {
                return expected;
            }
        }
        (self.accepted, self.jumped) = (Some((now, time_ms)), None);
        time_ms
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
}
