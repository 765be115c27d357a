//! Locks and elections: their keys, their transactions, and who owns or waits.
//!
//! # The queue
//!
//! A lock has no state of its own. It is a queue of ordinary keys, `NAME/LEASE` with the lease in hexadecimal, and each
//! key is attached to its lease. The order of the queue is the order of the create revisions:
//!
//! ```text
//! key        create revision
//! jobs/7b    12                owns the lock
//! jobs/1f    15                watches jobs/7b
//! jobs/a0    19                watches jobs/1f
//! ```
//!
//! Raft orders the writes, so all members agree on the queue. A client that crashes stops renewing its lease. The
//! expiry deletes its key, which has the same effect as an unlock.
//!
//! # Acquiring
//!
//! 1. [`Queue::join`] creates the key and reads the head of the queue, in one transaction. A caller that is
//!    [`Joined::is_first`] owns the lock after one round trip. A repeated call finds its key and keeps its position.
//! 2. Any other caller reads [`Queue::predecessor`] and waits until that key is deleted. A release therefore wakes one
//!    caller, however long the queue is.
//! 3. The predecessor may have given up without ever owning the lock. The caller repeats step 2 until there is none.
//! 4. The caller's own key may have expired in the meantime. It reads [`Entry::get`] and checks [`Entry::is_in`].
//!
//! The lock service must also clean up after abandoned calls, and has further rules for that in `lock/attempt.rs`.
//!
//! # Elections
//!
//! An election is the same queue with values: the first entry is the leader. [`Entry::proclaim`] and [`Entry::leave`]
//! compare the create revision, so a deposed leader cannot change the key of a later candidacy.
//!
//! # Fencing
//!
//! An owner that is paused can lose its lease without noticing. Writes that must not happen after that belong in a
//! transaction with [`Entry::exists`].
//!
//! Keys and rules are those of Go's `concurrency` package, so its clients and those of the lock service share one queue.
//! This module only builds requests and reads responses. The callers send them, and do the waiting.

mod attempt;

pub use attempt::{Attempt, AttemptBug, Step};

use bytes::Bytes;
use model::pb::etcdserverpb as pb;
use model::pb::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use model::pb::etcdserverpb::range_request::{SortOrder, SortTarget};
use model::pb::etcdserverpb::request_op::Request;
use model::pb::etcdserverpb::response_op::Response;
use model::pb::mvccpb::KeyValue;
use model::{KeyRange, LeaseId};
use prost::{DecodeError, Message};
use support::seeded_bugs::seeded_bug;

support::seeded_bugs::declare! {
    /// Bugs that the model of locks must find.
    pub enum LockBug {
        /// A repeated join takes the revision of its response for the position of its key.
        RejoinLosesPosition,
        /// The predecessor is the head of the queue, so a release wakes all waiters.
        WaitsForHead,
        /// A waiter takes a later key of the same lease for its own.
        RecreatedKeyCounts,
        /// Proclaiming and leaving do not compare the create revision.
        UnfencedWrites,
    }
}

/// The queue of one lock or election.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Queue {
    /// `name/`.
    prefix: Bytes,
}

/// A caller's key in a queue.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Entry {
    /// `name/lease`.
    pub key: Bytes,
    /// Create revision of the key. Lower revisions come first.
    pub created: i64,
}

/// Result of the transaction from [`Queue::join`].
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Joined {
    /// The caller's key.
    pub entry: Entry,
    /// Whether the caller owns the lock, or leads.
    pub is_first: bool,
    /// Value of the key, if it existed before. The transaction has not changed it.
    pub existing: Option<Bytes>,
}

/// A response that does not answer the request.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Malformed {
    /// A key-value pair cannot be decoded.
    #[error(transparent)]
    KeyValue(#[from] DecodeError),
    /// A transaction did not return one of its reads.
    #[error("the transaction response lacks a range response")]
    MissingRange,
}

impl Queue {
    /// Returns the queue of the lock or election `name`.
    pub fn new(name: &[u8]) -> Queue {
        Queue {
            prefix: [name, b"/"].concat().into(),
        }
    }

    /// Returns the name of the queue in which `key` is the entry of `lease`; `None` if it is another kind of key.
    pub fn name_of(key: &[u8], lease: LeaseId) -> Option<&[u8]> {
        key.strip_suffix(format!("/{lease}").as_bytes())
    }

    /// Returns the range of all keys of the queue.
    pub fn keys(&self) -> KeyRange {
        KeyRange::prefix(self.prefix.clone())
    }

    /// Returns the key of a lease.
    pub fn key(&self, lease: LeaseId) -> Bytes {
        [&self.prefix[..], lease.to_string().as_bytes()].concat().into()
    }

    /// Returns the transaction that appends a key for the lease, unless it has one. See [`Queue::joined`].
    pub fn join(&self, lease: LeaseId, value: Bytes) -> pb::TxnRequest {
        let absent = Entry {
            key: self.key(lease),
            created: 0,
        };
        let first = op(Request::RequestRange(self.first()));
        pb::TxnRequest {
            compare: vec![absent.exists()],
            success: vec![absent.put(lease, value), first.clone()],
            failure: vec![op(Request::RequestRange(absent.get())), first],
        }
    }

    /// Reads the response to [`Queue::join`].
    #[seeded_bug(LockBug::RejoinLosesPosition, &existing => &None::<KeyValue>)]
    pub fn joined(&self, lease: LeaseId, response: &pb::TxnResponse) -> Result<Joined, Malformed> {
        let read = |number: usize| found_at(response, number);
        let existing = if response.succeeded { None } else { read(0)? };
        let created = match &existing {
            Some(kv) => kv.create_revision,
            None => response.header.map_or(0, |header| header.revision),
        };
        Ok(Joined {
            entry: Entry {
                key: self.key(lease),
                created,
            },
            is_first: read(1)?.is_none_or(|first| first.create_revision == created),
            existing: existing.map(|kv| kv.value),
        })
    }

    /// Returns the read of the owner's or leader's key.
    pub fn first(&self) -> pb::RangeRequest {
        pb::RangeRequest {
            key: self.prefix.clone(),
            range_end: self.keys().range_end(),
            limit: 1,
            sort_order: SortOrder::Ascend.into(),
            sort_target: SortTarget::Create.into(),
            ..Default::default()
        }
    }

    /// Returns the read of the key directly before an entry; `None` if no key can be older.
    #[seeded_bug(LockBug::WaitsForHead, SortOrder::Descend => SortOrder::Ascend)]
    pub fn predecessor(&self, entry: &Entry) -> Option<pb::RangeRequest> {
        // A bound of 0 would mean no bound.
        (entry.created > 1).then(|| pb::RangeRequest {
            sort_order: SortOrder::Descend.into(),
            max_create_revision: entry.created - 1,
            ..self.first()
        })
    }
}

impl Entry {
    /// Returns the read of the entry's key.
    pub fn get(&self) -> pb::RangeRequest {
        pb::RangeRequest {
            key: self.key.clone(),
            ..Default::default()
        }
    }

    /// Returns whether the response to [`Entry::get`] has this entry. A key that was deleted and created again is
    /// another entry, at the end of the queue.
    #[seeded_bug(LockBug::RecreatedKeyCounts, kv.create_revision == self.created => true)]
    pub fn is_in(&self, response: &pb::RangeResponse) -> Result<bool, Malformed> {
        Ok(found(response)?.is_some_and(|kv| kv.create_revision == self.created))
    }

    /// Returns a comparison that holds while the entry is in the queue.
    pub fn exists(&self) -> pb::Compare {
        pb::Compare {
            result: CompareResult::Equal.into(),
            target: CompareTarget::Create.into(),
            key: self.key.clone(),
            target_union: Some(TargetUnion::CreateRevision(self.created)),
            ..Default::default()
        }
    }

    /// Returns the transaction that changes the entry's value. It does not succeed if the entry has left the queue.
    pub fn proclaim(&self, lease: LeaseId, value: Bytes) -> pb::TxnRequest {
        self.if_exists(self.put(lease, value))
    }

    /// Returns the transaction that removes the entry. It has no effect if the entry has left the queue.
    pub fn leave(&self) -> pb::TxnRequest {
        self.if_exists(op(Request::RequestDeleteRange(pb::DeleteRangeRequest {
            key: self.key.clone(),
            ..Default::default()
        })))
    }

    fn put(&self, lease: LeaseId, value: Bytes) -> pb::RequestOp {
        op(Request::RequestPut(pb::PutRequest {
            key: self.key.clone(),
            value,
            lease: lease.0,
            ..Default::default()
        }))
    }

    #[seeded_bug(LockBug::UnfencedWrites, vec![self.exists()] => Vec::new())]
    fn if_exists(&self, write: pb::RequestOp) -> pb::TxnRequest {
        pb::TxnRequest {
            compare: vec![self.exists()],
            success: vec![write],
            failure: Vec::new(),
        }
    }
}

/// Returns the key that [`Queue::first`], [`Queue::predecessor`] or [`Entry::get`] has found.
pub fn found(response: &pb::RangeResponse) -> Result<Option<KeyValue>, Malformed> {
    let kv = response.kvs.first().cloned();
    Ok(kv.map(KeyValue::decode).transpose()?)
}

fn found_at(response: &pb::TxnResponse, position: usize) -> Result<Option<KeyValue>, Malformed> {
    match response.responses.get(position).map(|op| &op.response) {
        Some(Some(Response::ResponseRange(range))) => found(range),
        _ => Err(Malformed::MissingRange),
    }
}

fn op(request: Request) -> pb::RequestOp {
    pb::RequestOp {
        request: Some(request),
    }
}
