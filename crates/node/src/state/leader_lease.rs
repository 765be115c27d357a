//! The time in which a leader renews leases without asking a quorum.

use std::time::Duration;

/// Differences up to this are the jitter of reading two clocks.
const SUSPENSION_MIN: Duration = Duration::from_millis(1);

/// Tracks whether a quorum has followed this leader recently.
#[derive(Default)]
pub(crate) struct LeaderLease {
    /// Time at which the last successful confirmation was requested.
    confirmed: Duration,
    /// Total time for which the machine is known to have been suspended.
    suspended: Duration,
    /// Time at which the last suspension was noticed. The monotonic clock stands still during one, so an earlier
    /// confirmation can be of any age.
    resumed: Duration,
}

impl LeaderLease {
    /// Records a confirmation that was requested at `at`.
    pub(crate) fn extend(&mut self, at: Duration) {
        self.confirmed = self.confirmed.max(at);
    }

    /// Returns whether the last confirmation is younger than `length`, including time in suspension.
    pub(crate) fn holds(&mut self, now: Duration, suspended: Duration, length: Duration) -> bool {
        if suspended > self.suspended + SUSPENSION_MIN {
            self.suspended = suspended;
            self.resumed = now;
        }
        self.confirmed > self.resumed && now < self.confirmed + length
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_suspension_ends_the_lease_until_the_next_confirmation() {
        let (mut lease, ms) = (LeaderLease::default(), Duration::from_millis);
        assert!(!lease.holds(ms(1), ms(0), ms(500)));
        lease.extend(ms(100));
        assert!(lease.holds(ms(599), ms(0), ms(500)));
        assert!(!lease.holds(ms(600), ms(0), ms(500)));

        lease.extend(ms(1000));
        assert!(!lease.holds(ms(1010), ms(60_000), ms(500)));
        // Requested before the suspension, and answered after it.
        lease.extend(ms(1005));
        assert!(!lease.holds(ms(1020), ms(60_000), ms(500)));
        lease.extend(ms(1020));
        assert!(lease.holds(ms(1030), ms(60_000), ms(500)));
    }
}
