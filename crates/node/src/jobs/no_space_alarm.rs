//! Raises the NOSPACE alarm after a write has exceeded the quota, and clears it when there is space again. Meanwhile it
//! compacts the history for Kubernetes, which cannot do so itself.

use super::job::{Job, NEVER};
use super::space_warning::advice;
use crate::GuestBug;
use crate::error::fault;
use crate::space::available_below;
use crate::state::inner::NodeInner;
use model::pb::etcdserverpb::alarm_request::AlarmAction;
use model::pb::etcdserverpb::{AlarmRequest, AlarmType, CompactionRequest};
use model::{MemberId, Request};
use std::sync::Arc;
use std::time::Duration;
use support::seeded_bugs::seeded_bug;

/// Minimum time between two proposals. Until the first is applied, every rejected write requests another one.
const PROPOSAL_INTERVAL_MIN: Duration = Duration::from_millis(500);
/// Maximum time between two checks for free space.
const CHECK_INTERVAL_MAX: Duration = Duration::from_secs(10);

/// Proposes to activate the alarm on request, and to deactivate it once space is available.
///
/// Each voter does both for its own alarm, because only it knows its quota and the size of its store.
pub(crate) struct NoSpaceAlarm {
    node: Arc<NodeInner>,
    next_proposal: Duration,
    free_space: FreeSpace,
}

/// How long space has been available without interruption.
#[derive(Default)]
struct FreeSpace {
    since: Option<Duration>,
}

impl FreeSpace {
    /// Records whether space is available at `now`. Returns whether it has been for `delay`.
    fn lasts(&mut self, is_available: bool, now: Duration, delay: Duration) -> bool {
        if !is_available {
            self.since = None;
            return false;
        }
        now.saturating_sub(*self.since.get_or_insert(now)) >= delay
    }
}

impl NoSpaceAlarm {
    pub(crate) fn new(node: Arc<NodeInner>) -> NoSpaceAlarm {
        NoSpaceAlarm {
            node,
            next_proposal: Duration::ZERO,
            free_space: FreeSpace::default(),
        }
    }

    fn raise(&mut self, now: Duration) {
        let node = &self.node;
        if now < self.next_proposal || node.has_no_space_alarm() {
            return;
        }
        self.next_proposal = now + PROPOSAL_INTERVAL_MIN;
        self.free_space = FreeSpace::default();
        tracing::warn!(
            quota = node.quota.bytes(),
            size = node.state.store.sizes().allocated,
            advice = advice(node),
            "database space exceeded; raising NOSPACE alarm"
        );
        if let Err(error) = self.propose(AlarmAction::Activate, node.member) {
            tracing::warn!(%error, "failed to propose NOSPACE alarm; will retry on the next rejected write");
        }
    }

    /// Returns whether the store has space again. If compaction has freed it, makes it available to writes, which takes
    /// a defragmentation otherwise.
    fn reclaim(&mut self, now: Duration) -> bool {
        let Some(quota) = self.node.quota.bytes() else {
            return true;
        };
        let store = &self.node.state.store;
        let (sizes, limit) = (self.node.counted_sizes(quota), available_below(quota));
        if sizes.in_use > limit {
            return false;
        }
        if sizes.allocated > limit {
            if let Err(error) = store.reset_allocated_size() {
                self.node.fail(fault("store")(error));
                return false;
            }
            // Writes may have been rejected only because this space was not reclaimed yet. They raise no alarm.
            if store.sizes().allocated < sizes.allocated {
                self.next_proposal = now + PROPOSAL_INTERVAL_MIN;
            }
        }
        true
    }

    /// Proposes the next compaction of a full store, if an API server is waiting for one.
    #[seeded_bug(GuestBug::CompactsBesideEtcd, node.resources.peers.has_etcd_members() => false)]
    fn compact(&self) {
        let node = &self.node;
        let (Some(quota), Ok(voter)) = (node.quota.bytes(), node.as_voter()) else {
            return;
        };
        // etcd discards no history by itself, and its quota may be larger.
        if node.resources.peers.has_etcd_members() {
            return;
        }
        let is_stopping = || node.is_stopping();
        let revision = match node.compactor.next_target(&node.state.store, quota, &is_stopping) {
            Ok(Some(revision)) if node.leader().is_some() => revision.0,
            Ok(_) => return,
            Err(error) => {
                return tracing::warn!(%error, "cannot read whether Kubernetes compacts; will retry");
            }
        };
        tracing::warn!(
            revision,
            quota,
            "database space exceeded; compacting the history for the Kubernetes API server"
        );
        let request = Request::Compaction(CompactionRequest {
            revision,
            physical: false,
        });
        // A repeated proposal, or one of another member, is rejected as compacted.
        if let Err(error) = voter.submit([request]) {
            tracing::warn!(%error, "failed to propose the compaction; will retry");
        }
    }

    fn clear(&mut self, now: Duration, delay: Duration) {
        let is_available = self.reclaim(now);
        if !self.free_space.lasts(is_available, now, delay) || !self.node.votes() {
            return;
        }
        let node = &self.node;
        let cluster = node.state.cluster();
        for alarm in node.state.alarms().list(AlarmType::Nospace as i32) {
            let member = MemberId(alarm.member_id);
            // A member that was removed or demoted cannot clear its alarm any more. A learner that runs etcd would raise it again.
            let is_orphan = cluster
                .member(member)
                .is_none_or(|owner| owner.is_learner && !node.resources.peers.has_etcd_members());
            if member != node.member && !(node.leads() && is_orphan) {
                continue;
            }
            tracing::info!(
                %member,
                quota = node.quota.bytes(),
                size = node.state.store.sizes().allocated,
                "database space available again; clearing NOSPACE alarm"
            );
            if let Err(error) = self.propose(AlarmAction::Deactivate, member) {
                tracing::warn!(%error, "failed to propose clearing the NOSPACE alarm; will retry");
            }
        }
    }

    fn propose(&self, action: AlarmAction, member: MemberId) -> Result<(), model::Rejection> {
        let request = Request::Alarm(AlarmRequest {
            action: action as i32,
            member_id: member.0,
            alarm: AlarmType::Nospace as i32,
        });
        self.node.as_voter()?.submit([request])
    }
}

impl Job for NoSpaceAlarm {
    fn turn(&mut self, now: Duration) -> Duration {
        let is_requested = self.node.wakeups.no_space.take_request();
        let Some(delay) = self.node.options.space.alarm_clear_delay else {
            if is_requested {
                self.raise(now);
            }
            return NEVER;
        };
        self.clear(now, delay);
        if is_requested {
            self.raise(now);
        }
        let is_full = self.node.state.alarms().no_space();
        // With compact-when-full, history doesn't keep the alarm active, and that job spares recent deletions.
        if is_full && !self.node.options.compact_when_full {
            self.compact();
        }
        if is_full || is_requested {
            return now + PROPOSAL_INTERVAL_MIN;
        }
        now + (delay / 4).clamp(PROPOSAL_INTERVAL_MIN, CHECK_INTERVAL_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Catches an alarm that flaps while the size moves around the limit.
    #[test]
    fn space_must_be_available_without_interruption() {
        let mut free_space = FreeSpace::default();
        let mut lasts =
            |available, now| free_space.lasts(available, Duration::from_secs(now), Duration::from_secs(60));
        assert!(!lasts(true, 100));
        assert!(!lasts(true, 159));
        assert!(!lasts(false, 160));
        assert!(!lasts(true, 161));
        assert!(!lasts(true, 220));
        assert!(lasts(true, 221));
        assert!(lasts(true, 300));
    }
}
