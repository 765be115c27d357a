//! Data and results about leases.

use model::LeaseId;
use std::time::Duration;

/// Stored data of a lease.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Lease {
    /// Lease id, never 0.
    pub id: LeaseId,
    /// Granted TTL in seconds, at least 1.
    pub ttl: i64,
    /// Remaining TTL in seconds at the last checkpoint; 0 if there was none since the last renewal.
    pub remaining_ttl: i64,
}

/// Result of a keep-alive.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Renewal {
    /// The lease has its full TTL again.
    Renewed {
        /// Granted TTL in seconds.
        ttl: i64,
        /// The stored checkpoint of this lease is now too low: propose one with 0, and renew again after it is
        /// applied. Otherwise a new leader would expire the lease too early.
        clear_checkpoint: bool,
    },
    /// The lease has expired and waits for its revocation: wait until it is removed, then respond with TTL 0. It cannot
    /// be renewed while this member is leader.
    Expired,
    /// The lease does not exist: respond with TTL 0.
    NotFound,
    /// This member is not leader and has no deadlines.
    NotPrimary,
}

/// Time to live of a lease.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TimeToLive {
    /// Granted TTL in seconds.
    pub granted: i64,
    /// Remaining time; zero if the lease has expired but is not revoked yet. `None` if this member is not leader.
    pub remaining: Option<Duration>,
}
