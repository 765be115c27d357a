//! Decides when a follower is so far behind that its clients are better served by another member. Has no clock.
//!
//! The limit is high, because a client with only one endpoint loses all service. For the same reason, a member does not
//! count as lagging if the leader is as slow.

use super::handover::Time;

/// The state of the leader, as a follower knows it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum LeaderHealth {
    /// The leader commits and applies in time.
    Healthy,
    /// The leader does not report how it does.
    Unknown,
    /// The leader is slow itself, or there is none.
    Unhealthy,
}

#[derive(Default)]
pub(super) struct LagDetector {
    pub(crate) is_lagging: bool,
    /// For how long the leader has been healthy, or has not reported.
    leader_healthy_ms: u64,
    /// For how long there has been no reason to send clients away.
    recovered_ms: u64,
    /// Whether it has kept up for a while since its start. Until then a lag ends at once, before the member gets ready.
    has_kept_up: bool,
}

impl LagDetector {
    /// Call once per tick, with the age of the oldest entry that waits for the log or the state machine.
    pub(crate) fn tick(&mut self, time: Time, delay_ms: u64, leader: LeaderHealth) {
        let count = |holds: bool, so_far: u64| if holds { so_far + time.tick_ms } else { 0 };
        let timeout = time.election_ms;
        self.leader_healthy_ms = count(leader != LeaderHealth::Unhealthy, self.leader_healthy_ms);
        self.recovered_ms = count(
            delay_ms < timeout / 2 || leader == LeaderHealth::Unhealthy,
            self.recovered_ms,
        );
        let limit_ms = if leader == LeaderHealth::Healthy {
            2 * timeout
        } else {
            5 * timeout
        };
        self.has_kept_up |= self.recovered_ms.min(self.leader_healthy_ms) >= timeout;
        if delay_ms >= limit_ms && self.leader_healthy_ms >= timeout {
            self.is_lagging = true;
        } else if self.recovered_ms >= timeout || (self.recovered_ms > 0 && !self.has_kept_up) {
            self.is_lagging = false;
        }
    }

    /// Ends a lag, because this member leads.
    pub(crate) fn leads(&mut self) {
        self.is_lagging = false;
        self.has_kept_up = true;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lags_after(detector: &mut LagDetector, ticks: u64, delay_ms: u64, leader: LeaderHealth) -> bool {
        let time = Time {
            now_ms: 0,
            tick_ms: 100,
            election_ms: 1000,
        };
        (0..ticks).for_each(|_| detector.tick(time, delay_ms, leader));
        detector.is_lagging
    }

    #[test]
    fn lag_begins_late_and_ends_after_a_steady_recovery() {
        let detector = &mut LagDetector::default();
        assert!(!lags_after(detector, 10, 0, LeaderHealth::Healthy));
        assert!(!lags_after(detector, 99, 1900, LeaderHealth::Healthy));
        assert!(lags_after(detector, 1, 2000, LeaderHealth::Healthy));
        assert!(lags_after(detector, 99, 600, LeaderHealth::Healthy));
        assert!(lags_after(detector, 9, 0, LeaderHealth::Healthy));
        assert!(!lags_after(detector, 1, 0, LeaderHealth::Healthy));
    }

    #[test]
    fn lag_of_a_starting_member_ends_at_once() {
        let detector = &mut LagDetector::default();
        assert!(lags_after(detector, 10, 2000, LeaderHealth::Healthy));
        assert!(!lags_after(detector, 1, 0, LeaderHealth::Healthy));
    }

    /// Catches: a large request that takes seconds on all members sends the clients of the last one away.
    #[test]
    fn member_that_is_as_slow_as_the_leader_does_not_lag() {
        let detector = &mut LagDetector::default();
        assert!(!lags_after(detector, 99, 9000, LeaderHealth::Unhealthy));
        assert!(!lags_after(detector, 9, 9000, LeaderHealth::Healthy));
        assert!(lags_after(detector, 1, 9000, LeaderHealth::Healthy));
        assert!(!lags_after(detector, 10, 9000, LeaderHealth::Unhealthy));
    }

    #[test]
    fn limit_is_higher_with_a_leader_that_reports_nothing() {
        let detector = &mut LagDetector::default();
        assert!(!lags_after(detector, 99, 4900, LeaderHealth::Unknown));
        assert!(lags_after(detector, 1, 5000, LeaderHealth::Unknown));
    }
}
