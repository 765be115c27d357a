//! The interface through which the uploader reaches its member.

use crate::Snapshot;
use futures::future::BoxFuture;

/// Whether this member can upload now.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Role {
    /// No: it leads other voters, is a learner, or knows no leader.
    Standby,
    /// Yes, if none of the candidates with a lower rank does.
    Candidate {
        /// Position among the candidates, from 0.
        rank: u32,
    },
}

/// A rare event for [`Member::notice`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Notice {
    /// A base snapshot at this revision was uploaded.
    SnapshotUploaded(i64),
    /// Uploads have begun to fail with this error.
    Failed(String),
    /// An operation has succeeded after a failure.
    Recovered,
}

/// The member that uploads.
pub trait Member: Send + Sync + 'static {
    /// Returns the IDs of the cluster and of the member.
    fn ids(&self) -> (u64, u64);
    /// Returns whether this member can upload, and the leader.
    fn role(&self) -> (Role, u64);
    /// Returns a snapshot that includes everything that was committed before the call. Fails without a quorum.
    fn snapshot(&self) -> BoxFuture<'_, Result<Snapshot, String>>;
    /// Returns the time of day in milliseconds since 1970.
    fn time_ms(&self) -> u64;
    /// Returns the ID of the cluster's founding. Without it, earlier timelines do not expire.
    fn founding(&self) -> Option<u128> {
        None
    }
    /// Returns the index of the last applied entry, including an installed snapshot; 0 if it is unknown.
    fn applied(&self) -> u64 {
        0
    }
    /// Returns the current members of the cluster, in any encoding. [`crate::Reader::members`] returns these bytes.
    fn members(&self) -> Option<Vec<u8>> {
        None
    }
    /// Returns a future that resolves once [`Member::applied`] includes everything that was committed before the call.
    /// It shows which entries were applied late. Without it, the time of applying always counts as that of the write.
    fn read_barrier(&self) -> Option<BoxFuture<'_, Result<(), String>>> {
        None
    }
    /// Returns whether a command can change the data. The time of another command does not matter.
    fn is_write(&self, _command: &[u8]) -> bool {
        true
    }
    /// Returns the approximate size of a snapshot in bytes; 0 if it is unknown.
    fn snapshot_bytes(&self) -> u64 {
        0
    }
    /// Receives what an operator should know of.
    fn notice(&self, _notice: Notice) {}
}
