//! Findings about the files of a node, and the snapshots that wait for a verification.

use super::metrics::IntegrityMetrics;
use super::turns::Turns;
use bytes::Bytes;
use parking_lot::Mutex;
use raft_engine::Checkpoint;
use startup::repair::Damage;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, OnceLock, Weak};
use storage::Backend;
use tokio::sync::watch;

/// Findings about the files of a node.
pub(crate) struct Integrity {
    /// Damage that a verification has found, and the store that has it. An installed snapshot ends it.
    pub(super) store: Mutex<Option<(Weak<dyn Backend>, String)>>,
    pub(super) log: Mutex<Option<String>>,
    /// Set when the member should stop for a repair.
    pub(super) needs_repair: watch::Sender<Option<Damage>>,
    pub turns: Mutex<Turns>,
    /// Whether the regular verification has begun.
    pub(super) is_verifying: AtomicBool,
    pub log_reader: OnceLock<wal::Reader>,
    /// Snapshots whose receivers are to be asked for their format, and those to be verified.
    pub(super) unasked: Mutex<Vec<Outgoing>>,
    pub(super) outgoing: Mutex<Vec<Outgoing>>,
    pub(super) next_scratch: AtomicU64,
    pub(super) metrics: IntegrityMetrics,
}

impl Integrity {
    pub fn new(registry: &prometheus::Registry) -> prometheus::Result<Integrity> {
        Ok(Integrity {
            store: Mutex::default(),
            log: Mutex::default(),
            needs_repair: watch::Sender::new(None),
            turns: Mutex::default(),
            is_verifying: AtomicBool::new(false),
            log_reader: OnceLock::new(),
            unasked: Mutex::default(),
            outgoing: Mutex::default(),
            next_scratch: AtomicU64::new(0),
            metrics: IntegrityMetrics::register(registry)?,
        })
    }
}

/// A snapshot that waits for its verification.
pub(crate) struct Outgoing {
    pub to: u64,
    pub message: Bytes,
    pub checkpoint: Checkpoint,
    pub store: Arc<dyn Backend>,
    /// The receiver cannot open the files of this member's engine.
    pub needs_rows: bool,
}
