//! The state that all parts of a node use, apart from its raft engine. It exists before the engine starts, because the
//! engine's apply thread and observer use it.

use super::events::Events;
use super::failing_work::FailingWork;
use super::fitness::{Fitness, Problem};
use super::latch::Latch;
use super::leader_lease::LeaderLease;
use super::leadership::LeadershipState;
use crate::attribution::{Ledger, Limits};
use crate::jobs::job::Wakeups;
use crate::lifecycle::lost_writes::Loss;
use crate::metrics::Metrics;
use crate::options::environment::Clock;
use crate::requests::pending::{AppliedIndexWaiters, PendingRequests};
use crate::requests::stats::ApplyTimes;
use crate::requests::traces::EntryTraces;
use crate::space::history_limit::HistoryState;
use crate::space::quotas::{QuotaUsage, StoreSpace};
use crate::space::recovery::Compactor;
use crate::space::store_quota::StoreQuota;
use crate::store::ActiveStore;
use crate::{Caller, Options, Resources, Result};
use model::pb::etcdserverpb::AlarmType;
use model::{ClusterId, MemberId, Rejection};
use startup::Fault;
use state_machine::AppliedState;
use std::sync::atomic::{AtomicBool, AtomicI64};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::{Notify, watch};

pub(crate) struct Shared {
    pub(crate) options: Options,
    pub(crate) resources: Resources,
    pub(crate) member: MemberId,
    pub(crate) cluster: ClusterId,
    pub(crate) founding: OnceLock<u128>,
    pub(crate) failing_work: FailingWork,
    pub(crate) clock: Clock,
    pub(crate) events: Events,
    pub(crate) state: Arc<AppliedState>,
    pub(crate) store: ActiveStore,
    /// Longest row key that the storage engines of all members accept.
    pub(crate) key_bytes_max: std::sync::atomic::AtomicUsize,
    pub(crate) hub: ::watch::Hub,
    pub(crate) requests: PendingRequests,
    pub(crate) apply_times: Box<ApplyTimes>,
    pub(crate) ledger: parking_lot::Mutex<Ledger>,
    /// `None` if tracing is off.
    pub(crate) entry_traces: Option<Arc<EntryTraces>>,
    pub(crate) applied_index: AppliedIndexWaiters,
    pub(crate) leadership: LeadershipState,
    pub(super) leader_lease: parking_lot::Mutex<LeaderLease>,
    pub(crate) log_reader: OnceLock<wal::Reader>,
    pub(crate) metrics: Metrics,
    pub(crate) fitness: parking_lot::Mutex<Fitness>,
    pub(crate) quota: StoreQuota,
    pub(crate) history: HistoryState,
    /// When the removal of compacted history began. Locked during each of its steps.
    pub(crate) purge_began: parking_lot::Mutex<Option<Duration>>,
    pub(crate) quota_usage: QuotaUsage,
    pub(crate) compactor: Compactor,
    /// Estimated seconds until the store reaches its quota; negative if unknown.
    pub(crate) seconds_until_full: AtomicI64,
    /// Why this member may have lacked acknowledged writes at its start.
    pub(crate) loss: Option<Loss>,
    pub(crate) notifiers: Notifiers,
    pub(crate) wakeups: Wakeups,
}

/// Lifecycle state, and events that tasks wait for.
#[derive(Default)]
pub(crate) struct Notifiers {
    /// Set once this member's name and client URLs are published.
    pub(crate) ready: Latch,
    /// Set when the node has stopped, with the reason.
    pub(crate) stopped: watch::Sender<Option<Result<(), Fault>>>,
    /// Set if this member was removed from the cluster.
    pub(crate) removed: AtomicBool,
    /// Set to stop the background jobs and tasks.
    pub(crate) stopping: Latch,
    pub(crate) backlog: crate::lifecycle::backlog::Backlog,
    /// Requests a check of the cluster version: members changed, or this member became leader.
    pub(crate) versions: Notify,
    /// The members have changed, or a snapshot was installed.
    pub(crate) members: Notify,
    /// The addition of a learner was accepted or rejected.
    pub(crate) learner_addition: Notify,
    /// Wakes the task that waits for the removal of this member.
    pub(crate) removal: Notify,
}

impl Shared {
    /// Creates the state of member `member` on an opened store. Fails if the registry of `resources` contains the metrics
    /// of another node.
    pub(crate) fn new(
        options: Options,
        resources: Resources,
        (member, cluster): (MemberId, ClusterId),
        state: Arc<AppliedState>,
        store: ActiveStore,
        events: Events,
    ) -> prometheus::Result<Shared> {
        let clock = Clock::start(resources.environment.clone());
        let wakeups = Wakeups::default();
        let hub = ::watch::Hub::new(state.store.clone(), options.watch.clone());
        hub.set_waker(wakeups.watch.clone().into());
        Ok(Shared {
            metrics: Metrics::register(&options, &resources.registry, member)?,
            failing_work: FailingWork::default(),
            leadership: LeadershipState::new(clock.clone()),
            leader_lease: parking_lot::Mutex::default(),
            log_reader: OnceLock::new(),
            requests: PendingRequests::new(member, clock.time_of_day()),
            apply_times: ApplyTimes::new(),
            ledger: Ledger::new(Limits::for_memory(resources.memory_bytes)).into(),
            entry_traces: resources
                .tracer
                .clone()
                .map(|tracer| Arc::new(EntryTraces::new(tracer))),
            applied_index: AppliedIndexWaiters::default(),
            key_bytes_max: store.backend().key_bytes_max().into(),
            store,
            fitness: parking_lot::Mutex::default(),
            quota: StoreQuota::new(options.quota_bytes, options.is_quota_inherited),
            history: HistoryState::default(),
            purge_began: parking_lot::Mutex::default(),
            quota_usage: QuotaUsage::default(),
            compactor: Compactor::default(),
            seconds_until_full: AtomicI64::new(-1),
            loss: None,
            notifiers: Notifiers::default(),
            options,
            resources,
            member,
            cluster,
            founding: OnceLock::new(),
            clock,
            events,
            state,
            hub,
            wakeups,
        })
    }

    /// Returns the maximum duration of a request, as in etcd: 5 s plus two election timeouts.
    pub(crate) fn request_timeout(&self) -> Duration {
        Duration::from_secs(5) + 2 * self.options.election_timeout
    }

    pub(crate) fn is_learner(&self) -> bool {
        self.state
            .cluster()
            .member(self.member)
            .is_some_and(|member| member.is_learner)
    }

    /// Rejects unknown users while authentication is enabled.
    pub(crate) fn authorize_user(&self, caller: &Caller) -> Result<()> {
        let auth = self.state.auth();
        Ok(auth.require_user(caller.principal_in(&auth))?)
    }

    /// Rejects users without the root role while authentication is enabled.
    pub(crate) fn authorize_root(&self, caller: &Caller) -> Result<()> {
        let auth = self.state.auth();
        Ok(auth.require_root(caller.principal_in(&auth))?)
    }

    /// Returns the cluster version such as `3.7.0`; `None` while undecided.
    pub(crate) fn cluster_version(&self) -> Option<String> {
        Some(self.state.cluster().version()?.to_string())
    }

    /// Waits for a condition that only a membership change or a snapshot can make true.
    pub(crate) async fn until_change(&self, holds: impl Fn() -> bool) {
        loop {
            let change = self.notifiers.members.notified();
            if holds() {
                return;
            }
            change.await;
        }
    }

    /// Returns whether this member is known to vote. Until it is ready, its log may still hold its demotion.
    pub(crate) fn votes(&self) -> bool {
        let is_listed = || self.state.cluster().voters().any(|voter| voter.id == self.member);
        self.leadership.leading_term().is_some() || (self.notifiers.ready.is_set() && is_listed())
    }

    /// Records whether the log or the store is far behind the leader.
    pub(crate) fn set_disks_lag(&self, lags: bool) {
        self.change_fitness(|fitness| fitness.disks_lag = lags);
    }

    /// Records whether a write of the log hangs.
    pub(crate) fn set_log_stalled(&self, is_stalled: bool) {
        self.change_fitness(|fitness| fitness.is_log_stalled = is_stalled);
    }

    /// Records whether a replica does not catch up with the leader that it knows.
    pub(crate) fn set_behind_leader(&self, is_behind: bool) {
        self.change_fitness(|fitness| fitness.is_behind_leader = is_behind);
    }

    /// Records the message of a problem, or its end.
    pub(crate) fn set_problem(&self, problem: Problem, message: Option<String>) {
        self.change_fitness(|fitness| fitness.set_problem(problem, message));
    }

    fn change_fitness(&self, change: impl FnOnce(&mut Fitness)) {
        let mut fitness = self.fitness.lock();
        change(&mut fitness);
        let is_lagging = fitness.disks_lag || fitness.is_behind_leader;
        self.metrics
            .lagging
            .set(i64::from(is_lagging || fitness.is_log_stalled));
        let is_unfit = is_lagging || !fitness.problems.is_empty();
        self.leadership
            .lagging
            .send_if_modified(|known| std::mem::replace(known, is_unfit) != is_unfit);
    }

    /// Waits until `index` is applied on this member.
    pub(crate) async fn wait_applied(&self, index: u64) -> Result<(), Rejection> {
        match self.applied_index.wait(index) {
            None => Ok(()),
            Some(waiting) => waiting.await.map_err(|_| Rejection::Stopped),
        }
    }

    pub(crate) fn store_space(&self) -> StoreSpace {
        StoreSpace {
            // History that is discarded in time cannot fill the store, so it needs no limit for each tenant.
            quota: self.quota.bytes().filter(|_| !self.options.compact_when_full),
            in_use: self.state.store.sizes().in_use,
        }
    }

    /// Returns whether the NOSPACE alarm of this member is active.
    pub(crate) fn has_no_space_alarm(&self) -> bool {
        let active = self.state.alarms().list(AlarmType::Nospace as i32);
        active.iter().any(|alarm| alarm.member_id == self.member.0)
    }

    /// Requests the NOSPACE alarm for this member, unless it is active already. A background job proposes it.
    pub(crate) fn request_no_space_alarm(&self) {
        // Every write that is rejected before the alarm is applied gets here, but those after it need no thread.
        if !self.has_no_space_alarm() {
            self.wakeups.no_space.request();
        }
    }

    /// Stops the node after an unrecoverable error: no further request is acknowledged.
    pub(crate) fn fail(&self, error: Fault) {
        tracing::error!(%error, "unrecoverable error; stopping this member");
        self.finish(Err(error));
        self.stop_background();
        self.requests.fail_all();
        self.applied_index.fail_all();
    }

    /// Marks the node as stopped. Only the first reason is kept.
    pub(crate) fn finish(&self, reason: Result<(), Fault>) {
        self.notifiers.stopped.send_if_modified(|stopped| {
            let first = stopped.is_none();
            if first {
                *stopped = Some(reason);
            }
            first
        });
    }

    /// Stops the background jobs and tasks, and ends all watch streams.
    pub(crate) fn stop_background(&self) {
        self.notifiers.stopping.set();
        self.wakeups.wake_all();
        self.hub.close();
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.notifiers.stopping.is_set()
    }

    /// Resolves when the background tasks must stop.
    pub(crate) async fn stopping(&self) {
        self.notifiers.stopping.wait().await;
    }
}
