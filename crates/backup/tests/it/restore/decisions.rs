//! Restores random requests from damaged backups, and compares the results with a search over single entries.
//!
//! `QUORATE_SEEDS` selects other backups.

use crate::restore::history::{History, Stored, reader};
use backup::restore::{Context, Depth, Error, Request, RestoreBug};
use backup::{Target, Timeline};
use std::sync::Arc;
use storage::memory::MemoryBackend;
use support::SplitMix64;

pub(super) const SEEDS: u64 = 150;
const REQUESTS: usize = 8;

impl History {
    /// Returns whether the state at an index can be restored from the intact objects.
    fn is_restorable(&self, index: usize) -> bool {
        let mut intact = self.objects.iter().filter(|stored| !stored.is_damaged);
        intact.any(|stored| {
            let has_entry = (stored.first..=stored.last).contains(&index);
            has_entry
                && (stored.is_snapshot() || !self.states[index].is_unknown && self.is_restorable(index - 1))
        })
    }

    /// Returns the indexes of the first snapshot and of the last entry, as the names of the objects show them.
    fn listed(&self) -> Option<(usize, usize)> {
        let first = self.objects.iter().find(|stored| stored.is_snapshot())?;
        Some((first.last, self.objects.iter().map(|stored| stored.last).max()?))
    }

    /// Returns whether the state at an index is not after the target.
    pub(super) fn is_before(&self, index: usize, target: Target) -> bool {
        match target {
            Target::Latest => true,
            Target::Time(time_ms) => self.states[index].time_ms <= time_ms,
            Target::Revision(revision) => self.states[index].revision <= revision,
        }
    }

    /// Returns whether the objects prove that the state at an index is the target.
    fn is_target(&self, index: usize, request: &Request, is_newest: bool) -> bool {
        let target = request.target;
        let is_end = is_newest && self.listed().is_some_and(|(_, last)| last == index);
        let state = self.states[index];
        match target {
            Target::Latest => is_end,
            Target::Revision(revision) => state.revision == revision,
            Target::Time(time_ms) if is_end => time_ms <= state.time_ms + request.idle_ms,
            Target::Time(time_ms) => {
                let mut segments = self
                    .objects
                    .iter()
                    .filter(|stored| !stored.is_damaged && !stored.is_snapshot());
                let has_next = segments.any(|stored| (stored.first..=stored.last).contains(&(index + 1)));
                state.time_ms == time_ms || has_next && !self.is_before(index + 1, target)
            }
        }
    }
}

enum Expected<'a> {
    Refusal,
    Choice,
    /// The newest restorable index that is not after the target, and whether it is the target.
    State(&'a History, usize, bool),
}

fn expected<'a>(histories: &'a [History], request: &Request) -> Expected<'a> {
    let target = request.target;
    let mut begun: Vec<(&History, i64, i64)> = Vec::new();
    for history in histories {
        let is_wanted = request.timeline.is_none_or(|wanted| wanted == history.timeline);
        if let Some((first, last)) = history
            .listed()
            .filter(|(first, _)| is_wanted && history.is_before(*first, target))
        {
            begun.push((
                history,
                history.states[first].revision,
                history.states[last].revision,
            ));
        }
    }
    if let Target::Revision(revision) = target
        && begun.iter().any(|(_, _, last)| *last >= revision)
    {
        begun.retain(|(_, _, last)| *last >= revision);
    }
    let Some((history, first, _)) = begun.pop() else {
        return Expected::Refusal;
    };
    if !matches!(target, Target::Time(_)) && begun.iter().any(|(_, _, last)| *last > first) {
        return Expected::Choice;
    }
    let mut indexes = (1..history.states.len()).rev();
    let Some(index) =
        indexes.find(|index| history.is_before(*index, target) && history.is_restorable(*index))
    else {
        return Expected::Refusal;
    };
    let is_chosen = target == Target::Latest && request.timeline.is_some();
    let is_followed = histories
        .iter()
        .any(|later| later.timeline > history.timeline && !later.objects.is_empty());
    Expected::State(
        history,
        index,
        history.is_target(index, request, is_chosen || !is_followed),
    )
}

fn random_request(random: &mut SplitMix64, histories: &[History]) -> Request {
    let history = &histories[random.below(histories.len() as u64) as usize];
    let state = random.pick(&history.states);
    let mut request = Request::new(match random.below(3) {
        0 => Target::Latest,
        1 => Target::Time(state.time_ms + random.pick(&[0, 0, 5, 5, 500, 100_000])),
        _ => Target::Revision(state.revision + random.pick(&[0, 0, 0, 3])),
    });
    request.timeline = random.one_in(4).then_some(history.timeline);
    request.accept_loss = random.one_in(3);
    request.idle_ms = random.pick(&[0, 0, 1000]);
    request
}

fn check_restore(context: &Context<'_>, histories: &[History], request: &Request) -> Result<(), String> {
    let result = backup::restore::restore(context, request);
    let is_right = match (expected(histories, request), &result) {
        (Expected::Refusal, Err(error)) => !matches!(error, Error::Local(_) | Error::Destination(_)),
        (Expected::Choice, Err(error)) => error.to_string().contains("--timeline"),
        (Expected::State(history, index, is_target), Ok(replay)) => {
            let found = (replay.timeline(), replay.revision(), replay.hash().unwrap().hash);
            let state = history.states[index];
            (is_target || request.accept_loss) && found == (history.timeline, state.revision, state.hash)
        }
        (Expected::State(history, index, false), Err(error)) if !request.accept_loss => {
            let text = error.to_string();
            let named = format!("can be restored is revision {} ", history.states[index].revision);
            // A failure before the download knows only the names of the objects.
            let has_hidden_fault = history.objects.iter().any(|stored| stored.is_damaged)
                || history.states.iter().any(|state| state.is_unknown);
            (text.contains(&named) || has_hidden_fault) && text.contains("--accept-loss")
        }
        _ => false,
    };
    let outcome = || result.map(|replay| (replay.timeline(), replay.applied()));
    is_right
        .then_some(())
        .ok_or_else(|| format!("{request:?}: {:?}", outcome()))
}

fn check_verify(context: &Context<'_>, histories: &[History]) -> Result<(), String> {
    let is_complete = |history: &History| {
        let is_logged = |index: usize| {
            let mut segments = history.objects.iter().filter(|stored| !stored.is_snapshot());
            !history.states[index].is_unknown
                && segments.any(|stored| (stored.first..=stored.last).contains(&index))
        };
        let restorable = |(first, last): (usize, usize)| (first + 1..=last).all(is_logged);
        history.listed().is_none_or(restorable)
    };
    let mut objects = histories.iter().flat_map(|history| &history.objects);
    let is_intact = !objects.any(|stored| stored.is_damaged);
    let has_latest = matches!(
        expected(histories, &Request::new(Target::Latest)),
        Expected::State(_, _, true)
    );
    let is_sound = is_intact && has_latest && histories.iter().all(is_complete);
    let has_unknown = histories
        .iter()
        .flat_map(|history| &history.states)
        .any(|state| state.is_unknown);
    for depth in [Depth::Names, Depth::Contents] {
        let verified = backup::restore::verify(context, None, depth);
        let passes = verified
            .as_ref()
            .is_ok_and(|found| found.problems.is_empty() && found.old_gaps.is_empty());
        let may_pass = is_sound || depth == Depth::Names && (has_unknown || !is_intact);
        if passes && !may_pass || !passes && is_sound {
            return Err(format!("{depth:?}: {verified:?}"));
        }
    }
    Ok(())
}

/// Prunes with a clock that is far ahead.
fn check_prune(context: &Context<'_>, histories: &mut [History], retention_ms: u64) -> Result<(), String> {
    let expired = backup::restore::expired(context.reader, None, u64::MAX, retention_ms).unwrap_or_default();
    for history in histories {
        let newest = (1..history.states.len()).rfind(|index| history.is_restorable(*index));
        let end_ms = history
            .listed()
            .map_or(0, |(_, last)| history.states[last].time_ms);
        let is_kept =
            |index: &usize| history.states[*index].time_ms + retention_ms >= end_ms || Some(*index) == newest;
        let indexes = (1..history.states.len()).filter(is_kept);
        let before: Vec<usize> = indexes.filter(|index| history.is_restorable(*index)).collect();
        history
            .objects
            .retain(|stored| expired.iter().all(|(object, _)| *object != stored.object));
        if let Some(index) = before.iter().find(|index| !history.is_restorable(**index)) {
            return Err(format!("pruning loses entry {index} of {}", history.timeline));
        }
    }
    Ok(())
}

/// Asks for the removal of each timeline. Only one that an intact last timeline continues may go.
fn check_removal(context: &Context<'_>, histories: &[History], accept_loss: bool) -> Result<(), String> {
    let present: Vec<&History> = histories
        .iter()
        .filter(|history| !history.objects.is_empty())
        .collect();
    for history in &present {
        let newest = present[present.len() - 1];
        let revision = history
            .objects
            .iter()
            .map(|stored| history.states[stored.last].revision)
            .max();
        let is_replaced = newest.listed().is_some_and(|(first, last)| {
            // The entries are not decoded, and no older snapshot is tried.
            let base = newest
                .objects
                .iter()
                .rfind(|stored| stored.is_snapshot())
                .unwrap();
            let is_logged = |index: usize| {
                let mut segments = newest
                    .objects
                    .iter()
                    .filter(|stored| !stored.is_snapshot() && !stored.is_damaged);
                segments.any(|stored| (stored.first..=stored.last).contains(&index))
            };
            let continues = Some(newest.states[first].revision) >= revision;
            newest.timeline != history.timeline
                && !base.is_damaged
                && (base.last + 1..=last).all(is_logged)
                && (continues || accept_loss)
        });
        let result = backup::restore::whole_timeline(context.reader, history.timeline, accept_loss);
        let is_right = match &result {
            Ok(objects) => {
                let is_listed = |stored: &Stored| objects.iter().any(|(object, _)| *object == stored.object);
                is_replaced && objects.len() <= history.objects.len() && history.objects.iter().all(is_listed)
            }
            Err(Error::Damaged { .. }) => newest.objects.iter().any(|stored| stored.is_damaged),
            Err(_) => !is_replaced,
        };
        if !is_right {
            return Err(format!("removal of {}: {result:?}", history.timeline));
        }
    }
    Ok(())
}

/// Stores the histories, and provides the means to restore them.
pub(super) fn with_context<T>(histories: &[History], work: impl FnOnce(&Context<'_>) -> T) -> T {
    let dir = tempfile::tempdir().unwrap();
    work(&Context {
        reader: &reader(histories),
        dir: dir.path(),
        open_store: &|_| Ok(Arc::new(MemoryBackend::new())),
        progress: |_| Box::new(|_, _| {}),
        report: &|_| {},
    })
}

fn check(seed: u64) -> Result<(), String> {
    let random = &mut SplitMix64(seed);
    let mut histories: Vec<History> = Vec::new();
    for number in 1..=random.pick(&[1, 1, 2, 2, 3]) {
        let timeline = Timeline {
            started_ms: number * 10_000,
            cluster: random.pick(&[1, 2]),
            member: 1,
        };
        let reached = histories.last().and_then(|before| before.states.last());
        // The cluster continues, or starts from an older state.
        let revision = reached.map_or(1, |state| {
            random.pick(&[1, state.revision - 2, state.revision, state.revision + 2])
        });
        histories.push(History::new(random, timeline, revision));
    }
    with_context(&histories.clone(), |context| {
        (0..REQUESTS)
            .try_for_each(|_| check_restore(context, &histories, &random_request(random, &histories)))?;
        check_verify(context, &histories)?;
        check_removal(context, &histories, random.one_in(3))?;
        check_prune(context, &mut histories, random.below(80))
    })
    .map_err(|error| format!("seed {seed}: {error}"))
}

#[test]
fn restores_return_the_requested_state_or_fail() {
    support::seeds(0..SEEDS).try_for_each(check).unwrap();
}

support::seeded_bugs::test_detection!(seeded_bugs_are_found, RestoreBug, || (0..SEEDS)
    .any(|seed| check(seed).is_err()));
