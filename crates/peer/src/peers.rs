//! The transport as its owner sees it: the list of other members, the listener, and raft's [`Transport`].

use crate::connection::{beats, dial};
use crate::metrics::Metrics;
use crate::server::listener;
use crate::server::service::Service;
use crate::shared::Shared;
use crate::snapshot::receive::Receiver;
use crate::snapshot::send::send;
use crate::{
    Authenticator, Connector, EtcdProtocol, Founding, Identity, Inbox, IncomingConnection, LocalMember,
    Outdated,
};
use bytes::Bytes;
use futures::stream::BoxStream;
use model::MemberId;
use parking_lot::RwLock;
use raft_engine::{Checkpoint, Transport};
use startup::founding::Stage;
use std::convert::Infallible;
use std::io;
use std::path::PathBuf;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, watch};

/// Snapshots sent concurrently. Each takes disk and network bandwidth that other traffic needs too.
const SENDING_MAX: usize = 2;

/// Options for [`Peers::new`].
pub struct Options {
    /// This member.
    pub identity: Identity,
    /// Whether it is a replica, which takes its voters' word for the addition of a learner.
    pub is_replica: bool,
    /// Opens connections to peers.
    pub connector: Arc<dyn Connector>,
    /// Proves this member, and checks the others. Without one, the port is open to anyone.
    pub authenticator: Option<Arc<Authenticator>>,
    /// Directory for received snapshots; emptied at start. Must be on the file system of the store.
    pub snapshot_dir: PathBuf,
    /// Timeout for connecting, including the handshakes.
    pub connect_timeout: Duration,
    /// Timeout for a unary request to another member.
    pub request_timeout: Duration,
    /// Largest accepted batch of raft messages, in bytes. Must be above the largest request.
    pub message_bytes_max: usize,
    /// Concurrent incoming connections. A cluster needs a handful; the limit bounds what unauthenticated clients can
    /// hold.
    pub connections_max: usize,
    /// Records the connections that are rejected.
    pub rejections: Arc<telemetry::rejections::Rejections>,
    /// Maximum rate for sending snapshots, in bytes per second; 0 is unlimited.
    pub snapshot_rate: u64,
    /// Registry for the metrics, which must not contain them yet.
    pub registry: prometheus::Registry,
}

/// Sends to the other members and serves them. Cheap to clone. Must be created within a tokio runtime, which runs its
/// tasks; the [`Transport`] may then be used from any thread.
#[derive(Clone)]
pub struct Peers {
    pub(crate) shared: Arc<Shared>,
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
            is_replica: options.is_replica,
            connector: options.connector,
            authenticator: options.authenticator,
            connect_timeout: options.connect_timeout,
            rejections: options.rejections,
            snapshot_rate: options.snapshot_rate,
            runtime: Handle::current(),
            receiver,
            sending: Semaphore::new(SENDING_MAX),
            request_timeout: options.request_timeout,
            message_bytes_max: options.message_bytes_max,
            connections_max: options.connections_max.max(1),
            peers: RwLock::default(),
            inbox: OnceLock::new(),
            receiving_threads: OnceLock::new(),
            etcd: OnceLock::new(),
            founding: OnceLock::new(),
            warned_about_etcd: AtomicBool::new(false),
            connections: watch::Sender::new(()),
            removed: watch::Sender::new(false),
            stopped: watch::Sender::new(false),
        };
        Ok(Self {
            shared: Arc::new(shared),
        })
    }

    /// Sets the receiver of incoming raft messages. Later calls have no effect.
    pub fn attach(&self, inbox: Arc<dyn Inbox>) {
        let _ = self.shared.inbox.set(inbox);
    }

    /// Sets the handler for members that run etcd. Without one, their requests are rejected. Later calls have no effect.
    pub(crate) fn attach_etcd(&self, protocol: Arc<dyn EtcdProtocol>) {
        let _ = self.shared.etcd.set(protocol);
    }

    /// Restricts the transport to members of one founding. Call it before any member is added. Later calls have no effect.
    pub(crate) fn attach_founding(&self, founding: Arc<dyn Founding>) {
        let _ = self.shared.founding.set(founding);
    }

    /// Returns whether this member waits for its founding, and therefore must not take part in raft.
    pub(crate) fn is_new(&self) -> bool {
        self.shared.stage() == Some(Stage::New)
    }

    /// Connects to a member, or updates the URLs of a known one. Ignores this member itself.
    pub fn add(&self, id: MemberId, urls: Vec<String>) {
        dial::add(&self.shared, id, urls, false);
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
            self.shared.authenticator.iter().for_each(|it| it.forget(id));
        }
    }

    /// Calls `remove` for each member that has named itself while the port was open, and has no proof. Never completes.
    pub(crate) async fn find_strangers(
        &self,
        members: impl Fn() -> Vec<MemberId>,
        remove: impl Fn(MemberId),
    ) -> Infallible {
        let mut beats = beats();
        loop {
            beats.tick().await;
            if let Some(authenticator) = &self.shared.authenticator {
                let strangers = members().into_iter().filter(|id| !authenticator.knows(*id));
                strangers.for_each(&remove);
            }
        }
    }

    /// Returns the members that cannot prove who they are, if that keeps the port open.
    pub(crate) fn members_without_proof(&self) -> Vec<MemberId> {
        let authenticator = self.shared.authenticator.as_ref();
        authenticator
            .map(|it| it.members_without_key())
            .unwrap_or_default()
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

    /// Returns whether calls such as renewals can reach the member. Unlike Raft messages, they need a connection from this one.
    pub fn can_call(&self, id: MemberId) -> bool {
        self.shared.peer(id).is_some_and(|peer| peer.is_responsive())
    }

    /// Returns the release of a member that this one refuses.
    pub fn outdated(&self, id: MemberId) -> Option<Outdated> {
        self.shared.peer(id)?.outdated()
    }

    /// Returns whether the member has opened a stream to this one.
    pub(crate) fn is_called_by(&self, id: MemberId) -> bool {
        self.shared
            .peer(id)
            .is_some_and(|peer| peer.routes.has_reverse_stream())
    }

    /// Completes when [`Peers::connected_for`] has no result.
    pub(crate) async fn disconnected(&self, id: MemberId) {
        if let Some(peer) = self.shared.peer(id) {
            peer.routes.disconnected().await;
        }
    }

    /// Subscribes to new connections to other members.
    pub(crate) fn connections(&self) -> watch::Receiver<()> {
        self.shared.connections.subscribe()
    }

    /// Serves connections from other members until `stop` completes, [`Peers::stop`] is called, or `incoming` ends.
    pub async fn serve(
        &self,
        incoming: BoxStream<'static, io::Result<IncomingConnection>>,
        local: Arc<LocalMember>,
        stop: impl Future<Output = ()> + Send + 'static,
    ) {
        let mut stopped = self.shared.stopped.subscribe();
        let shared = self.shared.clone();
        let serving = listener::run(incoming, Service { shared, local });
        tokio::select! {
            () = serving => {}
            () = stop => {}
            _ = stopped.wait_for(|stopped| *stopped) => {}
        }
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
}

impl Transport for Peers {
    fn send(&self, to: u64, messages: Vec<Bytes>) {
        if let Some(peer) = self.shared.peer(MemberId(to)) {
            peer.send(messages);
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
