//! State that the lessor keeps per lease.

use crate::Lease;
use crate::timers::{NEVER, Nanos, seconds};
use bytes::Bytes;
use model::LeaseId;
use std::collections::BTreeSet;

/// The keys of a lease. They are ordered, so that a permission check can skip all those within one granted range.
pub type KeySet = BTreeSet<Box<[u8]>>;

/// Returns the approximate memory of an attached key: its name, rounding, and a slot in a node that is partly full.
pub(crate) fn key_bytes(key: &[u8]) -> usize {
    key.len() + 40
}

/// State of one lease. Kept small, because there may be millions.
#[derive(Debug)]
pub(crate) struct LeaseState {
    pub(crate) ttl: i64,
    pub(crate) remaining_ttl: i64,
    /// Expiry time; [`NEVER`] until the first call with a clock after the grant.
    pub(crate) deadline: Nanos,
    /// Time of the current expiry timer. Never after `deadline`, except while an expired lease waits for its retry.
    pub(crate) expiry_timer: Nanos,
    /// Time of the current checkpoint timer.
    pub(crate) checkpoint_timer: Nanos,
    /// Longest time between two renewals that this member has seen as leader.
    pub(crate) longest_pause: Nanos,
    /// Log index of the grant; 0 if the lease was loaded.
    pub(crate) granted_at: u64,
    /// This leader has proposed a checkpoint of the lease, which may not be applied yet.
    pub(crate) is_proposed: bool,
    /// The lease is from before the promotion, and was not renewed since.
    pub(crate) is_inherited: bool,
    /// Boxed, to take eight bytes instead of 24 in the many leases without keys.
    pub(crate) keys: Option<Box<KeySet>>,
}

impl LeaseState {
    pub(crate) fn new(lease: &Lease) -> LeaseState {
        LeaseState {
            ttl: lease.ttl,
            remaining_ttl: lease.remaining_ttl,
            deadline: NEVER,
            expiry_timer: NEVER,
            checkpoint_timer: NEVER,
            longest_pause: 0,
            granted_at: 0,
            is_proposed: false,
            is_inherited: false,
            keys: None,
        }
    }

    pub(crate) fn lease(&self, id: LeaseId) -> Lease {
        Lease {
            id,
            ttl: self.ttl,
            remaining_ttl: self.remaining_ttl,
        }
    }

    /// Returns the TTL in seconds that a new leader gives the lease.
    pub(crate) fn restart_ttl(&self) -> i64 {
        if self.remaining_ttl > 0 {
            self.remaining_ttl
        } else {
            self.ttl
        }
    }

    /// Returns whether the primary has found the lease expired.
    pub(crate) fn awaits_revocation(&self) -> bool {
        self.expiry_timer > self.deadline
    }

    pub(crate) fn remaining(&self, now: Nanos) -> Nanos {
        if self.deadline == NEVER {
            seconds(self.restart_ttl())
        } else {
            self.deadline.saturating_sub(now)
        }
    }

    /// Returns the memory that this adds.
    pub(crate) fn attach(&mut self, key: &[u8]) -> usize {
        let is_new = self.keys.get_or_insert_default().insert(key.into());
        usize::from(is_new) * key_bytes(key)
    }

    pub(crate) fn sorted_keys(&self) -> Vec<Bytes> {
        let keys = self.keys.iter().flat_map(|keys| keys.iter());
        keys.map(|key| Bytes::copy_from_slice(key)).collect()
    }
}
