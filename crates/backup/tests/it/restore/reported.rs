//! The ranges that a listing reports, compared with the results of restores, of checks and of pruning.

use crate::restore::decisions::{SEEDS, with_context};
use crate::restore::history::History;
use backup::restore::{Context, Depth, Error, RangeBug, Request};
use backup::{Target, Timeline, TimelineObjects};
use support::SplitMix64;

const TIMELINE: Timeline = Timeline {
    started_ms: 10_000,
    cluster: 1,
    member: 1,
};

fn objects(context: &Context<'_>) -> TimelineObjects {
    let mut catalog = context.reader.catalog().unwrap();
    catalog.timelines.remove(&TIMELINE).unwrap_or_default()
}

/// Restores each time and revision near an entry. Exactly those within a range must succeed, with the state at that point.
fn check_targets(context: &Context<'_>, history: &History) -> Result<(), String> {
    let ranges = objects(context).restorable_ranges();
    let states = &history.states;
    let times = states.iter().flat_map(|state| [state.time_ms, state.time_ms + 3]);
    let ends = ranges
        .iter()
        .flat_map(|range| [range.last_time_ms, range.last_time_ms + 1]);
    let times = times
        .chain(ends)
        .chain(ranges.iter().map(|range| range.base.time_ms));
    let revisions = 1..=states[states.len() - 1].revision + 1;
    for target in times.map(Target::Time).chain(revisions.map(Target::Revision)) {
        let is_reported = ranges.iter().any(|range| match target {
            Target::Time(time_ms) => (range.base.time_ms..=range.last_time_ms).contains(&time_ms),
            Target::Revision(revision) => (range.base.revision..=range.last_revision).contains(&revision),
            Target::Latest => unreachable!(),
        });
        let state = (1..states.len()).rfind(|index| history.is_before(*index, target));
        let expected = state.filter(|_| is_reported).map(|index| states[index].hash);
        let found = match backup::restore::restore(context, &Request::new(target)) {
            Ok(replay) => Some(replay.hash().unwrap().hash),
            Err(Error::Incomplete(_) | Error::TooOld(_) | Error::Plan(_)) => None,
            Err(error) => return Err(format!("{target:?}: {error}")),
        };
        if found != expected {
            return Err(format!("{target:?} gives {found:?} with {ranges:?}"));
        }
    }
    Ok(())
}

fn check_newest(context: &Context<'_>) -> Result<(), String> {
    let reported = objects(context).restorable_to_end().map(|range| range.end());
    let restored = backup::restore::restore(context, &Request::new(Target::Latest)).ok();
    let restored = restored.map(|replay| (replay.applied(), replay.revision(), replay.time_ms()));
    let verified = [Depth::Names, Depth::Contents].map(|depth| {
        let verified = backup::restore::verify(context, None, depth).ok()?;
        verified.newest.filter(|_| verified.problems.is_empty())
    });
    let is_equal = restored == reported.map(|end| (end.index, end.revision, end.time_ms));
    (is_equal && verified == [reported; 2])
        .then_some(())
        .ok_or_else(|| format!("reported {reported:?}, restored {restored:?}, verified {verified:?}"))
}

/// Prunes. Each time that was reported within the retention must still be.
fn check_prune(context: &Context<'_>, retention_ms: u64) -> Result<(), String> {
    let times = || -> Vec<u64> {
        let ranges = objects(context).restorable_ranges().into_iter();
        ranges
            .flat_map(|range| range.base.time_ms..=range.last_time_ms)
            .collect()
    };
    let mut before = times();
    let end_ms = before.last().copied().unwrap_or_default();
    before.retain(|time_ms| time_ms + retention_ms >= end_ms);
    let expired = backup::restore::expired(context.reader, None, u64::MAX, retention_ms).unwrap_or_default();
    let expired: Vec<_> = expired.into_iter().map(|(object, _)| object).collect();
    context.reader.delete(&expired).unwrap();
    let lost = || format!("pruning {expired:?} loses a time within {retention_ms} ms");
    times().ends_with(&before).then_some(()).ok_or_else(lost)
}

fn check(seed: u64) -> Result<(), String> {
    let random = &mut SplitMix64(seed);
    let mut history = History::new(random, TIMELINE, 1);
    // A listing cannot show these faults.
    if history.states.iter().any(|state| state.is_unknown) {
        return Ok(());
    }
    history.objects.retain(|stored| !stored.is_damaged);
    history.repeat_snapshots(random);
    with_context(std::slice::from_ref(&history), |context| {
        check_targets(context, &history)?;
        check_newest(context)?;
        check_prune(context, random.below(60))?;
        check_newest(context)
    })
    .map_err(|error| format!("seed {seed}: {error}"))
}

#[test]
fn exactly_the_reported_ranges_can_be_restored() {
    support::seeds(0..SEEDS / 3).try_for_each(check).unwrap();
}

support::seeded_bugs::test_detection!(seeded_bugs_are_found, RangeBug, || (0..SEEDS)
    .any(|seed| check(seed).is_err()));
