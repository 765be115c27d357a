//! Founds a cluster from its continuous backup when all members start with empty data directories.
//!
//! Each member restores the newest state into a staging directory, and then serves a digest of it at its peer URLs. A
//! member starts only after all initial members have served the same digest. The ID of the new cluster is derived from
//! the digest, so members with different data cannot exchange Raft messages, and neither can those of the lost cluster.
//!
//! `startup::start` decides when to restore, and calls [`backup_members`] and [`stage`].

mod bump;
mod error;
mod stage;

pub use error::Error;
pub use stage::{backup_members, stage};
