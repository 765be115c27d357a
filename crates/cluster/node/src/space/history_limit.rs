//! The setting `compact-when-full`: the history gets the part of the quota that the live keys leave free.
//!
//! Two rules work together. A voter discards the oldest history before the quota is reached (`jobs/compact_when_full.rs`).
//! That takes time, and a burst of writes can be faster. So only the live keys count against the quota, and the history may
//! exceed it for a moment. Both are local decisions: the log only gets an ordinary compaction.

use super::CompactionBug;
use crate::Handle;
use crate::state::shared::Shared;
use model::Revision;
use mvcc::{Read, Sizes, View};
use seeded_bugs::seeded_bug;
use std::ops::ControlFlow;

/// The history may exceed the quota by half, or by this much if that is more. Beyond it, the alarm protects the disk.
const OVERSHOOT_BYTES_MIN: u64 = 512 << 20;

/// What a tombstone counts besides its key, at most.
const TOMBSTONE_BYTES: u64 = 64;

impl Handle {
    /// Lets this member discard the oldest history when its store is nearly full, while it votes. Only live keys then raise
    /// its NOSPACE alarm.
    pub fn compact_when_full(&self) {
        self.node.quota.set_compacts_when_full();
        self.node.wakeups.compact_when_full.wake();
    }

    /// Returns the size of the store without its history. `None` without [`Handle::compact_when_full`], until the keys
    /// have been read after a start, and while a member runs etcd, because history then still fills the store.
    pub fn live_size(&self) -> Option<u64> {
        if self.node.options.peers.has_etcd_members() {
            return None;
        }
        Some(self.node.state.store.live_and_history_size()?.0)
    }
}

impl Shared {
    /// Returns the sizes that are compared with the quota.
    #[seeded_bug(CompactionBug::HistoryCounts, return self.state.store.sizes())]
    #[seeded_bug(CompactionBug::LiveKeysUnlimited, store.live_and_history_size() => None::<(u64, u64)>)]
    pub(crate) fn counted_sizes(&self, quota: u64) -> Sizes {
        let store = &self.state.store;
        if !self.quota.compacts_when_full() {
            return store.sizes();
        }
        // A member that is still measuring must not stop the cluster on a guess.
        let live = store.live_and_history_size().map_or(0, |(live, _)| live);
        let overshoot = (quota / 2).max(OVERSHOOT_BYTES_MIN);
        let size = live.max(store.sizes().in_use.saturating_sub(overshoot));
        Sizes {
            allocated: size,
            in_use: size,
        }
    }

    /// Returns whether a write of this cost exceeds the quota.
    pub(crate) fn lacks_room(&self, cost: u64) -> bool {
        let lacks = |quota| self.counted_sizes(quota).allocated + cost >= quota;
        cost > 0 && self.quota.bytes().is_some_and(lacks)
    }

    /// Returns whether the store is so large that `compact-when-full` may have work to do.
    pub(crate) fn is_near_history_limit(&self) -> bool {
        let is_near = |quota: u64| self.state.store.sizes().allocated >= quota - quota / 10;
        self.quota.compacts_when_full() && self.quota.bytes().is_some_and(is_near)
    }
}

/// Sizes of the history at which something happens.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct HistoryLimits {
    /// What a compaction keeps.
    pub(crate) kept: u64,
    /// The leader compacts.
    pub(crate) soft: u64,
    /// Every voter compacts, because the leader may have other settings. Even a very large revision is discarded.
    pub(crate) hard: u64,
}

impl HistoryLimits {
    /// With few live keys, the limits are reached at 80%, 90% and 95% of the quota. They move up as the live keys grow, so
    /// that watchers always have some history.
    pub(crate) fn new(quota: u64, live: u64) -> HistoryLimits {
        let room = quota.saturating_sub(live).max(quota / 50);
        let margin = (quota / 10).min(room / 2);
        HistoryLimits {
            kept: (room - 2 * margin).max(room / 4),
            soft: room - margin,
            hard: room - margin / 2,
        }
    }

    /// Returns what to do. The view has `history` bytes of history, and no compaction in progress. Reads the changes up to
    /// the revision in question.
    #[seeded_bug(CompactionBug::DiscardsTooMuch, self.kept => 0)]
    pub(crate) fn target(self, view: &View, history: u64) -> mvcc::Result<Target> {
        let excess = history.saturating_sub(self.kept);
        let first = Revision(view.compacted().0.max(0) + 1);
        let (mut last, mut freed, mut tombstones) = (first, 0, 0);
        // The revision before `last`, and what a compaction to it frees.
        let mut before = None;
        view.visit_history_by_revision(&mut |revision, key, bytes| {
            if revision > last && freed > excess {
                return ControlFlow::Break(());
            }
            if revision > last {
                before = (freed > 0).then_some((last, freed));
                (last, tombstones) = (revision, 0);
            }
            freed += bytes;
            tombstones += key.len() as u64 + TOMBSTONE_BYTES;
            ControlFlow::Continue(())
        })?;
        // One revision can hold most of the history, such as the deletion of a prefix that someone wants to undo. Its own
        // tombstones must not push it out, as long as they leave the store clear of the alarm.
        let allowance = tombstones.min(self.hard / 5 * 2);
        let left = history.saturating_sub(before.map_or(0, |(_, freed)| freed));
        let target = match left < self.hard.saturating_add(allowance) {
            true => before.map(|(revision, _)| revision),
            false => Some(last).filter(|last| *last <= view.revision()),
        };
        Ok(target.map_or(Target::Spare { allowance }, Target::Compact))
    }
}

/// What to do about a history that is too large.
pub(crate) enum Target {
    Compact(Revision),
    /// The next revision is kept until the history exceeds the hard limit by this much.
    Spare {
        allowance: u64,
    },
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::KeyRange;
    use mvcc::{Progress, Store, Writer};
    use std::sync::Arc;
    use storage::memory::MemoryBackend;

    const QUOTA: u64 = 1_000_000;

    #[test]
    fn some_history_is_kept_however_large_the_live_keys_are() {
        let limits = |live| {
            let HistoryLimits { kept, soft, hard } = HistoryLimits::new(1000, live);
            [kept, soft, hard]
        };
        assert_eq!(limits(0), [800, 900, 950]);
        assert_eq!(limits(600), [200, 300, 350]);
        assert_eq!(limits(900), [25, 50, 75]);
        assert_eq!(limits(5000), [5, 10, 15]);
        assert_eq!(HistoryLimits::new(0, 7).hard, 0);
        assert!(HistoryLimits::new(u64::MAX, 7).hard < u64::MAX);
    }

    fn open() -> (Store, Writer) {
        let opened = Store::open(Arc::new(MemoryBackend::new()), mvcc::Options::default()).unwrap();
        opened.0.measure_live_size(&|| false).unwrap();
        opened
    }

    fn put(writer: &mut Writer, key: String, size: usize) {
        let mut tx = writer.begin();
        tx.put(key.into(), vec![b'x'; size].into(), 0).unwrap();
        tx.finish();
        writer.commit().unwrap();
    }

    /// Compacts until there is no target. Returns the size in use.
    fn settle(store: &Store, writer: &mut Writer) -> u64 {
        loop {
            let (live, history) = store.live_and_history_size().unwrap();
            let limits = HistoryLimits::new(QUOTA, live);
            let target = limits.target(&store.view(), history).unwrap();
            let (Target::Compact(target), true) = (target, history >= limits.soft) else {
                return store.sizes().in_use;
            };
            writer.compact(target).unwrap();
            writer.commit().unwrap();
            while store.compaction_step(1000).unwrap() != Progress::Idle {}
        }
    }

    /// Catches a target that is chosen by the number of revisions.
    #[test]
    fn the_target_follows_the_sizes_of_the_revisions() {
        for [old, new] in [[(80, 10_000), (1000, 50)], [(1000, 50), (80, 10_000)]] {
            let (store, mut writer) = open();
            for (count, size) in [old, new] {
                (0..count).for_each(|_| put(&mut writer, "a".into(), size));
            }
            assert!((800_000..811_000).contains(&settle(&store, &mut writer)));
        }
    }

    #[test]
    fn tombstones_do_not_push_out_their_own_deletion() {
        let (store, mut writer) = open();
        while store.sizes().in_use < 750_000 {
            let key = format!("{}", writer.revision());
            put(&mut writer, key, 100);
        }
        let mut tx = writer.begin();
        tx.delete_range(&KeyRange::all()).unwrap();
        let deleted = tx.finish();
        writer.commit().unwrap();
        assert!(settle(&store, &mut writer) > 950_000);
        assert!(store.view().compacted() < deleted);
    }

    #[test]
    fn a_large_deletion_can_be_undone_until_its_space_is_needed() {
        let (store, mut writer) = open();
        (0..88).for_each(|key| put(&mut writer, format!("{key}"), 10_000));
        let mut tx = writer.begin();
        tx.delete_range(&KeyRange::all()).unwrap();
        let deleted = tx.finish();
        writer.commit().unwrap();
        assert!(settle(&store, &mut writer) > 900_000);
        assert!(store.view().compacted() < deleted);
        put(&mut writer, "new".into(), 60_000);
        assert!(settle(&store, &mut writer) < 100_000);
    }
}
