//! State shared by the connections to all members that run etcd.

use crate::rafthttp::client::Client;
use crate::rafthttp::codec::message::{Message, kind};
use crate::rafthttp::codec::read_context::ReadContexts;
use crate::rafthttp::codec::translate::from_etcd;
use crate::rafthttp::databases::Databases;
use crate::rafthttp::remote_member::RemoteMember;
use crate::{Connector, Identity, Inbox};
use bytes::Bytes;
use model::MemberId;
use parking_lot::RwLock;
use raft_engine::{StepError, Transport as _};
use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, watch};

/// Members known only from their own announcement: more than a cluster has.
const SELF_ANNOUNCED_MAX: usize = 16;

pub(crate) struct Shared {
    /// Protocol between members that run Quorate.
    pub(crate) quorate: crate::Peers,
    pub(crate) identity: Identity,
    pub(crate) connector: Arc<dyn Connector>,
    pub(crate) connect_timeout: Duration,
    pub(crate) request_timeout: Duration,
    pub(crate) databases: Arc<dyn Databases>,
    /// Directory for databases that are being received.
    pub(crate) snapshot_dir: PathBuf,
    /// Number of the next file in it.
    pub(crate) next_file: AtomicU64,
    /// Conversions and transfers of snapshots take disk bandwidth that the log needs too.
    pub(crate) snapshots: Semaphore,
    pub(crate) contexts: ReadContexts,
    pub(crate) runtime: Handle,
    pub(crate) peers: RwLock<HashMap<u64, Arc<RemoteMember>>>,
    pub(crate) inbox: OnceLock<Arc<dyn Inbox>>,
    /// Another member has reported that this one was removed from the cluster.
    pub(crate) removed: watch::Sender<bool>,
    pub(crate) stopped: watch::Sender<bool>,
}

impl Shared {
    pub(crate) fn peer(&self, id: MemberId) -> Option<Arc<RemoteMember>> {
        self.peers.read().get(&id.0).cloned()
    }

    pub(crate) fn client(&self, to: MemberId) -> Client {
        Client {
            identity: self.identity.clone(),
            connector: self.connector.clone(),
            connect_timeout: self.connect_timeout,
            to,
        }
    }

    /// Adds a member, or updates the URLs of a known one. `self_announced` URLs come from the member itself, and never
    /// replace those of the cluster's membership.
    pub(crate) fn add(self: &Arc<Self>, id: MemberId, urls: Vec<String>, self_announced: bool) {
        if id == self.identity.member || id.0 == 0 || *self.stopped.borrow() {
            return;
        }
        let mut peers = self.peers.write();
        match peers.get(&id.0) {
            Some(peer) if self_announced => peer.retry_now(),
            Some(peer) => peer.update(urls, &self.quorate),
            None if self_announced
                && (urls.is_empty()
                    || peers.values().filter(|peer| peer.is_self_announced()).count()
                        >= SELF_ANNOUNCED_MAX) => {}
            None => {
                peers.insert(id.0, RemoteMember::start(id, urls, self_announced, self));
            }
        }
    }

    /// Passes messages from a member that runs etcd to raft. Drops those that are invalid, because raft resends what
    /// matters.
    pub(crate) fn step(&self, from: MemberId, messages: Vec<Message>) {
        // These can come from a stream that this member has opened, which the check of incoming requests does not cover.
        let Some(inbox) = self.inbox.get().filter(|_| !self.quorate.is_new()) else {
            return;
        };
        let mut accepted = Vec::with_capacity(messages.len());
        for message in messages {
            // A follower passes on requests of others with their original sender.
            let may_be_passed_on = matches!(message.kind, kind::PROPOSE | kind::READ_INDEX);
            if message.from != from.0 && !may_be_passed_on {
                tracing::warn!(peer = %from, "dropping raft message of another sender");
                continue;
            }
            match from_etcd(&message, &self.contexts) {
                Ok(message) => accepted.extend(message),
                Err(reason) => {
                    tracing::warn!(peer = %from, kind = message.kind, reason, "dropping raft message");
                }
            }
        }
        if accepted.is_empty() {
            return;
        }
        match inbox.step_all(accepted.clone()) {
            Ok(()) | Err(StepError::Overloaded) => {}
            // One message was rejected, and therefore all.
            Err(StepError::Malformed(_) | StepError::WrongMember) if accepted.len() > 1 => {
                for message in accepted {
                    if let Err(error) = inbox.step_all(vec![message]) {
                        tracing::warn!(peer = %from, %error, "dropping raft message");
                    }
                }
            }
            Err(error) => tracing::warn!(peer = %from, %error, "dropping raft message"),
        }
    }

    /// Queues raft messages for a member, whatever it runs.
    pub(crate) fn send(&self, to: MemberId, messages: Vec<Bytes>) {
        match self.peer(to) {
            Some(peer) => peer.send(messages, &self.quorate),
            None => self.quorate.send(to.0, messages),
        }
    }

    pub(crate) fn report_unreachable(&self, id: MemberId) {
        if let Some(inbox) = self.inbox.get() {
            inbox.report_unreachable(id);
        }
    }

    pub(crate) fn report_snapshot(&self, id: MemberId, ok: bool) {
        if let Some(inbox) = self.inbox.get() {
            inbox.report_snapshot(id, ok);
        }
    }

    pub(crate) fn on_removed(&self) {
        self.removed.send_replace(true);
    }
}
