//! Transport to all other members, whatever they run.

use crate::rafthttp::databases::Databases;
use crate::rafthttp::handler::Handler;
use crate::rafthttp::remote_member::{Program, RemoteMember};
use crate::rafthttp::shared::Shared;
use crate::rafthttp::snapshot::send_snapshot;
use crate::{Inbox, IncomingConnection, LocalMember};
use bytes::Bytes;
use futures::stream::BoxStream;
use model::MemberId;
use parking_lot::RwLock;
use raft_engine::{Checkpoint, Transport};
use std::fs;
use std::io;
use std::path::PathBuf;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock};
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
    pub(crate) quorate: crate::Peers,
    /// `None` if all members run Quorate.
    pub(crate) mixed: Option<Arc<Shared>>,
}

impl Peers {
    /// Creates a transport without any members. Without `mixed`, members that run etcd are rejected.
    pub fn new(options: crate::Options, mixed: Option<MixedOptions>) -> io::Result<Self> {
        let (identity, connector) = (options.identity.clone(), options.connector.clone());
        let (connect_timeout, request_timeout) = (options.connect_timeout, options.request_timeout);
        let quorate = crate::Peers::new(options)?;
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
    pub fn attach_founding(&self, founding: Arc<dyn crate::Founding>) {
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
    pub(crate) fn remove(&self, id: MemberId) {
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

    /// Returns the release of a member that runs too old a version of Quorate.
    pub fn outdated(&self, id: MemberId) -> Option<crate::Outdated> {
        self.quorate.outdated(id)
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
        local: Arc<LocalMember>,
        stop: impl Future<Output = ()> + Send + 'static,
    ) {
        if let Some(shared) = &self.mixed {
            self.quorate.attach_etcd(Arc::new(Handler {
                shared: shared.clone(),
                local: local.clone(),
            }));
        }
        tokio::select! {
            () = self.quorate.serve(incoming, local, stop) => {}
            never = self.quorate.find_strangers(|| self.members(), |id| self.remove(id)) => match never {},
        }
    }

    /// Returns whether a member is known to run etcd.
    pub fn is_etcd(&self, id: MemberId) -> bool {
        self.etcd(id).is_some()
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
    pub(crate) fn etcd(&self, id: MemberId) -> Option<(Arc<Shared>, Arc<RemoteMember>)> {
        let shared = self.mixed.as_ref()?;
        let member = shared.peer(id)?;
        matches!(member.program(), Program::Etcd(_)).then(|| (shared.clone(), member))
    }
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
