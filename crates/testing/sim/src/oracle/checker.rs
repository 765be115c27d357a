//! Checks every applied entry and every response, at the time it happens.
//!
//! The log orders all writes, and responses contain their revision, so checking strict serializability needs no search.
//! A response must equal the model's at its revision. The revision must not precede any revision that a client had seen
//! when the call began. An acknowledged write must be in the log exactly once, a rejected one must not be in it.

use super::auth_history::AuthHistory;
use super::kv_model::Expected;
use super::leases::LeaseChecker;
use super::{Check, KvModel};
use crate::call::{Call, CallResponse, User, is_definite};
use crate::world::store::{AppliedDigest, Digest};
use crate::world::time::Nanos;
use bytes::Bytes;
use model::pb::etcdserverpb as pb;
use model::pb::etcdserverpb::request_op::Request as Op;
use model::pb::etcdserverpb::response_op::Response;
use model::{Command, Rejection, Request};
use node::Error;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// Call without a response yet.
#[derive(Clone, Debug)]
pub(crate) struct PendingCall {
    /// Request.
    pub call: Call,
    /// User on whose behalf it is made.
    pub user: User,
    /// Start of the call.
    pub began: Nanos,
    /// Indexes of the entries that its member has applied during the call. Empty until the response arrives.
    pub(crate) applied: Range<u64>,
    /// Newest revision that any client had seen at the start of the call.
    min_revision: i64,
    /// Newest state of users and roles that any client had seen at the start of the call.
    auth_state: usize,
}

/// Parts of an applied entry that must be equal on all members.
#[derive(Clone, PartialEq, Eq, Debug)]
struct Entry {
    term: u64,
    kind: u8,
    data: Bytes,
}

/// Checker of entries and responses. Each check returns the first violation that it finds.
#[derive(Debug, Default)]
pub(crate) struct Checker {
    /// Reference model of the keys.
    pub kv_model: KvModel,
    /// Checker of leases.
    pub leases: LeaseChecker,
    /// Users, roles and alarms.
    pub auth: AuthHistory,
    log: BTreeMap<u64, Entry>,
    applied: u64,
    /// Index of the state with which the model has begun.
    pub base: u64,
    /// Newest revision that any client has seen.
    newest_seen: i64,
    /// Values written by the log, and how often.
    values: BTreeMap<Bytes, u64>,
    /// Values of rejected writes.
    rejected_values: BTreeSet<Bytes>,
    /// Number of calls that succeeded.
    pub answered: u64,
    /// Number of calls that were definitely rejected.
    pub rejected: u64,
    /// Number of calls with an unknown outcome.
    pub unknown: u64,
}

/// The state after each entry, and the first member that had it.
#[derive(Default)]
pub(crate) struct Digests(BTreeMap<u64, (Digest, u64)>);

impl Digests {
    /// Compares the state of a member after an entry with that of the others.
    pub(crate) fn check_digest(&mut self, member: u64, (index, digest): AppliedDigest) -> Check {
        match self.0.get(&index) {
            Some((first, other)) if *first != digest => Err(format!(
                "m{member:x} and m{other:x} have different states after entry {index}: {digest:x?} and {first:x?}"
            )),
            Some(_) => Ok(()),
            None => {
                self.0.insert(index, (digest, member));
                Ok(())
            }
        }
    }

    /// Returns the state digest after an entry.
    pub(crate) fn digest(&self, index: u64) -> Option<Digest> {
        self.0.get(&index).map(|(digest, _)| *digest)
    }
}

impl Checker {
    /// Begins with the state after the entry `base`.
    pub(crate) fn new(base: u64, kv_model: KvModel) -> Checker {
        Checker {
            base,
            applied: base,
            kv_model,
            ..Checker::default()
        }
    }

    /// Returns the highest index applied by any member.
    pub(crate) fn applied(&self) -> u64 {
        self.applied
    }

    /// Checks an entry that a member is about to apply.
    pub(crate) fn entry(&mut self, member: u64, entry: &wal::Entry, now: Nanos) -> Check {
        let mine = Entry {
            term: entry.term,
            kind: entry.kind,
            data: entry.data.clone(),
        };
        if let Some(first) = self.log.get(&entry.index) {
            return match *first == mine {
                true => Ok(()),
                false => Err(format!(
                    "entry {} differs between members: m{member:x} applies {mine:?}, another member applied {first:?}",
                    entry.index
                )),
            };
        }
        if entry.index != self.applied + 1 {
            return Err(format!(
                "m{member:x} applies entry {}, but no member has applied {}",
                entry.index,
                self.applied + 1
            ));
        }
        self.applied = entry.index;
        self.log.insert(entry.index, mine);
        if !entry.is_normal() {
            let change = raft_engine::ConfChange::decode(entry.kind, entry.data.clone())?;
            if let Some(raise) = state_machine::membership::Raise::decode(&change.context) {
                self.kv_model.revision = raise.applied_to(model::Revision(self.kv_model.revision)).0;
            }
            return Ok(());
        }
        if entry.data.is_empty() {
            return Ok(());
        }
        let command = Command::decode(entry.data.clone()).map_err(|error| error.to_string())?;
        self.command(&command, now)
    }

    fn command(&mut self, command: &Command, now: Nanos) -> Check {
        if let Request::Alarm(alarm) = &command.request
            && alarm.alarm == pb::AlarmType::Corrupt as i32
        {
            return Err(format!("CORRUPT alarm for m{:x}", alarm.member_id));
        }
        let before = self.kv_model.revision;
        let values = values(&command.request);
        if !self
            .auth
            .apply(self.applied, command, &values, &self.kv_model, now)
        {
            return Ok(());
        }
        let outcome = self.kv_model.apply(&command.request);
        match (&command.request, &outcome) {
            (Request::LeaseGrant(grant), Ok(_)) => self.leases.created(grant.id, now),
            (Request::LeaseRevoke(revoke), Ok(_)) => self.leases.ended(revoke.id, now)?,
            _ => {}
        }
        if self.kv_model.revision == before {
            return Ok(());
        }
        for value in values {
            // A transaction writes the values of one branch only.
            let written = self.kv_model.events[&self.kv_model.revision]
                .iter()
                .any(|event| !event.delete && contains(&event.kv, &value));
            if !written {
                continue;
            }
            let times = self.values.entry(value.clone()).or_default();
            *times += 1;
            if *times > 1 {
                return Err(format!("value {value:?} was written {times} times"));
            }
            if self.rejected_values.contains(&value) {
                return Err(format!("value {value:?} was rejected, but is written now"));
            }
        }
        Ok(())
    }

    /// Records that a client has seen a revision.
    pub(crate) fn observe_revision(&mut self, revision: i64) {
        self.newest_seen = self.newest_seen.max(revision);
    }

    /// Records the start of a call.
    pub(crate) fn begin(&mut self, call: Call, user: User, now: Nanos) -> PendingCall {
        if let Call::Revoke(id) = &call {
            self.leases.revoking(id.0);
        }
        PendingCall {
            call,
            user,
            began: now,
            applied: 0..0,
            min_revision: self.newest_seen,
            auth_state: self.auth.newest_seen(),
        }
    }

    /// Records that a call has timed out.
    pub(crate) fn gave_up(&mut self) {
        self.unknown += 1;
    }

    /// Checks a response.
    pub(crate) fn end(
        &mut self,
        pending: &PendingCall,
        response: &node::Result<CallResponse>,
        now: Nanos,
    ) -> Check {
        let outcome = match response {
            Ok(done) => {
                self.answered += 1;
                self.done(pending, done, now)
            }
            Err(error) if is_definite(error) => {
                self.rejected += 1;
                self.check_rejection(pending, error)
            }
            Err(_) => {
                self.unknown += 1;
                Ok(())
            }
        };
        outcome.map_err(|violation| format!("{violation}\n  call: {pending:?}\n  response: {response:?}"))
    }

    fn done(&mut self, pending: &PendingCall, done: &CallResponse, now: Nanos) -> Check {
        match (&pending.call, done) {
            (Call::Range(request), CallResponse::Range(response)) => self.range(pending, request, response),
            (Call::Put(request), CallResponse::Put(response)) => {
                let revision = revision(&response.header);
                let response = Expected::Put(pb::PutResponse {
                    header: None,
                    ..response.clone()
                });
                self.written(pending, revision, &Request::Put(request.clone()), &response)
            }
            (Call::Delete(request), CallResponse::Delete(response)) => {
                let revision = revision(&response.header);
                let response = pb::DeleteRangeResponse {
                    header: None,
                    ..response.clone()
                };
                if response.deleted == 0 {
                    self.check_permitted(pending, &Request::DeleteRange(request.clone()), revision, false)?;
                    let txn = pb::TxnRequest {
                        success: vec![pb::RequestOp {
                            request: Some(Op::RequestDeleteRange(request.clone())),
                        }],
                        ..Default::default()
                    };
                    return match self.kv_model.read_txn(&txn, revision) {
                        Some(_) => self.at_least(pending, revision),
                        None => Err(format!(
                            "nothing was deleted, but the range had keys at revision {revision}"
                        )),
                    };
                }
                let request = Request::DeleteRange(request.clone());
                self.written(pending, revision, &request, &Expected::Delete(response))
            }
            (Call::Txn(request), CallResponse::Txn(response)) => self.txn(pending, request, response),
            (Call::Compact(request), CallResponse::Compact(revision)) => {
                if request.revision > self.kv_model.compacted {
                    return Err("compaction acknowledged, but not in the log".to_owned());
                }
                self.at_least(pending, *revision)
            }
            (Call::Grant(_), CallResponse::Grant(id, ttl)) => self.leases.granted(*id, *ttl, pending.began),
            (Call::Revoke(id), CallResponse::Revoke(revision)) => {
                if self.kv_model.leases.contains_key(&id.0) {
                    return Err("revocation acknowledged, but the lease exists".to_owned());
                }
                self.leases.end_known(id.0, now);
                self.at_least(pending, *revision)
            }
            (Call::KeepAlive(id), CallResponse::KeepAlive(0)) => {
                self.leases.not_found(id.0)?;
                self.leases.end_known(id.0, now);
                Ok(())
            }
            (Call::KeepAlive(id), CallResponse::KeepAlive(_)) => self.leases.renewed(id.0, pending.began),
            (Call::Manage(request), CallResponse::Ok) => self.auth.check_change(pending, request, Ok(())),
            _ => Ok(()),
        }
    }

    /// Checks that the user had the permissions at the revision of the response. `old` allows any earlier revision.
    fn check_permitted(&self, pending: &PendingCall, request: &Request, revision: i64, old: bool) -> Check {
        let since = if old { 0 } else { pending.auth_state };
        self.auth
            .check_permitted(&pending.user, request, revision, since, &self.kv_model)
    }

    fn range(
        &mut self,
        pending: &PendingCall,
        request: &pb::RangeRequest,
        response: &pb::RangeResponse,
    ) -> Check {
        let revision = revision(&response.header);
        if revision > self.kv_model.revision {
            return Err(format!("revision {revision} does not exist yet"));
        }
        let expected = self.kv_model.range(request, revision);
        let found = pb::RangeResponse {
            header: None,
            ..response.clone()
        };
        if found != expected {
            return Err(format!("expected response at revision {revision}: {expected:?}"));
        }
        self.check_permitted(
            pending,
            &Request::Range(request.clone()),
            revision,
            request.serializable,
        )?;
        match request.serializable {
            // A serializable read may be stale, but its revision is committed and from now on known to a client.
            true => {
                self.newest_seen = self.newest_seen.max(revision);
                Ok(())
            }
            false => self.at_least(pending, revision),
        }
    }

    fn txn(&mut self, pending: &PendingCall, request: &pb::TxnRequest, response: &pb::TxnResponse) -> Check {
        let revision = revision(&response.header);
        let found = bare(response);
        let command = Request::Txn(request.clone());
        let written = self.kv_model.written.get(&revision);
        // Two lock calls can send the same cleanup, and the second one then takes the empty branch.
        if !response.responses.is_empty() && written.is_some_and(|written| written.request == command) {
            return self.written(pending, revision, &command, &Expected::Txn(found));
        }
        self.check_permitted(pending, &command, revision, is_empty(request))?;
        match self.kv_model.read_txn(request, revision) {
            // A transaction without operations counts as serializable, as in etcd: its revision may be stale.
            Some(expected) if expected == found && response.responses.is_empty() && is_empty(request) => {
                self.newest_seen = self.newest_seen.max(revision);
                Ok(())
            }
            Some(expected) if expected == found => self.at_least(pending, revision),
            Some(expected) => Err(format!("expected response at revision {revision}: {expected:?}")),
            None => Err(format!(
                "response of a read-only transaction, but it writes at revision {revision}"
            )),
        }
    }

    fn written(
        &mut self,
        pending: &PendingCall,
        revision: i64,
        request: &Request,
        response: &Expected,
    ) -> Check {
        self.auth.check_token(&pending.user, pending.auth_state)?;
        let Some(written) = self.kv_model.written.get_mut(&revision) else {
            return Err(format!(
                "acknowledged at revision {revision}, which does not exist"
            ));
        };
        if written.request != *request {
            return Err(format!(
                "acknowledged at revision {revision}, which another request wrote: {:?}",
                written.request
            ));
        }
        if std::mem::replace(&mut written.acknowledged, true) {
            return Err(format!("revision {revision} was acknowledged twice"));
        }
        if written.response.as_ref() != Some(response) {
            return Err(format!("expected response: {:?}", written.response));
        }
        if revision <= pending.min_revision {
            return Err(format!(
                "written at revision {revision}, but a client had seen {} before the call",
                pending.min_revision
            ));
        }
        self.newest_seen = self.newest_seen.max(revision);
        Ok(())
    }

    fn at_least(&mut self, pending: &PendingCall, revision: i64) -> Check {
        if revision > self.kv_model.revision {
            return Err(format!("revision {revision} does not exist yet"));
        }
        if revision < pending.min_revision {
            return Err(format!(
                "stale read at revision {revision}: a client had seen {} before the call",
                pending.min_revision
            ));
        }
        self.newest_seen = self.newest_seen.max(revision);
        Ok(())
    }

    fn check_rejection(&mut self, pending: &PendingCall, error: &Error) -> Check {
        let rejection = match error {
            Error::Rejected(rejection) => *rejection,
            _ => return Ok(()),
        };
        if let Call::Range(request) = &pending.call {
            match rejection {
                Rejection::Compacted
                    if request.revision >= self.kv_model.compacted
                        && !self.kv_model.is_skipped(request.revision) =>
                {
                    return Err(format!(
                        "rejected as compacted, but the compacted revision is {}",
                        self.kv_model.compacted
                    ));
                }
                Rejection::FutureRevision
                    if !request.serializable && request.revision <= pending.min_revision =>
                {
                    return Err(format!(
                        "rejected as a future revision, but a client had seen {}",
                        pending.min_revision
                    ));
                }
                _ => {}
            }
        }
        // A client that has given up on a grant revokes the lease, and the revocation can reach the log first.
        if let (Call::Revoke(id), Rejection::LeaseNotFound) = (&pending.call, rejection)
            && self.kv_model.leases.contains_key(&id.0)
            && !self.leases.is_newer_than(id.0, pending.began)
        {
            return Err("revocation did not find the lease, which exists".to_owned());
        }
        let values = call_values(&pending.call);
        let (request, old) = match &pending.call {
            Call::Range(range) => (Some(Request::Range(range.clone())), range.serializable),
            Call::Put(put) => (Some(Request::Put(put.clone())), false),
            Call::Delete(delete) => (Some(Request::DeleteRange(delete.clone())), false),
            Call::Txn(txn) => (Some(Request::Txn(txn.clone())), is_old(txn)),
            Call::Manage(request) => {
                return self.auth.check_change(pending, request, Err(rejection));
            }
            _ => (None, false),
        };
        if let Some(request) = request {
            let since = if old { 0 } else { pending.auth_state };
            self.auth
                .check_rejected(pending, &request, &values, rejection, since, &self.kv_model)?;
        }
        for value in values {
            if self.values.contains_key(&value) {
                return Err(format!("value {value:?} was rejected, but is written"));
            }
            self.rejected_values.insert(value);
        }
        Ok(())
    }
}

fn revision(header: &Option<pb::ResponseHeader>) -> i64 {
    header.as_ref().map_or(0, |header| header.revision)
}

fn is_empty(txn: &pb::TxnRequest) -> bool {
    txn.success.is_empty() && txn.failure.is_empty()
}

/// Returns whether a transaction may read a stale revision: all its operations are serializable ranges.
fn is_old(txn: &pb::TxnRequest) -> bool {
    let mut ops = txn.success.iter().chain(&txn.failure);
    ops.all(|op| matches!(&op.request, Some(Op::RequestRange(range)) if range.serializable))
}

/// Returns a transaction's response without headers.
fn bare(response: &pb::TxnResponse) -> pb::TxnResponse {
    let mut response = response.clone();
    response.header = None;
    for op in &mut response.responses {
        match &mut op.response {
            Some(Response::ResponseRange(range)) => range.header = None,
            Some(Response::ResponsePut(put)) => put.header = None,
            Some(Response::ResponseDeleteRange(delete)) => delete.header = None,
            Some(Response::ResponseTxn(nested)) => *nested = bare(nested),
            None => {}
        }
    }
    response
}

fn contains(kv: &Bytes, value: &Bytes) -> bool {
    mvcc::Kv::decode(kv.clone()).is_ok_and(|kv| kv.value == *value)
}

/// Returns the values that a request may write. Clients never use a value twice.
fn values(request: &Request) -> Vec<Bytes> {
    match request {
        Request::Put(put) => vec![put.value.clone()],
        Request::Txn(txn) => txn_values(txn),
        _ => Vec::new(),
    }
}

fn call_values(call: &Call) -> Vec<Bytes> {
    match call {
        Call::Put(put) => vec![put.value.clone()],
        Call::Txn(txn) => txn_values(txn),
        _ => Vec::new(),
    }
}

fn txn_values(txn: &pb::TxnRequest) -> Vec<Bytes> {
    let ops = txn.success.iter().chain(&txn.failure);
    let of = |op: &pb::RequestOp| match &op.request {
        // The keys of locks have no value.
        Some(Op::RequestPut(put)) if !put.value.is_empty() => vec![put.value.clone()],
        Some(Op::RequestTxn(nested)) => txn_values(nested),
        _ => Vec::new(),
    };
    ops.flat_map(of).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::LeaseId;

    #[test]
    fn a_revocation_may_miss_only_a_lease_that_is_granted_during_the_call() {
        let mut checker = Checker::default();
        let grant = Command {
            id: 1,
            username: String::new(),
            auth_revision: 0,
            request: Request::LeaseGrant(pb::LeaseGrantRequest { ttl: 6, id: 7 }),
        };
        checker.command(&grant, 20).unwrap();
        for (began, is_accepted) in [(19, true), (20, false), (21, false)] {
            let call = checker.begin(Call::Revoke(LeaseId(7)), User::root(), began);
            let outcome = checker.end(&call, &Err(Rejection::LeaseNotFound.into()), 30);
            assert_eq!(outcome.is_ok(), is_accepted, "{call:?}");
        }
    }
}
