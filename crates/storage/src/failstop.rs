//! Prevents writes after a failed one.

use crate::backend::{Error, Result};
use std::sync::OnceLock;

/// Records the first failed write or flush of an engine and rejects all later ones. Otherwise a retry could succeed and
/// leave a gap before it: after a failed fsync, the kernel drops the dirty pages and reports success for the next one.
#[derive(Debug, Default)]
pub struct FailStop {
    first: OnceLock<String>,
}

impl FailStop {
    /// Runs `change`, unless an earlier one has failed.
    pub fn guard<T>(&self, change: impl FnOnce() -> Result<T>) -> Result<T> {
        if let Some(first) = self.first.get() {
            return Err(Error::Engine(format!(
                "rejected because an earlier write failed: {first}"
            )));
        }
        change().inspect_err(|e| {
            // If another thread has just recorded its failure, that one is as good.
            let _ = self.first.set(e.to_string());
        })
    }
}
