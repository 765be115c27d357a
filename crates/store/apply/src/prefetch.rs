//! Looks up the keys of many entries together before they are applied, so that their disk reads overlap.

use bytes::Bytes;
use model::pb::etcdserverpb::TxnRequest;
use model::pb::etcdserverpb::request_op::Request as Op;
use model::{Command, Request};
use mvcc::Writer;

/// Limits the memory for their rows.
const KEYS_MAX: usize = 1024;

/// Reads the rows that `entries` will need. Does nothing while the store is in memory.
pub(crate) fn prefetch<'a>(writer: &mut Writer, entries: impl Iterator<Item = &'a Bytes>) {
    if !writer.view().snapshot().waits_for_disk() {
        return;
    }
    let mut keys = Vec::new();
    for command in entries.filter_map(|data| Command::decode(data.clone()).ok()) {
        match command.request {
            Request::Put(put) => keys.push(put.key),
            Request::DeleteRange(delete) => keys.push(delete.key),
            Request::Txn(txn) => add_keys(txn, &mut keys),
            _ => {}
        }
        if keys.len() >= KEYS_MAX {
            break;
        }
    }
    keys.dedup();
    writer.prefetch(&keys);
}

/// Most transactions succeed, and the other branch mostly reads the compared keys.
fn add_keys(txn: TxnRequest, keys: &mut Vec<Bytes>) {
    keys.extend(txn.compare.into_iter().map(|compare| compare.key));
    keys.extend(txn.success.into_iter().filter_map(|op| match op.request? {
        Op::RequestPut(put) => Some(put.key),
        Op::RequestDeleteRange(delete) => Some(delete.key),
        Op::RequestRange(_) | Op::RequestTxn(_) => None,
    }));
}
