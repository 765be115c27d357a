//! Damage of this member's files: how it is found, and when the member stops for a repair.
//!
//! Reads, writes and the engine's compactions find damage by chance. [`verification`] finds the rest, and [`snapshots`]
//! keeps it from other members. [`monitor`] decides, and `turns` agrees on it with them. The repair itself runs while the node is stopped (crate `repair`).

mod metrics;
pub(crate) mod monitor;
pub(crate) mod snapshots;
mod turns;
pub(crate) mod verification;

use crate::Handle;
use crate::shared::Shared;
use metrics::IntegrityMetrics;
use parking_lot::Mutex;
use startup::repair::{Damage, Part};
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;
use storage::Backend;
use tokio::sync::watch;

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

/// Findings about the files of a node.
pub(crate) struct Integrity {
    /// Damage that a verification has found, and the store that has it. An installed snapshot ends it.
    store: Mutex<Option<(Weak<dyn Backend>, String)>>,
    log: Mutex<Option<String>>,
    /// Set when the member should stop for a repair.
    needs_repair: watch::Sender<Option<Damage>>,
    pub turns: Mutex<turns::Turns>,
    /// Time between two verifications. None runs before it is set.
    interval: OnceLock<Duration>,
    pub log_reader: OnceLock<wal::Reader>,
    /// Snapshots whose receivers are to be asked for their format, and those to be verified.
    unasked: Mutex<Vec<snapshots::Outgoing>>,
    outgoing: Mutex<Vec<snapshots::Outgoing>>,
    next_scratch: AtomicU64,
    metrics: IntegrityMetrics,
}

impl Integrity {
    pub fn new(registry: &prometheus::Registry) -> prometheus::Result<Integrity> {
        Ok(Integrity {
            store: Mutex::default(),
            log: Mutex::default(),
            needs_repair: watch::Sender::new(None),
            turns: Mutex::default(),
            interval: OnceLock::new(),
            log_reader: OnceLock::new(),
            unasked: Mutex::default(),
            outgoing: Mutex::default(),
            next_scratch: AtomicU64::new(0),
            metrics: IntegrityMetrics::register(registry)?,
        })
    }
}

impl Shared {
    /// Returns the known damage of the store in use.
    pub fn store_damage(&self) -> Option<String> {
        let backend = self.store.backend();
        let found = self.integrity.store.lock().clone();
        let found = found.filter(|(store, _)| Weak::ptr_eq(store, &Arc::downgrade(&backend)));
        backend.damage().or(found.map(|(_, reason)| reason))
    }

    /// Returns the known damage. The repair of the log includes the store.
    pub fn damage(&self) -> Option<Damage> {
        let log = self.integrity.log.lock().clone();
        let of = |part, reason: Option<String>| reason.map(|reason| Damage { part, reason });
        of(Part::Log, log).or_else(|| of(Part::Store, self.store_damage()))
    }

    /// Takes note of an applied request, if it announces a repair.
    pub fn note_announcement(&self, request: &model::Request) {
        match turns::announcer(request) {
            None => {}
            Some(member) if member == self.member => self.integrity.turns.lock().on_own(self.clock.now()),
            member => self.integrity.turns.lock().on_other(member, self.clock.now()),
        }
    }

    /// Records `error` of `store` if it is damage, and returns it.
    fn note_store_error(&self, store: &Arc<dyn Backend>, error: storage::Error) -> storage::Error {
        if let storage::Error::Corrupt(reason) = &error
            && Arc::ptr_eq(store, &self.store.backend())
        {
            *self.integrity.store.lock() = Some((Arc::downgrade(store), reason.clone()));
            self.wakeups.integrity.wake();
        }
        error
    }

    /// Returns an unused path in a directory that each start empties.
    fn scratch(&self, purpose: &str) -> PathBuf {
        let number = self.integrity.next_scratch.fetch_add(1, Ordering::Relaxed);
        self.options
            .data_dir
            .join(format!("member/snapshots/{purpose}-{number}"))
    }
}

impl Handle {
    /// Starts to verify all files regularly, with `interval` between two passes. Later calls have no effect.
    pub fn start_verification(&self, interval: Duration) {
        if self.node.integrity.interval.set(interval).is_ok() {
            self.node.integrity.metrics.interval.set(interval.as_secs_f64());
            self.node.wakeups.verification.wake();
        }
    }

    /// Returns the damage of this member's files, as far as it is known. Also works after the node has stopped.
    pub fn damage(&self) -> Option<Damage> {
        self.node.damage()
    }

    /// Waits until this member has damaged files and the cluster can do without it. Stop it then, and repair it.
    pub async fn needs_repair(&self) -> Damage {
        let mut changes = self.node.integrity.needs_repair.subscribe();
        loop {
            if let Some(damage) = changes.borrow_and_update().clone() {
                return damage;
            }
            // The sender lives as long as the node.
            let _ = changes.changed().await;
        }
    }
}
