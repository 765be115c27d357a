//! Proposals and read barriers, and the errors of those that time out.

use super::completion::CompletionQueue;
use super::waiter::{ReadIndexResult, Waiter};
use crate::error::to_rejection;
use crate::state::core::Core;
use crate::{Caller, Error, Patience, Quota, RequestStats, Result, SiteBug};
use bytes::Bytes;
use model::pb::etcdserverpb as pb;
use model::{Command, MemberId, Rejection, Request, Response};
use raft_engine::ReadError;
use state_machine::auth::Principal;
use state_machine::quota;
use std::time::Duration;
use support::seeded_bugs::{SeededBug, seeded_bug};
use tokio::sync::oneshot;

/// Read barriers that take longer count as slow.
const SLOW_READ: Duration = Duration::from_millis(500);

impl Core {
    /// Proposes a request of a client and waits for its result.
    pub(crate) async fn propose(&self, request: Request, caller: &Caller) -> Result<Response> {
        self.check_request(&request, caller.principal())?;
        self.propose_as(request, caller).await
    }

    /// Runs the checks that precede the proposal of a client's request.
    pub(crate) fn check_request(&self, request: &Request, mut principal: Principal<'_>) -> Result<()> {
        // Without a login, a learner could serve nothing while authentication is enabled.
        if !matches!(request, Request::Authenticate(_)) {
            self.require_voter_or_replica()?;
        }
        // A write with an old revision may be repeated without further checks, so it must pass them like any other.
        if principal.revision != 0 {
            principal = self.state.auth().refresh(principal);
        }
        let compacts = self.note_compactor(request, principal);
        self.check_quota(request, principal)?;
        self.check_keys(request)?;
        self.check_for_old_etcd(request, principal)?;
        self.check_apply_lag()?;
        let quotas = &self.options.space.quotas;
        // Only a compaction frees the history of a quota.
        match quotas.is_empty() || compacts {
            true => Ok(()),
            false => self.check_quotas(quotas, request, principal),
        }
    }

    /// Returns the error that a request would get before or after its proposal, as far as its caller, its size and the free
    /// space decide. Neither proposes it nor raises an alarm.
    pub(crate) fn rehearse(&self, request: Request, caller: &Caller) -> Result<()> {
        self.require_voter_or_replica()?;
        let command = Command {
            id: self.requests.next_id(),
            username: caller.username.clone(),
            auth_revision: caller.auth_revision,
            request,
        };
        let (request, auth, alarms) = (&command.request, self.state.auth(), self.state.alarms());
        let principal = caller.principal_in(&auth);
        auth.authorize(principal, request, &state_machine::LeaseKeys(&self.state.lessor))?;
        self.check_keys(request)?;
        self.check_entry(&command.encode())?;
        if alarms.corrupt() {
            return Err(Rejection::Corrupt.into());
        }
        if self.exceeds_quota(request) || (alarms.no_space() && quota::cost(request) > 0) {
            return Err(Rejection::NoSpace.into());
        }
        self.check_quotas(&self.options.space.quotas, request, principal)
    }

    #[cold]
    fn check_quotas(&self, quotas: &[Quota], request: &Request, principal: Principal<'_>) -> Result<()> {
        let (auth, view) = (self.state.auth(), self.state.store.view());
        let store = self.store_space();
        self.quota_usage
            .check(quotas, request, principal, &auth, &view, store)
    }

    pub(super) async fn propose_as(&self, request: Request, caller: &Caller) -> Result<Response> {
        let queue = self.completion_queue();
        let mut pending = self.requests.register(queue.clone(), caller.memory.clone());
        let command = Command {
            id: pending.id,
            username: caller.username.clone(),
            auth_revision: caller.auth_revision,
            request,
        };
        let entry = command.encode();
        drop(command);
        RequestStats::release_request(entry.len());
        self.check_entry(&entry)?;
        let started = self.clock.now();
        RequestStats::proposed(pending.id, started);
        if let Some(traces) = &self.entry_traces {
            traces.propose_in_task(pending.id, started);
        }
        match queue {
            Some(queue) => queue.propose(pending.id, entry),
            None => self.engine.propose(vec![entry]).map_err(to_rejection)?,
        }
        self.await_response(&mut pending, started).await
    }

    /// Waits for the result of a request proposed at `started`.
    pub(crate) async fn await_response(
        &self,
        pending: &mut crate::requests::pending::RequestGuard<'_>,
        started: Duration,
    ) -> Result<Response> {
        match tokio::time::timeout(self.request_timeout(), pending.result()).await {
            Ok(Some(result)) => Ok(result?),
            Ok(None) => Err(Rejection::Stopped.into()),
            Err(_) => Err(self.proposal_timed_out(started)),
        }
    }

    /// Rejects a log entry that is too large.
    pub(crate) fn check_entry(&self, entry: &Bytes) -> Result<(), Rejection> {
        match entry.len() > self.options.request_bytes_max {
            true => Err(Rejection::RequestTooLarge),
            false => Ok(()),
        }
    }

    /// Rejects a write that would exceed the quota, before it is appended to the log.
    fn check_quota(&self, request: &Request, principal: Principal<'_>) -> Result<(), Rejection> {
        if !self.exceeds_quota(request) {
            return Ok(());
        }
        // The alarm stops all writes, so only a write that would have happened may raise it.
        let leases = state_machine::LeaseKeys(&self.state.lessor);
        if self.state.auth().authorize(principal, request, &leases).is_ok() {
            self.request_no_space_alarm();
        }
        Err(Rejection::NoSpace)
    }

    fn exceeds_quota(&self, request: &Request) -> bool {
        self.lacks_room(quota::cost(request)) && self.enforces_quota()
    }

    /// Rejects a key that the storage engine of a member cannot store: applying it would stop every member with that engine.
    fn check_keys(&self, request: &Request) -> Result<(), Rejection> {
        let max = self.key_bytes_max.load(std::sync::atomic::Ordering::Relaxed);
        if max >= self.options.request_bytes_max.saturating_mul(2) {
            // No request is long enough to contain such a key.
            return Ok(());
        }
        match longest_row_key(request) > max {
            true => Err(Rejection::RequestTooLarge),
            false => Ok(()),
        }
    }

    /// Counts a proposal that timed out, and returns the most likely reason.
    pub(crate) fn proposal_timed_out(&self, started: Duration) -> Error {
        self.metrics.proposals_failed.inc();
        if self.leadership.leaderless_since(started) {
            return Error::DeadlineExceeded;
        }
        if let Some(elected) = self.leadership.elected_at() {
            let lost = elected.saturating_sub(2 * self.options.election_timeout);
            if started > lost && started < elected {
                return Rejection::TimeoutLeaderFailure.into();
            }
        }
        let waited = self.clock.now().saturating_sub(started);
        let connected = |member: MemberId| {
            self.resources
                .peers
                .connected_for(member)
                .is_some_and(|connected| connected >= waited)
        };
        let reachable = match self.leader() {
            None => true,
            Some(leader) if leader == self.member => {
                let cluster = self.state.cluster();
                let voters = cluster.voters().count();
                let reached = cluster
                    .voters()
                    .filter(|voter| voter.id == self.member || connected(voter.id))
                    .count();
                reached > voters / 2
            }
            Some(leader) => connected(leader),
        };
        match reachable {
            true => Rejection::Timeout.into(),
            false => Rejection::TimeoutConnectionLost.into(),
        }
    }

    /// Waits until everything committed before the call is applied on this member.
    #[seeded_bug(SeededBug::ReadWithoutBarrier, return Ok(()))]
    #[seeded_bug(SiteBug::ReadWithoutBarrier, if self.is_replica() { return Ok(()) })]
    pub(crate) async fn read_barrier(&self) -> Result<(), Rejection> {
        let started = self.clock.now();
        let barrier = async {
            loop {
                let (sender, receiver) = oneshot::channel();
                self.request_read_index(self.completion_queue().as_deref(), Waiter::Task(sender));
                match receiver.await {
                    // Clients share their barriers, so the engine withdraws all of them.
                    Ok(Err(ReadError::NoLeader)) if Patience::current() == Some(Patience::Waits) => {}
                    result => return result.unwrap_or(Err(ReadError::Stopped)),
                }
            }
        };
        let result = tokio::time::timeout(self.request_timeout(), barrier).await.ok();
        RequestStats::passed_barrier(self.clock.now());
        self.end_read_barrier(started, result)
    }

    /// Requests a read index. `queue` is that of the current thread, if it has one.
    pub(crate) fn request_read_index(
        &self,
        queue: Option<&CompletionQueue>,
        reader: Waiter<ReadIndexResult>,
    ) {
        match queue {
            Some(queue) => queue.read_index(reader),
            None => self
                .engine
                .read_index(Box::new(move |result| reader.send(result))),
        }
    }

    /// Returns the outcome of a read barrier that began at `started`. The result is `None` after the request timeout.
    pub(crate) fn end_read_barrier(
        &self,
        started: Duration,
        result: Option<ReadIndexResult>,
    ) -> Result<(), Rejection> {
        if self.clock.now().saturating_sub(started) > SLOW_READ {
            self.metrics.slow_reads.inc();
        }
        match result {
            Some(Ok(_)) => {
                if self.leads() {
                    self.extend_leader_lease(started);
                }
                Ok(())
            }
            Some(Err(ReadError::NoLeader)) => Err(Rejection::NoLeader),
            Some(Err(ReadError::Overloaded)) => Err(Rejection::TooManyRequests),
            Some(Err(ReadError::LeaderChanged | ReadError::TimedOut)) | None => Err(Rejection::Timeout),
            Some(Err(_)) => Err(Rejection::Stopped),
        }
    }
}

/// Returns the length of the longest row key that a request may write.
fn longest_row_key(request: &Request) -> usize {
    match request {
        Request::Put(put) => mvcc::row_key_bytes(&put.key),
        Request::Txn(txn) => longest_in_txn(txn),
        Request::AuthUserAdd(user) => state_machine::auth::rows::USER.len() + user.name.len(),
        Request::AuthRoleAdd(role) => state_machine::auth::rows::ROLE.len() + role.name.len(),
        _ => 0,
    }
}

fn longest_in_txn(txn: &pb::TxnRequest) -> usize {
    use pb::request_op::Request as Op;
    let ops = txn.success.iter().chain(&txn.failure);
    let lengths = ops.map(|op| match &op.request {
        Some(Op::RequestPut(put)) => mvcc::row_key_bytes(&put.key),
        Some(Op::RequestTxn(txn)) => longest_in_txn(txn),
        _ => 0,
    });
    lengths.max().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn put(key: &'static [u8]) -> pb::PutRequest {
        pb::PutRequest {
            key: bytes::Bytes::from_static(key),
            ..Default::default()
        }
    }

    fn op(request: pb::request_op::Request) -> pb::RequestOp {
        pb::RequestOp {
            request: Some(request),
        }
    }

    #[test]
    fn the_longest_key_is_found_in_nested_transactions() {
        // A key ends with a terminator of 2 bytes, followed by a revision of 16 bytes.
        assert_eq!(longest_row_key(&Request::Put(put(b"abc"))), 3 + 18);
        assert_eq!(longest_row_key(&Request::Put(put(b"a\0c"))), 4 + 18);
        let inner = pb::TxnRequest {
            failure: vec![op(pb::request_op::Request::RequestPut(put(b"abcdef")))],
            ..Default::default()
        };
        let outer = pb::TxnRequest {
            success: vec![
                op(pb::request_op::Request::RequestPut(put(b"a"))),
                op(pb::request_op::Request::RequestTxn(inner)),
            ],
            ..Default::default()
        };
        assert_eq!(longest_row_key(&Request::Txn(outer)), 6 + 18);
        assert_eq!(longest_row_key(&Request::Range(pb::RangeRequest::default())), 0);
    }
}
