//! Client requests and their execution on a member: the gateway's part, without gRPC.

use model::pb::etcdserverpb as pb;
use model::{LeaseId, MemberId, Rejection, Request, Response};
use node::{Caller, Error, Handle, Result};
use state_machine::validate;

/// Request of a client.
#[derive(Clone, PartialEq, Debug)]
pub(crate) enum Call {
    /// Reads keys.
    Range(pb::RangeRequest),
    /// Writes a key.
    Put(pb::PutRequest),
    /// Deletes keys.
    Delete(pb::DeleteRangeRequest),
    /// A transaction.
    Txn(pb::TxnRequest),
    /// Compacts the history.
    Compact(pb::CompactionRequest),
    /// Grants a lease.
    Grant(pb::LeaseGrantRequest),
    /// Revokes a lease.
    Revoke(LeaseId),
    /// Renews a lease.
    KeepAlive(LeaseId),
    /// Returns the remaining TTL of a lease.
    TimeToLive(pb::LeaseTimeToLiveRequest),
    /// Adds a member. The URL must be unique to it.
    MemberAdd {
        /// Peer URL.
        url: String,
        /// As a learner.
        learner: bool,
    },
    /// Removes a member.
    MemberRemove(MemberId),
    /// Makes a learner a voter.
    MemberPromote(MemberId),
    /// Lists the members.
    MemberList,
    /// Transfers leadership.
    MoveLeader(MemberId),
    /// Takes the next step towards these voters.
    SwitchSite(Vec<u64>),
    /// Changes users, roles or alarms.
    Manage(Request),
}

/// User that makes a request. Real members take the name from a token.
#[derive(Clone, PartialEq, Debug, Default)]
pub(crate) struct User {
    /// Name; empty for an anonymous caller.
    pub name: String,
    /// Auth revision in the token. 0 stands for a simple token, which always has the member's current revision.
    pub revision: u64,
}

impl User {
    /// Returns the user with all permissions.
    pub(crate) fn root() -> User {
        User::named("root")
    }

    /// Returns a user with a simple token.
    pub(crate) fn named(name: &str) -> User {
        User {
            name: name.to_owned(),
            revision: 0,
        }
    }

    /// Returns the caller as `node` sees it now.
    pub(crate) fn caller(&self, node: &Handle) -> Caller {
        if self.name.is_empty() {
            return Caller::anonymous();
        }
        Caller {
            username: self.name.clone(),
            auth_revision: match self.revision {
                0 => node.auth().revision(),
                own => own,
            },
            memory: None,
        }
    }
}

/// Response of a member.
#[derive(Clone, PartialEq, Debug)]
pub(crate) enum CallResponse {
    /// Response to a range.
    Range(pb::RangeResponse),
    /// Response to a put.
    Put(pb::PutResponse),
    /// Response to a delete.
    Delete(pb::DeleteRangeResponse),
    /// Response to a transaction.
    Txn(pb::TxnResponse),
    /// Response to a compaction: the revision at which it was applied.
    Compact(i64),
    /// Response to a lease grant: ID and TTL.
    Grant(i64, i64),
    /// Response to a lease revocation: its revision.
    Revoke(i64),
    /// Response to a keep-alive: the TTL, or 0 if the lease does not exist.
    KeepAlive(i64),
    /// Response to a time-to-live request.
    TimeToLive(pb::LeaseTimeToLiveResponse),
    /// Response to a membership change: the member concerned, and all members.
    Members(Option<pb::Member>, Vec<pb::Member>),
    /// Response to everything else.
    Ok,
}

/// Executes a call on a member on behalf of `caller`.
pub(crate) async fn serve(node: &Handle, call: Call, caller: &Caller) -> Result<CallResponse> {
    Ok(match call {
        Call::Range(request) => {
            validate::range(&request)?;
            CallResponse::Range(node.keys().range(request, caller).await?)
        }
        Call::Put(request) => {
            validate::put(&request)?;
            match node.propose(Request::Put(request), caller).await? {
                Response::Put(response) => CallResponse::Put(response),
                other => return Err(unexpected(&other)),
            }
        }
        Call::Delete(request) => {
            validate::delete_range(&request)?;
            match node.propose(Request::DeleteRange(request), caller).await? {
                Response::DeleteRange(response) => CallResponse::Delete(response),
                other => return Err(unexpected(&other)),
            }
        }
        Call::Txn(request) => {
            validate::txn(&request, validate::TXN_OPS_MAX)?;
            CallResponse::Txn(node.keys().txn(request, caller).await?)
        }
        Call::Compact(request) => {
            let response = node.keys().compact(request, caller).await?;
            CallResponse::Compact(response.header.map_or(0, |header| header.revision))
        }
        Call::Grant(request) => {
            let response = node.leases().grant(request, caller).await?;
            CallResponse::Grant(response.id, response.ttl)
        }
        Call::Revoke(id) => {
            let response = node.leases().revoke(id, caller).await?;
            CallResponse::Revoke(response.header.map_or(0, |header| header.revision))
        }
        Call::KeepAlive(id) => CallResponse::KeepAlive(node.leases().renew_one(id, caller).await?),
        Call::TimeToLive(request) => {
            CallResponse::TimeToLive(node.leases().time_to_live(request, caller).await?)
        }
        Call::MemberAdd { url, learner } => {
            let change = node.members().add(vec![url], learner, caller).await?;
            CallResponse::Members(change.member, change.members)
        }
        Call::MemberRemove(id) => {
            let change = node.members().remove(id, caller).await?;
            CallResponse::Members(change.member, change.members)
        }
        Call::MemberPromote(id) => {
            let change = node.members().promote(id, caller, None).await?;
            CallResponse::Members(change.member, change.members)
        }
        Call::MemberList => CallResponse::Members(None, node.members().list(true, caller).await?),
        Call::MoveLeader(id) => {
            node.members().move_leader(id, caller).await?;
            CallResponse::Ok
        }
        Call::SwitchSite(voters) => {
            switch_site(node, voters, caller).await?;
            CallResponse::Ok
        }
        Call::Manage(Request::Alarm(request)) => {
            node.maintenance().alarm(request, caller).await?;
            CallResponse::Ok
        }
        Call::Manage(request) => {
            node.propose(request, caller).await?;
            CallResponse::Ok
        }
    })
}

/// Takes the next step of a switch. Returns whether none was left.
pub(crate) async fn switch_site(node: &Handle, voters: Vec<u64>, caller: &Caller) -> node::Result<bool> {
    let mut request = model::pb::quorate::sites::v1::SwitchRequest::default();
    request.voters = voters;
    match node.members().switch_site(&request, caller).await {
        Ok(response) => Ok(response.steps.is_empty()),
        Err(node::SiteError::Failed(error)) => Err(error),
        Err(refusal) => Err(Error::Fault(refusal.to_string())),
    }
}

fn unexpected(response: &Response) -> Error {
    Error::Fault(format!("response type does not match the request: {response:?}"))
}

/// Returns whether the error proves that the request was not, and will not be, applied.
pub(crate) fn is_definite(error: &Error) -> bool {
    match error {
        Error::DeadlineExceeded | Error::Fault(_) => false,
        Error::QuotaExceeded(_) => true,
        Error::Rejected(rejection) => !matches!(
            rejection,
            Rejection::Timeout
                | Rejection::TimeoutLeaderFailure
                | Rejection::TimeoutConnectionLost
                | Rejection::Stopped
                | Rejection::LeaderTransferTimeout
                | Rejection::LeaderChanged
                | Rejection::NoLeader
        ),
    }
}
