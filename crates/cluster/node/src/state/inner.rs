//! A running node: its state and its raft engine.

use super::password_checks::PasswordChecks;
use super::shared::Shared;
use crate::leases::leader_lease::LeaderLease;
use crate::leases::renewal_batches::Renewals;
use crate::{Error, Result};
use model::{MemberId, Rejection};
use parking_lot::Mutex;
use raft_engine::TransferError;
use seeded_bugs::{SeededBug, seeded_bug};
use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

/// Entries that may be committed but not yet applied without any request being rejected.
const APPLY_LAG_MAX: u64 = 5000;

/// State of a running node. Dereferences to [`Shared`], the state that does not need the engine.
pub(crate) struct NodeInner {
    pub shared: Arc<Shared>,
    pub engine: raft_engine::Handle,
    pub password_checks: Arc<PasswordChecks>,
    pub renewals: Renewals,
    /// Held during a membership change proposed by this member.
    pub member_changes: tokio::sync::Mutex<()>,
    leader_lease: Mutex<LeaderLease>,
    /// Threads of the background jobs, joined at shutdown.
    pub threads: Mutex<Vec<std::thread::JoinHandle<()>>>,
    /// Set if the node has no threads of its own: blocking work then runs inline.
    pub single_threaded: bool,
}

impl Deref for NodeInner {
    type Target = Shared;

    fn deref(&self) -> &Shared {
        &self.shared
    }
}

impl NodeInner {
    pub fn new(shared: Arc<Shared>, engine: raft_engine::Handle, single_threaded: bool) -> NodeInner {
        NodeInner {
            password_checks: PasswordChecks::new(
                shared.resources.tokens.clone(),
                shared.options.password_checks_max,
            ),
            renewals: Renewals::default(),
            shared,
            engine,
            member_changes: tokio::sync::Mutex::default(),
            leader_lease: Mutex::default(),
            threads: Mutex::default(),
            single_threaded,
        }
    }

    pub fn leads(&self) -> bool {
        self.engine.leader() == self.member.0
    }

    pub fn leader(&self) -> Option<MemberId> {
        match self.engine.leader() {
            0 => None,
            leader => Some(MemberId(leader)),
        }
    }

    /// Transfers leadership to `target`, and waits until `target` is leader.
    pub async fn transfer_leader(&self, target: MemberId) -> Result<(), Rejection> {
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
    pub async fn blocking<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> Result<T> {
        if self.single_threaded {
            return Ok(work());
        }
        tokio::task::spawn_blocking(work)
            .await
            .map_err(|error| Error::Fault(format!("blocking task failed: {error}")))
    }

    /// Like [`NodeInner::blocking`], but skips the work if the caller has gone before a thread is free. Otherwise clients
    /// that cancel and repeat large reads would fill the queue of these threads.
    pub async fn blocking_read<T: Send + 'static>(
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
    pub fn check_apply_lag(&self) -> Result<(), Rejection> {
        if self.apply_lag() > APPLY_LAG_MAX && self.engine.apply_delay() > self.request_timeout() / 2 {
            return Err(Rejection::TooManyRequests);
        }
        Ok(())
    }

    /// Returns the number of entries that are committed but not yet applied.
    pub fn apply_lag(&self) -> u64 {
        self.engine.committed().saturating_sub(self.engine.applied())
    }

    /// Extends the leader lease: a quorum followed this leader at `at`, the time at which the confirmation was
    /// requested.
    pub fn extend_leader_lease(&self, at: Duration) {
        self.leader_lease.lock().extend(at);
    }

    /// Waits until the leader lease of every earlier leader has ended: a leader that was wrongly taken for dead renews
    /// leases until then. Call before a client learns that a lease is gone.
    #[seeded_bug(SeededBug::LeaseEndKnownEarly, return)]
    pub async fn wait_for_earlier_leaders(&self) {
        /// Term of a cluster's first leader.
        const FIRST_TERM: u64 = 2;
        let Some(elected) = self.leadership.elected_at() else {
            return;
        };
        let left = (elected + self.options.election_timeout / 2).saturating_sub(self.clock.now());
        let has_rivals = || self.engine.term() > FIRST_TERM && self.state.cluster().voters().count() > 1;
        if !left.is_zero() && has_rivals() {
            tokio::time::sleep(left).await;
        }
    }

    /// Returns whether a quorum followed this leader within an eighth of an election timeout. If another leader has been
    /// elected since, it gives every lease more time than this one can promise, even if its clock is four times as fast.
    pub fn has_leader_lease(&self) -> bool {
        let (suspended, length) = (
            self.resources.environment.suspended(),
            self.options.election_timeout / 8,
        );
        self.leader_lease
            .lock()
            .holds(self.clock.now(), suspended, length)
    }
}
