//! Identity of the member that owns a data directory.

use anyhow::{Context, anyhow};
use model::{ClusterId, MemberId};
use std::path::Path;
use wal::{Metadata, Wal};

/// Returns the member and cluster IDs stored in a raft log. `None` if there is no log, or an empty one. Changes
/// nothing, because the log may still belong to etcd.
pub fn stored(log: &Path) -> anyhow::Result<Option<(MemberId, ClusterId)>> {
    let opening = || format!("cannot open the raft log in {}", log.display());
    if !Wal::exists(log).with_context(opening)? {
        return Ok(None);
    }
    let recovered = match Wal::read(log) {
        Err(wal::Error::Locked { path }) => {
            return Err(anyhow!(
                "{path} is in use by another process: another member is running on this data directory; stop it, or \
                 choose another directory with --data-dir"
            ));
        }
        opened => opened.with_context(opening)?,
    };
    let Some(recovered) = recovered else {
        return Ok(None);
    };
    let untouched =
        recovered.marker.index == 0 && recovered.entries.is_empty() && recovered.hard_state.is_empty();
    if untouched {
        return Ok(None);
    }
    let metadata =
        Metadata::decode(&recovered.metadata).context("cannot decode the member ID in the raft log")?;
    Ok(Some((MemberId(metadata.member), ClusterId(metadata.cluster))))
}
