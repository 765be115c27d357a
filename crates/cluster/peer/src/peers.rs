//! The other members: their connections, and requests to them.

use crate::checksum;
use crate::connection::{PeerConnection, chain};
use crate::metrics::Metrics;
use crate::outbox::sender_of;
use crate::serve;
use crate::service::Service;
use crate::snapshot::{Receiver, send};
use crate::traces;
use crate::{Connector, Error, EtcdProtocol, Identity, Inbox, IncomingConnection, Requests, Versions, http};
use api::quorate::peer::peer_client::PeerClient;
use api::quorate::peer::{LeaseKeepAlivesRequest, MemberStatusRequest, RaftBatch};
use bytes::Bytes;
use distributed_tracing::TracedRequest;
use futures::stream::{BoxStream, FuturesOrdered, StreamExt};
use model::pb::etcdserverpb as pb;
use model::pb::quorate::console::v1::MemberStatus;
use model::{MemberId, Rejection};
use parking_lot::RwLock;
use raft_engine::{Checkpoint, StepError, Transport};
use std::collections::HashMap;
use std::io;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, watch};
use tonic::transport::Channel;
use tonic::{Code, Request, Response, Status};

/// Members known only from their own announcement: more than a cluster has.
const SELF_ANNOUNCED_MAX: usize = 16;

/// Snapshots sent concurrently. Each takes disk and network bandwidth that other traffic needs too.
const SENDING_MAX: usize = 2;

/// Concurrent calls that replace one batch of keep-alives. A connection has 256 streams, which other calls need too.
const SINGLE_KEEP_ALIVES_MAX: usize = 32;

/// Options for [`Peers::new`].
pub struct Options {
    /// This member.
    pub identity: Identity,
    /// Opens connections to peers.
    pub connector: Arc<dyn Connector>,
    /// Directory for received snapshots; emptied at start. Must be on the file system of the store.
    pub snapshot_dir: PathBuf,
    /// Timeout for connecting.
    pub connect_timeout: Duration,
    /// Timeout for a unary request to another member.
    pub request_timeout: Duration,
    /// Largest accepted batch of raft messages, in bytes. Must be above the largest request.
    pub message_bytes_max: usize,
    /// Concurrent incoming connections. A cluster needs a handful; the limit bounds what unauthenticated clients can
    /// hold.
    pub connections_max: usize,
    /// Maximum rate for sending snapshots, in bytes per second; 0 is unlimited.
    pub snapshot_rate: u64,
    /// Registry for the metrics, which must not contain them yet.
    pub registry: prometheus::Registry,
}

/// Sends to the other members and serves them. Cheap to clone. Must be created within a tokio runtime, which runs its
/// tasks; the [`Transport`] may then be used from any thread.
#[derive(Clone)]
pub struct Peers {
    shared: Arc<Shared>,
}

/// State shared by connections, the service and snapshot transfers.
pub(crate) struct Shared {
    pub(crate) identity: Identity,
    pub(crate) connector: Arc<dyn Connector>,
    pub(crate) connect_timeout: Duration,
    pub(crate) snapshot_rate: u64,
    pub(crate) runtime: Handle,
    pub(crate) receiver: Receiver,
    pub(crate) sending: Semaphore,
    pub(crate) metrics: Metrics,
    request_timeout: Duration,
    pub(crate) message_bytes_max: usize,
    connections_max: usize,
    peers: RwLock<HashMap<u64, Arc<PeerConnection>>>,
    /// The raft engine. It is created with this transport, and therefore later.
    inbox: OnceLock<Arc<dyn Inbox>>,
    /// Serves members that run etcd, if there may be any.
    etcd: OnceLock<Arc<dyn EtcdProtocol>>,
    /// Restricts the transport to one founding.
    pub(crate) founding: OnceLock<Arc<dyn crate::Founding>>,
    /// Whether a request of a member that runs etcd was rejected and logged.
    warned_about_etcd: AtomicBool,
    /// Another member has reported that this one was removed from the cluster.
    removed: watch::Sender<bool>,
    stopped: watch::Sender<bool>,
}

impl Peers {
    /// Creates the transport without any members. Messages that arrive before [`Peers::attach`] are dropped.
    pub fn new(options: Options) -> io::Result<Self> {
        let receiver = Receiver::new(options.snapshot_dir)?;
        let metrics =
            Metrics::register(&options.registry, options.identity.member).map_err(io::Error::other)?;
        let shared = Shared {
            metrics,
            identity: options.identity,
            connector: options.connector,
            connect_timeout: options.connect_timeout,
            snapshot_rate: options.snapshot_rate,
            runtime: Handle::current(),
            receiver,
            sending: Semaphore::new(SENDING_MAX),
            request_timeout: options.request_timeout,
            message_bytes_max: options.message_bytes_max,
            connections_max: options.connections_max.max(1),
            peers: RwLock::default(),
            inbox: OnceLock::new(),
            etcd: OnceLock::new(),
            founding: OnceLock::new(),
            warned_about_etcd: AtomicBool::new(false),
            removed: watch::Sender::new(false),
            stopped: watch::Sender::new(false),
        };
        Ok(Self {
            shared: Arc::new(shared),
        })
    }

    pub(crate) fn shared(&self) -> &Shared {
        &self.shared
    }

    /// Sets the receiver of incoming raft messages. Later calls have no effect.
    pub fn attach(&self, inbox: Arc<dyn Inbox>) {
        let _ = self.shared.inbox.set(inbox);
    }

    /// Sets the handler for members that run etcd. Without one, their requests are rejected. Later calls have no effect.
    pub fn attach_etcd(&self, protocol: Arc<dyn EtcdProtocol>) {
        let _ = self.shared.etcd.set(protocol);
    }

    /// Connects to a member, or updates the URLs of a known one. Ignores this member itself.
    pub fn add(&self, id: MemberId, urls: Vec<String>) {
        self.shared.add(id, urls, false);
    }

    /// Updates a member's URLs, and reconnects if they changed.
    pub fn update(&self, id: MemberId, urls: Vec<String>) {
        if let Some(peer) = self.shared.peer(id) {
            peer.update(urls);
        }
    }

    /// Closes the connection to a member and forgets it.
    pub fn remove(&self, id: MemberId) {
        let peer = self.shared.peers.write().remove(&id.0);
        if let Some(peer) = peer {
            peer.stop();
            self.shared.metrics.forget(id);
        }
    }

    /// Returns the known members, sorted by ID.
    pub fn members(&self) -> Vec<MemberId> {
        let mut members: Vec<_> = self.shared.peers.read().values().map(|peer| peer.id).collect();
        members.sort();
        members
    }

    /// Returns how long the member has been connected, or `None` if it is not.
    pub fn connected_for(&self, id: MemberId) -> Option<Duration> {
        self.shared.peer(id)?.connected_for()
    }

    /// Serves connections from other members until `stop` completes, [`Peers::stop`] is called, or `incoming` ends.
    pub async fn serve(
        &self,
        incoming: BoxStream<'static, io::Result<IncomingConnection>>,
        requests: Arc<dyn Requests>,
        stop: impl Future<Output = ()> + Send + 'static,
    ) {
        let mut stopped = self.shared.stopped.subscribe();
        let service = Service::new(self.shared.clone(), requests.clone());
        let serving = {
            let limits = serve::Limits {
                connections: self.shared.connections_max,
                message_bytes: self.shared.message_bytes_max,
            };
            serve::run(incoming, service, requests, limits)
        };
        tokio::select! {
            () = serving => {}
            () = stop => {}
            _ = stopped.wait_for(|stopped| *stopped) => {}
        }
    }

    /// Renews leases at `leader`, in order. Returns the TTLs of the first ones, at least of one.
    pub async fn keep_alives(&self, leader: MemberId, ids: Vec<i64>) -> Result<Vec<i64>, Error> {
        let request = LeaseKeepAlivesRequest { ids: ids.clone() };
        let response = self.ask(leader, request, async |mut client, request| {
            match client.lease_keep_alives(request).await {
                // Not remembered, because the leader can restart with another version at any time.
                Err(status) if status.code() == Code::Unimplemented => Ok(Response::new(None)),
                response => Ok(response?.map(Some)),
            }
        });
        match response.await? {
            Some(response) => Ok(response.ttls),
            None => self.keep_alives_singly(leader, ids).await,
        }
    }

    /// Renews the first leases with one call each, for a leader that does not serve batches.
    async fn keep_alives_singly(&self, leader: MemberId, mut ids: Vec<i64>) -> Result<Vec<i64>, Error> {
        ids.truncate(SINGLE_KEEP_ALIVES_MAX);
        let calls = ids
            .into_iter()
            .map(|id| self.keep_alive(leader, pb::LeaseKeepAliveRequest { id }));
        let mut responses: FuturesOrdered<_> = calls.collect();
        let mut ttls = Vec::new();
        while let Some(response) = responses.next().await {
            match response {
                Ok(response) => ttls.push(response.ttl),
                Err(error) if ttls.is_empty() => return Err(error),
                // The caller asks again, beginning with this one.
                Err(_) => break,
            }
        }
        Ok(ttls)
    }

    /// Renews one lease at `leader`. A leader of release 5c7bd85 serves only [`Peers::keep_alives`].
    pub async fn keep_alive(
        &self,
        leader: MemberId,
        request: pb::LeaseKeepAliveRequest,
    ) -> Result<pb::LeaseKeepAliveResponse, Error> {
        self.ask(leader, request, async |mut client, request| {
            client.lease_keep_alive(request).await
        })
        .await
    }

    /// Queries `leader` for the remaining time to live of a lease.
    pub async fn time_to_live(
        &self,
        leader: MemberId,
        request: pb::LeaseTimeToLiveRequest,
    ) -> Result<pb::LeaseTimeToLiveResponse, Error> {
        self.ask(leader, request, async |mut client, request| {
            client.lease_time_to_live(request).await
        })
        .await
    }

    /// Promotes a learner at `leader`.
    pub async fn promote(
        &self,
        leader: MemberId,
        request: pb::MemberPromoteRequest,
    ) -> Result<pb::MemberPromoteResponse, Error> {
        self.ask(leader, request, async |mut client, request| {
            client.member_promote(request).await
        })
        .await
    }

    /// Queries a member for the hash of its keys.
    pub async fn hash_kv(
        &self,
        id: MemberId,
        request: pb::HashKvRequest,
    ) -> Result<pb::HashKvResponse, Error> {
        self.ask(id, request, async |mut client, request| {
            client.hash_kv(request).await
        })
        .await
    }

    /// Queries a member for its state, as the console shows it.
    pub async fn status(&self, id: MemberId) -> Result<MemberStatus, Error> {
        self.ask(id, MemberStatusRequest {}, async |mut client, request| {
            client.member_status(request).await
        })
        .await
    }

    /// Announces traced requests to a member.
    pub async fn announce_traces(&self, id: MemberId, requests: Vec<TracedRequest>) -> Result<(), Error> {
        let announcement = traces::encode(&requests);
        let announced = self.ask(id, announcement, async |mut client, request| {
            client.announce_traces(request).await
        });
        announced.await.map(drop)
    }

    /// Queries a member for its versions, over a separate connection.
    pub async fn version_of(&self, id: MemberId) -> Result<Versions, Error> {
        let peer = self.shared.peer(id).ok_or(Error::UnknownMember(id))?;
        let mut result = Err(Error::UnknownMember(id));
        for url in peer.urls() {
            result = http::version_of(&*self.shared.connector, &url).await;
            if result.is_ok() {
                break;
            }
        }
        result
    }

    /// Queries a member for the newest format of the store that it can read, over a separate connection.
    pub async fn store_format_of(&self, id: MemberId) -> Result<u8, Error> {
        let peer = self.shared.peer(id).ok_or(Error::UnknownMember(id))?;
        let mut result = Err(Error::UnknownMember(id));
        for url in peer.urls() {
            result = http::store_format_of(&*self.shared.connector, &url).await;
            if result.is_ok() {
                break;
            }
        }
        result
    }

    /// Queries a member for its storage engine, over a separate connection. Earlier versions report none.
    pub async fn store_engine_of(&self, id: MemberId) -> Result<Option<crate::StoreEngine>, Error> {
        let peer = self.shared.peer(id).ok_or(Error::UnknownMember(id))?;
        let mut result = Err(Error::UnknownMember(id));
        for url in peer.urls() {
            result = http::store_engine_of(&*self.shared.connector, &url).await;
            if result.is_ok() {
                break;
            }
        }
        result
    }

    /// Completes when another member reports that this one was removed from the cluster.
    pub async fn removed(&self) {
        // The sender lives as long as `self`.
        let _ = self.shared.removed.subscribe().wait_for(|removed| *removed).await;
    }

    /// Stops all tasks and closes all connections. They would otherwise continue even after the last `Peers` is
    /// dropped. Messages sent afterwards are dropped.
    pub fn stop(&self) {
        self.shared.stopped.send_replace(true);
        let peers = std::mem::take(&mut *self.shared.peers.write());
        for peer in peers.values() {
            peer.stop();
        }
    }

    /// Calls a unary method of the service `Peer`.
    async fn ask<Q, A>(
        &self,
        id: MemberId,
        message: Q,
        call: impl AsyncFnOnce(PeerClient<Channel>, Request<Q>) -> Result<Response<A>, Status>,
    ) -> Result<A, Error> {
        let limit = self.shared.message_bytes_max;
        self.call(id, message, async |channel, request| {
            call(PeerClient::new(channel).max_decoding_message_size(limit), request).await
        })
        .await
    }

    /// Sends a unary request over the connection used for raft messages.
    pub(crate) async fn call<Q, A>(
        &self,
        id: MemberId,
        message: Q,
        call: impl AsyncFnOnce(Channel, Request<Q>) -> Result<Response<A>, Status>,
    ) -> Result<A, Error> {
        let peer = self.shared.peer(id).ok_or(Error::UnknownMember(id))?;
        let unreachable = |reason: String| Error::Unreachable {
            peer: id.to_string(),
            reason,
        };
        let channel = peer
            .channel()
            .ok_or_else(|| unreachable("not connected".to_owned()))?;
        let mut request = Request::new(message);
        self.shared.add_sender_headers(request.metadata_mut(), id);
        match tokio::time::timeout(self.shared.request_timeout, call(channel, request)).await {
            Ok(Ok(answer)) => Ok(answer.into_inner()),
            Ok(Err(status)) => Err(match rejection(&status) {
                Some(rejection) => rejection.into(),
                None if matches!(status.code(), Code::Unavailable | Code::Cancelled) => {
                    unreachable(chain(&status))
                }
                None => Error::Unexpected {
                    peer: id.to_string(),
                    reason: chain(&status),
                },
            }),
            Err(_) => Err(Error::TimedOut { peer: id.to_string() }),
        }
    }
}

/// Returns the rejection that a status stands for.
fn rejection(status: &Status) -> Option<Rejection> {
    Rejection::ALL
        .iter()
        .copied()
        .find(|rejection| rejection.message() == status.message())
}

impl Transport for Peers {
    fn send(&self, to: u64, messages: Vec<Bytes>) {
        if let Some(peer) = self.shared.peer(MemberId(to)) {
            peer.direct.send(&peer, messages);
        }
    }

    fn send_snapshot(&self, to: u64, message: Bytes, checkpoint: Checkpoint) {
        let id = MemberId(to);
        let shared = self.shared.clone();
        let Some(peer) = shared.peer(id) else {
            // Not from this thread, which runs the raft loop.
            self.shared
                .runtime
                .spawn(async move { shared.report_snapshot(id, false) });
            return;
        };
        let task = self
            .shared
            .runtime
            .spawn(send(shared, peer.clone(), message, checkpoint));
        // Raft has already given up on the previous snapshot, if any.
        if let Some(before) = peer.snapshot.lock().replace(task.abort_handle()) {
            before.abort();
        }
    }
}

impl Shared {
    pub(crate) fn peer(&self, id: MemberId) -> Option<Arc<PeerConnection>> {
        self.peers.read().get(&id.0).cloned()
    }

    fn add(self: &Arc<Self>, id: MemberId, urls: Vec<String>, self_announced: bool) {
        if id == self.identity.member || *self.stopped.borrow() {
            return;
        }
        let mut peers = self.peers.write();
        match peers.get(&id.0) {
            Some(peer) if self_announced => peer.retry_now(),
            Some(peer) => peer.update(urls),
            None if self_announced
                && peers.values().filter(|peer| peer.is_self_announced()).count() >= SELF_ANNOUNCED_MAX => {}
            None => {
                peers.insert(id.0, PeerConnection::start(id, urls, self_announced, self));
            }
        }
    }

    /// Called when a member has connected to this one. It may be unknown yet: a leader must receive responses even if
    /// the entry that adds it is among those that it is about to send.
    pub(crate) fn on_contact(self: &Arc<Self>, id: MemberId, urls: Vec<String>) {
        self.add(id, urls, true);
    }

    pub(crate) fn etcd_protocol(&self) -> Option<&Arc<dyn EtcdProtocol>> {
        self.etcd.get()
    }

    /// Logs the first request of a member that runs etcd. It will repeat them ten times a second.
    pub(crate) fn warn_about_etcd(&self) {
        if !self.warned_about_etcd.swap(true, Ordering::Relaxed) {
            tracing::error!(
                "rejected request of a member that runs etcd: mixed clusters need --feature-gates=MixedCluster=true"
            );
        }
    }

    pub(crate) fn inbox(&self) -> Option<&Arc<dyn Inbox>> {
        self.inbox.get()
    }

    /// Steps a batch of one member's messages into raft.
    pub(crate) fn step(
        &self,
        from: MemberId,
        batches: impl IntoIterator<Item = RaftBatch>,
    ) -> Result<(), Status> {
        if self.is_foreign(from) {
            return Err(Status::unavailable(crate::foundings::NOT_ADMITTED));
        }
        let mut messages = Vec::new();
        for batch in batches {
            if batch.crc != checksum::of_batch(&batch) {
                tracing::warn!(peer = %from, "checksum mismatch in raft messages; closing stream");
                return Err(Status::data_loss("checksum mismatch in raft messages"));
            }
            messages.extend(batch.messages);
        }
        if !messages.iter().all(|message| sender_of(message) == Some(from)) {
            return Err(Status::invalid_argument(
                "sender of raft message does not match sender of stream",
            ));
        }
        let Some(inbox) = self.inbox().filter(|_| !messages.is_empty()) else {
            return Ok(());
        };
        match inbox.step_all(messages) {
            // Messages that do not fit into the inbox are dropped: raft resends them.
            Ok(()) | Err(StepError::Overloaded) => Ok(()),
            Err(error @ (StepError::Malformed(_) | StepError::WrongMember)) => {
                tracing::warn!(peer = %from, %error, "rejected raft message");
                Err(Status::invalid_argument(error.to_string()))
            }
            Err(error) => Err(Status::unavailable(error.to_string())),
        }
    }

    pub(crate) fn report_down(&self, id: MemberId) {
        if let Some(inbox) = self.inbox.get() {
            inbox.report_down(id);
        }
    }

    pub(crate) fn report_unreachable(&self, id: MemberId) {
        if let Some(inbox) = self.inbox() {
            inbox.report_unreachable(id);
        }
    }

    pub(crate) fn report_snapshot(&self, id: MemberId, ok: bool) {
        if let Some(inbox) = self.inbox() {
            inbox.report_snapshot(id, ok);
        }
    }

    /// Records that another member rejected this one because it was removed from the cluster.
    pub(crate) fn on_removed(&self) {
        self.removed.send_replace(true);
    }
}
