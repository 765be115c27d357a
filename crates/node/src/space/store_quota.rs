//! The quota of the whole store.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

const UNLIMITED: u64 = u64::MAX;

pub(crate) struct StoreQuota {
    bytes: AtomicU64,
    /// Whether the value stands for that of the voters. It may then be outdated.
    is_inherited: AtomicBool,
}

impl StoreQuota {
    pub(crate) fn new(bytes: Option<u64>, is_inherited: bool) -> StoreQuota {
        StoreQuota {
            bytes: AtomicU64::new(bytes.unwrap_or(UNLIMITED)),
            is_inherited: AtomicBool::new(is_inherited),
        }
    }

    pub(crate) fn bytes(&self) -> Option<u64> {
        Some(self.bytes.load(Ordering::Relaxed)).filter(|bytes| *bytes != UNLIMITED)
    }

    pub(crate) fn inherit(&self, bytes: Option<u64>) {
        self.is_inherited.store(true, Ordering::Relaxed);
        self.bytes.store(bytes.unwrap_or(UNLIMITED), Ordering::Relaxed);
    }

    pub(crate) fn is_inherited(&self) -> bool {
        self.is_inherited.load(Ordering::Relaxed)
    }
}
