//! Keeps a restore to a time from relying on the times of entries that were applied late.

use super::facts::Facts;
use super::lanes::Lanes;
use super::operation::{Lane, Operation};
use crate::Segment;
use crate::applied::timing::{Barrier, DELAY_MAX};
use crate::bugs::HistoryBug;
use crate::format::claim::{Claim, entries};
use crate::format::item::Untimed;
use std::time::Duration;
use support::seeded_bugs::seeded_bug;

/// Time between two read barriers.
const BARRIER_INTERVAL: Duration = Duration::from_secs(1);

pub(super) fn poll(facts: &Facts, lanes: &mut Lanes) {
    if facts.view.leader != 0 && facts.stopped.is_none() && lanes.is_ready(Lane::Barrier) {
        lanes.start(Lane::Barrier, Operation::Barrier);
    }
}

/// Records a barrier that began at `started`. `None` means that the member has no barriers.
pub(super) fn confirmed(facts: &Facts, lanes: &mut Lanes, started: Duration, index: Option<u64>) {
    let Some(index) = index else {
        facts.state.timing.lock().switch_off();
        return lanes.pause(Lane::Barrier, Duration::MAX);
    };
    let started_ms = facts.time_ms_at(started);
    facts.state.timing.lock().confirm(Barrier {
        index,
        started,
        started_ms,
    });
    lanes.pause_until(Lane::Barrier, started + BARRIER_INTERVAL);
}

/// Returns whether a barrier is about to show where the late entries end.
pub(super) fn is_awaited(facts: &Facts, lanes: &Lanes) -> bool {
    let running = lanes.running(Lane::Barrier);
    running.is_some_and(|running| facts.now < running.started + DELAY_MAX)
        && !facts.state.timing.lock().is_current(facts.now)
}

/// Returns the span in which the writes of a claim, from `first` on, may have happened before their times.
#[seeded_bug(HistoryBug::LateEntriesKeepTimes, return None)]
pub(super) fn untimed(
    facts: &Facts,
    claim: &Claim,
    segment: &Segment,
    first: u64,
    floor_ms: u64,
) -> Option<Untimed> {
    let timing = facts.state.timing.lock();
    let late = timing.late(first, claim.name.last)?;
    // A restore stops at the first later entry, even if only an entry behind that one is a write.
    let may_go_on = late.last == claim.name.last
        && (timing.late(late.last + 1, late.last + 1).is_some()
            || (!timing.is_current(facts.now) && facts.stopped.is_none()));
    drop(timing);
    let mut entries = entries(segment).filter(|entry| (late.first..=late.last).contains(&entry.index));
    let has_write = entries.any(|entry| entry.command.is_some_and(|command| (facts.is_write)(&command)));
    let time_at = |index: u64| {
        let time = claim.times.iter().rfind(|(first, _)| *first <= index);
        time.map_or(floor_ms, |(_, time_ms)| *time_ms)
    };
    let span = Untimed {
        first: late.first,
        last: late.last,
        from_ms: late.since_ms.max(time_at(late.first - 1)),
        to_ms: time_at(late.last),
    };
    ((has_write || may_go_on) && span.from_ms < span.to_ms).then_some(span)
}
