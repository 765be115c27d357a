//! Identity of the member that owns a data directory.

use anyhow::{Context, anyhow};
use model::{ClusterId, MemberId};
use std::path::Path;
use wal::{Metadata, Wal};

/// The owner of a raft log.
pub struct Stored {
    /// The member.
    pub member: MemberId,
    /// Its cluster.
    pub cluster: ClusterId,
    /// Whether the log has entries of a leader. The initial members are added in term 1, before the first election.
    pub has_history: bool,
}

/// Returns the owner of a raft log, and changes nothing. `None` if there is no log, or an empty one.
pub fn stored(log: &Path) -> anyhow::Result<Option<Stored>> {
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
    Ok(Some(Stored {
        member: MemberId(metadata.member),
        cluster: ClusterId(metadata.cluster),
        has_history: recovered
            .entries
            .last()
            .map_or(recovered.marker.term, |entry| entry.term)
            > 1,
    }))
}
