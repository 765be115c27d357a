//! The operator's own writes, which show the history of a store: the key of each is its number, and is never deleted.

use model::pb::etcdserverpb as pb;
use model::pb::mvccpb::KeyValue;
use mvcc::Read;
use std::collections::BTreeSet;

/// Numbers of writes.
pub(crate) type Writes = BTreeSet<u32>;

/// Returns the request that reads all of them.
pub(crate) fn range() -> pb::RangeRequest {
    pb::RangeRequest {
        key: "\0".into(),
        range_end: "\x01".into(),
        keys_only: true,
        ..Default::default()
    }
}

pub(crate) fn number(key: &[u8]) -> Option<u32> {
    key.try_into()
        .ok()
        .filter(|_| key[0] == 0)
        .map(u32::from_be_bytes)
}

pub(crate) fn writes_in(response: pb::RangeResponse) -> Writes {
    let found = response.kvs.into_iter().map(<KeyValue as prost::Message>::decode);
    found.filter_map(|kv| number(&kv.ok()?.key)).collect()
}

/// Returns the writes that a member has applied.
pub(crate) fn writes_of(view: &impl Read) -> Writes {
    writes_in(view.range(&range()).unwrap_or_default())
}
