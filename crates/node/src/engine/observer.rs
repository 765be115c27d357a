//! Receives the events of the raft engine and updates leadership state and metrics.

use crate::leases::LeaseState;
use crate::requests::traces::EntryTraces;
use crate::state::shared::Shared;
use bytes::Bytes;
use model::{MemberEvent, MemberId, Rejection};
use raft_engine::{HandoverReason, LeaderChange, LogWrite, Notice, Observer, Role, UnknownOutcome};
use std::sync::{Arc, Weak};
use std::time::Duration;

/// Duration of an fdatasync above which etcd warns.
const SLOW_SYNC: Duration = Duration::from_secs(1);

/// Observer of the engine. Weak, because the transport in the node's options holds a handle of the engine.
pub(crate) struct RaftObserver {
    node: Weak<Shared>,
    leases: Arc<LeaseState>,
    traces: Option<Arc<EntryTraces>>,
}

impl RaftObserver {
    pub(crate) fn new(node: &Arc<Shared>, leases: Arc<LeaseState>) -> RaftObserver {
        RaftObserver {
            node: Arc::downgrade(node),
            leases,
            traces: node.entry_traces.clone(),
        }
    }

    fn with(&self, report: impl FnOnce(&Shared)) {
        if let Some(node) = self.node.upgrade() {
            report(&node);
        }
    }

    fn record(&self, event: MemberEvent) {
        self.with(|node| node.events.record(event));
    }
}

fn to_rejection(reason: UnknownOutcome) -> Rejection {
    match reason {
        UnknownOutcome::LeaderChange => Rejection::TimeoutLeaderFailure,
        _ => Rejection::Timeout,
    }
}

fn to_event(notice: Notice) -> MemberEvent {
    match notice {
        Notice::Transfer => MemberEvent::TransferStarted,
        Notice::Handover {
            to,
            reason: HandoverReason::Priority,
            ..
        } => MemberEvent::HandoverForPriority { to: MemberId(to) },
        Notice::Handover {
            to,
            reason,
            own_ms,
            successor_ms,
        } => MemberEvent::HandoverForSpeed {
            to: MemberId(to),
            reason: reason.description(),
            own_ms,
            successor_ms,
        },
        Notice::StoreStalled(true) => MemberEvent::StoreStalled,
        Notice::StoreStalled(false) => MemberEvent::StoreRecovered,
        Notice::SnapshotCreated(index) => MemberEvent::SnapshotCreated { index },
        Notice::SnapshotInstalled(index) => MemberEvent::SnapshotInstalled { index },
        Notice::InstallationResumed => MemberEvent::InstallationResumed,
    }
}

impl Observer for RaftObserver {
    fn leader_changed(&self, change: &LeaderChange) {
        self.with(|node| {
            if node.leadership.update(change) {
                node.metrics.leader_changes.inc();
                tracing::info!(
                    leader = %MemberId(change.leader),
                    term = change.term,
                    "leader changed"
                );
            }
            node.wakeups.leases.wake();
            if change.role == Role::Leader {
                node.notifiers.versions.notify_one();
            }
        });
    }

    fn is_watched(&self) -> bool {
        self.node.upgrade().is_some_and(|node| node.hub.has_streams())
    }

    fn withdraw(&self, proposal: &Bytes) -> bool {
        self.node
            .upgrade()
            .is_some_and(|node| node.requests.withdraw(proposal))
    }

    fn outcome_unknown(&self, proposal: &Bytes, reason: UnknownOutcome) {
        self.with(|node| {
            if node.requests.fail(proposal, to_rejection(reason)) {
                node.metrics.proposals_failed.inc();
            }
        });
    }

    fn change_outcome_unknown(&self, id: u64, reason: UnknownOutcome) {
        self.with(|node| {
            if let Some(request) = node.requests.take(id) {
                request.waiter.send(Err(to_rejection(reason)));
                node.metrics.proposals_failed.inc();
            }
        });
    }

    fn log_written(&self, written: &LogWrite) {
        self.with(|node| {
            node.metrics.wal_bytes.add(written.bytes as i64);
            node.metrics.wal_write.observe(written.write.as_secs_f64());
            if let Some(sync) = written.sync {
                node.metrics.wal_fsync.observe(sync.as_secs_f64());
                if sync > SLOW_SYNC {
                    tracing::warn!(took = ?sync, "expected-duration" = ?SLOW_SYNC, "slow fdatasync");
                }
            }
            if let Some(traces) = &self.traces
                && let Some(entries) = &written.entries
            {
                let now = node.clock.now();
                let took = written.write + written.sync.unwrap_or_default();
                traces.written(entries, now.saturating_sub(took), now);
            }
        });
    }

    fn committed(&self, index: u64) {
        if let Some(traces) = &self.traces {
            self.with(|node| traces.committed(index, node.clock.now()));
        }
    }

    fn handed_out(&self, entries: &[wal::Entry]) {
        self.with(|node| self.leases.on_committed(entries, node.applied_index.get().0));
    }

    fn granted(&self, entry: &wal::Entry) {
        self.with(|node| {
            node.metrics.entries_granted.inc();
            self.leases.on_granted(entry, node.applied_index.get().0);
        });
    }

    fn reads_confirmed(&self, count: usize, ok: bool) {
        if !ok {
            self.with(|node| node.metrics.reads_failed.inc_by(count as u64));
        }
    }

    fn handover(&self, reason: HandoverReason) {
        self.with(|node| node.metrics.handovers.with_label_values(&[reason.name()]).inc());
    }

    fn disk_stalled(&self, is_stalled: bool) {
        self.with(|node| node.set_log_stalled(is_stalled));
        self.record(match is_stalled {
            true => MemberEvent::LogStalled,
            false => MemberEvent::LogRecovered,
        });
    }

    fn lagging(&self, is_lagging: bool) {
        self.with(|node| node.set_disks_lag(is_lagging));
        self.record(match is_lagging {
            true => MemberEvent::Lagging,
            false => MemberEvent::CaughtUp,
        });
    }

    fn notice(&self, notice: Notice) {
        self.record(to_event(notice));
    }

    fn heartbeat_late(&self, by: Duration) {
        self.with(|node| {
            node.metrics.heartbeats_failed.inc();
            if node.leadership.leading_term().is_some() && node.state.cluster().members().len() > 1 {
                // etcd's words, which diagnosis scripts search for.
                tracing::warn!(
                    "exceeded-duration" = ?by,
                    "leader failed to send out heartbeat on time; took too long, leader is overloaded likely from slow disk"
                );
            }
        });
    }

    fn installing_snapshot(&self, now: bool) {
        self.with(|node| node.metrics.installing_snapshot.set(i64::from(now)));
    }
}
