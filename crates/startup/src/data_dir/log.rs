//! The Raft log of a stopped member.

use crate::data_dir::Identity;
use crate::files::error::{At, fail, unreadable_log};
use crate::files::{Error, Result};
use model::{ClusterId, MemberId};
use raft_engine::ConfChange;
use state_machine::membership::{Change, ChangeKind};
use std::path::Path;
use wal::{Entry, Inspection, Metadata, Recovered, Wal};

/// A log that was read. Its directory is locked until this is dropped.
pub(crate) struct Log {
    pub(crate) identity: Identity,
    pub(crate) inspection: Inspection,
    lock: wal::Disk,
}

impl Log {
    /// Reads the log in `dir`. Returns `None` if there is none.
    pub(crate) fn read(dir: &Path) -> Result<Option<Log>> {
        if !Wal::exists(dir).at(dir)? {
            return Ok(None);
        }
        let lock = match wal::Disk::open(dir) {
            Err(wal::Error::Locked { .. }) => return Err(Error::InUse(dir.to_owned())),
            opened => opened.at(dir)?,
        };
        let inspection = Wal::inspect(&lock).map_err(|error| unreadable_log(dir, &error))?;
        let Some(inspection) = inspection else {
            return Ok(None);
        };
        let Some(metadata) = Metadata::decode(&inspection.recovered.metadata) else {
            fail!("cannot decode the member ID in the raft log in {}", dir.display());
        };
        Ok(Some(Log {
            identity: Identity {
                member: MemberId(metadata.member),
                cluster: ClusterId(metadata.cluster),
            },
            inspection,
            lock,
        }))
    }

    /// Frees the memory of the entries, and keeps the directory locked.
    pub(crate) fn into_lock(self) -> wal::Disk {
        self.lock
    }

    pub(crate) fn contents(&self) -> &Recovered {
        &self.inspection.recovered
    }
}

/// Returns the index of the last entry, or that of the marker if no entry follows it.
pub(crate) fn last_index(log: &Recovered) -> u64 {
    log.entries.last().map_or(log.marker.index, |entry| entry.index)
}

/// Returns the term at `index`; `None` before the marker and after the last entry.
pub(crate) fn term_at(log: &Recovered, index: u64) -> Option<u64> {
    match index.checked_sub(log.marker.index)? {
        0 => Some(log.marker.term),
        past => Some(log.entries.get(usize::try_from(past - 1).ok()?)?.term),
    }
}

/// Decodes an entry that changes the membership. Returns `None` for any other entry.
pub(crate) fn membership_change(entry: &Entry) -> Result<Option<Change>> {
    if entry.is_normal() {
        return Ok(None);
    }
    let invalid = |reason: &dyn std::fmt::Display| {
        Error::Failed(format!(
            "entry {} of the raft log is an invalid change of the members: {reason}",
            entry.index
        ))
    };
    let change = ConfChange::decode(entry.kind, entry.data.clone()).map_err(|reason| invalid(&reason))?;
    let Some(step) = change.steps.first() else {
        return Ok(None);
    };
    let kind = match step.kind {
        raft_engine::ChangeKind::AddVoter => ChangeKind::AddVoter,
        raft_engine::ChangeKind::AddLearner => ChangeKind::AddLearner,
        raft_engine::ChangeKind::Remove => ChangeKind::Remove,
        raft_engine::ChangeKind::Update => ChangeKind::Update,
    };
    let change = Change::decode(kind, MemberId(step.member), &change.context);
    change.map(Some).map_err(|error| invalid(&error))
}
