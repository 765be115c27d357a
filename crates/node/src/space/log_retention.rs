//! Decides how much log stays on disk for followers that return.
//!
//! A voter retains up to a third of its store's size, and only uses spare space for that. It leaves a fifth of the disk
//! free, and at least 1 GiB plus twice the size of the store if both share the disk. By default, the store and the retained
//! segments together also stay within the quota.
//!
//! The cost is that the log can't reuse files while the retained part is growing, so it has to fill more new segments with
//! zeros. That adds up to a tenth to the bytes written per put, until the store stops growing. To keep it from starting
//! again after every compaction, the limit follows the store's peak size, up to one and a half times its current size.

use wal::RetentionLimit;

/// The default of `snapshot-catchup-entries`. A lower value asks for early snapshots, and a higher one for more log.
pub(crate) const DEFAULT_CATCH_UP_ENTRIES: u64 = 5_000;

/// Applying entries costs more than receiving files, so a snapshot is cheaper than a log beyond this fraction of the store.
const STORE_DIVISOR: u64 = 3;

/// The fraction of a disk that stays free. Alerts and the kubelet's evictions begin at 10 to 15%.
const FREE_DIVISOR: u64 = 5;

/// The space on the disk of the log. The default is a full disk.
#[derive(Clone, Copy, Debug, Default)]
pub struct DiskSpace {
    /// Bytes that this process may still use.
    pub free_bytes: u64,
    /// Bytes in use.
    pub used_bytes: u64,
    /// Whether the store is on the same disk.
    pub has_store: bool,
}

impl DiskSpace {
    /// The free space below which a member keeps no more log than it needs.
    const FREE_BYTES_MIN: u64 = 1 << 30;

    /// Returns whether there is no room for more log than a member needs.
    pub fn is_nearly_full(&self) -> bool {
        self.free_bytes < DiskSpace::FREE_BYTES_MIN
    }
}

#[derive(Clone, Copy)]
pub(crate) struct Usage {
    pub(crate) store_bytes: u64,
    /// See [`peak_bytes`].
    pub(crate) peak_bytes: u64,
    pub(crate) quota_bytes: Option<u64>,
    pub(crate) retained_bytes: u64,
}

/// Returns the size that the store had before its recent compactions, but at most half as much again as it has now.
///
/// A limit that followed every compaction would delete segments, which the log must then fill with zeros again.
pub(crate) fn peak_bytes(earlier_peak: u64, store_bytes: u64) -> u64 {
    earlier_peak.clamp(store_bytes, store_bytes.saturating_add(store_bytes / 2))
}

pub(crate) fn limit(catch_up_entries: u64, usage: Usage, disk: DiskSpace) -> RetentionLimit {
    // A rewrite of the store's files and a snapshot or repair can each need its size again.
    let for_store = u64::from(disk.has_store) * usage.store_bytes.saturating_mul(2);
    let share = disk.free_bytes.saturating_add(disk.used_bytes) / FREE_DIVISOR;
    let reserve = for_store.saturating_add(DiskSpace::FREE_BYTES_MIN).max(share);
    // Some limits of a volume do not show in its free space, but the operator has planned for the quota.
    let unused_quota = usage
        .quota_bytes
        .unwrap_or(u64::MAX)
        .saturating_sub(usage.store_bytes);
    RetentionLimit {
        bytes: (usage.peak_bytes / STORE_DIVISOR).min(unused_quota),
        entries: if catch_up_entries > DEFAULT_CATCH_UP_ENTRIES {
            catch_up_entries
        } else {
            0
        },
        room_bytes: disk
            .free_bytes
            .saturating_add(usage.retained_bytes)
            .saturating_sub(reserve),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GIB: u64 = 1 << 30;
    const USAGE: Usage = Usage {
        store_bytes: 9 * GIB,
        peak_bytes: 9 * GIB,
        quota_bytes: None,
        retained_bytes: 2 * GIB,
    };

    #[test]
    fn log_leaves_room_for_the_store_and_for_other_users_of_the_disk() {
        let room = |free, used, has_store| {
            let disk = DiskSpace {
                free_bytes: free * GIB,
                used_bytes: used * GIB,
                has_store,
            };
            limit(u64::MAX, USAGE, disk).room_bytes / GIB
        };
        // The disk that the manual recommends for this store.
        assert_eq!(room(26, 11, true), 9);
        assert_eq!(room(17, 11, true), 0);
        assert_eq!(room(100, 900, true), 0);
        assert_eq!(room(1, 2, false), 2);
        assert_eq!(room(0, 2, false), 1);
    }

    /// Fault: each compaction deletes retained segments, and puts write a tenth more bytes to replace them.
    #[test]
    fn log_outlasts_a_compaction_but_shrinks_after_a_large_delete() {
        let mut usage = USAGE;
        let mut wanted = |gib, quota_bytes| {
            usage.store_bytes = gib * GIB;
            usage.peak_bytes = peak_bytes(usage.peak_bytes, usage.store_bytes);
            limit(5_000, Usage { quota_bytes, ..usage }, DiskSpace::default()).bytes / GIB
        };
        assert_eq!([9, 6, 9, 12, 9].map(|gib| wanted(gib, None)), [3, 3, 3, 4, 4]);
        assert_eq!(wanted(9, Some(10 * GIB)), 1);
        assert_eq!([2, 0].map(|gib| wanted(gib, None)), [1, 0]);
    }

    #[test]
    fn log_grows_with_the_store_within_its_quota() {
        let wanted = |entries, quota_bytes| {
            let limit = limit(entries, Usage { quota_bytes, ..USAGE }, DiskSpace::default());
            (limit.bytes / GIB, limit.entries)
        };
        assert_eq!(wanted(5_000, None), (3, 0));
        assert_eq!(wanted(5_000, Some(10 * GIB)), (1, 0));
        assert_eq!(wanted(100_000, Some(8 * GIB)), (0, 100_000));
    }
}
