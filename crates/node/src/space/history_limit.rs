//! The setting `compact-when-full`: the history gets the part of the quota that the live keys leave free.
//!
//! A voter discards the oldest history before the quota is reached (`jobs/compact_when_full.rs`). That can't be taken back,
//! so a majority of the voters must have the setting and a full store too, and it must make room for writes. One voter's disk
//! only decides alone once the history is larger than its free space. The log only gets an ordinary compaction.
//!
//! Only the live keys count against the quota, and the history may exceed it for a while: a recent deletion gets extra space,
//! and a burst of writes can be faster than the compaction. Beyond that extra space, the writes wait (`space/purge.rs`).
//!
//! The extra space is half the quota or 512 MiB, whichever is more, but the store at most triples. A deletion keeps it for
//! ten minutes. It becomes final earlier if further writes use up that space too, or if the names of the deleted keys, plus
//! about 64 bytes each, take more than a quarter of the quota. The disks of replicas don't count.

use super::voter_quotas::VoterQuotas;
use super::{CompactionBug, available_below};
use crate::state::shared::Shared;
use model::{EventKind, MemberId, Revision};
use mvcc::{Read, Sizes, View};
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::ops::ControlFlow;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use support::seeded_bugs::seeded_bug;
use tokio::sync::Notify;

/// Time for which a deletion can be undone, even if the store is full.
const UNDO_TIME: Duration = Duration::from_secs(600);

/// History of this size is kept on any disk. Discarding it would free less than a segment of the log.
const DISK_HISTORY_BYTES_MIN: u64 = 16 << 20;

/// What a tombstone counts besides its key, at most.
const TOMBSTONE_BYTES: u64 = 64;

/// Returns by how much the history may exceed the quota. Beyond it, the alarm protects the disk.
fn overshoot(quota: u64) -> u64 {
    (quota / 2).max(512 << 20)
}

/// What the threads of a member share for `compact-when-full`.
pub(crate) struct HistoryState {
    /// The size of the store that this member's own quota and disk allow.
    pub(crate) size_max: AtomicU64,
    /// The same with the extra space for recent deletions.
    pub(crate) extended_size_max: AtomicU64,
    /// The size that its disk alone allows, given how well the store compresses.
    pub(crate) size_on_disk: AtomicU64,
    pub(crate) voters: Mutex<VoterQuotas>,
    /// Requests new answers for `voters`.
    pub(crate) ask_voters: Notify,
}

impl Default for HistoryState {
    fn default() -> HistoryState {
        HistoryState {
            size_max: u64::MAX.into(),
            extended_size_max: u64::MAX.into(),
            size_on_disk: u64::MAX.into(),
            voters: Mutex::default(),
            ask_voters: Notify::new(),
        }
    }
}

impl Shared {
    pub(crate) fn live_size(&self) -> Option<u64> {
        let (live, _) = self.state.store.live_and_history_size()?;
        self.options.compact_when_full.then_some(live)
    }

    pub(crate) fn history_quota(&self) -> Option<u64> {
        let quota = self.quota.bytes().unwrap_or(u64::MAX);
        let on_disk = self.history.size_on_disk.load(Ordering::Relaxed);
        self.options.compact_when_full.then_some(quota.min(on_disk))
    }

    /// Returns the size at which this member and a majority of the voters would discard history.
    pub(crate) fn agreed_history_quota(&self) -> Option<u64> {
        let (own, others) = (self.history_quota()?, self.other_voters());
        self.history.voters.lock().agreed(own, &others, self.clock.now())
    }

    pub(crate) fn other_voters(&self) -> Vec<MemberId> {
        let cluster = self.state.cluster();
        let voters = cluster.voters().map(|voter| voter.id);
        voters.filter(|voter| *voter != self.member).collect()
    }

    /// Returns the sizes that are compared with the quota.
    #[seeded_bug(CompactionBug::HistoryCounts, return self.state.store.sizes())]
    #[seeded_bug(CompactionBug::LiveKeysUnlimited, store.live_and_history_size() => None::<(u64, u64)>)]
    pub(crate) fn counted_sizes(&self, quota: u64) -> Sizes {
        let store = &self.state.store;
        if !self.options.compact_when_full {
            return store.sizes();
        }
        // A member that is still measuring must not stop the cluster on a guess.
        let live = store.live_and_history_size().map_or(0, |(live, _)| live);
        let size = live.max(store.sizes().in_use.saturating_sub(overshoot(quota)));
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
        let size_max = self.history.size_max.load(Ordering::Relaxed);
        size_max < u64::MAX && self.state.store.sizes().allocated >= available_below(size_max)
    }
}

/// What limits the size of a store.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Space {
    pub(crate) quota: u64,
    /// The bytes that the store takes or could take on its disk. Unlike the free space, this doesn't depend on how soon the
    /// engine removes compacted rows.
    pub(crate) disk: Option<u64>,
    pub(crate) live: u64,
    /// The most that the live keys took during the last [`UNDO_TIME`].
    pub(crate) recent_live: u64,
    /// The size that a majority of the voters has room for. 0 for the limits of this member alone.
    pub(crate) agreed: u64,
}

support::seeded_bugs::declare! {
    /// Bugs that the model of a disk must find.
    pub(crate) enum DiskBug {
        /// History is discarded although it takes almost no space.
        CompressionIgnored,
        /// Live keys that compress well let a history that doesn't fill the disk.
        HistoryCompressesLikeLiveKeys,
        /// A deletion lowers the limit, and so makes itself final.
        DeletionLowersLimit,
        /// The tombstones of a deletion in several revisions push out its first ones.
        TombstonesCount,
        /// One voter discards the history of all, although its disk still has room.
        OneDiskDecides,
    }
}

impl Space {
    /// Measures the disk in uncompressed bytes, like everything else, for a store whose files take `stored` bytes. The history
    /// may compress less well than the live keys, so it is taken to fill as much of these files as it can.
    #[seeded_bug(DiskBug::CompressionIgnored, return self)]
    #[seeded_bug(DiskBug::HistoryCompressesLikeLiveKeys, history as f64 / of_history.max(1) as f64 => (history + self.live) as f64 / stored as f64)]
    pub(crate) fn with_compression(self, history: u64, stored: u64) -> Space {
        let of_history = history.min(stored);
        let of_live = self.live.min(stored - of_history);
        let ratio = (history as f64 / of_history.max(1) as f64).max(1.0);
        let for_history = |disk: u64| (disk.saturating_sub(of_live) as f64 * ratio) as u64;
        Space {
            disk: self.disk.map(|disk| self.live.saturating_add(for_history(disk))),
            ..self
        }
    }

    /// Leaves out a quota that the live keys fill by themselves, because no compaction would let a write through.
    #[seeded_bug(CompactionBug::CompactsInVain, return self)]
    pub(crate) fn for_compaction(self, has_alarm: bool) -> Space {
        let is_in_vain = self.live >= self.quota || (has_alarm && self.live > available_below(self.quota));
        match is_in_vain {
            true => Space {
                quota: u64::MAX,
                agreed: u64::MAX,
                ..self
            },
            false => self,
        }
    }

    /// The history gets a quarter of the disk that the live keys leave, because rewrites, snapshots and the log need the rest.
    pub(crate) fn size_max(self) -> u64 {
        self.quota.min(self.size_max_on_disk())
    }

    pub(crate) fn size_max_on_disk(self) -> u64 {
        self.size_on_disk(4)
    }

    /// Returns the limit while a recent deletion is kept. Half of the overshoot remains for bursts. The deleted keys already
    /// had their place on the disk.
    pub(crate) fn extended_size_max(self) -> u64 {
        self.extended_by(0)
    }

    /// Returns that limit with room for the tombstones too, which are no larger than the keys that they have replaced. It stays
    /// clear of the alarm.
    #[seeded_bug(DiskBug::TombstonesCount, return self.extended_size_max())]
    pub(crate) fn size_max_with_tombstones(self) -> u64 {
        let deleted = self.recent_live.saturating_sub(self.live);
        self.extended_by(deleted.min(overshoot(self.quota) / 8 * 3))
    }

    #[seeded_bug(DiskBug::DeletionLowersLimit, self.recent_live => 0)]
    fn extended_by(self, tombstones: u64) -> u64 {
        let extra = self.quota.min(overshoot(self.quota) / 2) + tombstones;
        let live = self.live.max(self.recent_live);
        let on_disk = Space { live, ..self }.size_on_disk(3);
        self.quota.saturating_add(extra).min(on_disk)
    }

    /// While most voters have room, the history gets up to half of the disk. Beyond that, it could not even be rewritten.
    #[seeded_bug(DiskBug::OneDiskDecides, self.agreed => 0u64)]
    #[seeded_bug(CompactionBug::DiskIgnored, return u64::MAX)]
    fn size_on_disk(self, divisor: u64) -> u64 {
        let agreed = self.agreed.saturating_sub(self.live);
        let share = |disk: u64| {
            let room = disk.saturating_sub(self.live);
            agreed.clamp(room / divisor, room / 2)
        };
        let history = self.disk.map_or(u64::MAX, share);
        let history_min = DISK_HISTORY_BYTES_MIN.min(self.quota / 8);
        self.live.saturating_add(history.max(history_min))
    }
}

/// The revisions that this member had during the last [`UNDO_TIME`], and the one before. After a start, all are recent.
#[derive(Default)]
pub(crate) struct Ages {
    samples: VecDeque<Sample>,
    old: Revision,
}

struct Sample {
    revision: Revision,
    at: Duration,
    /// The most that the live keys took from then until the next sample.
    live: u64,
}

impl Ages {
    pub(crate) fn note(&mut self, revision: Revision, live: u64, now: Duration) {
        match self.samples.back_mut() {
            Some(last) if now < last.at + UNDO_TIME / 100 => last.live = last.live.max(live),
            _ => self.samples.push_back(Sample {
                revision,
                at: now,
                live,
            }),
        }
        let count = self
            .samples
            .partition_point(|sample| now >= sample.at + UNDO_TIME);
        if let Some(old) = self.samples.drain(..count).next_back() {
            self.old = old.revision;
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.samples.is_empty()
    }

    pub(crate) fn recent_live(&self) -> u64 {
        self.samples.iter().map(|sample| sample.live).max().unwrap_or(0)
    }

    #[seeded_bug(CompactionBug::DeletionNotKept, return false)]
    #[seeded_bug(CompactionBug::DeletionKeptForever, return true)]
    pub(crate) fn is_recent(&self, revision: Revision) -> bool {
        revision > self.old
    }
}

/// Sizes of the history at which something happens.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct HistoryLimits {
    /// What a compaction keeps.
    pub(crate) kept: u64,
    /// The leader compacts.
    pub(crate) soft: u64,
    /// Every voter compacts, because the leader may have other settings or another disk. Even a very large revision is discarded.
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
    /// the revision in question. The limits already include `for_tombstones` bytes for tombstones.
    #[seeded_bug(CompactionBug::DiscardsTooMuch, self.kept => 0)]
    pub(crate) fn target(self, view: &View, history: u64, for_tombstones: u64) -> mvcc::Result<Target> {
        let excess = history.saturating_sub(self.kept);
        let first = Revision(view.compacted().0.max(0) + 1);
        let (mut last, mut freed, mut tombstones) = (first, 0, 0);
        // The revision before `last`, what a compaction to it frees, and the newest deletion up to it.
        let (mut before, mut deletion) = (None, None);
        view.visit_history_by_revision(&mut |revision, kind, key, bytes| {
            if revision > last && freed > excess {
                return ControlFlow::Break(());
            }
            if revision > last {
                before = (freed > 0).then_some((last, freed, deletion));
                (last, tombstones) = (revision, 0);
            }
            if kind == EventKind::Delete {
                deletion = Some(revision);
            }
            freed += bytes;
            tombstones += key.len() as u64 + TOMBSTONE_BYTES;
            ControlFlow::Continue(())
        })?;
        // One revision can hold most of the history, such as the deletion of a prefix that someone wants to undo. Its own
        // tombstones must not push it out, as long as they leave the store clear of the alarm.
        let allowance = tombstones.min(self.hard / 5 * 2).saturating_sub(for_tombstones);
        let left = history.saturating_sub(before.map_or(0, |(_, freed, _)| freed));
        let target = match left < self.hard.saturating_add(allowance) {
            true => before.map(|(revision, _, deletion)| (revision, deletion)),
            false => (last <= view.revision()).then_some((last, deletion)),
        };
        let compact = |(revision, deletion)| Target::Compact { revision, deletion };
        Ok(target.map_or(Target::Spare { allowance }, compact))
    }
}

/// What to do about a history that is too large.
pub(crate) enum Target {
    Compact {
        revision: Revision,
        /// The newest deletion that can't be undone afterwards.
        deletion: Option<Revision>,
    },
    /// The next revision is kept until the history exceeds the hard limit by this much.
    Spare { allowance: u64 },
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

    #[test]
    fn the_disk_limits_the_history_but_never_the_live_keys() {
        const MIB: u64 = 1 << 20;
        let limits = |quota: u64, disk: Option<u64>, live: u64| {
            let space = Space {
                quota: quota.saturating_mul(MIB),
                disk: disk.map(|disk| disk * MIB),
                live: live * MIB,
                recent_live: 0,
                agreed: 0,
            };
            [space.size_max(), space.extended_size_max()].map(|bytes| bytes / MIB)
        };
        assert_eq!(limits(2048, None, 0), [2048, 2560]);
        assert_eq!(limits(16, Some(100_000), 0), [16, 32]);
        assert_eq!(limits(2048, Some(1300), 100), [400, 500]);
        assert_eq!(limits(u64::MAX, Some(1300), 100), [400, 500]);
        assert_eq!(limits(2048, Some(90), 100), [116, 116]);
    }

    /// Fills disks with stores that compress more or less, and then deletes all keys.
    fn disks_lose_history_only_for_real_space() -> bool {
        const MIB: u64 = 1 << 20;
        let cases = (1..20).flat_map(|stored| [1, 3, 100].map(|ratio| (stored * 50 * MIB, ratio)));
        cases.into_iter().all(|(stored, ratio)| {
            let in_use = stored * ratio;
            let mut ages = Ages::default();
            ages.note(Revision(2), in_use, Duration::ZERO);
            let mut after_deletion = |now| {
                ages.note(Revision(3), 0, now);
                let space = Space {
                    quota: u64::MAX,
                    disk: Some(1010 * MIB),
                    live: 0,
                    recent_live: ages.recent_live(),
                    agreed: 0,
                };
                space.with_compression(in_use, stored)
            };
            let [early, late] = [UNDO_TIME / 2, UNDO_TIME].map(&mut after_deletion);
            (early.size_max() < in_use) == (stored > 1010 * MIB / 4)
                && (in_use + 1..1010 * MIB * ratio).contains(&early.extended_size_max())
                && (late.extended_size_max() < in_use) == (stored > 1010 * MIB / 3)
        })
    }

    /// Live keys of 2,000 MiB take 100 of a disk's 500, and the history doesn't compress.
    fn compressed_live_keys_lend_no_space() -> bool {
        let space = Space {
            quota: 100_000 << 20,
            disk: Some(500 << 20),
            live: 2000 << 20,
            recent_live: 0,
            agreed: 0,
        };
        [50, 200].into_iter().all(|history| {
            let space = space.with_compression(history << 20, (100 + history) << 20);
            space.size_max() - space.live == 100 << 20
        })
    }

    /// Deletes all keys of a full store, whose tombstones take the given percentage of it.
    fn tombstones_have_room() -> bool {
        [(8 << 20, 100), (256 << 20, 100), (2 << 30, 25)]
            .into_iter()
            .all(|(quota, percent)| {
                let space = Space {
                    quota,
                    disk: Some(100 << 30),
                    live: 0,
                    recent_live: quota,
                    agreed: 0,
                };
                let size_max = space.size_max_with_tombstones();
                quota + quota * percent / 100 < HistoryLimits::new(size_max, 0).soft
                    && size_max < quota + overshoot(quota)
            })
    }

    /// A store has 100 MiB of history. Other files take a voter's disk, and perhaps those of the others.
    fn one_disk_decides_only_when_it_runs_out() -> bool {
        let space = |free: u64, agreed| Space {
            quota: 2 << 30,
            disk: Some((110 + free) << 20),
            live: 10 << 20,
            recent_live: 0,
            agreed,
        };
        let frees = [0, 90, 110, 290, 310, 10_000];
        frees.into_iter().all(|own| {
            frees.into_iter().all(|others| {
                let discards = space(own, space(others, 0).size_max()).size_max() < 110 << 20;
                discards == (own < 100 || own.max(others) < 300)
            })
        })
    }

    #[test]
    fn one_disk_costs_history_only_to_save_its_voter() {
        assert!(one_disk_decides_only_when_it_runs_out());
    }

    #[test]
    fn a_deletion_in_many_revisions_is_kept() {
        assert!(tombstones_have_room());
    }

    #[test]
    fn a_disk_limits_what_it_stores_and_keeps_a_recent_deletion() {
        assert!(disks_lose_history_only_for_real_space());
        assert!(compressed_live_keys_lend_no_space());
    }

    support::seeded_bugs::test_detection!(seeded_bugs_are_found, DiskBug, || {
        !(disks_lose_history_only_for_real_space()
            && compressed_live_keys_lend_no_space()
            && tombstones_have_room()
            && one_disk_decides_only_when_it_runs_out())
    });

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
            let target = limits.target(&store.view(), history, 0).unwrap();
            let (Target::Compact { revision: target, .. }, true) = (target, history >= limits.soft) else {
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
