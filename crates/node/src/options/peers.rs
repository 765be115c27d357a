//! Requests to other members, apart from raft messages.

use crate::{Error, Result};
use model::pb::quorate::tokens::{TokensRequest, TokensResponse};
use model::{ClusterId, LeaseId, MemberId, Revision, pb};
use std::future::Future;
use std::pin::Pin;
use std::time::Duration;
use telemetry::traces::TracedRequest;

/// A boxed future.
pub type BoxFuture<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// Client for the other members, and the state of the connections to them. Each call is one attempt without a deadline:
/// the node drops the future on timeout, and retries if that is useful.
pub trait Peers: Send + Sync + 'static {
    /// Renews leases at the leader, in order. Returns the TTLs of the first ones, at least of one. That of an unknown lease is 0.
    fn renew_leases(&self, leader: MemberId, leases: &[LeaseId]) -> BoxFuture<Result<Vec<i64>>>;

    /// Returns the time to live of a lease from the leader; TTL -1 for an unknown lease.
    fn time_to_live(
        &self,
        leader: MemberId,
        request: pb::etcdserverpb::LeaseTimeToLiveRequest,
    ) -> BoxFuture<Result<pb::etcdserverpb::LeaseTimeToLiveResponse>>;

    /// Sends the remaining times of leases to the next leader. Returns the result of its
    /// [`Leases::inherit`](crate::Leases::inherit).
    fn hand_over_leases(&self, successor: MemberId, handover: lease::Handover) -> BoxFuture<Result<bool>> {
        let _ = (successor, handover);
        let error = Error::Fault("handovers of leases are not supported".to_owned());
        Box::pin(std::future::ready(Err(error)))
    }

    /// Asks the leader to promote a learner. Returns all members after the change. A leader that runs etcd checks
    /// the client's `token` again.
    fn promote(
        &self,
        leader: MemberId,
        learner: MemberId,
        token: Option<String>,
    ) -> BoxFuture<Result<Vec<pb::etcdserverpb::Member>>>;

    /// Returns the server version of a member such as `3.7.1`; `None` if it does not respond.
    fn version(&self, member: MemberId) -> BoxFuture<Option<String>>;

    /// Returns the IDs that a member lists; `None` if it does not respond as a member of `cluster`.
    fn member_ids(
        &self,
        cluster: ClusterId,
        member: &state_machine::membership::Member,
    ) -> BoxFuture<Option<Vec<MemberId>>> {
        let _ = (cluster, member);
        Box::pin(std::future::ready(None))
    }

    /// Returns whether the voters at `urls` have accepted the committed addition of `learner`. With `None`, this member's own
    /// limit decides, and `has_room` is that result. Blocks the applier, for a few seconds at most.
    fn voters_accepted(
        &self,
        cluster: ClusterId,
        urls: Vec<String>,
        learner: MemberId,
        has_room: bool,
    ) -> Option<bool> {
        let _ = (cluster, urls, learner, has_room);
        None
    }

    /// Returns the names of a member's capabilities. `None` if it does not respond or reports none, like earlier versions.
    fn capabilities(&self, member: MemberId) -> BoxFuture<Option<Vec<String>>> {
        let _ = member;
        Box::pin(std::future::ready(None))
    }

    /// Returns the name of a member's storage engine, which is empty if it has none. `None` if the member does not report
    /// it, like earlier versions. It then gets the files of this member's engine.
    fn store_engine(&self, member: MemberId) -> BoxFuture<Option<String>> {
        let _ = member;
        Box::pin(std::future::ready(None))
    }

    /// Returns a member's [`Maintenance::history_quota`](crate::Maintenance::history_quota). `None` also if it does not report one.
    fn history_quota(&self, member: MemberId) -> BoxFuture<Option<u64>> {
        let _ = member;
        Box::pin(std::future::ready(None))
    }

    /// Returns the hash of a member's keys up to a revision, for corruption checks. A member that fails to respond is
    /// not compared.
    fn hash_kv(
        &self,
        member: MemberId,
        revision: Revision,
    ) -> BoxFuture<Result<pb::etcdserverpb::HashKvResponse>> {
        let _ = (member, revision);
        Box::pin(std::future::ready(Err(Error::Fault(
            "KV hashes of peers are not supported".to_owned(),
        ))))
    }

    /// Announces requests that this member has just proposed, so that `member` adds its spans to their traces. Best
    /// effort.
    fn announce_traces(&self, member: MemberId, requests: Vec<TracedRequest>) -> BoxFuture<()> {
        let _ = (member, requests);
        Box::pin(std::future::ready(()))
    }

    /// Returns whether [`Peers::tokens`] is implemented.
    fn can_share_tokens(&self) -> bool {
        false
    }

    /// Asks a member for its simple tokens. The response is empty if it does not know the call.
    fn tokens(&self, member: MemberId, request: TokensRequest) -> BoxFuture<Result<TokensResponse>> {
        let _ = (member, request);
        Box::pin(std::future::ready(Ok(TokensResponse::default())))
    }

    /// Returns for how long the member has been connected without interruption; `None` if it is not connected.
    fn connected_for(&self, member: MemberId) -> Option<Duration>;

    /// Returns whether calls such as renewals can reach the member.
    fn can_call(&self, member: MemberId) -> bool {
        self.connected_for(member).is_some()
    }

    /// Returns whether the member has a connection for its calls to this one.
    fn is_called_by(&self, member: MemberId) -> bool {
        self.connected_for(member).is_some()
    }

    /// Returns whether a running process with the member's ID is connected, in either direction.
    fn has_contact(&self, member: MemberId) -> bool {
        self.connected_for(member).is_some()
    }

    /// Returns whether another member is known to run etcd.
    fn has_etcd_members(&self) -> bool {
        false
    }

    /// Returns the members that cannot prove who they are, if that keeps the peer port open although clients need credentials.
    fn members_without_proof(&self) -> Vec<MemberId> {
        Vec::new()
    }

    /// Reports the current members, including this one: connect to new ones and disconnect from removed ones. Called
    /// from the apply thread, and once at start: must not block.
    fn members_changed(&self, members: &[pb::etcdserverpb::Member]);
}
