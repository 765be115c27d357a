//! State that the connections, the listener and the snapshot transfers share.

use crate::connection::direct::threads::ReceivingThreads;
use crate::connection::outbox::sender_of;
use crate::connection::peer::PeerConnection;
use crate::metrics::Metrics;
use crate::snapshot::receive::Receiver;
use crate::{Authenticator, Connector, Demand, EtcdProtocol, Identity, Inbox, checksum};
use api::quorate::peer::RaftBatch;
use model::MemberId;
use parking_lot::RwLock;
use raft_engine::StepError;
use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, watch};
use tonic::Status;

pub(crate) struct Shared {
    pub(crate) identity: Identity,
    pub(crate) connector: Arc<dyn Connector>,
    pub(crate) authenticator: Option<Arc<Authenticator>>,
    pub(crate) is_replica: bool,
    pub(crate) connect_timeout: Duration,
    pub(crate) snapshot_rate: u64,
    pub(crate) runtime: Handle,
    pub(crate) receiver: Receiver,
    pub(crate) sending: Semaphore,
    pub(crate) metrics: Metrics,
    pub(crate) request_timeout: Duration,
    pub(crate) message_bytes_max: usize,
    pub(crate) connections_max: usize,
    pub(crate) rejections: Arc<telemetry::rejections::Rejections>,
    pub(crate) peers: RwLock<HashMap<u64, Arc<PeerConnection>>>,
    /// The raft engine. It is created with this transport, and therefore later.
    pub(crate) inbox: OnceLock<Arc<dyn Inbox>>,
    /// Started for the first direct stream; `None` if that has failed.
    pub(crate) receiving_threads: OnceLock<Option<ReceivingThreads>>,
    /// Serves members that run etcd, if there may be any.
    pub(crate) etcd: OnceLock<Arc<dyn EtcdProtocol>>,
    /// Restricts the transport to one founding.
    pub(crate) founding: OnceLock<Arc<dyn crate::Founding>>,
    /// Whether a request of a member that runs etcd was rejected and logged.
    pub(crate) warned_about_etcd: AtomicBool,
    /// Changes with each new connection to a member.
    pub(crate) connections: watch::Sender<()>,
    /// Another member has reported that this one was removed from the cluster.
    pub(crate) removed: watch::Sender<bool>,
    pub(crate) stopped: watch::Sender<bool>,
}

impl Shared {
    pub(crate) fn peer(&self, id: MemberId) -> Option<Arc<PeerConnection>> {
        self.peers.read().get(&id.0).cloned()
    }

    pub(crate) fn is_removed(&self, id: MemberId) -> bool {
        self.inbox.get().is_some_and(|inbox| inbox.is_removed(id))
    }

    pub(crate) fn demand(&self) -> Demand {
        self.authenticator
            .as_ref()
            .map_or(Demand::Nobody, |it| it.demand())
    }

    /// Logs the first request of a member that runs etcd. It will repeat them ten times a second.
    pub(crate) fn warn_about_etcd(&self) {
        if !self.warned_about_etcd.swap(true, Ordering::Relaxed) {
            tracing::error!(
                "rejected request of a member that runs etcd: mixed clusters need --feature-gates=MixedCluster=true"
            );
        }
    }

    /// Steps a batch of one member's messages into raft.
    pub(crate) fn step(
        &self,
        from: MemberId,
        batches: impl IntoIterator<Item = RaftBatch>,
    ) -> Result<(), Status> {
        if self.is_foreign(from) {
            return Err(Status::unavailable(crate::http::foundings::NOT_ADMITTED));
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
        let Some(inbox) = self.inbox.get().filter(|_| !messages.is_empty()) else {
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
        if let Some(inbox) = self.inbox.get() {
            inbox.report_unreachable(id);
        }
    }

    pub(crate) fn report_snapshot(&self, id: MemberId, ok: bool) {
        if let Some(inbox) = self.inbox.get() {
            inbox.report_snapshot(id, ok);
        }
    }
}
