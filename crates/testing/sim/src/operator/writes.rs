//! The writes of the clients, as a store shows them: the key of each is its number.

use model::pb::etcdserverpb as pb;
use model::pb::mvccpb::KeyValue;
use mvcc::Read;
use std::collections::BTreeSet;

/// Numbers of writes.
pub type Writes = BTreeSet<u32>;

/// Returns the writes that a member has applied.
pub fn writes_of(view: &impl Read) -> Writes {
    let all = pb::RangeRequest {
        key: b"\0".as_slice().into(),
        range_end: b"\0".as_slice().into(),
        keys_only: true,
        ..Default::default()
    };
    let found = view.range(&all).unwrap_or_default().kvs;
    let keys = found
        .into_iter()
        .filter_map(|kv| <KeyValue as prost::Message>::decode(kv).ok());
    keys.filter_map(|kv| Some(u32::from_be_bytes(kv.key[..].try_into().ok()?)))
        .collect()
}
