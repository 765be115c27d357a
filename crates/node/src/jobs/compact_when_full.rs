//! Discards the oldest history before the store outgrows its quota or its disk. `space/history_limit.rs` has the rules.

use super::job::{Job, NEVER};
use crate::space::CompactionBug;
use crate::space::history_limit::{Ages, HistoryLimits, Space, Target};
use crate::state::inner::NodeInner;
use model::pb::etcdserverpb::CompactionRequest;
use model::{MemberEvent, Request, Revision};
use mvcc::{Read, View};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use support::seeded_bugs::seeded_bug;

/// Interval of checks near the limit. Writes cause earlier ones, which don't measure the disk.
const NEAR_INTERVAL: Duration = Duration::from_millis(500);
/// Interval of other checks, and after an error.
const INTERVAL: Duration = Duration::from_secs(10);
/// Less compacted history than this is not worth a pass over all keys, however full the disk is.
const OBSOLETE_BYTES_MIN: u64 = 16 << 20;
/// Time after which a proposal counts as lost.
const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) struct CompactWhenFull {
    node: Arc<NodeInner>,
    ages: Ages,
    /// The bytes that the store takes or could take on its disk, and the time of the next measurement.
    disk: (Option<u64>, Duration),
    /// The last proposal, and its time.
    proposed: Option<(Revision, Duration)>,
    /// The compacted revision at which the next one was too large to discard, and its allowance. Reading it again would
    /// show the same.
    spared_at: Option<(Revision, u64)>,
    /// The newest deletion that the last target would have made final.
    deletion: Option<Revision>,
    /// After an error, wake-ups wait until this time too.
    retry_at: Duration,
}

impl CompactWhenFull {
    pub(crate) fn new(node: Arc<NodeInner>) -> CompactWhenFull {
        CompactWhenFull {
            node,
            ages: Ages::default(),
            disk: (None, Duration::ZERO),
            proposed: None,
            spared_at: None,
            deletion: None,
            retry_at: Duration::ZERO,
        }
    }

    fn step(&mut self, now: Duration) -> mvcc::Result<()> {
        let node = self.node.clone();
        let (store, history) = (&node.state.store, &node.history);
        store.measure_live_size(&|| node.is_stopping())?;
        let quota = node.quota.bytes().unwrap_or(u64::MAX);
        if now >= self.disk.1 {
            let free = (node.resources.store_free_bytes)();
            let own = node.store.backend().sizes()?.disk;
            self.disk = (free.map(|free| free.saturating_add(own)), now + NEAR_INTERVAL);
            let (live, history_bytes) = store.live_and_history_size().unwrap_or_default();
            let space = self.space(quota, live).with_compression(history_bytes, own);
            history
                .size_on_disk
                .store(space.size_max_on_disk(), Ordering::Relaxed);
            if free.is_some_and(|free| free < own) {
                node.hub.release_views();
            }
            store.limit_obsolete_bytes(free.map_or(u64::MAX, |free| (free / 4).max(OBSOLETE_BYTES_MIN)));
        }
        let live = store.live_and_history_size().map_or(0, |(live, _)| live);
        // After a start, any history may be a recent deletion. The limit keeps repeated starts from filling the disk.
        let undoable = match self.ages.is_empty() {
            true => store.sizes().in_use.min(self.disk.0.unwrap_or(0) / 2),
            false => 0,
        };
        // Measuring can take long, and no revision may appear older than it is.
        self.ages
            .note(store.view().revision(), live.max(undoable), node.clock.now());
        // Without compression, so that the checks are frequent before the next writes could fill the disk.
        let space = self.space(quota, live);
        history.size_max.store(space.size_max(), Ordering::Relaxed);
        let extended = space.extended_size_max();
        history.extended_size_max.store(extended, Ordering::Relaxed);
        if !node.is_near_history_limit() || store.compaction_pending() {
            return Ok(());
        }
        let limits = HistoryLimits::new(space.size_max(), space.live);
        let is_full = store.sizes().in_use.saturating_sub(space.live) >= limits.soft;
        // The space that a compaction has freed would otherwise keep etcd's alerts firing.
        store.reset_allocated_size()?;
        if is_full && node.leader().is_some() && node.votes() && !node.state.alarms().corrupt() {
            self.compact(now)?;
        }
        Ok(())
    }

    fn space(&self, quota: u64, live: u64) -> Space {
        Space {
            quota,
            disk: self.disk.0,
            live,
            recent_live: self.ages.recent_live(),
            agreed: 0,
        }
    }

    #[seeded_bug(CompactionBug::CompactsBesideEtcd, node.resources.peers.has_etcd_members() => false)]
    fn compact(&mut self, now: Duration) -> mvcc::Result<()> {
        let node = self.node.clone();
        let store = &node.state.store;
        // In this order, no other compaction can come between the sizes and the view unnoticed.
        let finished = store.finished_compact_revision();
        let (sizes, view) = (store.live_and_history_size(), store.view());
        let compacted = view.compacted();
        let is_awaited = |(target, at)| compacted < target && now < at + PROPOSAL_TIMEOUT;
        if compacted > finished
            || self.proposed.is_some_and(is_awaited)
            || node.resources.peers.has_etcd_members()
        {
            return Ok(());
        }
        node.history.ask_voters.notify_one();
        let (Some((live, history)), Some(agreed)) = (sizes, node.agreed_history_quota()) else {
            return Ok(());
        };
        let quota = node.quota.bytes().unwrap_or(u64::MAX).max(agreed);
        let space = Space {
            agreed,
            ..self.space(quota, live)
        };
        let space = space
            .with_compression(history, node.store.backend().sizes()?.disk)
            .for_compaction(node.state.alarms().no_space());
        let (Some(target), Ok(voter)) = (self.target(space, &view, history)?, node.as_voter()) else {
            return Ok(());
        };
        if store.view().compacted() > compacted {
            return Ok(());
        }
        self.proposed = Some((target, node.clock.now()));
        node.metrics.compactions_when_full.inc();
        let limit = match space.size_max() < space.quota {
            true => "leave space on the disk",
            false => "stay within the quota",
        };
        tracing::warn!(
            "compact-revision" = target.0,
            "kept-revisions" = view.revision().0 - target.0,
            "history-bytes" = history,
            "live-bytes" = live,
            "limit-bytes" = space.size_max(),
            "compacting the oldest history to {limit}"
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

    /// Returns the revision to compact to, if it is time for that.
    #[seeded_bug(CompactionBug::OnlyLeaderCompacts, history < limits.hard => true)]
    fn target(&mut self, space: Space, view: &View, history: u64) -> mvcc::Result<Option<Revision>> {
        let compacted = view.compacted();
        let is_recent = |deletion: Revision| deletion > compacted && self.ages.is_recent(deletion);
        let is_extended = self.deletion.is_some_and(is_recent);
        let size_max = match is_extended {
            true => space.size_max_with_tombstones(),
            false => space.size_max(),
        };
        let limits = HistoryLimits::new(size_max, space.live);
        let for_tombstones = size_max.saturating_sub(space.extended_size_max());
        let is_spared = |(at, allowance)| at == compacted && history < limits.hard.saturating_add(allowance);
        let can_wait = (history < limits.hard && !self.node.leads()) || self.spared_at.is_some_and(is_spared);
        if history < limits.soft || can_wait {
            return Ok(None);
        }
        Ok(match limits.target(view, history, for_tombstones)? {
            Target::Compact { deletion, .. } if !is_extended && deletion.is_some_and(is_recent) => {
                (self.deletion, self.spared_at) = (deletion, None);
                return self.target(space, view, history);
            }
            Target::Compact { revision, .. } => Some(revision),
            Target::Spare { allowance } => {
                self.spared_at = Some((compacted, allowance));
                None
            }
        })
    }
}

impl Job for CompactWhenFull {
    fn turn(&mut self, now: Duration) -> Duration {
        if !self.node.options.compact_when_full {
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
