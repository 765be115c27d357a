//! Connects the node with the peer transport: outgoing requests to other members, and handlers for incoming ones.

use crate::cluster::replacement::JoinHandler;
use config::command_line::{ETCD_VERSION, VERSION};
use distributed_tracing::TracedRequest;
use gateway::{HealthSource, MemberStatus, ObservationSource, StatusExchange, StatusSource};
use model::pb::etcdserverpb as pb;
use model::pb::quorate::attribution::v1::{Observations, ObservationsRequest};
use model::pb::quorate::console::v1::MemberHealth;
use model::pb::quorate::tokens::{TokensRequest, TokensResponse};
use model::{ClusterId, LeaseId, MemberId, Rejection, Revision};
use node::{BoxFuture, Handle, WeakHandle};
use peer::{Checkpoint, Error, JoinRequest, JoinResponse, StoreEngine, StoreRequest, Versions};
use rafthttp::Peers;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// Requests of the node to other members.
pub struct PeerClient {
    /// Connections to the other members.
    pub peers: Peers,
    /// This member, to which no connection is opened.
    pub local_member: MemberId,
    /// Opens connections for single requests.
    pub connector: Arc<dyn peer::Connector>,
    /// Knows the members that keep the peer port open.
    pub authenticator: Arc<peer::Authenticator>,
    /// Runs the requests for which the applier of a replica waits. `None` for any other member.
    pub replica_runtime: Option<tokio::runtime::Handle>,
}

impl node::Peers for PeerClient {
    fn keep_alive(&self, leader: MemberId, lease: LeaseId) -> BoxFuture<node::Result<i64>> {
        let renewed = node::Peers::keep_alives(self, leader, &[lease]);
        Box::pin(async move { Ok(renewed.await?.into_iter().sum()) })
    }

    fn keep_alives(&self, leader: MemberId, leases: &[LeaseId]) -> BoxFuture<node::Result<Vec<i64>>> {
        let (peers, ids) = (self.peers.clone(), leases.iter().map(|lease| lease.0).collect());
        Box::pin(async move { peers.keep_alives(leader, ids).await.map_err(to_node_error) })
    }

    fn can_share_tokens(&self) -> bool {
        true
    }

    fn tokens(&self, member: MemberId, request: TokensRequest) -> BoxFuture<node::Result<TokensResponse>> {
        let peers = self.peers.clone();
        Box::pin(async move { peers.tokens(member, request).await.map_err(to_node_error) })
    }

    fn hand_over_leases(&self, to: MemberId, handover: node::LeaseHandover) -> BoxFuture<node::Result<bool>> {
        let peers = self.peers.clone();
        Box::pin(async move {
            let accepted = peers.hand_over_leases(to, handover.term, handover.leases).await;
            accepted.map_err(to_node_error)
        })
    }

    fn time_to_live(
        &self,
        leader: MemberId,
        request: pb::LeaseTimeToLiveRequest,
    ) -> BoxFuture<node::Result<pb::LeaseTimeToLiveResponse>> {
        let peers = self.peers.clone();
        Box::pin(async move { peers.time_to_live(leader, request).await.map_err(to_node_error) })
    }

    fn promote(
        &self,
        leader: MemberId,
        learner: MemberId,
        token: Option<String>,
    ) -> BoxFuture<node::Result<Vec<pb::Member>>> {
        let peers = self.peers.clone();
        Box::pin(async move { peers.promote(leader, learner, token).await.map_err(to_node_error) })
    }

    fn version(&self, member: MemberId) -> BoxFuture<Option<String>> {
        let peers = self.peers.clone();
        Box::pin(async move {
            peers
                .version_of(member)
                .await
                .ok()
                .map(|versions| versions.server)
        })
    }

    fn member_ids(
        &self,
        cluster: ClusterId,
        member: &membership::Member,
    ) -> BoxFuture<Option<Vec<MemberId>>> {
        let (connector, urls) = (self.connector.clone(), member.peer_urls.clone());
        Box::pin(async move {
            for url in urls {
                if let Ok(listed) = peer::members_of(&*connector, &url).await
                    && listed.cluster == cluster
                {
                    return Some(listed.members.iter().map(|member| MemberId(member.id)).collect());
                }
            }
            None
        })
    }

    fn voters_accepted(
        &self,
        cluster: ClusterId,
        urls: Vec<String>,
        learner: MemberId,
        has_room: bool,
    ) -> Option<bool> {
        let addition = peer::LearnerAddition {
            cluster,
            learner,
            has_room,
        };
        addition.ask_voters(self.replica_runtime.as_ref()?, &self.connector, urls)
    }

    fn capabilities(&self, member: MemberId) -> BoxFuture<Option<Vec<String>>> {
        let peers = self.peers.clone();
        Box::pin(async move { peers.capabilities_of(member).await.ok().flatten() })
    }

    fn store_format(&self, member: MemberId) -> BoxFuture<Option<u8>> {
        let peers = self.peers.clone();
        Box::pin(async move { peers.store_format_of(member).await.ok() })
    }

    fn history_quota(&self, member: MemberId) -> BoxFuture<Option<u64>> {
        let peers = self.peers.clone();
        Box::pin(async move { peers.history_quota_of(member).await.ok().flatten() })
    }

    fn store_engine(&self, member: MemberId) -> BoxFuture<Option<String>> {
        let peers = self.peers.clone();
        Box::pin(async move { Some(peers.store_engine_of(member).await.ok()??.name) })
    }

    fn hash_kv(&self, member: MemberId, revision: Revision) -> BoxFuture<node::Result<pb::HashKvResponse>> {
        let peers = self.peers.clone();
        Box::pin(async move {
            let request = pb::HashKvRequest { revision: revision.0 };
            peers.hash_kv(member, request).await.map_err(to_node_error)
        })
    }

    fn announce_traces(&self, member: MemberId, requests: Vec<TracedRequest>) -> BoxFuture<()> {
        let peers = self.peers.clone();
        Box::pin(async move {
            // Without the announcement, the traces lack the spans of the member.
            let _ = peers.announce_traces(member, requests).await;
        })
    }

    fn connected_for(&self, member: MemberId) -> Option<Duration> {
        self.peers.connected_for(member)
    }

    fn can_call(&self, member: MemberId) -> bool {
        self.peers.can_call(member)
    }

    fn is_called_by(&self, member: MemberId) -> bool {
        self.peers.is_called_by(member)
    }

    fn has_contact(&self, member: MemberId) -> bool {
        self.peers.has_contact(member)
    }

    fn has_etcd_members(&self) -> bool {
        self.peers.etcd_members() > 0
    }

    fn members_without_proof(&self) -> Vec<MemberId> {
        self.authenticator.members_without_key()
    }

    fn members_changed(&self, members: &[pb::Member]) {
        for known in self.peers.members() {
            if !members.iter().any(|member| member.id == known.0) {
                self.peers.remove(known);
            }
        }
        for member in members.iter().filter(|member| member.id != self.local_member.0) {
            self.peers.add(MemberId(member.id), member.peer_urls.clone());
        }
    }
}

/// Keeps a failed connection apart from a rejection: the node repeats a forwarded request only after the former.
fn to_node_error(error: Error) -> node::Error {
    match error {
        Error::Rejected(rejection) => rejection.into(),
        error => node::Error::Fault(error.to_string()),
    }
}

/// Passes the state of members between the consoles.
pub struct StatusBridge {
    peers: Peers,
    /// State of this member. Set once it serves clients.
    source: OnceLock<StatusSource>,
    health: OnceLock<HealthSource>,
    observations: OnceLock<ObservationSource>,
}

impl StatusBridge {
    /// Creates the bridge of a member.
    pub fn new(peers: Peers) -> Arc<StatusBridge> {
        Arc::new(StatusBridge {
            peers,
            source: OnceLock::new(),
            health: OnceLock::new(),
            observations: OnceLock::new(),
        })
    }
}

impl StatusExchange for StatusBridge {
    fn fetch(&self, member: MemberId) -> BoxFuture<Result<MemberStatus, String>> {
        let peers = self.peers.clone();
        Box::pin(async move {
            let status = peers.status(member).await;
            status.map_err(|error| plain_reason(error, peers.is_etcd(member)))
        })
    }

    fn fetch_health(&self, member: MemberId) -> BoxFuture<Option<MemberHealth>> {
        let peers = self.peers.clone();
        Box::pin(async move { peers.health(member).await })
    }

    fn runs_etcd(&self, member: MemberId) -> bool {
        self.peers.is_etcd(member)
    }

    fn fetch_observations(
        &self,
        member: MemberId,
        request: ObservationsRequest,
    ) -> BoxFuture<Option<Observations>> {
        let peers = self.peers.clone();
        Box::pin(async move { peers.observations(member, request).await })
    }

    fn serve_observations(&self, source: ObservationSource) {
        let _ = self.observations.set(source);
    }

    fn serve_health(&self, source: HealthSource) {
        let _ = self.health.set(source);
    }

    fn serve(&self, source: StatusSource) {
        // A member starts its gateway once.
        let _ = self.source.set(source);
    }
}

/// Returns why a member has not sent its status, for readers of the console. The errors of the transport name its layers.
fn plain_reason(error: Error, runs_etcd: bool) -> String {
    match error {
        Error::Rejected(Rejection::Stopped) => "it is starting or stopping".to_owned(),
        Error::Rejected(rejection) => rejection.to_string(),
        Error::TimedOut { .. } => "no response in time".to_owned(),
        Error::Unexpected { reason, .. } if runs_etcd => reason,
        Error::Unexpected { reason, .. } => {
            tracing::debug!(reason, "failed to get the status of a peer");
            "the request for its state failed".to_owned()
        }
        Error::Unreachable { .. } | Error::UnknownMember(_) => "there is no connection to it".to_owned(),
    }
}

/// Handler for requests from other members. Open connections do not keep the store of a stopped member open.
pub struct PeerRequestHandler {
    /// This member.
    pub node: WeakHandle,
    /// Its state for other consoles.
    pub status: Arc<StatusBridge>,
    /// Automatic member replacement, if it is configured.
    pub joins: Option<JoinHandler>,
}

impl PeerRequestHandler {
    fn get(&self) -> Option<Handle> {
        self.node.upgrade()
    }

    fn handle(&self) -> Result<Handle, Rejection> {
        self.get().ok_or(Rejection::NoLeader)
    }
}

fn node_rejection(error: node::Error) -> Rejection {
    match error {
        node::Error::Rejected(rejection) => rejection,
        _ => Rejection::Stopped,
    }
}

#[peer::async_trait]
impl peer::Requests for PeerRequestHandler {
    async fn keep_alives(&self, ids: Vec<i64>) -> Result<Vec<i64>, Rejection> {
        let ids: Vec<LeaseId> = ids.into_iter().map(LeaseId).collect();
        let ttls = self.handle()?.keep_alives_as_leader(&ids).await;
        ttls.map_err(node_rejection)
    }

    fn inherit_leases(&self, term: u64, leases: Vec<(LeaseId, Duration)>) -> Result<bool, Rejection> {
        Ok(self
            .handle()?
            .inherit_leases(&node::LeaseHandover { term, leases }))
    }

    async fn time_to_live(
        &self,
        request: pb::LeaseTimeToLiveRequest,
    ) -> Result<pb::LeaseTimeToLiveResponse, Rejection> {
        self.handle()?
            .time_to_live_as_leader(request)
            .await
            .map_err(node_rejection)
    }

    async fn promote(
        &self,
        request: pb::MemberPromoteRequest,
    ) -> Result<pb::MemberPromoteResponse, Rejection> {
        let node = self.handle()?;
        let change = node
            .member_promote_as_leader(MemberId(request.id))
            .await
            .map_err(node_rejection)?;
        Ok(pb::MemberPromoteResponse {
            header: Some(node.header()),
            members: change.members,
        })
    }

    async fn join(&self, request: JoinRequest, needs_proof: bool) -> Result<JoinResponse, String> {
        match (self.get(), &self.joins) {
            (Some(node), Some(joins)) => joins.handle(&node, request, needs_proof).await,
            (Some(node), None) if node.is_leader() => {
                Err("the leader runs without --target-voters; set it on every member".to_owned())
            }
            _ => Ok(JoinResponse::NotLeader),
        }
    }

    async fn hash_kv(&self, request: pb::HashKvRequest) -> Result<pb::HashKvResponse, Rejection> {
        // Learners respond too: corruption checks compare all members.
        let node = self.handle()?;
        let hash = node.hash_kv_unchecked(model::Revision(request.revision));
        hash.await.map_err(node_rejection)
    }

    fn verify_snapshot(&self, dir: &Path) -> Result<(), String> {
        let node = self.get().ok_or(Rejection::Stopped.message())?;
        node.verify_received_snapshot(dir)
            .map_err(|error| error.to_string())
    }

    async fn store_for_repair(&self, request: StoreRequest) -> Result<Checkpoint, String> {
        let node = self.get().ok_or(Rejection::Stopped.message())?;
        let store = node.store_for_repair(request.member, request.index_min, request.needs_new_entry);
        store.await.map_err(|error| error.to_string())
    }

    async fn store_for_repair_on(&self, engine: String, request: StoreRequest) -> Result<Checkpoint, String> {
        let node = self.get().ok_or(Rejection::Stopped.message())?;
        let store = node.store_for_repair_on(
            Some(engine),
            request.member,
            request.index_min,
            request.needs_new_entry,
        );
        store.await.map_err(|error| error.to_string())
    }

    fn store_engine(&self) -> Option<StoreEngine> {
        let (name, key_bytes_max) = self.get()?.store_engine();
        let mut engine = StoreEngine::default();
        (engine.name, engine.key_bytes_max) = (name.to_owned(), key_bytes_max as u64);
        Some(engine)
    }

    fn status(&self) -> Result<MemberStatus, Rejection> {
        let status = self.status.source.get().and_then(|source| source());
        status.ok_or(Rejection::Stopped)
    }

    fn health(&self) -> Result<MemberHealth, Rejection> {
        self.status
            .health
            .get()
            .and_then(|source| source())
            .ok_or(Rejection::Stopped)
    }

    async fn observations(&self, request: ObservationsRequest) -> Result<Observations, Rejection> {
        let source = self.status.observations.get().ok_or(Rejection::Stopped)?;
        source(request).await.ok_or(Rejection::Stopped)
    }

    async fn tokens(&self, request: TokensRequest) -> Result<TokensResponse, Rejection> {
        self.handle()?
            .tokens_for_peer(request)
            .await
            .map_err(node_rejection)
    }

    fn add_announced_traces(&self, requests: Vec<TracedRequest>) {
        if let Some(node) = self.get() {
            node.add_announced_traces(requests);
        }
    }

    fn versions(&self) -> Versions {
        let node = self.get();
        let version = |of: fn(&Handle) -> Option<String>, without: &str| {
            node.as_ref().and_then(of).unwrap_or_else(|| without.to_owned())
        };
        let cluster = node.as_ref().and_then(|node| node.cluster().version());
        let server = match ETCD_VERSION.parse() {
            Ok(ours) => membership::version_in_cluster(ours, cluster).to_string(),
            Err(_) => ETCD_VERSION.to_owned(),
        };
        Versions {
            server,
            cluster: version(Handle::cluster_version, "not_decided"),
            storage: version(Handle::storage_version, "unknown"),
            quorate: VERSION.to_owned(),
        }
    }

    fn capabilities(&self) -> Option<Vec<String>> {
        Some(self.get()?.capabilities())
    }

    fn history_quota(&self) -> Option<u64> {
        self.get()?.history_quota()
    }

    fn store_format(&self) -> u8 {
        self.get()
            .map_or(node::STORE_FORMAT, |node| node.accepted_store_format())
    }

    fn members(&self) -> Vec<pb::Member> {
        self.get()
            .map(|node| node.cluster().listed().map(|member| member.to_pb()).collect())
            .unwrap_or_default()
    }

    fn is_removed(&self, id: MemberId) -> bool {
        self.get().is_some_and(|node| node.cluster().is_removed(id))
    }

    fn downgrade_enabled(&self) -> bool {
        self.get()
            .is_some_and(|node| node.cluster().downgrade() != membership::Downgrade::Off)
    }

    fn healthy(&self) -> bool {
        self.get().is_some_and(|node| node.leader().is_some())
    }
}
