//! The revision at which a cluster continues after it has lost writes. Clients may have seen those, so it must be higher.
//!
//! The *known revision* is the highest one in the restored state and, for our own tools, in the member's current and set-aside
//! data and in all timelines of the backup. Any of them can be outdated, even by a whole recovery. Only the time is always
//! at hand, so all recoveries follow one *clock revision*, which advances by 100,000 per second.
//!
//! A recovery is safe if it knows the newest revision. It also is if the clock is right, and the cluster was behind it. A
//! cluster gets ahead only through a margin, which the clock makes up in three hours. Until then, an operator who has lost
//! the newest revision has to pass `--min-revision`. The model of the module `backup::bootstrap` mixes all kinds of recovery.
//!
//! | Recovery | New revision | Why all machines agree |
//! | --- | --- | --- |
//! | Any restore, a forced recovery, an accepted loss of the log | The clock revision if it is above the known one, and otherwise the known one plus a billion | It is a log entry, or the plan of `member restore` |
//! | `site promote` | The clock revision, and at least a billion above the replica's | It is a log entry |
//! | Restore on start, before the first row applies | At least a billion above all timelines. For a cluster that was lost before it uploaded any data, the start time in its timeline's name stands in for the clock | They read the same listing, and compare their results |

use std::ops::Range;
use support::seeded_bugs::seeded_bug;

/// With this rate, revisions stay below 10^14 until 2052. Lua prints them as integers up to there.
const REVISIONS_PER_MS: i64 = 100;
/// The beginning of 2027.
const EPOCH_MS: i64 = 1_798_761_600_000;
/// The rate before [`EPOCH_MS`], and that of the clock by which stores of 0.6 were raised.
const EARLIER_REVISIONS_PER_MS: i64 = 10;
/// Those stores can be this far ahead of their clock.
const LEAD: i64 = 1000 * MARGIN;
/// A clock outside of the years 2025 to 2199 is certainly wrong.
pub const PLAUSIBLE_MS: Range<u64> = 1_735_689_600_000..7_258_118_400_000;
/// Revisions to skip if the clock is of no use. At 10,000 writes a second, this covers a day.
pub const MARGIN: i64 = 1_000_000_000;

support::seeded_bugs::declare! {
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
        /// The clock is behind the revisions that a restore by 0.6 has chosen.
        NoLead,
        /// A promotion does not follow the clock.
        PromotionIgnoresClock,
        /// A restore on start assumes that a cluster which has uploaded no data was a restore on start too.
        StartIgnoresClock,
    }
}

/// Returns the clock revision, or 0 if the clock is of no use.
#[seeded_bug(RevisionBug::TrustsAbsurdClock, PLAUSIBLE_MS.contains(..) => true)]
#[seeded_bug(RevisionBug::NoLead, LEAD => 0)]
pub fn lowest_at(now_ms: u64) -> i64 {
    if !PLAUSIBLE_MS.contains(&now_ms) {
        return 0;
    }
    let before_ms = EPOCH_MS.min(now_ms as i64);
    LEAD + before_ms * EARLIER_REVISIONS_PER_MS + (now_ms as i64 - before_ms) * REVISIONS_PER_MS
}

/// Returns a revision above `highest`, which is the `lowest` one if that suffices. A margin on top of it would put the cluster
/// ahead of the clock, which is all that a later restore from an older snapshot can go by.
#[seeded_bug(RevisionBug::IgnoresClock, return highest + MARGIN)]
#[seeded_bug(RevisionBug::IgnoresData, lowest > highest => true)]
#[seeded_bug(RevisionBug::OutrunsClock, if highest > MARGIN { return highest + MARGIN; })]
pub(crate) fn above(highest: i64, lowest: i64) -> i64 {
    if lowest > highest {
        return lowest;
    }
    highest.saturating_add(MARGIN)
}

/// For `quorateutl member restore` and `force`. Returns a revision above `highest`.
pub fn after_restore(highest: i64, now_ms: u64) -> i64 {
    above(highest, lowest_at(now_ms))
}

/// For the promotion of a standby whose store is at `current`. The clock covers the recoveries that the replica has missed,
/// including the promotion of another one.
#[seeded_bug(RevisionBug::PromotionIgnoresClock, return current + MARGIN)]
pub fn after_promotion(current: i64, now_ms: u64) -> i64 {
    lowest_at(now_ms).max(current.saturating_add(MARGIN))
}

/// For a restore on start, whose members must agree without a clock. Returns a revision above `highest`, and above those of
/// the clusters that began at the times in `lost_ms`, and were lost before they had uploaded any data.
#[seeded_bug(RevisionBug::StartIgnoresClock, after_restore(..) => highest)]
pub fn after_restore_on_start(highest: i64, lost_ms: &[u64]) -> i64 {
    let lost = lost_ms.iter().fold(highest, |highest, began_ms| {
        // An earlier restore on start has also rounded `highest` up.
        after_restore(highest, *began_ms).max(highest.saturating_add(2 * MARGIN))
    });
    lost.saturating_add(MARGIN)
}
