//! Interface to continuous backup.

use bytes::Bytes;
use model::{LogIndex, Revision, Term};
use std::time::Duration;

/// An applied entry of the raft log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AppliedEntry {
    /// Index of the entry.
    pub index: LogIndex,
    /// Term of the entry.
    pub term: Term,
    /// The encoded command; `None` for entries without effect on the data: elections and changes of the members.
    pub command: Option<Bytes>,
}

/// Receives the applied log.
pub trait LogArchive: Send + Sync {
    /// Adds the entries of a batch, in order. `revision` is that of the store after it, and `time_of_day` the time since
    /// 1970. Runs on the apply thread, so it must not block. After a restart, entries are added again. After an installed
    /// snapshot, some are missing.
    fn append(&self, entries: &[AppliedEntry], revision: Revision, time_of_day: Duration);

    /// Returns a message for the status of this member if the archive is not up to date.
    fn problem(&self, time_of_day: Duration) -> Option<String>;

    /// Returns the newest revision that is known to be restorable, and its time since 1970.
    fn restorable(&self) -> Option<(Revision, Duration)> {
        None
    }
}
