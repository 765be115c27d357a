//! Damage of this member's files: how it is found, and when the member stops for a repair.
//!
//! Reads, writes and the engine's compactions find damage by chance. [`verification`] finds the rest, and [`snapshots`]
//! keeps it from other members. [`monitor`] decides, and `turns` agrees on it with them. The repair itself runs
//! while the node is stopped (crate `startup`).

pub(crate) mod comparison;
mod damage;
pub(crate) mod hash_checks;
mod metrics;
pub(crate) mod monitor;
pub(crate) mod snapshots;
pub(crate) mod state;
mod turns;
pub(crate) mod verification;

seeded_bugs::declare! {
    /// Bugs that the simulator's runs with damaged files must find.
    pub enum IntegrityBug {
        /// A snapshot is sent without a verification.
        DamageSent,
        /// A received snapshot is installed without a verification.
        DamageInstalled,
        /// The regular verification leaves out the store.
        StoreNotVerified,
        /// The regular verification leaves out the log.
        LogNotVerified,
        /// A member stops for a repair although the others have no quorum without it.
        StopsWhileNeeded,
        /// The store for a member with a corrupt log contains no new entry.
        NoNewEntry,
    }
}

seeded_bugs::declare! {
    /// Bugs that the simulator's runs with damaged files and its scenarios must find.
    pub enum OverlapBug {
        /// Two members stop for their repairs at the same time.
        RepairsTogether,
        /// A member with a hanging disk counts towards the quorum that remains during a repair.
        HangingMemberCounts,
        /// The store for a repair lacks writes that wait for the log of its source.
        HeldWritesMissing,
        /// The renewal of a lease waits for the state machine.
        RenewalWaitsForStore,
    }
}
