//! Asks a member whether it would accept a transaction, with a request that no server can take for a write.
//!
//! The question is a transaction without operations. It has one condition for each write, which compares the key's
//! revision with a string that describes the write. Members recognize that, run all their checks, and answer `true`. To
//! etcd and to Quorate up to 0.5 it is a read whose conditions are false, and [`crate::prefix::probes`] has to take over. Unlike a
//! method of its own, this also passes through any proxy, which adds its namespace to the keys.
//!
//! A real transaction whose condition is false would also predict errors exactly, but it would fill the log and could raise
//! NOSPACE.

use crate::prefix::batch::{Write, transaction};
use crate::prefix::cluster::{CallError, Cluster};
use crate::prefix::{Action, PlanBug};
use bytes::{Buf, Bytes};
use model::pb::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use model::pb::etcdserverpb::request_op::Request;
use model::pb::etcdserverpb::{Compare, RangeRequest, RangeResponse, TxnRequest};
use prost::Message;
use support::seeded_bugs::seeded_bug;

/// The beginnings of the strings. The revision that the write expects and the value follow.
const PUT: &[u8] = b"quorate.rehearsal.put:";
const DELETE: &[u8] = b"quorate.rehearsal.delete:";

/// Returns the transaction that a request asks about, if it is such a question.
pub fn rehearsed(request: &TxnRequest) -> Option<TxnRequest> {
    if request.compare.is_empty() || !request.success.is_empty() || !request.failure.is_empty() {
        return None;
    }
    let writes: Option<Vec<Write>> = request.compare.iter().map(described_write).collect();
    Some(transaction(&writes?, None))
}

fn described_write(compare: &Compare) -> Option<Write> {
    let Some(TargetUnion::Value(text)) = &compare.target_union else {
        return None;
    };
    let (start, action) = [(PUT, Action::Overwrite), (DELETE, Action::Delete)]
        .into_iter()
        .find(|(start, _)| text.starts_with(start))?;
    let mut value = text.slice(start.len()..);
    (*compare == false_condition(&compare.key, text.clone())).then_some(Write {
        action,
        key: compare.key.clone(),
        modified: value.try_get_i64().ok()?,
        value,
    })
}

/// Returns a condition that carries any bytes and never holds: servers take an operand of the wrong type for 0.
pub(crate) fn false_condition(key: &Bytes, operand: Bytes) -> Compare {
    Compare {
        result: CompareResult::Less as i32,
        target: CompareTarget::Mod as i32,
        key: key.clone(),
        target_union: Some(TargetUnion::Value(operand)),
        ..Compare::default()
    }
}

fn question(request: &TxnRequest) -> TxnRequest {
    // A tag has no place in the question, so a value grows by its size.
    let mut padding = match request.compare.get(request.success.len()) {
        Some(tag) => vec![0; 1 + prost::length_delimiter_len(tag.encoded_len()) + tag.encoded_len()],
        None => Vec::new(),
    };
    let describe = |(unchanged, write): (&Compare, &Request)| {
        let modified = match unchanged.target_union {
            Some(TargetUnion::ModRevision(revision)) => revision.to_be_bytes(),
            _ => [0; 8],
        };
        let text = match write {
            Request::RequestPut(put) => [PUT, &modified, &put.value, &std::mem::take(&mut padding)].concat(),
            _ => [DELETE, &modified].concat(),
        };
        false_condition(&unchanged.key, text.into())
    };
    let writes = request.success.iter().flat_map(|write| &write.request);
    TxnRequest {
        compare: request.compare.iter().zip(writes).map(describe).collect(),
        ..TxnRequest::default()
    }
}

/// A cluster in which the transactions of a plan succeed without an effect, unless a member would refuse them.
pub(crate) struct Rehearsal<'a> {
    cluster: &'a mut dyn Cluster,
    /// Whether the server has understood all questions. If not, it has checked only their number of writes.
    pub(crate) is_understood: bool,
}

impl Rehearsal<'_> {
    pub(crate) fn new(cluster: &mut dyn Cluster) -> Rehearsal<'_> {
        Rehearsal {
            cluster,
            is_understood: true,
        }
    }
}

impl Cluster for Rehearsal<'_> {
    fn range(&mut self, request: RangeRequest) -> Result<RangeResponse, CallError> {
        self.cluster.range(request)
    }

    #[seeded_bug(PlanBug::RehearsalWrites, question(&request) => request)]
    fn txn(&mut self, request: TxnRequest) -> Result<Option<i64>, CallError> {
        if self.is_understood {
            self.is_understood = self.cluster.txn(question(&request))?.is_some();
        }
        Ok(Some(0))
    }

    fn has_lease(&mut self, id: i64) -> Result<bool, CallError> {
        self.cluster.has_lease(id)
    }
}
