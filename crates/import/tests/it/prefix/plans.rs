//! A model of rollbacks and imports. Other clients write and compact during the comparison, the review and the writes.

use crate::prefix::{Keys, Member, PREFIX};
use bytes::Bytes;
use import::prefix::{
    Action, Difference, Kv, Pages, Plan, PlanBug, Revisions, Scope, Sorted, Sorter, TempFiles, new_kv,
};
use model::pb::etcdserverpb::CompactionRequest;
use model::{KeyRange, Request};
use std::collections::BTreeMap;
use std::env::temp_dir;
use support::SplitMix64;

const SEEDS: u64 = 200;

/// The announced value of each key that changes.
type Preview = BTreeMap<Bytes, Option<Bytes>>;

pub(crate) fn ensure(holds: bool, rule: &'static str) -> Result<(), &'static str> {
    if holds { Ok(()) } else { Err(rule) }
}

/// Reads the prefix at a revision, and shuffles it as a person might shuffle a file.
fn save(member: &mut Member, revision: i64) -> Sorted {
    let mut pages = Pages::new(&KeyRange::prefix(PREFIX.into()), revision);
    let mut keys: Vec<Kv> = std::iter::from_fn(|| pages.pop(member).unwrap()).collect();
    keys.sort_by_cached_key(|_| member.random.below(100));
    let mut sorter = Sorter::with_buffer(TempFiles::new(&temp_dir()), 500);
    keys.into_iter().try_for_each(|kv| sorter.push(kv)).unwrap();
    sorter.finish().unwrap()
}

fn scope(member: &Member, prune: bool, writes_max: usize) -> Scope {
    Scope {
        range: KeyRange::prefix(PREFIX.into()),
        revision: member.machine.revision().0,
        prune,
        writes_max,
        temp_dir: temp_dir(),
        message: String::new(),
    }
}

fn plan(member: &mut Member, wanted: &Sorted, scope: &Scope) -> (Plan, Preview) {
    let mut preview = Preview::new();
    let plan = Plan::new(&mut wanted.iter(), scope, member, &mut |key, difference| {
        if let Difference::Change { after, .. } = difference {
            preview.insert(Bytes::copy_from_slice(key), after.map(Bytes::copy_from_slice));
        }
    });
    (plan.unwrap(), preview)
}

/// Lets another client write any key. Faults stay on or off as given.
fn race(member: &mut Member, has_faults: bool) {
    member.has_faults = true;
    member.read_until = "q".into();
    member.race();
    member.has_faults = has_faults;
}

fn value<'a>(keys: &'a Keys, key: &Bytes) -> Option<&'a Bytes> {
    keys.get(key).map(|(value, _)| value)
}

fn disturbed_run(member: &mut Member, wanted: &Sorted, prune: bool) -> Result<(), &'static str> {
    // The member accepts five writes.
    let writes_max = member.random.pick(&[2, 5, 8]);
    let scope = scope(member, prune, writes_max);
    race(member, false);
    let before = member.keys();
    let (plan, preview) = plan(member, wanted, &scope);
    ensure(member.keys() == before, "the preview changes nothing")?;
    race(member, true);
    let revision = member.machine.revision().0;
    member
        .apply(Request::Compaction(CompactionRequest {
            revision,
            physical: false,
        }))
        .unwrap();

    let mut reports = BTreeMap::new();
    let result = plan.apply(member, &mut Revisions::default(), &mut |action, key| {
        reports.insert(Bytes::copy_from_slice(key), action);
    });
    member.has_faults = false;
    let after = member.keys();
    let is_kept = |key| value(&after, key).is_some_and(|value| value == "concurrent");
    ensure(member.raced.iter().all(is_kept), "concurrent writes stay")?;
    ensure(
        result.is_err() || reports.keys().eq(preview.keys()),
        "a successful run reports each change",
    )?;
    let mut outcomes = Vec::new();
    for (key, new) in preview.iter().filter(|(key, _)| !member.raced.contains(*key)) {
        let is_written = value(&after, key) == new.as_ref();
        let is_true = |action: &Action| is_written == (*action != Action::Conflict);
        ensure(reports.get(key).is_none_or(is_true), "reports are true")?;
        outcomes.push(is_written);
    }
    if plan.is_atomic() {
        outcomes.extend(reports.values().map(|action| *action != Action::Conflict));
        outcomes.dedup();
        ensure(outcomes.len() <= 1, "an atomic run writes all or nothing")?;
    }
    Ok(())
}

fn quiet_run(member: &mut Member, wanted: &Sorted, prune: bool) -> Preview {
    let scope = scope(member, prune, 5);
    let (plan, preview) = plan(member, wanted, &scope);
    plan.apply(member, &mut Revisions::default(), &mut |_, _| {})
        .unwrap();
    preview
}

fn check_plans(seed: u64) -> Result<(), &'static str> {
    let mut member = Member::new(seed);
    member.change(40);
    let (revision, old) = (member.machine.revision().0, member.keys());
    let writes = member.random.pick(&[8, 40]);
    member.change(writes);
    let wanted = save(&mut member, revision);
    let prune = !member.random.one_in(3);
    disturbed_run(&mut member, &wanted, prune)?;

    member.change(10);
    let (revision, before) = (member.machine.revision().0, member.keys());
    let preview = quiet_run(&mut member, &wanted, prune);
    let after = member.keys();
    for key in old.keys().chain(before.keys()).chain(after.keys()) {
        let stays = after.get(key) == before.get(key);
        let is_lock = |keys: &Keys| keys.get(key).is_some_and(|(_, lease)| *lease != 0);
        ensure(stays != preview.contains_key(key), "the run does as previewed")?;
        if is_lock(&old) || is_lock(&before) {
            ensure(stays, "locks are neither revived nor broken")?;
        } else if key.starts_with(PREFIX) && (prune || old.contains_key(key)) {
            ensure(after.get(key) == old.get(key), "the old state is back")?;
        } else {
            ensure(stays, "other keys stay")?;
        }
    }
    ensure(
        quiet_run(&mut member, &wanted, prune).is_empty(),
        "a repeated run writes nothing",
    )?;
    let undo = save(&mut member, revision);
    quiet_run(&mut member, &undo, true);
    ensure(member.keys() == before, "a rollback undoes the run")
}

/// Sorts a history, as a restore from a snapshot does.
fn check_history(seed: u64, value_bytes_max: u64) -> Result<(), &'static str> {
    let mut random = SplitMix64(seed);
    let mut sorter = Sorter::with_buffer(TempFiles::new(&temp_dir()), 1000 + 3 * value_bytes_max as usize);
    let mut state = BTreeMap::new();
    for step in 0..100 {
        let key = Bytes::from(random.below(30).to_string());
        if random.one_in(4) {
            let deletion = model::encode_key_value(&key, 0, 0, 0, &[], 0);
            sorter.push(Kv::decode(deletion).unwrap()).unwrap();
            state.remove(&key);
        } else {
            let value = Bytes::from(vec![step; random.below(value_bytes_max) as usize]);
            sorter.push(new_kv(&key, &value, 0)).unwrap();
            state.insert(key, value);
        }
    }
    let sorted = sorter.finish().unwrap();
    let latest = sorted.latest().map(Result::unwrap).map(|kv| (kv.key, kv.value));
    ensure(latest.eq(state), "a history gives its last state")
}

fn check(seed: u64) -> Result<(), &'static str> {
    check_history(seed, 4)?;
    crate::prefix::restricted::check(seed)?;
    check_plans(seed)
}

#[test]
fn plans_write_what_they_announce() {
    for seed in 0..SEEDS {
        assert_eq!(check(seed), Ok(()), "seed {seed}");
    }
}

/// Fault: a record is damaged at the border of a chunk, or of the temporary file.
#[test]
fn keys_survive_the_temporary_file() {
    for seed in 0..10 {
        assert_eq!(check_history(seed, 70_000), Ok(()), "seed {seed}");
    }
}

support::seeded_bugs::test_detection!(seeded_bugs_are_found, PlanBug, || (0..SEEDS)
    .any(|seed| check(seed).is_err()));
