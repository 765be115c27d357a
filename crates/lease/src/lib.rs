#![doc = include_str!("../README.md")]

mod checkpoints;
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

pub use checkpoints::{CHECKPOINT_PREFIX, Checkpoint, CheckpointBug};
pub use error::Error;
pub use handover::{Handover, HandoverBug};
pub use lease::{Lease, Renewal, TimeToLive};
pub use lease_state::KeySet;
pub use lessor::{Lessor, Options, SPREAD_PER_SECOND};
pub use ttl::{TTL_MAX, raise_ttl, ttl_min};
