//! The interface between the state machine and the code that does its I/O.

use crate::catalog::inventory::Verdict;
use crate::format::claim::Claim;
use crate::format::item::{Item, Listed};
use crate::{Role, SnapshotName, Timeline};
use bytes::Bytes;
use std::time::Duration;

/// The member at one moment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct View {
    pub(crate) role: Role,
    /// 0 if there is none.
    pub(crate) leader: u64,
    pub(crate) founding: Option<u128>,
    /// Index of the last applied entry. After an installed snapshot, the buffer does not have it.
    pub(crate) applied: u64,
    /// Time of day of the system.
    pub(crate) time_ms: u64,
}

/// Each lane runs one operation at a time, so that a slow one does not delay the others.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Lane {
    Log,
    List,
    Tail,
    Snapshot,
    Merge,
    Expire,
    Tidy,
    Mark,
    Keys,
    Barrier,
}

impl Lane {
    pub(crate) const ALL: [Lane; 10] = [
        Lane::Log,
        Lane::List,
        Lane::Tail,
        Lane::Snapshot,
        Lane::Merge,
        Lane::Expire,
        Lane::Tidy,
        Lane::Mark,
        Lane::Keys,
        Lane::Barrier,
    ];
}

#[derive(Clone, Debug)]
pub(crate) enum Action {
    Start(Lane, Operation),
    /// Abandons the operation of a lane, and the snapshot that it has taken. A request can still take effect.
    Cancel(Lane),
}

#[derive(Clone, Debug)]
pub(crate) enum Operation {
    /// Lists all objects.
    List,
    /// Lists the segments of a timeline from this index on, and the objects that sort after them.
    ListTail(Timeline, u64),
    /// Creates a claim, or reads the one that exists. Before that, stores the mark for its late entries.
    Claim(Item, Claim, Option<Box<Item>>),
    /// Stores an object, with the checksum of the log before it.
    Put(Item, Vec<Bytes>, Option<u32>),
    /// Takes a snapshot that includes everything that is committed, and keeps it.
    TakeSnapshot,
    /// Uploads the snapshot that was taken, with the checksum of the log at its last entry.
    UploadSnapshot(Timeline, SnapshotName, Option<u32>),
    /// Reads an object and checks its checksums.
    Verify(Item),
    /// Reads the headers of objects.
    CheckKeys(Vec<Item>),
    Delete(Vec<Item>),
    /// Waits until the member has applied all that is committed.
    Barrier,
}

#[derive(Clone, Debug)]
pub(crate) enum Outcome {
    Done,
    Listed(Vec<Listed>),
    /// The claim existed.
    Claimed(Claim),
    Taken {
        index: u64,
        revision: i64,
    },
    Verified(Verdict),
    /// The objects that the key of this member cannot read.
    Unreadable(Vec<Item>),
    /// The applied index after a barrier; `None` if the member has no barriers.
    Confirmed(Option<u64>),
}

impl Operation {
    /// Returns the upload of an object whose name is its only content.
    pub(crate) fn mark(item: Item) -> Operation {
        Operation::Put(item, Vec::new(), None)
    }

    /// Returns the time without progress after which the operation is abandoned.
    pub(crate) fn timeout(&self) -> Duration {
        Duration::from_secs(match self {
            Operation::ListTail(..) | Operation::Claim(..) | Operation::TakeSnapshot => 30,
            Operation::Barrier => 2,
            Operation::CheckKeys(_)
            | Operation::List
            | Operation::Put(..)
            | Operation::Verify(_)
            | Operation::Delete(_) => 120,
            // Longer than the limit of one request to cloud storage, whose error says more.
            Operation::UploadSnapshot(..) => 200,
        })
    }
}
