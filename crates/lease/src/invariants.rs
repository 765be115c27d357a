//! Invariants of the lessor.

use crate::Lessor;
use crate::timers::{NEVER, nanos};
use std::collections::HashSet;
use std::time::Duration;

impl Lessor {
    /// Checks that every deadline has a timer that fires in time, and that there are none while not primary. A lease
    /// without a timer would never expire. Takes time proportional to the number of leases. For tests.
    ///
    /// # Panics
    ///
    /// Panics if an invariant is violated.
    pub fn check_invariants(&self, now: Duration) {
        let now = nanos(now);
        let keys = self
            .leases
            .values()
            .filter_map(|state| state.keys.as_deref())
            .flatten();
        let bytes: usize = keys.map(|key| crate::lease_state::key_bytes(key)).sum();
        assert!(
            bytes == self.key_bytes,
            "the keys take {bytes} bytes, not {}",
            self.key_bytes
        );
        if !self.primary {
            let timers = self.timers() + self.unscheduled.len();
            assert!(
                timers == 0,
                "{timers} timers are set, but this member is not primary"
            );
        }
        let unscheduled: HashSet<_> = self.unscheduled.iter().copied().collect();
        let expiries: HashSet<_> = self.expiries.iter().collect();
        let checkpoints: HashSet<_> = self.checkpoint_timers.iter().collect();
        for (id, state) in &self.leases {
            let (deadline, timer) = (state.deadline, state.expiry_timer);
            assert!(
                state.ttl >= 1 && state.remaining_ttl >= 0,
                "lease {id:?} has TTL {} and remaining TTL {}",
                state.ttl,
                state.remaining_ttl
            );
            assert!(
                state.keys.as_ref().is_none_or(|keys| !keys.is_empty()),
                "lease {id:?} keeps an empty set of keys"
            );
            if !self.primary {
                continue;
            }
            if deadline == NEVER {
                assert!(unscheduled.contains(id), "lease {id:?} will never get a deadline");
                continue;
            }
            assert!(
                expiries.contains(&(timer, *id)),
                "the expiry timer of lease {id:?} is not in the queue"
            );
            assert!(
                timer <= deadline || deadline <= now,
                "lease {id:?} expires at {deadline}, but its timer fires at {timer}"
            );
            assert!(
                state.checkpoint_timer == NEVER || checkpoints.contains(&(state.checkpoint_timer, *id)),
                "the checkpoint timer of lease {id:?} is not in the queue"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::timers::{NEVER, TimerQueue};
    use crate::{Lessor, Options};
    use model::LeaseId;
    use std::panic::{AssertUnwindSafe, catch_unwind};
    use std::time::Duration;

    /// Returns a primary lessor with lease 1, which has timers, and lease 2, which has no deadline yet.
    fn lessor() -> Lessor {
        let mut lessor = Lessor::new(Options {
            checkpoint_interval: Some(Duration::from_secs(5)),
            ..Options::default()
        });
        lessor.grant(LeaseId(1), 60).unwrap();
        lessor.promote(Duration::ZERO, Duration::ZERO);
        lessor.grant(LeaseId(2), 60).unwrap();
        lessor.check_invariants(Duration::ZERO);
        lessor
    }

    #[test]
    fn each_seeded_violation_is_found() {
        type Seed = (&'static str, fn(&mut Lessor));
        let seeds: &[Seed] = &[
            ("is not primary", |lessor| lessor.primary = false),
            ("the keys take 0 bytes", |lessor| lessor.key_bytes += 1),
            ("has TTL 0", |lessor| {
                lessor.leases.get_mut(&LeaseId(1)).unwrap().ttl = 0
            }),
            ("an empty set of keys", |lessor| {
                lessor.leases.get_mut(&LeaseId(1)).unwrap().keys = Some(Box::default())
            }),
            ("will never get a deadline", |lessor| lessor.unscheduled.clear()),
            ("the expiry timer of lease", |lessor| {
                lessor.expiries = TimerQueue::default()
            }),
            ("but its timer fires at", |lessor| {
                lessor.leases.get_mut(&LeaseId(1)).unwrap().deadline -= 1
            }),
            ("the checkpoint timer of lease", |lessor| {
                let state = lessor.leases.get_mut(&LeaseId(1)).unwrap();
                assert_ne!(state.checkpoint_timer, NEVER);
                state.checkpoint_timer += 1;
            }),
        ];
        for (number, (expected, seed)) in seeds.iter().enumerate() {
            let mut lessor = lessor();
            seed(&mut lessor);
            let check = AssertUnwindSafe(|| lessor.check_invariants(Duration::ZERO));
            let panic = catch_unwind(check).expect_err(expected);
            let found = panic.downcast_ref::<String>().cloned().unwrap_or_default();
            assert!(found.contains(expected), "seed {number}: {found}");
        }
    }
}
