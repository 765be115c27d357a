//! etcd's `.snap` files. etcd 3.5 and 3.6 start from a position in their log only if there is such a file for it.

use crate::Source;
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
    (format!("{term:016x}-{index:016x}.snap"), file)
}
