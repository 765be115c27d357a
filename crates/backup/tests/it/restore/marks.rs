//! Backups with a second history or with marks, compared with what the operator and the clusters did.

use crate::restore::decisions::with_context;
use crate::restore::history::History;
use backup::restore::{Context, Depth, Error, MarkBug, Request};
use backup::{Target, Timeline};
use support::SplitMix64;

const SEEDS: u64 = 30;

/// Returns a timeline without faults.
fn intact(random: &mut SplitMix64, number: u64, revision: i64) -> History {
    let timeline = Timeline {
        started_ms: number * 10_000,
        cluster: 1,
        member: 1,
    };
    let mut history = History::intact(random, timeline, revision);
    while history.states.iter().any(|state| state.is_unknown) {
        history = History::intact(random, timeline, revision);
    }
    history.add_links();
    history
}

fn hash(context: &Context<'_>, target: Target) -> Result<u32, Error> {
    backup::restore::restore(context, &Request::new(target)).map(|replay| replay.hash().unwrap().hash)
}

fn ensure(holds: bool, rule: &str) -> Result<(), String> {
    holds.then_some(()).ok_or_else(|| rule.to_owned())
}

/// Replaces the later segments by those of another history. The result must be a state of one of them.
fn check_mixture(random: &mut SplitMix64) -> Result<(), String> {
    let (own, other) = (intact(random, 1, 3), intact(random, 1, 3));
    let cut = own.objects[random.below(own.objects.len() as u64) as usize].last;
    let mut mixed = own.clone();
    mixed.objects.retain(|stored| stored.last <= cut);
    let later = other
        .objects
        .iter()
        .filter(|stored| !stored.is_snapshot() && stored.last > cut);
    mixed.objects.extend(later.cloned());
    with_context(&[mixed], |context| {
        let mut request = Request::new(Target::Latest);
        request.accept_loss = true;
        let replay = backup::restore::restore(context, &request).map_err(|error| error.to_string())?;
        ensure(replay.applied() <= cut as u64, "a restore joins two histories")
    })
}

/// Deletes the end of the log but not its claims, and marks the time of one entry as unknown.
fn check_log(random: &mut SplitMix64) -> Result<(), String> {
    let mut history = intact(random, 1, 1);
    let (base, last) = (history.objects[0].last, history.states.len() - 1);
    let late = base + 1 + random.below((last - base) as u64) as usize;
    let (from_ms, to_ms) = (history.states[late - 1].time_ms, history.states[late].time_ms);
    history
        .marks
        .push(format!("untimed/{late:016x}-{late:016x}-{from_ms}-{to_ms}"));
    history.marks.push(format!("claim/{last:016x}"));
    with_context(std::slice::from_ref(&history), |context| {
        (base..last).try_for_each(|index| {
            let state = history.states[index];
            let expected = (index + 1 != late).then_some(state.hash);
            ensure(
                hash(context, Target::Time(state.time_ms + 5)).ok() == expected,
                "a span without times",
            )
        })
    })?;
    history.objects.retain(|stored| stored.last < last - 1);
    with_context(&[history], |context| {
        let problems = backup::restore::verify(context, None, Depth::Names)
            .unwrap()
            .problems;
        ensure(
            hash(context, Target::Latest).is_err() && !problems.is_empty(),
            "the end of the log is lost",
        )
    })
}

/// Restores a cluster, lets the old one run on or not, and then chooses a timeline.
fn check_use(random: &mut SplitMix64) -> Result<(), String> {
    let mut histories = [intact(random, 1, 1), intact(random, 2, 20)];
    let timelines = [histories[0].timeline, histories[1].timeline];
    let hashes = [0, 1].map(|at| histories[at].states.last().unwrap().hash);
    let action = random.below(3);
    match action {
        0 => {}
        1 => histories[0].marks.push("outlives/20000".to_owned()),
        _ => histories[1].marks.push(format!("fork/{}", timelines[0])),
    }
    with_context(&histories, |context| {
        let reader = context.reader;
        let removable =
            || timelines.map(|timeline| backup::restore::whole_timeline(reader, timeline, true).is_ok());
        let is_valid = || {
            backup::restore::verify(context, None, Depth::Names)
                .unwrap()
                .problems
                .is_empty()
        };
        match hash(context, Target::Latest) {
            Ok(found) => ensure(
                action == 0 && found == hashes[1] && is_valid(),
                "a restore guesses",
            )?,
            Err(error) => {
                let names_both = timelines
                    .iter()
                    .all(|name| error.to_string().contains(&name.to_string()));
                ensure(action != 0 && names_both && !is_valid(), "a needless choice")?;
                let prunes = backup::restore::expired(reader, None, u64::MAX, 0).is_ok();
                ensure(
                    !prunes && removable() == [false; 2],
                    "a timeline in use can be deleted",
                )?;
            }
        }
        let chosen = random.below(2) as usize;
        reader.choose(timelines[chosen]).unwrap();
        let is_used = hash(context, Target::Latest).ok() == Some(hashes[chosen]) && is_valid();
        ensure(
            is_used && removable() == [chosen != 0, chosen != 1],
            "a choice has no effect",
        )
    })
}

fn check(seed: u64) -> Result<(), String> {
    let random = &mut SplitMix64(seed);
    let checks = [check_mixture, check_log, check_use];
    let result = checks.iter().try_for_each(|check| check(random));
    result.map_err(|error| format!("seed {seed}: {error}"))
}

#[test]
fn a_restore_returns_one_history_in_use_or_fails() {
    support::seeds(0..SEEDS).try_for_each(check).unwrap();
}

support::seeded_bugs::test_detection!(seeded_bugs_are_found, MarkBug, || (0..SEEDS)
    .any(|seed| check(seed).is_err()));

/// Fault: a member that begins a timeline for lack of a proof ends a dispute that no operator has decided.
#[test]
fn only_another_founding_replaces_two_disputed_timelines() {
    let random = &mut SplitMix64(0);
    for founding in [1, 2] {
        let mut histories = [intact(random, 1, 1), intact(random, 2, 20), intact(random, 3, 40)];
        let fork = format!("fork/{}", histories[0].timeline);
        histories[1].marks.push(fork);
        for (history, id) in histories.iter_mut().zip([1, 1, founding]) {
            history.marks.push(format!("founding/{id:032x}"));
        }
        let result = with_context(&histories, |context| hash(context, Target::Latest));
        assert_eq!(
            matches!(result, Err(Error::Contested { .. })),
            founding == 1,
            "{result:?}"
        );
    }
}
