//! Discards the oldest history before the store reaches its quota. `space/history_limit.rs` has the rules.

use super::job::{Job, NEVER};
use crate::space::CompactionBug;
use crate::space::history_limit::{HistoryLimits, Target};
use crate::state::inner::NodeInner;
use model::pb::etcdserverpb::CompactionRequest;
use model::{MemberEvent, Request, Revision};
use mvcc::Read;
use seeded_bugs::seeded_bug;
use std::sync::Arc;
use std::time::Duration;

/// Interval of checks near the quota. Writes cause earlier ones.
const NEAR_INTERVAL: Duration = Duration::from_millis(500);
/// Interval of other checks, and after an error.
const INTERVAL: Duration = Duration::from_secs(10);
/// Time after which a proposal counts as lost.
const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) struct CompactWhenFull {
    node: Arc<NodeInner>,
    /// The last proposal, and its time.
    proposed: Option<(Revision, Duration)>,
    /// The compacted revision at which the next one was too large to discard, and its allowance. Reading it again would
    /// show the same.
    spared_at: Option<(Revision, u64)>,
    /// After an error, wake-ups wait until this time too.
    retry_at: Duration,
}

impl CompactWhenFull {
    pub(crate) fn new(node: Arc<NodeInner>) -> CompactWhenFull {
        CompactWhenFull {
            node,
            proposed: None,
            spared_at: None,
            retry_at: Duration::ZERO,
        }
    }

    fn step(&mut self, now: Duration) -> mvcc::Result<()> {
        let node = self.node.clone();
        let store = &node.state.store;
        store.measure_live_size(&|| node.is_stopping())?;
        if !node.is_near_history_limit() || store.compaction_pending() {
            return Ok(());
        }
        // The space that a compaction has freed would otherwise keep etcd's alerts firing.
        store.reset_allocated_size()?;
        if node.leader().is_some() && !node.state.alarms().corrupt() {
            self.compact(now)?;
        }
        Ok(())
    }

    #[seeded_bug(CompactionBug::OnlyLeaderCompacts, history < limits.hard => true)]
    #[seeded_bug(CompactionBug::CompactsBesideEtcd, node.options.peers.has_etcd_members() => false)]
    fn compact(&mut self, now: Duration) -> mvcc::Result<()> {
        let (node, store) = (&self.node, &self.node.state.store);
        // In this order, no other compaction can come between the sizes and the view unnoticed.
        let finished = store.finished_compact_revision();
        let (sizes, view) = (store.live_and_history_size(), store.view());
        let (Some((live, history)), Some(quota), Ok(voter)) = (sizes, node.quota.bytes(), node.as_voter())
        else {
            return Ok(());
        };
        let (limits, compacted) = (HistoryLimits::new(quota, live), view.compacted());
        let is_awaited = |(target, at)| compacted < target && now < at + PROPOSAL_TIMEOUT;
        let is_spared = |(at, allowance)| at == compacted && history < limits.hard.saturating_add(allowance);
        let can_wait = (history < limits.hard && !node.leads()) || self.spared_at.is_some_and(is_spared);
        if history < limits.soft
            || can_wait
            || compacted > finished
            || self.proposed.is_some_and(is_awaited)
            || node.options.peers.has_etcd_members()
        {
            return Ok(());
        }
        let target = match limits.target(&view, history)? {
            Target::Compact(target) => target,
            Target::Spare { allowance } => {
                self.spared_at = Some((compacted, allowance));
                return Ok(());
            }
        };
        if store.view().compacted() > compacted {
            return Ok(());
        }
        self.proposed = Some((target, node.clock.now()));
        node.metrics.compactions_when_full.inc();
        tracing::warn!(
            "compact-revision" = target.0,
            "kept-revisions" = view.revision().0 - target.0,
            "history-bytes" = history,
            "live-bytes" = live,
            "quota-size-bytes" = quota,
            "compacting the oldest history to stay within the quota"
        );
        node.events.record(MemberEvent::CompactingForQuota);
        let request = Request::Compaction(CompactionRequest {
            revision: target.0,
            physical: false,
        });
        if let Err(error) = voter.submit([request]) {
            tracing::warn!(%error, "failed to propose the compaction; will retry");
        }
        Ok(())
    }
}

impl Job for CompactWhenFull {
    fn turn(&mut self, now: Duration) -> Duration {
        if !self.node.quota.compacts_when_full() {
            return NEVER;
        }
        if now >= self.retry_at
            && let Err(error) = self.step(now)
        {
            tracing::warn!(%error, "cannot measure the history for compact-when-full; will retry");
            self.retry_at = now + INTERVAL;
        }
        match self.node.is_near_history_limit() {
            true => now + NEAR_INTERVAL,
            false => now + INTERVAL,
        }
    }
}
