//! Checks that versions without standby sites can continue a log.

use super::log::{Log, membership_change};
use crate::files::error::fail;
use crate::files::{Error, Layout, Result};
use apply::ConsistentIndex;
use std::path::Path;
use storage::Snapshot;

/// Fails if `store` lacks an entry of the log that would stop an earlier version. Returns whether there is a log.
pub fn check_log_for_downgrade(
    data_dir: &Path,
    wal_dir: Option<&Path>,
    store: &dyn Snapshot,
) -> Result<bool> {
    let Some(log) = Log::read(&Layout::new(data_dir, wal_dir).wal)? else {
        return Ok(false);
    };
    let applied = ConsistentIndex::load(store).map_err(|error| Error::Failed(error.to_string()))?;
    let mut replayed = log
        .contents()
        .entries
        .iter()
        .filter(|entry| entry.index > applied.index.0);
    match replayed.find(|entry| membership_change(entry).is_err()) {
        Some(entry) => fail!(
            "earlier versions cannot apply entry {} of the raft log, which belongs to a switch or promotion of a site; start \
             this version, wait until it is ready, stop it normally, and run the command again",
            entry.index
        ),
        None => Ok(true),
    }
}
