//! The revision at which a cluster continues after it has lost writes. Clients may have seen those, so it must be higher.
//!
//! A recovery achieves that if one of its machines or the backup has the newest revision. It also does if the clock is right,
//! and the cluster was behind the leading clock below. Otherwise, the operator has to pass `--min-revision`.
//!
//! One cluster can go through all kinds of recovery, and each must outrun the others. The model of the crate
//! `restore-cluster` mixes them.
//!
//! The *known revision* is the highest one in the restored state, in the member's current and set-aside data, and in all
//! timelines of the backup. If all of those are lost, only the time remains as evidence, so there is also a *clock
//! revision* of 10,000 per second since 1970. The *leading clock* is 10^12 ahead of it, and has advanced by 100,000 per second
//! since 2027. It takes its place on a machine without data, and if the known revision is more than half of 10^12 ahead of the
//! clock. A cluster that was raised to it stays behind it unless it averages more writes than that.
//!
//! | Recovery | New revision | Why all machines agree |
//! | --- | --- | --- |
//! | `member restore` | The clock revision if it is above the known one, and otherwise the known one plus a billion | The first machine chooses, and the others get its plan |
//! | Any other restore, a forced recovery, an accepted loss of the log | The leading clock if it is above the store's revision, and otherwise that revision plus a billion | It is a log entry |
//! | `site promote` | The clock revision without the lead, and at least a billion above the replica's | It is a log entry |
//! | Restore on start | At least a billion above all timelines. For a cluster that was lost before it uploaded any data, the start time in its timeline's name stands in for the clock | They read the same listing, and compare their results |

use seeded_bugs::seeded_bug;
use std::ops::Range;

const REVISIONS_PER_MS: u64 = 10;
/// With this rate, revisions stay below 10^14 until 2052. Lua prints them as integers up to there.
const LEADING_REVISIONS_PER_MS: u64 = 100;
/// The beginning of 2027.
const LEADING_SINCE_MS: u64 = 1_798_761_600_000;
/// A clock outside of the years 2025 to 2199 is certainly wrong.
pub const PLAUSIBLE_MS: Range<u64> = 1_735_689_600_000..7_258_118_400_000;
/// Revisions to skip if the clock is of no use. At 10,000 writes a second, this covers a day.
pub const MARGIN: i64 = 1_000_000_000;

/// A forced recovery, a promotion or a high write rate puts a cluster ahead of the clock. A machine that has lost its data
/// cannot know by how much, so it follows a clock with this lead, and so do the restores after it.
const LEAD: i64 = 1000 * MARGIN;

seeded_bugs::declare! {
    /// Bugs that the model must find.
    pub enum RevisionBug {
        /// A fixed number is added to the highest known revision.
        IgnoresClock,
        /// The clock counts even if it is behind the data.
        IgnoresData,
        /// Any clock counts.
        TrustsAbsurdClock,
        /// The margin is added although the clock suffices, and a later restore without data falls behind.
        OutrunsClock,
        /// A machine without data assumes that the cluster was not ahead of the clock.
        NoLead,
        /// A promotion does not follow the clock.
        PromotionIgnoresClock,
        /// A restore on start assumes that a cluster which has uploaded no data was a restore on start too.
        StartIgnoresClock,
    }
}

fn leading_clock(now_ms: u64) -> i64 {
    let now_ms = now_ms.min(PLAUSIBLE_MS.end);
    let gained = now_ms.saturating_sub(LEADING_SINCE_MS) * (LEADING_REVISIONS_PER_MS - REVISIONS_PER_MS);
    (now_ms * REVISIONS_PER_MS + gained) as i64 + LEAD
}

/// For a [`Raise`](crate::Raise) by a member, which cannot know how old its data is. Returns 0 if the clock is of no use.
pub fn lowest_at(now_ms: u64) -> i64 {
    if !PLAUSIBLE_MS.contains(&now_ms) {
        return 0;
    }
    leading_clock(now_ms)
}

/// For `quorateutl member restore` and `force`. Returns a revision above `highest`. It follows the clock whenever it can,
/// because after the loss of all disks the clock is the only record of an earlier restore.
#[seeded_bug(RevisionBug::IgnoresClock, return highest + MARGIN)]
#[seeded_bug(RevisionBug::IgnoresData, by_clock > highest => true)]
#[seeded_bug(RevisionBug::TrustsAbsurdClock, PLAUSIBLE_MS.contains(..) => true)]
#[seeded_bug(RevisionBug::OutrunsClock, if highest > MARGIN { return highest + MARGIN; })]
#[seeded_bug(RevisionBug::NoLead, has_data => true)]
pub fn after_restore(highest: i64, has_data: bool, now_ms: u64) -> i64 {
    let mut by_clock = now_ms.saturating_mul(REVISIONS_PER_MS) as i64;
    if !has_data || highest.saturating_sub(by_clock) > LEAD / 2 {
        by_clock = leading_clock(now_ms);
    }
    if PLAUSIBLE_MS.contains(&now_ms) && by_clock > highest {
        return by_clock;
    }
    highest.saturating_add(MARGIN)
}

/// For the promotion of a standby whose store is at `current`. If the promoted replica is lost before the others have
/// followed it, the clock keeps the next promotion from repeating its revisions.
#[seeded_bug(RevisionBug::PromotionIgnoresClock, return current + MARGIN)]
pub fn after_promotion(current: i64, now_ms: u64) -> i64 {
    let by_clock = (now_ms - now_ms % 1000).saturating_mul(REVISIONS_PER_MS) as i64;
    by_clock.max(current.saturating_add(MARGIN))
}

/// For a restore on start, whose members must agree without a clock. Returns a revision above `highest`, and above those of
/// the clusters that began at the times in `lost_ms`, and were lost before they had uploaded any data.
#[seeded_bug(RevisionBug::StartIgnoresClock, after_restore(..) => highest)]
pub fn after_restore_on_start(highest: i64, lost_ms: &[u64]) -> i64 {
    let lost = lost_ms.iter().fold(highest, |highest, began_ms| {
        // An earlier restore on start has also rounded `highest` up.
        after_restore(highest, false, *began_ms).max(highest.saturating_add(2 * MARGIN))
    });
    lost.saturating_add(MARGIN)
}
