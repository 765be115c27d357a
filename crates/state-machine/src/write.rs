//! Execution of one write request: keys in mvcc, and their attachments to leases.

use crate::error::ApplyError;
use crate::txn::header;
use bytes::Bytes;
use lease::{Lessor, rows};
use model::pb::etcdserverpb as pb;
use model::{KeyRange, LeaseId, Rejection, Revision};
use mvcc::{Read, ReadMemory, Tx};
use parking_lot::Mutex;
use storage::{Batch, ColumnFamily};

/// The client that waits for a response on this member.
#[derive(Clone, Copy)]
pub enum Client<'a> {
    /// No client waits: work that only the response needs is skipped, and the response is incomplete.
    None,
    /// Values in the response are charged to this memory.
    Waits(Option<&'a dyn ReadMemory>),
}

/// Executes a write request. All its changes get one revision.
pub(crate) struct WriteRequest<'a> {
    pub(crate) tx: Tx<'a>,
    lessor: &'a Mutex<Lessor>,
    stats: ApplyStats,
    /// There was no memory for the whole response. The changes are the same as on every other member.
    pub(crate) response_dropped: bool,
}

/// Number of executed operations (not keys), for metrics.
#[derive(Clone, Copy, Default, Debug, PartialEq, Eq)]
pub struct ApplyStats {
    /// Puts.
    pub puts: u64,
    /// Bytes of keys and values put.
    pub put_bytes: u64,
    /// Deletes, regardless of the number of keys.
    pub deletes: u64,
    /// Ranges within write requests.
    pub ranges: u64,
    /// Requests of two or more operations.
    pub txns: u64,
    /// Leases granted.
    pub leases_granted: u64,
    /// Leases revoked.
    pub leases_revoked: u64,
}

impl ApplyStats {
    pub(crate) fn add(&mut self, other: ApplyStats) {
        self.puts += other.puts;
        self.put_bytes += other.put_bytes;
        self.deletes += other.deletes;
        self.ranges += other.ranges;
        self.txns += other.txns;
        self.leases_granted += other.leases_granted;
        self.leases_revoked += other.leases_revoked;
    }
}

impl<'a> WriteRequest<'a> {
    pub(crate) fn new(tx: Tx<'a>, lessor: &'a Mutex<Lessor>) -> WriteRequest<'a> {
        WriteRequest {
            tx,
            lessor,
            stats: ApplyStats::default(),
            response_dropped: false,
        }
    }

    /// Finishes the request. Returns its statistics.
    pub(crate) fn finish(mut self) -> ApplyStats {
        self.tx.finish();
        if self.stats.puts + self.stats.deletes + self.stats.ranges > 1 {
            self.stats.txns += 1;
        }
        self.stats
    }

    /// Returns the current revision, which is that of this request once it has changed something.
    pub(crate) fn revision(&self) -> Revision {
        self.tx.revision()
    }

    /// Rejects a put with an unknown lease, or one that keeps the value or lease of a missing key.
    pub(crate) fn check_put(&self, request: &pb::PutRequest) -> Result<(), ApplyError> {
        if request.lease != 0 && !self.lessor.lock().contains(LeaseId(request.lease)) {
            return Err(Rejection::LeaseNotFound.into());
        }
        let keeps = request.ignore_value || request.ignore_lease;
        if keeps && self.tx.get(&request.key)?.is_none() {
            return Err(Rejection::KeyNotFound.into());
        }
        Ok(())
    }

    /// Reads a range within a write request.
    pub(crate) fn range(
        &mut self,
        request: &pb::RangeRequest,
        client: Client<'_>,
    ) -> Result<pb::RangeResponse, ApplyError> {
        let Client::Waits(memory) = client else {
            return Ok(pb::RangeResponse::default());
        };
        self.stats.ranges += 1;
        if self.response_dropped {
            return Ok(pb::RangeResponse::default());
        }
        match self.tx.range_charged(request, memory) {
            Err(mvcc::Error::Rejected(Rejection::TooManyRequests | Rejection::ResponseTooLarge)) => {
                self.response_dropped = true;
                Ok(pb::RangeResponse::default())
            }
            result => Ok(result?),
        }
    }

    /// Executes a put that passed [`WriteRequest::check_put`]. A kept value or lease is taken from the current version
    /// of the key. If the same transaction has deleted the key, value and lease are empty. [`crate::validate::txn`]
    /// rejects that case, in which an etcd panics.
    pub(crate) fn put(
        &mut self,
        request: &pb::PutRequest,
        client: Client<'_>,
    ) -> Result<pb::PutResponse, ApplyError> {
        let (mut value, mut lease) = (request.value.clone(), request.lease);
        if request.ignore_value || request.ignore_lease {
            let kept = self.tx.get(&request.key)?;
            if request.ignore_value {
                value = kept.as_ref().map_or_else(Bytes::new, |kept| kept.value.clone());
            }
            if request.ignore_lease {
                lease = kept.as_ref().map_or(0, |kept| kept.lease);
            }
        }
        if request.ignore_value || request.ignore_lease || request.prev_kv {
            self.stats.ranges += 1;
        }
        self.stats.puts += 1;
        self.stats.put_bytes += (request.key.len() + value.len()) as u64;
        let previous = self.tx.put(request.key.clone(), value, lease)?;
        let old_lease = previous.as_ref().map_or(0, |previous| previous.lease);
        if old_lease != lease {
            change_lease(self.lessor, self.tx.batch(), &request.key, old_lease, lease);
        }
        Ok(pb::PutResponse {
            header: header(self.revision()),
            prev_kv: match previous {
                Some(previous)
                    if request.prev_kv
                        && client.charge(previous.encoded.len(), &mut self.response_dropped) =>
                {
                    previous.encoded
                }
                _ => Bytes::new(),
            },
        })
    }

    /// Deletes a range and detaches the keys from their leases.
    pub(crate) fn delete_range(
        &mut self,
        request: &pb::DeleteRangeRequest,
        client: Client<'_>,
    ) -> Result<pb::DeleteRangeResponse, ApplyError> {
        self.stats.deletes += 1;
        self.stats.ranges += u64::from(request.prev_kv);
        let keys = KeyRange::new(request.key.clone(), request.range_end.clone());
        let (mut deleted, mut prev_kvs) = (0, Vec::new());
        let wants_values = request.prev_kv && matches!(client, Client::Waits(_));
        self.tx.delete_each(&keys, wants_values, &mut |kv, batch| {
            deleted += 1;
            if kv.lease != 0 {
                change_lease(self.lessor, batch, &kv.key, kv.lease, 0);
            }
            let is_kept = wants_values
                && client.charge(kv.encoded.len() + size_of::<Bytes>(), &mut self.response_dropped);
            match is_kept {
                true => prev_kvs.push(kv.encoded),
                false => prev_kvs = Vec::new(),
            }
            is_kept
        })?;
        Ok(pb::DeleteRangeResponse {
            header: header(self.revision()),
            deleted,
            prev_kvs,
        })
    }

    /// Deletes the keys of a lease that the lessor has revoked, in the given order, and the rows of the lease.
    pub(crate) fn delete_revoked(&mut self, lease: LeaseId, keys: Vec<Bytes>) -> Result<(), ApplyError> {
        for key in keys {
            let row = rows::attachment_key(lease, &key);
            self.tx.batch().delete(ColumnFamily::LeaseKeys, row);
            self.stats.deletes += 1;
            self.tx
                .delete_each(&KeyRange::Single(key), false, &mut |_, _| false)?;
        }
        self.tx
            .batch()
            .delete(ColumnFamily::Lease, rows::lease_key(lease));
        self.stats.leases_revoked += 1;
        Ok(())
    }
}

impl Client<'_> {
    /// Charges previous values to the client. Returns whether the response may contain them.
    fn charge(self, bytes: usize, response_dropped: &mut bool) -> bool {
        let Client::Waits(memory) = self else {
            return false;
        };
        if let Some(memory) = memory {
            *response_dropped = *response_dropped || memory.grow(bytes).is_err();
        }
        !*response_dropped
    }
}

fn change_lease(lessor: &Mutex<Lessor>, batch: &mut Batch, key: &[u8], from: i64, to: i64) {
    let mut lessor = lessor.lock();
    if from != 0 {
        lessor.detach(LeaseId(from), key);
        batch.delete(ColumnFamily::LeaseKeys, rows::attachment_key(LeaseId(from), key));
    }
    // Cannot fail: the lease was checked or taken from an existing key, and a lease is never removed before its keys.
    if to != 0 && lessor.attach(LeaseId(to), key).is_ok() {
        batch.put(
            ColumnFamily::LeaseKeys,
            rows::attachment_key(LeaseId(to), key),
            Bytes::new(),
        );
    }
}
