//! Passes the remaining times of leases from a leader that leaves in order to its successor.
//!
//! A new leader cannot know when a lease was last renewed, so it gives each its full TTL, unless it has a checkpoint.
//! With regular restarts, a short lease without renewals would never end. The previous leader does know. Its times hold
//! for the leader of the next term only, because the leader of a term in between may have renewed any lease. They do not
//! hold for a lease that the successor has renewed, or that was granted again under the same id.
//!
//! The log has no entry for a handover, and losing one only lets leases live longer.
//!
//! After a handover, a lease has at least one election timeout left. While a member runs etcd, a crash of the leader also
//! restarts long leases.

use crate::Lessor;
use crate::timers::{NEVER, Nanos, later, nanos};
use model::LeaseId;
use std::time::Duration;
use support::seeded_bugs::seeded_bug;

support::seeded_bugs::declare! {
    /// Bugs that the model of handovers must find.
    pub enum HandoverBug {
        /// The times of any earlier term are accepted.
        AnyTerm,
        /// A lease that the successor has renewed is shortened.
        RenewedIsShortened,
        /// A saved time is used for a later lease with the same id.
        RegrantedIsShortened,
        /// A renewal ends the time that covers a later renewal by the predecessor.
        RenewalEndsGrace,
    }
}

/// Remaining times of leases, as the leader of one term has promised them.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Handover {
    /// Term of that leader.
    pub term: u64,
    /// Leases with their remaining time.
    pub leases: Vec<(LeaseId, Duration)>,
}

/// The term in which a lessor is primary, or was last.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reign {
    term: u64,
    /// Until this time, the previous leader may renew leases.
    grace_end: Nanos,
}

impl Reign {
    /// Returns the time from which the TTL of a lease counts, if it is renewed at `now`.
    #[seeded_bug(HandoverBug::RenewalEndsGrace, return now)]
    pub(crate) fn renewed_from(self, now: Nanos) -> Nanos {
        now.max(self.grace_end)
    }
}

impl Lessor {
    /// Like [`Lessor::promote`], for the leader of `term`. Renewals keep the extra time, so they need not wait until the
    /// previous leader has stopped renewing. All entries of earlier terms must have been applied.
    #[seeded_bug(HandoverBug::RegrantedIsShortened, is_same(id) => true)]
    pub fn promote_in(&mut self, term: u64, now: Duration, extend: Duration) {
        let mut saved = self.saved.take().unwrap_or_default();
        let is_same = |id: &LeaseId| self.leases.get(id).is_some_and(|state| state.is_inherited);
        saved.leases.retain(|(id, _)| is_same(id));
        if self.reign.is_none_or(|reign| reign.term != term) {
            // The proposals of an earlier term are applied, or lost for good.
            self.leases
                .values_mut()
                .for_each(|state| state.is_proposed = false);
        }
        self.promote(now, extend);
        self.reign = Some(Reign {
            term,
            grace_end: later(nanos(now), nanos(extend)),
        });
        self.inherit(&saved, now);
    }

    /// Returns the term in which this lessor is primary.
    pub fn primary_term(&self) -> Option<u64> {
        self.reign.filter(|_| self.primary).map(|reign| reign.term)
    }

    /// Stops renewing leases for `term`, and returns their remaining times; `None` if the lessor has lost them.
    ///
    /// For another member, call this after its promotion, and after applying all that it had applied by then.
    /// Otherwise a lease that was granted again would get the time of the earlier one.
    pub fn hand_over(&mut self, term: u64, now: Duration) -> Option<Handover> {
        self.reign.filter(|reign| reign.term == term)?;
        self.demote();
        let scheduled = self.leases.iter().filter(|(_, state)| state.deadline != NEVER);
        let mut leases: Vec<_> = scheduled
            .map(|(id, state)| (*id, Duration::from_nanos(state.remaining(nanos(now)))))
            .collect();
        // The order of the map is random, and a simulation must be repeatable.
        leases.sort_unstable();
        Some(Handover { term, leases })
    }

    /// Keeps this member's own handover from before a restart for [`Lessor::promote_in`]. The leases must be those of
    /// the time of the handover, so call this before the log is replayed.
    pub fn resume(&mut self, handover: Handover) {
        for (id, _) in &handover.leases {
            if let Some(state) = self.leases.get_mut(id) {
                state.is_inherited = true;
            }
        }
        self.saved = Some(handover);
    }

    /// Shortens leases to the times that the previous leader has promised, but not into the extra time of the promotion,
    /// in which clients can reconnect. Returns false unless this lessor is primary in the term after the handover.
    #[seeded_bug(HandoverBug::AnyTerm, follows(reign) => reign.term > handover.term)]
    #[seeded_bug(HandoverBug::RenewedIsShortened, !state.is_inherited => false)]
    pub fn inherit(&mut self, handover: &Handover, now: Duration) -> bool {
        let follows = |reign: &Reign| reign.term.checked_sub(1) == Some(handover.term);
        let Some(reign) = self.reign.filter(|reign| self.primary && follows(reign)) else {
            return false;
        };
        for (id, remaining) in &handover.leases {
            let Some(state) = self.leases.get_mut(id) else {
                continue;
            };
            if !state.is_inherited {
                continue;
            }
            let promised = later(nanos(now), nanos(*remaining)).max(reign.grace_end);
            if promised < state.deadline {
                state.deadline = promised;
                state.expiry_timer = promised;
                self.expiries.set(promised, *id);
            }
        }
        self.compact_timers();
        true
    }
}
