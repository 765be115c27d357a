//! The interface of a node that the gateway uses.

mod attribution;
mod early_commits;
pub(crate) mod pending_calls;
pub(crate) mod proposal;
pub(crate) mod replacement;
mod stages;
mod supervised;

use crate::lifecycle::Stop;
use crate::state::inner::NodeInner;
use crate::{Caller, Error, Keys, Leases, Logins, Maintenance, Members, Result};
use ::watch::Hub;
use lease::Lessor;
use model::pb::etcdserverpb as pb;
use model::{ClusterId, LogIndex, MemberId, Term};
use mvcc::View;
use parking_lot::Mutex;
use state_machine::Alarms;
use state_machine::auth::{AuthSnapshot, Tokens};
use state_machine::membership::Cluster;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;
use telemetry::traces::TracedRequest;
use tokio::sync::watch;

/// Handle to a running node. Cheap to clone. Dropping all handles does not stop the node: [`Handle::stop`] does.
///
/// The handle itself has the lifecycle, proposals and the replicated state. Everything else belongs to one of five parts:
/// [`keys`](Handle::keys), [`leases`](Handle::leases), [`members`](Handle::members), [`logins`](Handle::logins) and
/// [`maintenance`](Handle::maintenance).
///
/// Responses are complete except for their headers, of which only `revision` is set if the request has one;
/// [`Handle::header`] returns the rest. Requests must have passed [`state_machine::validate`].
///
/// Permissions are checked here: those of commands when they are applied, those of reads and local services by the
/// method that serves them. The gateway only identifies the caller. Requests that a learner does not serve are rejected
/// here as well.
#[derive(Clone)]
pub struct Handle {
    pub(crate) node: Arc<NodeInner>,
}

impl Handle {
    /// Returns the part that reads keys and runs transactions.
    pub fn keys(&self) -> Keys<'_> {
        Keys::new(&self.node)
    }

    /// Returns the part that grants and renews leases.
    pub fn leases(&self) -> Leases<'_> {
        Leases::new(&self.node, &self.node.parts.leases)
    }

    /// Returns the part that changes the members.
    pub fn members(&self) -> Members<'_> {
        Members::new(&self.node, &self.node.parts.members)
    }

    /// Returns the part that checks passwords and tokens.
    pub fn logins(&self) -> Logins<'_> {
        Logins::new(&self.node, &self.node.parts.logins)
    }

    /// Returns the part that reports on this member and verifies its data.
    pub fn maintenance(&self) -> Maintenance<'_> {
        Maintenance::new(&self.node, &self.node.parts.maintenance)
    }

    /// Batches the proposals and results of the current thread, so that one wake-up serves all its requests. The
    /// thread's runtime must be single-threaded. Never resolves: drop the future to stop.
    pub async fn run_completion_queue(&self) {
        self.node.run_completion_queue().await;
    }

    /// Transfers leadership if possible, stops all background jobs, fails pending requests with `server stopped`,
    /// flushes the store and closes the log. A long backlog of committed entries is left to the next start.
    pub async fn stop(&self) {
        self.node.shut_down(Stop::Graceful).await;
    }

    /// Like [`Handle::stop`], but does not wait for a long entry or job. The process must exit next, because their threads
    /// may still use the store.
    pub async fn stop_before_exit(&self) {
        self.node.shut_down(Stop::BeforeExit).await;
    }

    /// Like [`Handle::stop`], but does not transfer leadership: the other members notice after an election timeout.
    pub async fn halt(&self) {
        self.node.shut_down(Stop::Halt).await;
    }

    /// Waits until the node has stopped and returns the reason: `Ok` after [`Handle::stop`] or after this member was
    /// removed from the cluster, otherwise the error. After an error the process should exit.
    pub async fn stopped(&self) -> Result<(), startup::Fault> {
        let mut stopped = self.node.notifiers.stopped.subscribe();
        match stopped.wait_for(Option::is_some).await {
            Ok(reason) => reason.clone().unwrap_or(Ok(())),
            Err(_) => Ok(()),
        }
    }

    /// Returns whether this member was removed from the cluster.
    pub fn is_removed(&self) -> bool {
        self.node.notifiers.removed.load(Ordering::Acquire)
    }

    /// Waits until this member's name and client URLs are published through raft. Serve clients from then on.
    pub async fn ready(&self) {
        self.node.notifiers.ready.wait().await;
    }

    /// Receives traced requests that another member has proposed. Ignored if tracing is off.
    pub fn add_announced_traces(&self, requests: Vec<TracedRequest>) {
        if let Some(traces) = &self.node.entry_traces {
            traces.add_announced(requests, self.node.clock.now());
        }
    }

    /// Returns cluster and member id, current revision and raft term.
    pub fn header(&self) -> pb::ResponseHeader {
        self.node.header()
    }

    /// Returns the id of this member.
    pub fn member_id(&self) -> MemberId {
        self.node.member
    }

    /// Returns the id of the cluster.
    pub fn cluster_id(&self) -> ClusterId {
        self.node.cluster
    }

    /// Returns the ID of the cluster's founding, which is equal on all members and never changes. A cluster that starts
    /// empty, from a snapshot or with `force_new_cluster` has another one. `None` while this member does not know it.
    pub fn founding(&self) -> Option<u128> {
        self.node.founding.get().copied()
    }

    /// Sets the ID that [`Handle::founding`] returns. It can be repeated, but not changed: another ID is logged and ignored.
    pub(crate) fn set_founding(&self, id: u128) {
        let known = *self.node.founding.get_or_init(|| id);
        if known != id {
            tracing::error!("ignoring the founding ID {id:032x}, because this member has {known:032x}");
        }
    }

    /// Returns the time since the Unix epoch.
    pub fn time_of_day(&self) -> Duration {
        self.node.clock.time_of_day()
    }

    /// Returns the events of this member that its monitor has not taken yet.
    pub fn events(&self) -> &model::EventQueue {
        &self.node.events.queue
    }

    /// Returns the leader known to this member.
    pub fn leader(&self) -> Option<MemberId> {
        self.node.leader()
    }

    /// Fails the requests of clients that wait for a leader, if there is none or this member lags, with `no leader`. A write
    /// that fails in this way has not been proposed. Requests from threads without a
    /// [completion queue](Self::run_completion_queue) keep waiting, and so do those with [`Patience::Waits`](crate::Patience).
    pub fn withdraw_waiting(&self) {
        self.node.engine.withdraw_waiting();
    }

    /// Subscribes to changes of the leader, for streams that must end when there is none.
    pub fn leader_watch(&self) -> watch::Receiver<Option<MemberId>> {
        self.node.leadership.watch()
    }

    /// Subscribes to whether this member is so far behind the leader that its clients should use another one. The same
    /// holds while its settings don't match the cluster's, which [`Maintenance::status`] explains.
    pub fn lag_watch(&self) -> watch::Receiver<bool> {
        self.node.leadership.lagging.subscribe()
    }

    /// Subscribes to whether this member follows a leader that it cannot call, and so renews no leases.
    pub fn unreachable_leader_watch(&self) -> watch::Receiver<bool> {
        self.node.leadership.is_unreachable.subscribe()
    }

    /// Returns whether this member is leader.
    pub fn is_leader(&self) -> bool {
        self.node.leads()
    }

    /// Returns when and how this member became the leader; `None` if it does not lead.
    pub fn leadership(&self) -> Option<model::pb::quorate::console::v1::Leadership> {
        let term = self.node.leadership.leading_term()?;
        let elected = self.node.leadership.elected_at()?;
        Some(model::pb::quorate::console::v1::Leadership {
            term,
            age_ms: self.node.clock.now().saturating_sub(elected).as_millis() as i64,
            is_handed_over: self.node.engine.health().asked_term == term,
        })
    }

    /// Returns whether this member is a learner, which does not vote. A [replica](Self::is_replica) is one too.
    pub fn is_learner(&self) -> bool {
        self.node.is_learner()
    }

    /// Returns whether this member is a replica, or would be one if it did not vote.
    pub fn serves_as_learner(&self) -> bool {
        self.node.serves_as_learner()
    }

    /// Returns whether this member is a learner that serves the whole API.
    pub fn is_replica(&self) -> bool {
        self.node.is_replica()
    }

    /// Returns whether this member serves the whole API. Any other serves only its local state, logins and the member list.
    pub fn is_voter_or_replica(&self) -> bool {
        self.node.require_voter_or_replica().is_ok()
    }

    /// Waits until the WAL write in progress has completed. Reads continue while the WAL's disk is stalled, so they
    /// alone do not prove that this member is healthy.
    ///
    /// Fails with [`Error::DeadlineExceeded`] after the request timeout.
    pub async fn check_wal_responsive(&self) -> Result<()> {
        const POLL_INTERVAL: Duration = Duration::from_millis(20);
        let started = self.node.clock.now();
        let deadline = started + self.node.request_timeout();
        loop {
            let now = self.node.clock.now();
            if self.node.engine.writing_for() <= now - started {
                return Ok(());
            }
            if now >= deadline {
                return Err(Error::DeadlineExceeded);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns the raft term known to this member.
    pub fn term(&self) -> Term {
        Term(self.node.engine.term())
    }

    /// Returns the applied index.
    pub fn applied(&self) -> LogIndex {
        self.node.applied_index.get()
    }

    /// Waits until the index is applied on this member; fails when the node stops.
    pub async fn wait_applied(&self, index: LogIndex) -> Result<()> {
        Ok(self.node.wait_applied(index.0).await?)
    }

    /// Returns the request timeout: 5 s plus two election timeouts.
    pub fn request_timeout(&self) -> Duration {
        self.node.request_timeout()
    }

    /// Returns the election timeout.
    pub fn election_timeout(&self) -> Duration {
        self.node.options.election_timeout
    }

    /// Returns the cluster version such as `3.7.0`; `None` while undecided.
    pub fn cluster_version(&self) -> Option<String> {
        self.node.cluster_version()
    }

    /// Returns the storage version such as `3.7.0`; `None` while undecided. The file format does not depend on it, so
    /// it equals the cluster version.
    pub fn storage_version(&self) -> Option<String> {
        self.cluster_version()
    }

    /// Returns the active alarms of all members.
    pub fn alarms(&self) -> Arc<Alarms> {
        self.node.state.alarms()
    }

    /// Returns the members known to this member.
    pub fn cluster(&self) -> Arc<Cluster> {
        self.node.state.cluster()
    }

    /// Returns a snapshot of the users and roles known to this member. Each change replaces it.
    pub fn auth(&self) -> Arc<AuthSnapshot> {
        self.node.state.auth()
    }

    /// Returns the tokens known to this member. Use [`Logins::identify`] to verify one.
    pub fn tokens(&self) -> &Arc<Tokens> {
        &self.node.resources.tokens
    }

    /// Returns the root user, for requests of the server itself (health checks, lock service).
    pub fn root(&self) -> Caller {
        Caller::root(&self.node.state.auth())
    }

    /// Returns the latest published view of the keys.
    pub fn view(&self) -> Arc<View> {
        self.node.state.store.view()
    }

    /// Returns the watch hub of this member.
    pub fn watch_hub(&self) -> &Hub {
        &self.node.hub
    }

    /// Returns the lessor, which is shared with the apply thread: hold the lock briefly. A change through it bypasses the
    /// log, and makes this member diverge.
    pub fn lessor(&self) -> &Mutex<Lessor> {
        &self.node.state.lessor
    }

    /// Returns the raft engine, for messages and snapshots received from other members.
    pub fn raft(&self) -> &raft_engine::Handle {
        &self.node.engine
    }

    /// Returns a handle that does not keep the node alive.
    pub fn weak(&self) -> WeakHandle {
        WeakHandle(Arc::downgrade(&self.node))
    }
}

/// A [`Handle`] that does not keep the node alive. The default is that of a node that is gone.
#[derive(Clone, Default)]
pub struct WeakHandle(Weak<NodeInner>);

impl WeakHandle {
    /// Returns the handle, or `None` after the node was dropped.
    pub fn upgrade(&self) -> Option<Handle> {
        self.0.upgrade().map(|node| Handle { node })
    }
}
