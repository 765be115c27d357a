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
pub(crate) mod receivers;
pub(crate) mod snapshots;
mod turns;
pub(crate) mod verification;

use crate::state::shared::Shared;
use metrics::IntegrityMetrics;
use parking_lot::Mutex;
use snapshots::Outgoing;
use startup::repair::Damage;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Weak};
use storage::Backend;
use tokio::sync::{Notify, watch};
use turns::Turns;

/// Findings about the files of a node, and the snapshots that wait for a verification.
pub(crate) struct Integrity {
    node: Arc<Shared>,
    /// Damage that a verification has found, and the store that has it. An installed snapshot ends it.
    damaged_store: Mutex<Option<(Weak<dyn Backend>, String)>>,
    log: Mutex<Option<String>>,
    /// Set when the member should stop for a repair.
    needs_repair: watch::Sender<Option<Damage>>,
    turns: Mutex<Turns>,
    /// Whether the regular verification has begun.
    is_verifying: AtomicBool,
    /// Snapshots whose receivers are to be asked for their storage engine, and those to be verified.
    unasked: Mutex<Vec<Outgoing>>,
    outgoing: Mutex<Vec<Outgoing>>,
    /// Wakes the task that asks the receivers.
    has_unasked: Notify,
    next_scratch: AtomicU64,
    metrics: IntegrityMetrics,
}

impl Integrity {
    pub(super) fn new(node: Arc<Shared>) -> prometheus::Result<Integrity> {
        Ok(Integrity {
            damaged_store: Mutex::default(),
            log: Mutex::default(),
            needs_repair: watch::Sender::new(None),
            turns: Mutex::default(),
            is_verifying: AtomicBool::new(false),
            unasked: Mutex::default(),
            outgoing: Mutex::default(),
            has_unasked: Notify::new(),
            next_scratch: AtomicU64::new(0),
            metrics: IntegrityMetrics::register(&node.resources.registry)?,
            node,
        })
    }
}

support::seeded_bugs::declare! {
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

support::seeded_bugs::declare! {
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
