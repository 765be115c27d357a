//! Transport of the simulated network: members and clients put their messages into one outbox, in order.

use crate::call::{Call, CallResponse, User};
use bytes::Bytes;
use model::pb::etcdserverpb as pb;
use model::{LeaseId, MemberId, Revision};
use node::{BoxFuture, Error, Handle, Peers, Result};
use parking_lot::Mutex;
use raft_engine::{Checkpoint, Transport};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::oneshot;

/// Sender or receiver of a message.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Endpoint {
    /// A host, by number.
    Host(usize),
    /// A member, by ID. The network looks for its host.
    Member(u64),
    /// All clients.
    Clients,
}

/// Message with its sender and receiver.
pub(crate) struct Envelope {
    /// Sender.
    pub from: Endpoint,
    /// Receiver.
    pub to: Endpoint,
    /// Content.
    pub message: Message,
}

/// Messages between members and clients.
pub(crate) enum Message {
    /// Raft messages, sent as one packet.
    Raft(Vec<Bytes>),
    /// Snapshot with its files.
    Snapshot(Bytes, Checkpoint),
    /// To the sender of a snapshot: whether the given member received it.
    SnapshotReport(u64, bool),
    /// Request between members, by number.
    PeerRequest(u64, PeerRequest),
    /// Response to it.
    PeerResponse(u64, Result<PeerResponse>),
    /// Call of a client, by number, with its user.
    Call(u64, Call, User),
    /// Response to it. For the checks, it has the indexes of the entries that the member has applied during the call.
    Response(u64, Result<CallResponse>, std::ops::Range<u64>),
    /// Opens a watch, by number. The last field is the reader's delay between responses, in milliseconds.
    Watch(u64, pb::WatchCreateRequest, u64),
    /// Requests a progress notification on a watch.
    WatchProgress(u64),
    /// The client has closed the watch.
    WatchClose(u64),
    /// Response on a watch, or `None` at its end.
    WatchResponse(u64, Option<pb::WatchResponse>),
}

impl Message {
    /// Returns whether the message contains proposals that are not bound to a term. The transport must not duplicate
    /// those: they would be applied twice.
    pub(crate) fn proposes(&self) -> bool {
        // An encoded raft message begins with its type, field 1. 2 is MsgPropose.
        match self {
            Message::Raft(messages) => messages.iter().any(|message| message.starts_with(&[0x08, 0x02])),
            _ => false,
        }
    }

    /// Removes the flag with which a leader offers bound proposals, and all reports.
    pub(crate) fn hide_bound_proposals(&mut self) {
        let messages = match self {
            Message::Raft(messages) => &mut messages[..],
            Message::Snapshot(message, _) => std::slice::from_mut(message),
            _ => return,
        };
        for message in messages {
            // The flag is field 11 of appends, snapshots, heartbeats and their responses. The last value of a field counts.
            if let [0x08, 3 | 7 | 8 | 9, ..] = message[..] {
                *message = [&message[..], &[11 << 3, 0]].concat().into();
            }
        }
    }
}

/// Requests between members.
#[derive(Clone, Debug)]
pub(crate) enum PeerRequest {
    /// Passes on the remaining times of leases.
    HandOver(node::LeaseHandover),
    /// Renews a lease.
    KeepAlive(LeaseId),
    /// Returns the remaining TTL of a lease.
    TimeToLive(pb::LeaseTimeToLiveRequest),
    /// Promotes a learner.
    Promote(MemberId),
    /// Returns the server version.
    Version,
    /// Returns the hash of the keys.
    HashKv(Revision),
    /// Returns the capabilities.
    Capabilities,
    /// Returns the quota for which the member discards history.
    HistoryQuota,
}

/// Responses between members.
#[derive(Clone, Debug)]
pub(crate) enum PeerResponse {
    /// Whether the handover was used.
    Inherited(bool),
    /// TTL.
    KeepAlive(i64),
    /// Remaining TTL.
    TimeToLive(pb::LeaseTimeToLiveResponse),
    /// All members.
    Promoted(Vec<pb::Member>),
    /// Version.
    Version(String),
    /// Hash.
    HashKv(pb::HashKvResponse),
    /// Their names.
    Capabilities(Vec<String>),
    /// The quota, with `compact-when-full`.
    HistoryQuota(Option<u64>),
}

/// Version of all simulated members.
pub(crate) const VERSION: &str = "3.7.1";

/// Executes a request of another member.
pub(crate) async fn serve_peer(node: &Handle, request: PeerRequest) -> Result<PeerResponse> {
    Ok(match request {
        PeerRequest::HandOver(handover) => PeerResponse::Inherited(node.leases().inherit(&handover)),
        PeerRequest::KeepAlive(lease) => {
            PeerResponse::KeepAlive(node.leases().renew_as_leader(&[lease]).await?.iter().sum())
        }
        PeerRequest::TimeToLive(request) => {
            PeerResponse::TimeToLive(node.leases().time_to_live_as_leader(request).await?)
        }
        PeerRequest::Promote(learner) => {
            PeerResponse::Promoted(node.members().promote_as_leader(learner).await?.members)
        }
        PeerRequest::Version => PeerResponse::Version(VERSION.to_owned()),
        PeerRequest::Capabilities => PeerResponse::Capabilities(node.maintenance().capabilities()),
        PeerRequest::HistoryQuota => PeerResponse::HistoryQuota(node.maintenance().history_quota()),
        PeerRequest::HashKv(revision) => {
            PeerResponse::HashKv(node.maintenance().hash_kv_unchecked(revision).await?)
        }
    })
}

/// Messages sent and not yet given to the network.
#[derive(Clone, Default)]
pub(crate) struct Outbox {
    sent: Arc<Mutex<Vec<Envelope>>>,
    /// All faults have ended: watch readers are no longer slow.
    pub healed: Arc<AtomicBool>,
    /// Other members report another storage engine.
    pub(crate) engines_differ: Arc<AtomicBool>,
    /// The run has replicas or a recovery. Otherwise members report no capabilities, which saves messages.
    pub(crate) asks_capabilities: Arc<AtomicBool>,
    /// Members take some of the others for etcd.
    pub(crate) has_etcd: Arc<AtomicBool>,
    /// The job that removes compacted history gets no turn.
    pub(crate) stalls_compaction: Arc<AtomicBool>,
}

impl Outbox {
    /// Sends a message.
    pub(crate) fn put(&self, from: Endpoint, to: Endpoint, message: Message) {
        self.sent.lock().push(Envelope { from, to, message });
    }

    /// Returns the storage engine that other members report.
    pub(crate) fn peer_engine(&self) -> Option<String> {
        self.engines_differ
            .load(Ordering::Relaxed)
            .then(|| "other".to_owned())
    }

    /// Takes all messages.
    pub(crate) fn take(&self) -> Vec<Envelope> {
        std::mem::take(&mut *self.sent.lock())
    }
}

/// Transport of one member.
pub(crate) struct SimTransport {
    /// Number of its host.
    pub host: usize,
    /// Outgoing messages.
    pub outbox: Outbox,
    /// Requests without a response yet.
    pub pending: Mutex<PendingRequests>,
    /// The connections to the other members, by ID.
    pub connected: Mutex<BTreeMap<u64, Link>>,
    /// True time of the process's last turn.
    pub now: AtomicU64,
}

/// The connections between a member and another one.
#[derive(Clone, Copy)]
pub(crate) struct Link {
    /// True time at which this member has opened its own connection, if it could.
    pub since: Option<u64>,
    /// Whether the other member could open one.
    pub is_called: bool,
}

/// Requests without a response yet, by number.
#[derive(Default)]
pub(crate) struct PendingRequests {
    next: u64,
    waiting: BTreeMap<u64, oneshot::Sender<Result<PeerResponse>>>,
}

impl SimTransport {
    pub(crate) fn stalled_job(&self) -> Option<&'static str> {
        let is_stalled = self.outbox.stalls_compaction.load(Ordering::Relaxed);
        is_stalled.then_some("compaction")
    }

    /// Creates the transport of a member that has just started.
    pub(crate) fn new(host: usize, outbox: Outbox, incarnation: u64) -> Arc<SimTransport> {
        let pending = PendingRequests {
            // Separates the numbers of different incarnations, so that late responses are dropped.
            next: incarnation << 32,
            ..PendingRequests::default()
        };
        Arc::new(SimTransport {
            host,
            outbox,
            pending: Mutex::new(pending),
            connected: Mutex::default(),
            now: AtomicU64::new(0),
        })
    }

    /// Completes a request.
    pub(crate) fn on_response(&self, number: u64, response: Result<PeerResponse>) {
        if let Some(sender) = self.pending.lock().waiting.remove(&number) {
            let _ = sender.send(response);
        }
    }

    fn request(&self, to: MemberId, request: PeerRequest) -> BoxFuture<Result<PeerResponse>> {
        let (sender, receiver) = oneshot::channel();
        let number = {
            let mut pending = self.pending.lock();
            pending.next += 1;
            let number = pending.next;
            pending.waiting.insert(number, sender);
            number
        };
        self.outbox.put(
            Endpoint::Host(self.host),
            Endpoint::Member(to.0),
            Message::PeerRequest(number, request),
        );
        Box::pin(async move {
            let broken = || Error::Fault("connection lost".to_owned());
            receiver.await.unwrap_or_else(|_| Err(broken()))
        })
    }
}

fn wrong_type<T>() -> Result<T> {
    Err(Error::Fault(
        "response type does not match the request".to_owned(),
    ))
}

impl Transport for SimTransport {
    fn send(&self, to: u64, messages: Vec<Bytes>) {
        let (from, to) = (Endpoint::Host(self.host), Endpoint::Member(to));
        self.outbox.put(from, to, Message::Raft(messages));
    }

    fn send_snapshot(&self, to: u64, message: Bytes, checkpoint: Checkpoint) {
        let (from, to) = (Endpoint::Host(self.host), Endpoint::Member(to));
        self.outbox.put(from, to, Message::Snapshot(message, checkpoint));
    }
}

impl Peers for SimTransport {
    /// Forwards only the first lease, so that the node has to ask again for the others.
    fn renew_leases(&self, leader: MemberId, leases: &[LeaseId]) -> BoxFuture<Result<Vec<i64>>> {
        let Some(lease) = leases.first() else {
            return Box::pin(std::future::ready(Ok(Vec::new())));
        };
        let response = self.request(leader, PeerRequest::KeepAlive(*lease));
        Box::pin(async move {
            match response.await? {
                PeerResponse::KeepAlive(ttl) => Ok(vec![ttl]),
                _ => wrong_type(),
            }
        })
    }

    fn hand_over_leases(&self, to: MemberId, handover: node::LeaseHandover) -> BoxFuture<Result<bool>> {
        let response = self.request(to, PeerRequest::HandOver(handover));
        Box::pin(async move {
            match response.await? {
                PeerResponse::Inherited(accepted) => Ok(accepted),
                _ => wrong_type(),
            }
        })
    }

    fn time_to_live(
        &self,
        leader: MemberId,
        request: pb::LeaseTimeToLiveRequest,
    ) -> BoxFuture<Result<pb::LeaseTimeToLiveResponse>> {
        let response = self.request(leader, PeerRequest::TimeToLive(request));
        Box::pin(async move {
            match response.await? {
                PeerResponse::TimeToLive(response) => Ok(response),
                _ => wrong_type(),
            }
        })
    }

    fn promote(
        &self,
        leader: MemberId,
        learner: MemberId,
        _: Option<String>,
    ) -> BoxFuture<Result<Vec<pb::Member>>> {
        let response = self.request(leader, PeerRequest::Promote(learner));
        Box::pin(async move {
            match response.await? {
                PeerResponse::Promoted(members) => Ok(members),
                _ => wrong_type(),
            }
        })
    }

    fn capabilities(&self, member: MemberId) -> BoxFuture<Option<Vec<String>>> {
        let asks_capabilities = self.outbox.asks_capabilities.load(Ordering::Relaxed);
        let response = asks_capabilities.then(|| self.request(member, PeerRequest::Capabilities));
        Box::pin(async move {
            match response?.await {
                Ok(PeerResponse::Capabilities(names)) => Some(names),
                _ => None,
            }
        })
    }

    fn history_quota(&self, member: MemberId) -> BoxFuture<Option<u64>> {
        let response = self.request(member, PeerRequest::HistoryQuota);
        Box::pin(async move {
            match response.await {
                Ok(PeerResponse::HistoryQuota(quota)) => quota,
                _ => None,
            }
        })
    }

    fn store_engine(&self, _member: MemberId) -> BoxFuture<Option<String>> {
        Box::pin(std::future::ready(self.outbox.peer_engine()))
    }

    fn version(&self, member: MemberId) -> BoxFuture<Option<String>> {
        let response = self.request(member, PeerRequest::Version);
        Box::pin(async move {
            match response.await {
                Ok(PeerResponse::Version(version)) => Some(version),
                _ => None,
            }
        })
    }

    fn hash_kv(&self, member: MemberId, revision: Revision) -> BoxFuture<Result<pb::HashKvResponse>> {
        let response = self.request(member, PeerRequest::HashKv(revision));
        Box::pin(async move {
            match response.await? {
                PeerResponse::HashKv(response) => Ok(response),
                _ => wrong_type(),
            }
        })
    }

    fn connected_for(&self, member: MemberId) -> Option<Duration> {
        let since = self.connected.lock().get(&member.0)?.since?;
        let now = self.now.load(Ordering::Relaxed);
        Some(Duration::from_nanos(now.saturating_sub(since)))
    }

    fn is_called_by(&self, member: MemberId) -> bool {
        self.connected
            .lock()
            .get(&member.0)
            .is_some_and(|link| link.is_called)
    }

    fn has_contact(&self, member: MemberId) -> bool {
        self.connected.lock().contains_key(&member.0)
    }

    fn has_etcd_members(&self) -> bool {
        self.outbox.has_etcd.load(Ordering::Relaxed)
    }

    fn members_changed(&self, _members: &[pb::Member]) {}
}
