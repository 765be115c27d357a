//! Compares both sides page by page, and writes the differences in conditional transactions.

use crate::{Action, Policy, PrefixBug};
use bytes::Bytes;
use model::pb::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use model::pb::etcdserverpb::request_op::Request;
use model::pb::etcdserverpb::{
    Compare, DeleteRangeRequest, PutRequest, RangeRequest, RangeResponse, RequestOp, TxnRequest,
};
use model::{KeyRange, Rejection};
use mvcc::{Kv, Read};
use seeded_bugs::seeded_bug;
use std::collections::HashMap;
use std::ops::ControlFlow;
use thiserror::Error;

/// Keys of the cluster that are read at once.
const PAGE_KEYS: i64 = 256;
/// Writes in one transaction. Servers accept 128 by default.
const BATCH_WRITES: usize = 64;
/// Size from which a transaction is sent. Servers accept 1.5 MiB by default.
const BATCH_BYTES: usize = 512 << 10;

/// A running cluster.
pub trait Cluster {
    /// Reads keys.
    fn range(&mut self, request: RangeRequest) -> Result<RangeResponse, CallError>;
    /// Executes a transaction. Returns whether its conditions held.
    fn txn(&mut self, request: TxnRequest) -> Result<bool, CallError>;
    /// Returns whether a lease exists.
    fn has_lease(&mut self, id: i64) -> Result<bool, CallError>;
}

/// A failed call.
#[derive(Clone, PartialEq, Debug, Error)]
pub enum CallError {
    /// The cluster has not executed the request.
    #[error("{}", .0.message())]
    Rejected(Rejection),
    /// The cluster may have executed the request.
    #[error("{0}")]
    Failed(String),
}

/// The cause of an incomplete run.
#[derive(Debug, Error)]
pub enum Error {
    /// A call to the cluster failed.
    #[error("at key \"{}\": {source}", key.escape_ascii())]
    Call {
        /// First key of the request.
        key: Bytes,
        /// The cause.
        source: CallError,
    },
    /// Keys cannot be read.
    #[error("{0}")]
    Keys(#[from] mvcc::Error),
}

/// Makes the keys in `range` of the cluster like those in `saved`, as far as `policy` allows. Calls `report` once for
/// each key, and for a written key only after the cluster has confirmed the write.
#[seeded_bug(PrefixBug::SkipsKeyAfterPage, start = next => start = successor(&next))]
pub fn run(
    saved: &dyn Read,
    range: &KeyRange,
    cluster: &mut dyn Cluster,
    policy: Policy,
    report: &mut dyn FnMut(Action, &[u8]),
) -> Result<(), Error> {
    let mut copier = Copier {
        cluster,
        policy,
        report,
        leases: HashMap::new(),
        page_keys: PAGE_KEYS,
        batch: Vec::new(),
    };
    let (mut start, end) = (range.start().clone(), range.range_end());
    loop {
        let (live, has_more) = copier.read_page(&start, &end)?;
        let next = live.last().filter(|_| has_more).map(|last| successor(&last.key));
        let page = KeyRange::new(start, next.clone().unwrap_or_else(|| end.clone()));
        copier.compare_page(saved, &page, live)?;
        let Some(next) = next else { return copier.flush() };
        start = next;
    }
}

/// Returns the smallest key after this one.
fn successor(key: &[u8]) -> Bytes {
    [key, &[0]].concat().into()
}

/// A write that is not sent yet.
struct Write {
    action: Action,
    key: Bytes,
    /// Revision of the version that was compared, 0 for a missing key.
    modified: i64,
    value: Bytes,
    lease: i64,
}

struct Copier<'a> {
    cluster: &'a mut dyn Cluster,
    policy: Policy,
    report: &'a mut dyn FnMut(Action, &[u8]),
    /// Whether each lease existed when it was first needed.
    leases: HashMap<i64, bool>,
    page_keys: i64,
    batch: Vec<Write>,
}

impl Copier<'_> {
    /// Reads the newest versions. A fixed revision could be compacted during a long run.
    fn read_page(&mut self, start: &Bytes, end: &Bytes) -> Result<(Vec<Kv>, bool), Error> {
        loop {
            let request = RangeRequest {
                key: start.clone(),
                range_end: end.clone(),
                limit: self.page_keys,
                ..RangeRequest::default()
            };
            match self.cluster.range(request) {
                Err(CallError::Rejected(Rejection::ResponseTooLarge)) if self.page_keys > 1 => {
                    self.page_keys /= 2
                }
                Err(source) => return Err(call_error(start, source)),
                Ok(page) => {
                    let keys = page.kvs.into_iter().map(Kv::decode);
                    return Ok((keys.collect::<Result<_, _>>()?, page.more));
                }
            }
        }
    }

    fn compare_page(&mut self, saved: &dyn Read, page: &KeyRange, live: Vec<Kv>) -> Result<(), Error> {
        let mut live = live.into_iter().peekable();
        let mut compare = |saved: Kv| {
            while let Some(extra) = live.next_if(|live| live.key < saved.key) {
                self.extra(extra)?;
            }
            let live = live.next_if(|live| live.key == saved.key);
            self.saved(saved, live)
        };
        let mut result = Ok(());
        saved.scan(page, &mut |saved| {
            result = compare(saved);
            match result {
                Ok(()) => ControlFlow::Continue(()),
                Err(_) => ControlFlow::Break(()),
            }
        })?;
        result?;
        live.try_for_each(|extra| self.extra(extra))
    }

    /// Handles a key that only the cluster has.
    fn extra(&mut self, live: Kv) -> Result<(), Error> {
        self.add(Write {
            action: match self.policy.delete_extra {
                true => Action::Delete,
                false => Action::KeepExtra,
            },
            key: live.key,
            modified: live.modified,
            value: Bytes::new(),
            lease: 0,
        })
    }

    /// Handles a key of the backup.
    fn saved(&mut self, saved: Kv, live: Option<Kv>) -> Result<(), Error> {
        if saved.lease != 0 && !self.leases.contains_key(&saved.lease) {
            let exists = self.cluster.has_lease(saved.lease);
            let exists = exists.map_err(|source| call_error(&saved.key, source))?;
            self.leases.insert(saved.lease, exists);
        }
        let has_lease = self.leases.get(&saved.lease) == Some(&true);
        let (action, lease) = self.policy.decide(&saved, live.as_ref(), has_lease);
        self.add(Write {
            action,
            key: saved.key,
            modified: live.map_or(0, |live| live.modified),
            value: saved.value,
            lease,
        })
    }

    #[seeded_bug(PrefixBug::PreviewWrites, self.policy.apply => true)]
    fn add(&mut self, write: Write) -> Result<(), Error> {
        let is_write = matches!(write.action, Action::Create | Action::Overwrite | Action::Delete);
        if !is_write || !self.policy.apply {
            (self.report)(write.action, &write.key);
            return Ok(());
        }
        let writes = self.batch.iter().chain([&write]);
        let bytes: usize = writes.map(|write| 2 * write.key.len() + write.value.len()).sum();
        if self.batch.len() == BATCH_WRITES || bytes > BATCH_BYTES {
            self.flush()?;
        }
        self.batch.push(write);
        Ok(())
    }

    fn flush(&mut self) -> Result<(), Error> {
        let batch = std::mem::take(&mut self.batch);
        self.send(&batch)
    }

    /// Sends writes. Halves a transaction that is rejected, until the writes that cause it are alone.
    #[seeded_bug(PrefixBug::DropsBatch, self.cluster.txn(..) => match _ {
        Ok(false) => { (self.report)(Action::Conflict, &first.key); return Ok(()) }
        result => result,
    })]
    fn send(&mut self, writes: &[Write]) -> Result<(), Error> {
        let Some(first) = writes.first() else {
            return Ok(());
        };
        match self.cluster.txn(transaction(writes)) {
            Ok(true) => {
                for write in writes {
                    (self.report)(write.action, &write.key);
                }
            }
            Ok(false) | Err(CallError::Rejected(_)) if writes.len() > 1 => {
                let (one, two) = writes.split_at(writes.len() / 2);
                self.send(one)?;
                self.send(two)?;
            }
            Ok(false) | Err(CallError::Rejected(Rejection::LeaseNotFound)) => {
                (self.report)(Action::Conflict, &first.key);
            }
            Err(source) => return Err(call_error(&first.key, source)),
        }
        Ok(())
    }
}

#[seeded_bug(PrefixBug::Unconditional, writes.iter().map(unchanged).collect() => Vec::new())]
fn transaction(writes: &[Write]) -> TxnRequest {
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
                lease: write.lease,
                ..PutRequest::default()
            }),
        }),
    };
    TxnRequest {
        compare: writes.iter().map(unchanged).collect(),
        success: writes.iter().map(operation).collect(),
        failure: Vec::new(),
    }
}

fn call_error(key: &Bytes, source: CallError) -> Error {
    Error::Call {
        key: key.clone(),
        source,
    }
}
