//! The interface between the state machine and the code that does its I/O.

use crate::claim::Claim;
use crate::inventory::Verdict;
use crate::item::{Item, Listed};
use crate::{Role, SnapshotName, Timeline};
use bytes::Bytes;
use std::time::Duration;

/// The member at one moment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct View {
    pub role: Role,
    /// 0 if there is none.
    pub leader: u64,
    pub founding: Option<u128>,
    /// Index of the last applied entry. After an installed snapshot, the buffer does not have it.
    pub applied: u64,
    /// Time of day of the system.
    pub time_ms: u64,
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
}

impl Lane {
    pub const ALL: [Lane; 7] = [
        Lane::Log,
        Lane::List,
        Lane::Tail,
        Lane::Snapshot,
        Lane::Merge,
        Lane::Expire,
        Lane::Tidy,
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
    /// Lists the segments of a timeline from this index on, its requests and its snapshots.
    ListTail(Timeline, u64),
    /// Creates a claim, or reads the one that exists.
    Claim(Item, Claim),
    Put(Item, Vec<Bytes>),
    /// Takes a snapshot that includes everything that is committed, and keeps it.
    TakeSnapshot,
    /// Uploads the snapshot that was taken.
    UploadSnapshot(Timeline, SnapshotName),
    /// Reads an object and checks its checksums.
    Verify(Item),
    Delete(Vec<Item>),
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
}

impl Operation {
    /// Returns the time without progress after which the operation is abandoned.
    pub fn timeout(&self) -> Duration {
        Duration::from_secs(match self {
            Operation::ListTail(..) | Operation::Claim(..) | Operation::TakeSnapshot => 30,
            Operation::List | Operation::Put(..) | Operation::Verify(_) | Operation::Delete(_) => 120,
            // Longer than the limit of one request to cloud storage, whose error says more.
            Operation::UploadSnapshot(..) => 200,
        })
    }
}
