//! Founds a cluster from its continuous backup when all members start with empty data directories.
//!
//! Each member restores the newest state into a staging directory, and then serves a digest of it at its peer URLs. A
//! member starts only after all initial members have served the same digest. The ID of the new cluster is derived from
//! the digest, so members with different data cannot exchange Raft messages, and neither can those of the lost cluster.
//!
//! `startup::start` decides when to restore, and calls [`backup_members`] and [`stage`]. The other items are released
//! interfaces that a member no longer uses.

mod bump;
mod error;
mod legacy;
mod stage;

pub use error::Error;
pub use legacy::decide::{Decision, Peer, Proposal, decide};
#[allow(deprecated, reason = "released paths")]
pub use legacy::start::{Outcome, Settings, prepare, run};
pub use stage::{backup_members, stage};

seeded_bugs::declare! {
    /// Bugs that the model in this crate's tests must find.
    pub enum FoundingBug {
        /// A member that does not respond counts as empty.
        IgnoresSilentMember,
        /// Digests are not compared.
        IgnoresDigest,
        /// A restored member enters any running cluster.
        EntersOtherCluster,
        /// A member that has lost its data starts again with its old ID.
        ForgetsEarlierStart,
    }
}
