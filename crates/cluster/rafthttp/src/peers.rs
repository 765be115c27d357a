//! Transport to all other members, whatever they run.

use crate::databases::Databases;
use crate::handler::Handler;
use crate::remote_member::{Program, RemoteMember};
use crate::shared::Shared;
use crate::snapshot::send_snapshot;
use bytes::Bytes;
use distributed_tracing::TracedRequest;
use futures::stream::BoxStream;
use model::MemberId;
use model::pb::etcdserverpb as pb;
use model::pb::quorate::attribution::v1::{Observations, ObservationsRequest};
use model::pb::quorate::console::v1::{MemberHealth, MemberStatus};
use model::pb::quorate::tokens::{TokensRequest, TokensResponse};
use parking_lot::RwLock;
use peer::{Error, Inbox, IncomingConnection, Requests, Versions};
use raft_engine::{Checkpoint, Transport};
use std::fs;
use std::io;
use std::path::PathBuf;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, watch};

/// Snapshots transferred concurrently, in both directions.
const SNAPSHOTS_MAX: usize = 2;

/// Options for members that run etcd.
pub struct MixedOptions {
    /// Converts snapshots.
    pub databases: Arc<dyn Databases>,
    /// Directory for received snapshots; emptied at start. Must be on the file system of the store.
    pub snapshot_dir: PathBuf,
}

/// Sends to the other members and serves them. Cheap to clone. Must be created within a tokio runtime, which runs its
/// tasks; the [`Transport`] may then be used from any thread.
#[derive(Clone)]
pub struct Peers {
    quorate: peer::Peers,
    /// `None` if all members run Quorate.
    mixed: Option<Arc<Shared>>,
}

impl Peers {
    /// Creates a transport without any members. Without `mixed`, members that run etcd are rejected.
    pub fn new(options: peer::Options, mixed: Option<MixedOptions>) -> io::Result<Self> {
        let (identity, connector) = (options.identity.clone(), options.connector.clone());
        let (connect_timeout, request_timeout) = (options.connect_timeout, options.request_timeout);
        let quorate = peer::Peers::new(options)?;
        let Some(mixed) = mixed else {
            return Ok(Self { quorate, mixed: None });
        };
        match fs::remove_dir_all(&mixed.snapshot_dir) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => fs::create_dir_all(&mixed.snapshot_dir)?,
        }
        let shared = Shared {
            quorate: quorate.clone(),
            identity,
            connector,
            connect_timeout,
            request_timeout,
            databases: mixed.databases,
            snapshot_dir: mixed.snapshot_dir,
            next_file: AtomicU64::new(0),
            snapshots: Semaphore::new(SNAPSHOTS_MAX),
            contexts: Default::default(),
            runtime: Handle::current(),
            peers: RwLock::default(),
            inbox: OnceLock::new(),
            removed: watch::Sender::new(false),
            stopped: watch::Sender::new(false),
        };
        Ok(Self {
            quorate,
            mixed: Some(Arc::new(shared)),
        })
    }

    /// Sets the receiver of incoming raft messages. Later calls have no effect.
    pub fn attach(&self, inbox: Arc<dyn Inbox>) {
        if let Some(shared) = &self.mixed {
            let _ = shared.inbox.set(inbox.clone());
        }
        self.quorate.attach(inbox);
    }

    /// Restricts the transport to members of one founding. Call it before any member is added.
    pub fn attach_founding(&self, founding: Arc<dyn peer::Founding>) {
        self.quorate.attach_founding(founding);
    }

    /// Connects to a member, or updates the URLs of a known one. Ignores this member itself.
    pub fn add(&self, id: MemberId, urls: Vec<String>) {
        match &self.mixed {
            Some(shared) => shared.add(id, urls, false),
            None => self.quorate.add(id, urls),
        }
    }

    /// Closes the connections to a member and forgets it.
    pub fn remove(&self, id: MemberId) {
        if let Some(shared) = &self.mixed {
            let member = shared.peers.write().remove(&id.0);
            if let Some(member) = member {
                member.stop();
            }
        }
        self.quorate.remove(id);
    }

    /// Returns the known members, sorted by ID.
    pub fn members(&self) -> Vec<MemberId> {
        let mut members = self.quorate.members();
        if let Some(shared) = &self.mixed {
            members.extend(shared.peers.read().values().map(|member| member.id));
            members.sort();
            members.dedup();
        }
        members
    }

    /// Returns how long the member has been connected, or `None` if it is not.
    pub fn connected_for(&self, id: MemberId) -> Option<Duration> {
        match self.etcd(id) {
            Some((_, member)) => member.connected_for(),
            None => self.quorate.connected_for(id),
        }
    }

    /// Returns whether calls such as renewals can reach the member.
    pub fn can_call(&self, id: MemberId) -> bool {
        match self.etcd(id) {
            Some((_, member)) => member.can_call(),
            None => self.quorate.can_call(id),
        }
    }

    /// Returns the release of a member that runs too old a version of Quorate.
    pub fn outdated(&self, id: MemberId) -> Option<peer::Outdated> {
        self.quorate.outdated(id)
    }

    /// Returns whether the member has opened a stream to this one.
    pub fn is_called_by(&self, id: MemberId) -> bool {
        self.etcd(id).is_some_and(|(_, member)| member.has_stream()) || self.quorate.is_called_by(id)
    }

    /// Returns whether the member is connected, or has opened a stream to this one.
    pub fn has_contact(&self, id: MemberId) -> bool {
        self.connected_for(id).is_some() || self.is_called_by(id)
    }

    /// Subscribes to new connections to members that run Quorate.
    pub fn connections(&self) -> tokio::sync::watch::Receiver<()> {
        self.quorate.connections()
    }

    /// Returns how many members run etcd, as far as known.
    pub fn etcd_members(&self) -> usize {
        let Some(shared) = &self.mixed else { return 0 };
        let members = shared.peers.read();
        let is_etcd = |member: &&Arc<RemoteMember>| matches!(member.program(), Program::Etcd(_));
        members.values().filter(is_etcd).count()
    }

    /// Serves connections from other members until `stop` completes, [`Peers::stop`] is called, or `incoming` ends.
    pub async fn serve(
        &self,
        incoming: BoxStream<'static, io::Result<IncomingConnection>>,
        requests: Arc<dyn Requests>,
        stop: impl Future<Output = ()> + Send + 'static,
    ) {
        if let Some(shared) = &self.mixed {
            self.quorate.attach_etcd(Arc::new(Handler {
                shared: shared.clone(),
                requests: requests.clone(),
            }));
        }
        tokio::select! {
            () = self.quorate.serve(incoming, requests, stop) => {}
            never = self.quorate.find_strangers(|| self.members(), |id| self.remove(id)) => match never {},
        }
    }

    /// Renews leases at `leader`, in order. Returns the TTLs of the first ones, at least of one.
    pub async fn keep_alives(&self, leader: MemberId, ids: Vec<i64>) -> Result<Vec<i64>, Error> {
        let Some((shared, member)) = self.etcd(leader) else {
            return self.quorate.keep_alives(leader, ids).await;
        };
        let (client, urls) = (shared.client(leader), member.urls());
        limit(&shared, &member, client.keep_alives(&urls, &ids)).await
    }

    /// Sends the remaining times of leases to the next leader, if that runs Quorate.
    pub async fn hand_over_leases(
        &self,
        to: MemberId,
        term: u64,
        leases: Vec<(model::LeaseId, Duration)>,
    ) -> Result<bool, Error> {
        match self.etcd(to) {
            Some(_) => Err(model::Rejection::NotLeader.into()),
            None => self.quorate.hand_over_leases(to, term, leases).await,
        }
    }

    /// Queries `leader` for the remaining time to live of a lease.
    pub async fn time_to_live(
        &self,
        leader: MemberId,
        request: pb::LeaseTimeToLiveRequest,
    ) -> Result<pb::LeaseTimeToLiveResponse, Error> {
        let Some((shared, member)) = self.etcd(leader) else {
            return self.quorate.time_to_live(leader, request).await;
        };
        let (client, urls) = (shared.client(leader), member.urls());
        limit(&shared, &member, client.time_to_live(&urls, request)).await
    }

    /// Promotes a learner at `leader`. Returns the members.
    pub async fn promote(
        &self,
        leader: MemberId,
        learner: MemberId,
        token: Option<String>,
    ) -> Result<Vec<pb::Member>, Error> {
        let Some((shared, member)) = self.etcd(leader) else {
            let request = pb::MemberPromoteRequest { id: learner.0 };
            return Ok(self.quorate.promote(leader, request).await?.members);
        };
        let (client, urls) = (shared.client(leader), member.urls());
        limit(&shared, &member, client.promote(&urls, learner, token)).await
    }

    /// Queries a member for the hash of its keys.
    pub async fn hash_kv(
        &self,
        id: MemberId,
        request: pb::HashKvRequest,
    ) -> Result<pb::HashKvResponse, Error> {
        let Some((shared, member)) = self.etcd(id) else {
            return self.quorate.hash_kv(id, request).await;
        };
        let (client, urls) = (shared.client(id), member.urls());
        limit(&shared, &member, client.hash_kv(&urls, request.revision)).await
    }

    /// Queries a member for its state, as the console shows it.
    pub async fn status(&self, id: MemberId) -> Result<MemberStatus, Error> {
        if self.etcd(id).is_some() {
            return Err(Error::Unexpected {
                peer: id.to_string(),
                reason: "members that run etcd do not report their state".to_owned(),
            });
        }
        self.quorate.status(id).await
    }

    /// Queries a member for its problems. Neither etcd nor earlier versions report any.
    pub async fn health(&self, id: MemberId) -> Option<MemberHealth> {
        self.quorate.health(id).await.ok()
    }

    /// Asks a member what it has seen of its clients. Neither etcd nor earlier versions answer.
    #[doc(hidden)]
    pub async fn observations(&self, id: MemberId, request: ObservationsRequest) -> Option<Observations> {
        if self.is_etcd(id) {
            return None;
        }
        self.quorate.observations(id, request).await.ok()
    }

    /// Asks a member for its simple tokens. For etcd and earlier versions, the response is empty.
    #[doc(hidden)]
    pub async fn tokens(&self, id: MemberId, request: TokensRequest) -> Result<TokensResponse, peer::Error> {
        if self.is_etcd(id) {
            return Ok(TokensResponse::default());
        }
        self.quorate.tokens(id, request).await
    }

    /// Returns whether a member is known to run etcd.
    pub fn is_etcd(&self, id: MemberId) -> bool {
        self.etcd(id).is_some()
    }

    /// Announces traced requests to a member. Does nothing for members that run etcd, which have no such method.
    pub async fn announce_traces(&self, id: MemberId, requests: Vec<TracedRequest>) -> Result<(), Error> {
        match self.etcd(id) {
            Some(_) => Ok(()),
            None => self.quorate.announce_traces(id, requests).await,
        }
    }

    /// Queries a member for its versions, over a separate connection.
    pub async fn version_of(&self, id: MemberId) -> Result<Versions, Error> {
        let Some(shared) = &self.mixed else {
            return self.quorate.version_of(id).await;
        };
        let member = shared.peer(id).ok_or(Error::UnknownMember(id))?;
        let mut result = Err(Error::UnknownMember(id));
        for url in member.urls() {
            result = peer::version_of(&*shared.connector, &url).await;
            if result.is_ok() {
                break;
            }
        }
        result
    }

    /// Queries a member for its capabilities. etcd reports none.
    pub async fn capabilities_of(&self, id: MemberId) -> Result<Option<Vec<String>>, Error> {
        match self.etcd(id) {
            Some(_) => Ok(None),
            None => self.quorate.capabilities_of(id).await,
        }
    }

    /// Queries a member for the newest format of the store that it can read. Snapshots for etcd are exported from any.
    pub async fn store_format_of(&self, id: MemberId) -> Result<u8, Error> {
        match self.etcd(id) {
            Some(_) => Ok(u8::MAX),
            None => self.quorate.store_format_of(id).await,
        }
    }

    /// Queries a member for its storage engine. etcd and earlier versions report none.
    pub async fn store_engine_of(&self, id: MemberId) -> Result<Option<peer::StoreEngine>, Error> {
        match self.etcd(id) {
            Some(_) => Ok(None),
            None => self.quorate.store_engine_of(id).await,
        }
    }

    /// Queries a member for the quota for which it would discard history. etcd never does that.
    pub async fn history_quota_of(&self, id: MemberId) -> Result<Option<u64>, Error> {
        match self.etcd(id) {
            Some(_) => Ok(None),
            None => self.quorate.history_quota_of(id).await,
        }
    }

    /// Completes when another member reports that this one was removed from the cluster.
    pub async fn removed(&self) {
        let Some(shared) = &self.mixed else {
            return self.quorate.removed().await;
        };
        let mut removed = shared.removed.subscribe();
        tokio::select! {
            () = self.quorate.removed() => {}
            // The sender lives as long as `self`.
            _ = removed.wait_for(|removed| *removed) => {}
        }
    }

    /// Stops all tasks and closes all connections. Messages sent afterwards are dropped.
    pub fn stop(&self) {
        if let Some(shared) = &self.mixed {
            shared.stopped.send_replace(true);
            let members = std::mem::take(&mut *shared.peers.write());
            members.values().for_each(|member| member.stop());
        }
        self.quorate.stop();
    }

    /// Returns a member that runs etcd.
    fn etcd(&self, id: MemberId) -> Option<(Arc<Shared>, Arc<RemoteMember>)> {
        let shared = self.mixed.as_ref()?;
        let member = shared.peer(id)?;
        matches!(member.program(), Program::Etcd(_)).then(|| (shared.clone(), member))
    }
}

async fn limit<T>(
    shared: &Shared,
    to: &RemoteMember,
    request: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    let Ok(result) = tokio::time::timeout(shared.request_timeout, request).await else {
        return Err(Error::TimedOut {
            peer: to.id.to_string(),
        });
    };
    if matches!(result, Err(Error::Unreachable { .. })) {
        to.call_failed.notify_one();
    }
    result
}

impl Transport for Peers {
    fn send(&self, to: u64, messages: Vec<Bytes>) {
        match &self.mixed {
            Some(shared) => shared.send(MemberId(to), messages),
            None => self.quorate.send(to, messages),
        }
    }

    fn send_snapshot(&self, to: u64, message: Bytes, checkpoint: Checkpoint) {
        let Some((shared, member)) = self.etcd(MemberId(to)) else {
            return self.quorate.send_snapshot(to, message, checkpoint);
        };
        let sending = send_snapshot(shared.clone(), member.clone(), message, checkpoint);
        let task = shared.runtime.spawn(sending);
        // Raft has already given up on the previous snapshot, if any.
        if let Some(before) = member.snapshot.lock().replace(task.abort_handle()) {
            before.abort();
        }
    }
}
