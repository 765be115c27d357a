//! Looks up the keys of many entries together before they are applied, so that their waits for the disk or for memory
//! overlap.

use bytes::Bytes;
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
        visit_keys(&command, |key| keys.push(key.clone()));
        if keys.len() >= KEYS_MAX {
            break;
        }
    }
    keys.dedup();
    writer.prefetch(&keys);
}

/// Brings the cached rows that `commands` will need into the processor's cache.
pub(crate) fn warm<'a>(writer: &Writer, commands: impl Iterator<Item = &'a Command>) {
    let mut keys: Vec<&[u8]> = Vec::with_capacity(commands.size_hint().1.unwrap_or(0));
    commands.for_each(|command| visit_keys(command, |key| keys.push(key)));
    keys.truncate(KEYS_MAX);
    keys.dedup();
    if keys.len() > 1 {
        writer.warm(&keys);
    }
}

fn visit_keys<'a>(command: &'a Command, mut visit: impl FnMut(&'a Bytes)) {
    match &command.request {
        Request::Put(put) => visit(&put.key),
        Request::DeleteRange(delete) => visit(&delete.key),
        // Most transactions succeed, and the other branch mostly reads the compared keys.
        Request::Txn(txn) => {
            txn.compare.iter().for_each(|compare| visit(&compare.key));
            for op in txn.success.iter().filter_map(|op| op.request.as_ref()) {
                match op {
                    Op::RequestPut(put) => visit(&put.key),
                    Op::RequestDeleteRange(delete) => visit(&delete.key),
                    Op::RequestRange(_) | Op::RequestTxn(_) => {}
                }
            }
        }
        _ => {}
    }
}
