//! Interface for converting between this member's store and etcd's database files.

use crate::rafthttp::codec::snapshot_body::SnapshotMetadata;
use futures::future::BoxFuture;
use model::MemberId;
use model::pb::etcdserverpb as pb;
use std::io::{self, Write};
use std::path::Path;

/// Converts between the store and etcd's database files.
pub trait Databases: Send + Sync + 'static {
    /// Checks a database and converts it to a checkpoint of the store in `dir`. Returns the index and term of the last
    /// entry that it includes. Blocks for as long as it reads and writes.
    ///
    /// The members in the database may be outdated. They are defined by two parts of the snapshot's message: an encoded
    /// `raftpb.ConfState`, and the store of the v2 API.
    fn import(
        &self,
        database: &Path,
        dir: &Path,
        configuration: &[u8],
        v2_store: &[u8],
    ) -> io::Result<(u64, u64)>;

    /// Returns the current state of the store as a database.
    fn export(&self) -> BoxFuture<'static, io::Result<Export>>;
}

/// Writes a database. Called on a thread that may block.
pub type DatabaseWriter = Box<dyn FnOnce(&mut dyn Write) -> io::Result<()> + Send>;

/// A database that is written as it is sent.
pub struct Export {
    /// Position in the log that the database contains.
    pub metadata: SnapshotMetadata,
    /// Members of the cluster.
    pub members: Vec<pb::Member>,
    /// IDs of removed members.
    pub removed: Vec<MemberId>,
    /// Cluster version; empty if undecided.
    pub version: String,
    /// Length of the database in bytes.
    pub bytes: u64,
    /// Writes the database.
    pub write: DatabaseWriter,
}
