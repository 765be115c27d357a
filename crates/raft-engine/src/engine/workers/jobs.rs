//! Work that the raft loop leaves to other threads.

use std::path::PathBuf;

use wal::Entry;

use crate::consensus::{SnapshotInstall, Write};
use crate::engine::waiter::ReadWaiter;
use crate::{AppliedPosition, Checkpoint};

pub(crate) enum WriteJob {
    /// A group of records, with the directory of its snapshot's files.
    Write(Write, Option<PathBuf>),
    /// Save a snapshot marker: the state up to here is durable.
    SaveSnapshotMarker(AppliedPosition),
    /// Release the log up to this index, but not beyond the snapshot marker.
    Release(u64),
    /// Remove the retained segments for which the disk has no room.
    TrimRetained,
}

pub(crate) enum ApplyJob {
    /// Committed entries, in log order.
    Entries(Vec<Entry>),
    /// More of the log is durable, so held writes can be released.
    LogDurable,
    /// A snapshot that replaces the state.
    Install(SnapshotInstall),
    /// Reads to complete once this index is applied.
    Reads(u64, Vec<ReadWaiter>),
    /// Create a checkpoint of the state.
    Checkpoint,
    /// Remove snapshot files that are no longer needed.
    Discard(PathBuf),
    /// Drop a checkpoint that is no longer needed, which removes its files.
    DropCheckpoint(Checkpoint),
}
