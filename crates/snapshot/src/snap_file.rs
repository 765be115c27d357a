//! etcd's `.snap` files. etcd 3.5 and 3.6 start from a position in their log only if there is such a file for it.

use crate::Source;
use prost::Message;
use prost::encoding::{bytes, uint32, uint64};

/// Returns the name and the contents of the file for the position of `source`. `v2_store` is the store of the v2 API.
pub fn snap_file(source: &Source<'_>, v2_store: Vec<u8>) -> (String, Vec<u8>) {
    let (index, term) = (source.applied.0.0, source.applied.1.0);
    // raftpb.SnapshotMetadata
    let mut metadata = Vec::new();
    bytes::encode(1, &source.configuration.to_vec(), &mut metadata);
    uint64::encode(2, &index, &mut metadata);
    uint64::encode(3, &term, &mut metadata);
    // raftpb.Snapshot
    let mut snapshot = Vec::new();
    bytes::encode(1, &v2_store, &mut snapshot);
    bytes::encode(2, &metadata, &mut snapshot);
    // snappb.Snapshot
    let mut file = Vec::new();
    uint32::encode(1, &crc32c::crc32c(&snapshot), &mut file);
    bytes::encode(2, &snapshot, &mut file);
    (snap_file_name(index, term), file)
}

/// Returns the name of the file for a position in the log.
pub fn snap_file_name(index: u64, term: u64) -> String {
    format!("{term:016x}-{index:016x}.snap")
}

/// Contents of a `.snap` file.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct SnapFile {
    /// The store of the v2 API.
    pub v2_store: Vec<u8>,
    /// Raft's configuration, as an encoded `raftpb.ConfState`.
    pub configuration: Vec<u8>,
}

impl SnapFile {
    /// Decodes a file. Returns `None` if it is corrupt; etcd then ignores it too.
    pub fn decode(file: &[u8]) -> Option<SnapFile> {
        let file = Checked::decode(file).ok()?;
        (file.crc == crc32c::crc32c(&file.data)).then_some(())?;
        let snapshot = Snapshot::decode(&file.data[..]).ok()?;
        Some(SnapFile {
            v2_store: snapshot.data,
            configuration: snapshot.metadata?.conf_state,
        })
    }
}

/// `snappb.Snapshot`.
#[derive(Clone, PartialEq, Message)]
struct Checked {
    #[prost(uint32, tag = "1")]
    crc: u32,
    #[prost(bytes = "vec", tag = "2")]
    data: Vec<u8>,
}

/// `raftpb.Snapshot`.
#[derive(Clone, PartialEq, Message)]
struct Snapshot {
    #[prost(bytes = "vec", tag = "1")]
    data: Vec<u8>,
    #[prost(message, optional, tag = "2")]
    metadata: Option<Metadata>,
}

/// `raftpb.SnapshotMetadata`, without the position.
#[derive(Clone, PartialEq, Message)]
struct Metadata {
    #[prost(bytes = "vec", tag = "1")]
    conf_state: Vec<u8>,
}
