//! Leases, with their attached keys and their expiry, and the locks and elections that are built on them.
//!
//! Uses neither clock, disk nor raft, and does not know the values of keys. The caller passes the time, writes the
//! rows, and deletes the keys of revoked leases.
//!
//! [`Lessor`] holds all leases. Every member applies [`Lessor::grant`] and [`Lessor::revoke`] from the log. Only the
//! leader has deadlines, from [`Lessor::promote`] on: it renews leases and finds those that have expired.
//!
//! [`lock`] has the rules of locks and elections, and explains how they work.

mod error;
mod handover;
mod invariants;
mod lease;
mod lease_state;
mod lessor;
pub mod lock;
pub mod rows;
mod timers;
mod ttl;

pub use error::Error;
pub use handover::{Handover, HandoverBug};
pub use lease::{Checkpoint, Lease, Renewal, TimeToLive};
pub use lessor::{Lessor, Options, SPREAD_FROM, SPREAD_PER_SECOND};
pub use ttl::{TTL_MAX, raise_ttl, ttl_min};
