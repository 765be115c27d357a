//! Requests on their way into the log, either decoded or as their clients have encoded them.

use super::Handle;
use crate::{Caller, RequestStats, Result};
use bytes::Bytes;
use model::pb::etcdserverpb as pb;
use model::{Command, DecodeError, Request, RequestKind, Response};
use state_machine::auth::Principal;
use state_machine::{txn, txn_cost};

/// A decoded request of a client, and its log entry, which contains the request as the client has encoded it.
pub struct EncodedRequest {
    pub(crate) command: Command,
    entry: Bytes,
}

/// A log entry that has passed all checks. See [`crate::PendingCalls::propose`].
pub struct Proposal {
    pub(crate) id: u64,
    pub(crate) entry: Bytes,
}

impl EncodedRequest {
    /// Returns the request.
    pub fn request(&self) -> &Request {
        &self.command.request
    }
}

impl Handle {
    /// Proposes a request and waits until it is applied here. For every [`Request`] without a method in one of the parts:
    /// puts, deletes, and all auth requests except Authenticate. Passwords must be hashed before with
    /// [`Logins::hash_password`](crate::Logins::hash_password).
    pub async fn propose(&self, request: Request, caller: &Caller) -> Result<Response> {
        if request.changes_permissions() {
            self.logins().prepare_permission_change(&request, caller).await?;
        }
        RequestStats::describe(&request, caller);
        self.node.propose(request, caller).await
    }

    /// Waits until everything committed before the call is applied, so that subsequent reads are linearizable.
    /// Concurrent callers share one ReadIndex.
    pub async fn read_barrier(&self) -> Result<()> {
        Ok(self.node.read_barrier().await?)
    }

    /// Decodes a request. Returns `None` for a transaction that needs [`Keys::txn`](crate::Keys::txn): it only reads, or it visits
    /// ranges.
    pub fn decode_request(
        &self,
        kind: RequestKind,
        encoded: &[u8],
        caller: &Caller,
    ) -> Result<Option<EncodedRequest>, DecodeError> {
        let header = pb::RequestHeader {
            id: self.node.requests.next_id(),
            username: caller.username.clone(),
            auth_revision: caller.auth_revision,
        };
        let (command, entry) = Command::from_encoded_request(header, kind, encoded)?;
        if let Request::Txn(txn) = &command.request
            && (txn::is_read_only(txn) || txn_cost::ranges(txn) > 0)
        {
            return Ok(None);
        }
        Ok(Some(EncodedRequest { command, entry }))
    }

    /// Runs the checks of [`Handle::propose`]. The request must have passed [`state_machine::validate`].
    pub fn check_request(&self, request: EncodedRequest) -> Result<Proposal> {
        let command = &request.command;
        let principal = Principal {
            user: &command.username,
            revision: command.auth_revision,
        };
        self.node.check_request(&command.request, principal)?;
        self.node.check_entry(&request.entry)?;
        Ok(Proposal {
            id: request.command.id,
            entry: request.entry,
        })
    }
}
