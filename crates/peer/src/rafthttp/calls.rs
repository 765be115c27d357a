//! Requests to other members, each in the protocol of the program that its receiver runs.

use crate::rafthttp::Peers;
use crate::rafthttp::client::Client;
use crate::rafthttp::remote_member::RemoteMember;
use crate::{Error, StoreEngine, Versions};
use model::pb::etcdserverpb as pb;
use model::pb::quorate::attribution::v1::{Observations, ObservationsRequest};
use model::pb::quorate::console::v1::{MemberHealth, MemberStatus};
use model::pb::quorate::tokens::{TokensRequest, TokensResponse};
use model::{ClusterId, LeaseId, MemberId, Rejection, Revision};
use node::BoxFuture;
use std::sync::Arc;
use std::time::Duration;
use telemetry::traces::TracedRequest;

/// The way to a member.
enum Protocol {
    Quorate(crate::Peers),
    Etcd(Etcd),
}

/// A member that runs etcd.
struct Etcd {
    client: Client,
    urls: Vec<String>,
    member: Arc<RemoteMember>,
    timeout: Duration,
}

impl Etcd {
    /// Runs a request with a time limit. A failed connection is reported, because the member may run another program by now.
    async fn run<T>(&self, request: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
        let Ok(result) = tokio::time::timeout(self.timeout, request).await else {
            return Err(Error::TimedOut {
                peer: self.member.id.to_string(),
            });
        };
        if matches!(result, Err(Error::Unreachable { .. })) {
            self.member.call_failed.notify_one();
        }
        result
    }
}

impl Peers {
    /// Chooses the protocol. A member counts as one that runs Quorate until it is known to run etcd.
    fn protocol(&self, id: MemberId) -> Protocol {
        match self.etcd(id) {
            Some((shared, member)) => Protocol::Etcd(Etcd {
                client: shared.client(id),
                urls: member.urls(),
                member,
                timeout: shared.request_timeout,
            }),
            None => Protocol::Quorate(self.quorate.clone()),
        }
    }

    /// Queries a member for its state, as the console shows it.
    pub async fn status(&self, id: MemberId) -> Result<MemberStatus, Error> {
        match self.protocol(id) {
            Protocol::Quorate(peers) => peers.status(id).await,
            Protocol::Etcd(_) => Err(Error::Unexpected {
                peer: id.to_string(),
                reason: "members that run etcd do not report their state".to_owned(),
            }),
        }
    }

    /// Queries a member for its problems. etcd reports none.
    pub async fn health(&self, id: MemberId) -> Option<MemberHealth> {
        match self.protocol(id) {
            Protocol::Quorate(peers) => peers.health(id).await.ok(),
            Protocol::Etcd(_) => None,
        }
    }

    /// Asks a member what it has seen of its clients. etcd does not answer.
    pub async fn observations(&self, id: MemberId, request: ObservationsRequest) -> Option<Observations> {
        match self.protocol(id) {
            Protocol::Quorate(peers) => peers.observations(id, request).await.ok(),
            Protocol::Etcd(_) => None,
        }
    }

    /// Queries a member for its storage engine. etcd reports none.
    pub async fn store_engine_of(&self, id: MemberId) -> Result<Option<StoreEngine>, Error> {
        match self.protocol(id) {
            Protocol::Quorate(peers) => peers.store_engine_of(id).await,
            Protocol::Etcd(_) => Ok(None),
        }
    }

    /// Queries a member for its versions, over a separate connection. Both programs serve the same path.
    async fn version_of(&self, id: MemberId) -> Result<Versions, Error> {
        let Some(shared) = &self.mixed else {
            return self.quorate.version_of(id).await;
        };
        let member = shared.peer(id).ok_or(Error::UnknownMember(id))?;
        let mut result = Err(Error::UnknownMember(id));
        for url in member.urls() {
            result = crate::version_of(&*shared.connector, &url).await;
            if result.is_ok() {
                break;
            }
        }
        result
    }
}

impl node::Peers for Peers {
    fn renew_leases(&self, leader: MemberId, leases: &[LeaseId]) -> BoxFuture<node::Result<Vec<i64>>> {
        let (protocol, ids) = (self.protocol(leader), leases.iter().map(|id| id.0).collect());
        Box::pin(async move {
            Ok(match protocol {
                Protocol::Quorate(peers) => peers.renew_leases(leader, ids).await?,
                Protocol::Etcd(etcd) => etcd.run(etcd.client.renew_leases(&etcd.urls, &ids)).await?,
            })
        })
    }

    fn time_to_live(
        &self,
        leader: MemberId,
        request: pb::LeaseTimeToLiveRequest,
    ) -> BoxFuture<node::Result<pb::LeaseTimeToLiveResponse>> {
        let protocol = self.protocol(leader);
        Box::pin(async move {
            Ok(match protocol {
                Protocol::Quorate(peers) => peers.time_to_live(leader, request).await?,
                Protocol::Etcd(etcd) => etcd.run(etcd.client.time_to_live(&etcd.urls, request)).await?,
            })
        })
    }

    fn hand_over_leases(&self, to: MemberId, handover: node::LeaseHandover) -> BoxFuture<node::Result<bool>> {
        let protocol = self.protocol(to);
        Box::pin(async move {
            match protocol {
                Protocol::Quorate(peers) => Ok(peers.hand_over_leases(to, handover).await?),
                Protocol::Etcd(_) => Err(Rejection::NotLeader.into()),
            }
        })
    }

    fn promote(
        &self,
        leader: MemberId,
        learner: MemberId,
        token: Option<String>,
    ) -> BoxFuture<node::Result<Vec<pb::Member>>> {
        let protocol = self.protocol(leader);
        Box::pin(async move {
            Ok(match protocol {
                Protocol::Quorate(peers) => peers.promote(leader, learner).await?,
                Protocol::Etcd(etcd) => etcd.run(etcd.client.promote(&etcd.urls, learner, token)).await?,
            })
        })
    }

    fn hash_kv(&self, member: MemberId, revision: Revision) -> BoxFuture<node::Result<pb::HashKvResponse>> {
        let protocol = self.protocol(member);
        Box::pin(async move {
            Ok(match protocol {
                Protocol::Quorate(peers) => peers.hash_kv(member, revision).await?,
                Protocol::Etcd(etcd) => etcd.run(etcd.client.hash_kv(&etcd.urls, revision.0)).await?,
            })
        })
    }

    fn can_share_tokens(&self) -> bool {
        true
    }

    fn tokens(&self, member: MemberId, request: TokensRequest) -> BoxFuture<node::Result<TokensResponse>> {
        let protocol = self.protocol(member);
        Box::pin(async move {
            Ok(match protocol {
                Protocol::Quorate(peers) => peers.tokens(member, request).await?,
                Protocol::Etcd(_) => TokensResponse::default(),
            })
        })
    }

    fn announce_traces(&self, member: MemberId, requests: Vec<TracedRequest>) -> BoxFuture<()> {
        let protocol = self.protocol(member);
        Box::pin(async move {
            if let Protocol::Quorate(peers) = protocol {
                // Without the announcement, the traces lack the spans of the member.
                let _ = peers.announce_traces(member, requests).await;
            }
        })
    }

    fn capabilities(&self, member: MemberId) -> BoxFuture<Option<Vec<String>>> {
        let protocol = self.protocol(member);
        Box::pin(async move {
            match protocol {
                Protocol::Quorate(peers) => peers.capabilities_of(member).await.ok()?,
                Protocol::Etcd(_) => None,
            }
        })
    }

    fn history_quota(&self, member: MemberId) -> BoxFuture<Option<u64>> {
        let protocol = self.protocol(member);
        Box::pin(async move {
            match protocol {
                Protocol::Quorate(peers) => peers.history_quota_of(member).await.ok()?,
                Protocol::Etcd(_) => None,
            }
        })
    }

    fn store_engine(&self, member: MemberId) -> BoxFuture<Option<String>> {
        let peers = self.clone();
        Box::pin(async move { Some(peers.store_engine_of(member).await.ok()??.name) })
    }

    fn version(&self, member: MemberId) -> BoxFuture<Option<String>> {
        let peers = self.clone();
        Box::pin(async move { Some(peers.version_of(member).await.ok()?.server) })
    }

    fn member_ids(
        &self,
        cluster: ClusterId,
        member: &state_machine::membership::Member,
    ) -> BoxFuture<Option<Vec<MemberId>>> {
        let (peers, urls) = (self.quorate.clone(), member.peer_urls.clone());
        Box::pin(async move { peers.member_ids(cluster, urls).await })
    }

    fn voters_accepted(
        &self,
        cluster: ClusterId,
        urls: Vec<String>,
        learner: MemberId,
        has_room: bool,
    ) -> Option<bool> {
        self.quorate.ask_voters(cluster, urls, learner, has_room)
    }

    fn connected_for(&self, id: MemberId) -> Option<Duration> {
        match self.etcd(id) {
            Some((_, member)) => member.connected_for(),
            None => self.quorate.connected_for(id),
        }
    }

    fn can_call(&self, id: MemberId) -> bool {
        match self.etcd(id) {
            Some((_, member)) => member.can_call(),
            None => self.quorate.can_call(id),
        }
    }

    fn is_called_by(&self, id: MemberId) -> bool {
        self.etcd(id).is_some_and(|(_, member)| member.has_stream()) || self.quorate.is_called_by(id)
    }

    fn has_contact(&self, id: MemberId) -> bool {
        self.connected_for(id).is_some() || self.is_called_by(id)
    }

    fn has_etcd_members(&self) -> bool {
        self.etcd_members() > 0
    }

    fn members_without_proof(&self) -> Vec<MemberId> {
        self.quorate.members_without_proof()
    }

    fn members_changed(&self, members: &[pb::Member]) {
        for known in self.members() {
            if !members.iter().any(|member| member.id == known.0) {
                self.remove(known);
            }
        }
        for member in members {
            self.add(MemberId(member.id), member.peer_urls.clone());
        }
    }
}
