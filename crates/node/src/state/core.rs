//! The common core of a running node.

use super::shared::Shared;
use crate::{Error, Result};
use model::pb::etcdserverpb as pb;
use model::{MemberId, Rejection};
use mvcc::Read;
use raft_engine::TransferError;
use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

/// Entries that may be committed but not yet applied without any request being rejected.
const APPLY_LAG_MAX: u64 = 5000;

/// What all parts of a node have in common: the raft engine, with proposals and read barriers (`requests/`), and the
/// [`Shared`] state, to which it dereferences. It has no way to reach a part.
#[derive(Clone)]
pub(crate) struct Core {
    pub(crate) shared: Arc<Shared>,
    pub(crate) engine: raft_engine::Handle,
    /// Set if the node has no threads of its own: blocking work then runs inline.
    pub(crate) single_threaded: bool,
}

impl Deref for Core {
    type Target = Shared;

    fn deref(&self) -> &Shared {
        &self.shared
    }
}

impl Core {
    pub(crate) fn leads(&self) -> bool {
        self.engine.leader() == self.member.0
    }

    pub(crate) fn leader(&self) -> Option<MemberId> {
        match self.engine.leader() {
            0 => None,
            leader => Some(MemberId(leader)),
        }
    }

    /// Returns cluster and member id, current revision and raft term.
    pub(crate) fn header(&self) -> pb::ResponseHeader {
        pb::ResponseHeader {
            cluster_id: self.cluster.0,
            member_id: self.member.0,
            revision: self.state.store.view().revision().0,
            raft_term: self.engine.term(),
        }
    }

    /// Transfers leadership to `target`, and waits until `target` is leader.
    pub(crate) async fn transfer_leader(&self, target: MemberId) -> Result<(), Rejection> {
        let (sender, receiver) = tokio::sync::oneshot::channel();
        let done = Box::new(move |result: Result<(), TransferError>| {
            let _ = sender.send(result);
        });
        self.engine.transfer_leader(target.0, done);
        match tokio::time::timeout(self.request_timeout(), receiver).await {
            Ok(Ok(Ok(()))) => Ok(()),
            Ok(Ok(Err(TransferError::NotLeader))) => Err(Rejection::NotLeader),
            Ok(Ok(Err(TransferError::NotVoter))) => Err(Rejection::BadLeaderTransferee),
            Ok(Ok(Err(TransferError::Overloaded))) => Err(Rejection::TooManyRequests),
            Ok(Ok(Err(TransferError::Stopped)) | Err(_)) => Err(Rejection::Stopped),
            Ok(Ok(Err(_))) | Err(_) => Err(Rejection::LeaderTransferTimeout),
        }
    }

    /// Runs blocking work on a thread where it delays no other requests.
    pub(crate) async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T> {
        if self.single_threaded {
            return Ok(work());
        }
        tokio::task::spawn_blocking(work)
            .await
            .map_err(|error| Error::Fault(format!("blocking task failed: {error}")))
    }

    /// Like [`Core::blocking`], but skips the work if the caller has gone before a thread is free. Otherwise clients
    /// that cancel and repeat large reads would fill the queue of these threads.
    pub(crate) async fn blocking_read<T: Send + 'static>(
        &self,
        read: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T> {
        let caller = Arc::new(());
        let waiting = Arc::downgrade(&caller);
        let result = self
            .blocking(move || (waiting.strong_count() > 0).then(read))
            .await?;
        result.ok_or_else(|| Error::Fault("a read was skipped".to_owned()))
    }

    /// Rejects new requests while this member applies entries so late that they would probably time out. Its clients can
    /// then use another member. A shorter lag only delays them, and the leader slows down if a majority lags.
    pub(crate) fn check_apply_lag(&self) -> Result<(), Rejection> {
        if self.apply_lag() > APPLY_LAG_MAX && self.engine.apply_delay() > self.request_timeout() / 2 {
            return Err(Rejection::TooManyRequests);
        }
        Ok(())
    }

    /// Returns the number of entries that are committed but not yet applied.
    pub(crate) fn apply_lag(&self) -> u64 {
        self.engine.committed().saturating_sub(self.engine.applied())
    }

    /// Extends the leader lease: a quorum followed this leader at `at`, the time at which the confirmation was
    /// requested.
    pub(crate) fn extend_leader_lease(&self, at: Duration) {
        self.leader_lease.lock().extend(at);
    }

    /// Returns whether a quorum followed this leader within an eighth of an election timeout. If another leader has been
    /// elected since, it gives every lease more time than this one can promise, even if its clock is four times as fast.
    pub(crate) fn has_leader_lease(&self) -> bool {
        let (suspended, length) = (
            self.resources.environment.suspended(),
            self.options.election_timeout / 8,
        );
        self.leader_lease
            .lock()
            .holds(self.clock.now(), suspended, length)
    }
}
