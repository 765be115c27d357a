//! Leases: none may expire early, and none may be renewed after its end.

use super::Check;
use crate::world::time::{Nanos, SECOND, show};
use std::collections::{BTreeMap, BTreeSet};

/// Checks leases against the requests and responses of clients and the entries of the log.
#[derive(Debug, Default)]
pub(crate) struct LeaseChecker {
    leases: BTreeMap<i64, LeaseRecord>,
    /// Rate of the fastest member clock, in ppm of true time.
    fastest_ppm: u64,
    /// Number of leases that expired.
    pub expired: u64,
    /// Number of confirmed renewals.
    pub renewed: u64,
}

#[derive(Debug, Default)]
struct LeaseRecord {
    ttl: i64,
    /// Time at which the client sent the last request known to have renewed the lease.
    renewed: Nanos,
    /// A client has sent a revocation.
    revoking: bool,
    /// Time at which the log created the lease.
    created: Option<Nanos>,
    /// Time at which the log ended the lease.
    ended: Option<Nanos>,
    /// Time at which a client first learnt that the lease had ended.
    end_known: Option<Nanos>,
    confirmed: bool,
}

impl LeaseChecker {
    /// Records the rate of a member's clock.
    pub(crate) fn clock(&mut self, ppm: u64) {
        self.fastest_ppm = self.fastest_ppm.max(ppm);
    }

    /// Records that a client is about to revoke a lease.
    pub(crate) fn revoking(&mut self, id: i64) {
        self.leases.entry(id).or_default().revoking = true;
    }

    /// Records a granted lease. The client sent its request at `sent_at`.
    pub(crate) fn granted(&mut self, id: i64, ttl: i64, sent_at: Nanos) -> Check {
        let lease = self.leases.entry(id).or_default();
        lease.ttl = ttl;
        lease.confirmed = true;
        lease.renewed = lease.renewed.max(sent_at);
        self.check_end(id, sent_at)
    }

    /// Records a renewal. The client sent its request at `sent_at`.
    pub(crate) fn renewed(&mut self, id: i64, sent_at: Nanos) -> Check {
        self.renewed += 1;
        let lease = self.leases.entry(id).or_default();
        if let Some(end) = lease.end_known
            && sent_at >= end
        {
            return Err(format!(
                "lease {id:x} was renewed by a request sent at {}, but a client knew at {} that it had ended",
                show(sent_at),
                show(end)
            ));
        }
        lease.renewed = lease.renewed.max(sent_at);
        self.check_end(id, sent_at)
    }

    /// Checks a keep-alive response that says that the lease does not exist.
    pub(crate) fn not_found(&mut self, id: i64) -> Check {
        let lease = self.leases.entry(id).or_default();
        if lease.confirmed && lease.ended.is_none() {
            return Err(format!("keep-alive did not find lease {id:x}, which exists"));
        }
        Ok(())
    }

    /// Records that the log created a lease at `now`.
    pub(super) fn created(&mut self, id: i64, now: Nanos) {
        self.leases.entry(id).or_default().created = Some(now);
    }

    /// Returns whether the log has created a lease later than `time`.
    pub(super) fn is_newer_than(&self, id: i64, time: Nanos) -> bool {
        (self.leases.get(&id)).is_some_and(|lease| lease.created > Some(time))
    }

    /// Records that the log ended a lease at `now`.
    pub(crate) fn ended(&mut self, id: i64, now: Nanos) -> Check {
        let lease = self.leases.entry(id).or_default();
        lease.ended.get_or_insert(now);
        if !lease.revoking {
            self.expired += 1;
        }
        let renewed = lease.renewed;
        self.check_end(id, renewed)
    }

    /// Records that a client knows that a lease has ended.
    pub(crate) fn end_known(&mut self, id: i64, now: Nanos) {
        self.leases.entry(id).or_default().end_known.get_or_insert(now);
    }

    /// Returns the leases that should have expired by now but exist: the leader has lost their deadlines.
    pub(crate) fn overdue(&self, now: Nanos, grace: Nanos, existing: &BTreeSet<i64>) -> Vec<i64> {
        let late = |lease: &LeaseRecord| {
            lease.ended.is_none() && lease.renewed + lease.ttl as u64 * SECOND + grace < now
        };
        let all = self.leases.iter();
        all.filter(|(id, lease)| lease.confirmed && late(lease) && existing.contains(id))
            .map(|(id, _)| *id)
            .collect()
    }

    fn check_end(&self, id: i64, renewed: Nanos) -> Check {
        let lease = &self.leases[&id];
        let Some(ended) = lease.ended.filter(|_| !lease.revoking && lease.ttl > 0) else {
            return Ok(());
        };
        let ppm = self.fastest_ppm.max(1_000_000);
        let ttl = (u128::from(lease.ttl as u64 * SECOND) * 1_000_000 / u128::from(ppm)) as Nanos;
        if ended < renewed + ttl {
            return Err(format!(
                "lease {id:x} with TTL {} s was renewed by a request sent at {} and expired at {}, {} ms too early",
                lease.ttl,
                show(renewed),
                show(ended),
                (renewed + ttl - ended) / crate::world::time::MILLI,
            ));
        }
        Ok(())
    }
}
