//! The lease that consecutive Kubernetes events share.

use crate::clock::{Nanos, SECOND};

/// The API server's limit.
pub(super) const EVENTS_PER_LEASE: u64 = 1000;

pub(super) struct EventLease {
    event_ttl: u64,
    id: i64,
    uses_left: u64,
    usable_until: Nanos,
}

impl EventLease {
    pub(super) fn new(event_ttl: u32) -> EventLease {
        EventLease {
            event_ttl: event_ttl.into(),
            id: 0,
            uses_left: 0,
            usable_until: 0,
        }
    }

    /// The API server reuses a lease for 5% of the TTL, and for a minute at most.
    fn reuse_seconds(&self) -> u64 {
        (self.event_ttl / 20).clamp(1, 60)
    }

    /// Returns the TTL to request, with which the lease's last event still gets its full time.
    pub(super) fn ttl(&self) -> i64 {
        (self.event_ttl + self.reuse_seconds()) as i64
    }

    pub(super) fn on_grant(&mut self, id: i64, now: Nanos) {
        self.id = id;
        self.uses_left = EVENTS_PER_LEASE;
        self.usable_until = now + self.reuse_seconds() * SECOND;
    }

    /// Returns the lease for one more event, or `None` if a new one is needed.
    pub(super) fn take(&mut self, now: Nanos) -> Option<i64> {
        self.uses_left = self.uses_left.checked_sub(1)?;
        (now < self.usable_until).then_some(self.id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_serves_a_thousand_events_or_a_minute() {
        let mut lease = EventLease::new(3600);
        assert_eq!((lease.take(0), lease.ttl()), (None, 3660));
        lease.on_grant(7, 0);
        assert_eq!(std::iter::from_fn(|| lease.take(0)).count(), 1000);
        lease.on_grant(8, 0);
        assert_eq!([59, 60].map(|time| lease.take(time * SECOND)), [Some(8), None]);
    }
}
