//! Bounds the memory of a batch. An entry of a few bytes can change gigabytes.

use super::StateMachine;
use crate::Error;
use model::pb::etcdserverpb as pb;
use model::pb::etcdserverpb::request_op::Request as Op;
use model::{KeyRange, LeaseId, Request};
use mvcc::{LargeRevision, Writer};

/// Some 10,000 small keys. The result of an entry does not depend on it.
const REVISION_BYTES_MAX: usize = 8 << 20;
/// Memory for the deletion of a leased key, apart from the copies of the key.
const LEASED_KEY_BYTES: usize = 700;

impl StateMachine {
    /// Turns on [`mvcc::Store::limit_revision_bytes`]. From then on, commit whenever [`StateMachine::is_full`].
    pub fn with_bounded_memory(self) -> StateMachine {
        self.store.limit_revision_bytes(REVISION_BYTES_MAX);
        self
    }

    /// Returns whether the batch must be committed before the next entry.
    pub fn is_full(&self) -> bool {
        self.writer.is_full() || self.auth_bytes > self.writer.revision_bytes_max()
    }

    /// Returns the revision whose changes the last commit has left out.
    pub fn take_large_revision(&mut self) -> Option<LargeRevision> {
        self.writer.take_large_revision()
    }

    /// Adds to `bytes` the memory for those rows of a request that its own size does not account for. Returns whether
    /// the sum is within the limit of one revision.
    pub fn add_amplification(&mut self, request: &Request, bytes: &mut usize) -> Result<bool, Error> {
        let max = self.writer.revision_bytes_max();
        let mut sum = Amplification {
            writer: &mut self.writer,
            bytes,
            max,
        };
        match request {
            Request::Put(put) => sum.put(put)?,
            Request::DeleteRange(delete) => sum.delete(delete)?,
            Request::Txn(txn) => sum.txn(txn)?,
            Request::LeaseRevoke(revoke) => {
                self.state.lessor.lock().all_keys(LeaseId(revoke.id), |key| {
                    *bytes += LEASED_KEY_BYTES + 4 * key.len();
                    *bytes <= max
                });
            }
            _ => {}
        }
        Ok(*bytes <= max)
    }
}

struct Amplification<'a> {
    writer: &'a mut Writer,
    bytes: &'a mut usize,
    max: usize,
}

impl Amplification<'_> {
    fn put(&mut self, put: &pb::PutRequest) -> Result<(), Error> {
        match put.ignore_value {
            true => self.add(&KeyRange::Single(put.key.clone()), true),
            false => Ok(()),
        }
    }

    fn delete(&mut self, delete: &pb::DeleteRangeRequest) -> Result<(), Error> {
        match delete.range_end.is_empty() {
            true => Ok(()),
            false => self.add(
                &KeyRange::new(delete.key.clone(), delete.range_end.clone()),
                false,
            ),
        }
    }

    fn txn(&mut self, txn: &pb::TxnRequest) -> Result<(), Error> {
        txn.success
            .iter()
            .chain(&txn.failure)
            .try_for_each(|op| match &op.request {
                Some(Op::RequestPut(put)) => self.put(put),
                Some(Op::RequestDeleteRange(delete)) => self.delete(delete),
                Some(Op::RequestTxn(nested)) => self.txn(nested),
                Some(Op::RequestRange(_)) | None => Ok(()),
            })
    }

    fn add(&mut self, range: &KeyRange, with_values: bool) -> Result<(), Error> {
        if *self.bytes <= self.max && !range.is_empty() {
            *self.bytes += self
                .writer
                .bytes_to_change(range, with_values, self.max)
                .map_err(Error::Keys)?;
        }
        Ok(())
    }
}
