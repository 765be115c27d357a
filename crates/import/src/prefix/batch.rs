//! Sends writes in conditional transactions.

use crate::prefix::cluster::{CallError, Cluster, Error, call_error};
use crate::prefix::{Action, PrefixBug, Revisions, UndoBug};
use bytes::Bytes;
use model::pb::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use model::pb::etcdserverpb::request_op::Request;
use model::pb::etcdserverpb::{Compare, DeleteRangeRequest, PutRequest, RequestOp, TxnRequest};
use model::{ChangeTag, Rejection};
use support::seeded_bugs::seeded_bug;

/// Size from which a transaction is sent. Servers accept 1.5 MiB by default.
const BATCH_BYTES: usize = 512 << 10;
/// Upper limit for the tags, lengths and numbers that a write adds to a transaction.
const FRAMING_BYTES: usize = 56;

/// A write that is not sent yet.
pub(crate) struct Write {
    pub(crate) action: Action,
    pub(crate) key: Bytes,
    /// Revision of the version that was compared, 0 for a missing key.
    pub(crate) modified: i64,
    pub(crate) value: Bytes,
}

/// Returns the size of a write and its condition in a transaction.
pub(crate) fn write_bytes(key: &[u8], value: &[u8]) -> usize {
    2 * key.len() + value.len() + FRAMING_BYTES
}

/// Collects writes, and reports each one after the cluster has confirmed or refused it. Its transactions are one change.
pub(crate) struct Batcher<'a> {
    pub(crate) cluster: &'a mut dyn Cluster,
    pub(crate) report: &'a mut dyn FnMut(Action, &[u8]),
    /// The revisions that it has made so far.
    revisions: &'a mut Revisions,
    message: &'a str,
    writes_max: usize,
    batch: Vec<Write>,
    bytes: usize,
}

impl<'a> Batcher<'a> {
    pub(crate) fn new(
        cluster: &'a mut dyn Cluster,
        writes_max: usize,
        message: &'a str,
        revisions: &'a mut Revisions,
        report: &'a mut dyn FnMut(Action, &[u8]),
    ) -> Self {
        Batcher {
            cluster,
            report,
            revisions,
            message,
            writes_max,
            batch: Vec::new(),
            bytes: 0,
        }
    }

    pub(crate) fn add(&mut self, write: Write) -> Result<(), Error> {
        let bytes = write_bytes(&write.key, &write.value);
        if self.batch.len() >= self.writes_max || self.bytes + bytes > BATCH_BYTES {
            self.flush()?;
        }
        self.bytes += bytes;
        self.batch.push(write);
        Ok(())
    }

    pub(crate) fn flush(&mut self) -> Result<(), Error> {
        let batch = std::mem::take(&mut self.batch);
        self.bytes = 0;
        self.send(&batch)
    }

    /// Sends writes. Halves a transaction that is rejected, until the writes that cause it are alone.
    #[seeded_bug(PrefixBug::DropsBatch, self.cluster.txn(..) => match _ {
        Ok(None) => { (self.report)(Action::Conflict, &first.key); return Ok(()) }
        result => result,
    })]
    #[seeded_bug(UndoBug::TagForgetsFirst, self.revisions.iter().next() => None::<i64>)]
    fn send(&mut self, writes: &[Write]) -> Result<(), Error> {
        let Some(first) = writes.first() else {
            return Ok(());
        };
        // A rehearsal has only revision 0, so that any of its transactions could be the first.
        let begun = self.revisions.iter().next().filter(|first| *first > 0);
        let tag = ChangeTag {
            first: begun.unwrap_or(0),
            message: if begun.is_none() { self.message } else { "" },
        };
        match self.cluster.txn(transaction(writes, Some(tag))) {
            Ok(Some(revision)) => {
                self.revisions.add(revision);
                for write in writes {
                    (self.report)(write.action, &write.key);
                }
            }
            result @ (Ok(None) | Err(CallError::Rejected(_))) if writes.len() > 1 => {
                let (one, two) = writes.split_at(writes.len() / 2);
                if result == Err(CallError::Rejected(Rejection::TooManyOps)) {
                    self.writes_max = self.writes_max.min(two.len());
                }
                self.send(one)?;
                self.send(two)?;
            }
            Ok(None) => (self.report)(Action::Conflict, &first.key),
            Err(source) => return Err(call_error(&first.key, source)),
        }
        Ok(())
    }
}

#[seeded_bug(PrefixBug::Unconditional, writes.iter().map(unchanged).collect() => Vec::new())]
pub(crate) fn transaction(writes: &[Write], tag: Option<ChangeTag<'_>>) -> TxnRequest {
    let unchanged = |write: &Write| Compare {
        result: CompareResult::Equal as i32,
        target: CompareTarget::Mod as i32,
        key: write.key.clone(),
        target_union: Some(TargetUnion::ModRevision(write.modified)),
        ..Compare::default()
    };
    let operation = |write: &Write| RequestOp {
        request: Some(match write.action {
            Action::Delete => Request::RequestDeleteRange(DeleteRangeRequest {
                key: write.key.clone(),
                ..DeleteRangeRequest::default()
            }),
            _ => Request::RequestPut(PutRequest {
                key: write.key.clone(),
                value: write.value.clone(),
                ..PutRequest::default()
            }),
        }),
    };
    let mut compare: Vec<Compare> = writes.iter().map(unchanged).collect();
    if let (Some(tag), Some(first)) = (tag, writes.first()) {
        compare.push(tag.condition(first.key.clone(), first.modified != 0));
    }
    TxnRequest {
        compare,
        success: writes.iter().map(operation).collect(),
        failure: Vec::new(),
    }
}
