//! Random life cycles of a cluster. `FOUNDING_SEEDS=0..100000` selects other runs.

use crate::world::{Directory, Entry, INITIAL, MACHINES, Verdict, World};
use founding::{FoundingBug, FoundingId, Quorum, Start};
use std::ops::Range;

fn seeds(default: Range<u64>) -> Range<u64> {
    let Ok(range) = std::env::var("FOUNDING_SEEDS") else {
        return default;
    };
    let (first, end) = range.split_once("..").expect("FOUNDING_SEEDS is FIRST..END");
    first.parse().unwrap()..end.parse().unwrap()
}

/// Adds a member on an unused machine, as a standby or a voter, and starts it.
fn join(world: &mut World, machine: usize, leader: usize, is_earlier_program: bool) -> Verdict {
    let Some((directory, _)) = world.running(leader) else {
        return Ok(());
    };
    if world.machines[machine].directory.is_some() {
        return Ok(());
    }
    let (record, members) = (directory.record.clone(), directory.members());
    if let Some((holder, _)) = members.iter().find(|(_, member)| member.machine == machine) {
        return world.lead(leader, Some(Entry::Remove(*holder))).map(drop);
    }
    let (member, votes) = (world.random.next() | 1 << 32, machine < INITIAL);
    if world.lead(
        leader,
        Some(Entry::Add {
            member,
            machine,
            votes,
        }),
    )? {
        world.create(machine, member, Vec::new());
        let runs_earlier = world.running(leader).is_some_and(|(_, it)| it.founder.is_none());
        let start = Start::Join(record.as_ref().filter(|_| !runs_earlier));
        world.start(machine, (!is_earlier_program).then_some(start));
    }
    Ok(())
}

/// Returns whether the loss of a directory is within the documented limits: all members of its founding have met it.
fn is_recognizable(world: &World, lost: &Directory) -> bool {
    let (Some(id), Some(own)) = (lost.id(), &lost.record) else {
        return true;
    };
    let is_founded_by_all =
        world.quorum == Quorum::All && !matches!(lost.log.first(), Some(Entry::Snapshot(_)));
    let mut records = world.directories().filter_map(|it| it.record.as_ref());
    is_founded_by_all
        || lost.member > INITIAL as u64
        || records.all(|other| {
            let met = match &other.accepted {
                _ if other.stage.id() == Some(id) => &other.directories,
                Some(proposal) if other.stage.id().is_none() && proposal.id == id => &proposal.founders,
                _ => return true,
            };
            other.directory == own.directory || met.get(&own.member) == Some(&own.directory)
        })
}

/// Stops a machine and takes its directory away. Returns false if that is outside the limits.
fn unmount(world: &mut World, index: usize) -> bool {
    let lost = world.machines[index].directory.as_ref();
    if !lost.is_none_or(|lost| is_recognizable(world, lost)) {
        return false;
    }
    let machine = &mut world.machines[index];
    machine.process = None;
    machine.shelf.extend(machine.directory.take());
    true
}

/// Lets disks disappear and return, and operators restore, force and replace.
fn disasters(seed: u64) -> Result<World, String> {
    let mut world = World::new(seed);
    let pause = world.random.pick(&[8, 25, 60]);
    for _ in 0..1500 {
        world.step()?;
        let machine = world.random.below(MACHINES as u64) as usize;
        let other = world.random.below(MACHINES as u64) as usize;
        if world.random.one_in(8) {
            world.restart(machine, false);
        }
        if !world.random.one_in(pause) {
            continue;
        }
        match world.random.below(20) {
            0..=3 => world.machines[machine].process = None,
            4..=7 => join(&mut world, machine, other, false)?,
            8..=10 if unmount(&mut world, machine) => join(&mut world, machine, other, false)?,
            11 => (0..INITIAL).for_each(|machine| _ = unmount(&mut world, machine)),
            12 => {
                let revision = world.random.pick(&[10, 20]);
                for machine in 0..INITIAL {
                    if world.random.percent(80) && unmount(&mut world, machine) {
                        world.create(machine, machine as u64 + 1, vec![Entry::Snapshot(revision)]);
                    }
                }
            }
            13..=16 if !world.machines[machine].shelf.is_empty() && unmount(&mut world, machine) => {
                let machine = &mut world.machines[machine];
                let index = world.random.below(machine.shelf.len() as u64) as usize;
                machine.directory = Some(machine.shelf[index].clone());
                // The entry stays, to show that this machine has had other directories.
                machine.shelf[index].record = None;
                machine.shelf[index].member = 0;
                if machine.directory.as_ref().is_some_and(|it| it.member == 0) {
                    machine.directory = None;
                }
            }
            17 if world.machines[machine]
                .directory
                .as_ref()
                .is_some_and(|it| is_recognizable(&world, it)) =>
            {
                let (id, number) = (FoundingId(world.random_id()), world.random.next());
                let directory = world.machines[machine].directory.as_mut().unwrap();
                directory
                    .log
                    .push(Entry::Force(directory.member, machine, number));
                world.start(machine, Some(Start::Force(id)));
            }
            _ => {}
        }
        world.check_identities()?;
    }
    world.check_identities().map(|()| world)
}

/// Lets members crash, start late, join, and change between programs. No disk is lost, so all must get one ID.
fn upgrades(seed: u64) -> Verdict {
    let mut world = World::new(seed);
    let earlier = world.random.pick(&[0, 0, 30, 80]);
    for _ in 0..world.random.below(800) {
        world.step()?;
        let machine = world.random.below(MACHINES as u64) as usize;
        let other = world.random.below(MACHINES as u64) as usize;
        let is_earlier_program = world.random.percent(earlier);
        match world.random.below(50) {
            0 => world.machines[machine].process = None,
            1 if machine >= INITIAL => join(&mut world, machine, other, is_earlier_program)?,
            2..=7 => world.restart(machine, is_earlier_program),
            _ => {}
        }
    }
    world.faults = 0;
    for machine in 0..MACHINES {
        world.machines[machine].process.take_if(|it| it.founder.is_none());
        world.restart(machine, false);
    }
    for _ in 0..20_000 {
        world.step()?;
        let first = world.directories().next().and_then(Directory::id);
        if world.stops > 0
            || world
                .directories()
                .any(|it| first.zip(it.id()).is_some_and(|(a, b)| a != b))
        {
            return Err("members of one history regard each other as foreign".to_owned());
        }
        if first.is_some()
            && world
                .directories()
                .all(|it| it.id() == first && !it.log.is_empty())
        {
            return Ok(());
        }
    }
    Err(format!(
        "no common ID: {:?}",
        world.directories().map(|it| &it.record).collect::<Vec<_>>()
    ))
}

/// Stops a member that has accepted an ID without learning it. The others write, and lose their disks.
fn interrupted_founding(seed: u64) -> Verdict {
    let mut world = World::new(seed);
    let has_only_accepted = |it: &Directory| {
        it.id().is_none() && it.record.as_ref().is_some_and(|record| record.accepted.is_some())
    };
    let mut interrupted = None;
    for step in 0..1200 {
        for machine in 0..INITIAL {
            if step == 600 && interrupted != Some(machine) {
                unmount(&mut world, machine);
            }
            if step >= 600 || interrupted != Some(machine) {
                world.restart(machine, false);
            }
            let directory = world.machines[machine].directory.as_ref();
            if interrupted.is_none()
                && directory.is_some_and(has_only_accepted)
                && world.directories().any(|it| it.id().is_some())
            {
                interrupted = Some(machine);
                world.machines[machine].process = None;
            }
        }
        world.step()?;
    }
    world.check_identities()
}

#[test]
fn an_interrupted_founding_leaves_no_id_for_the_next_one() {
    for seed in seeds(0..100) {
        interrupted_founding(seed).unwrap_or_else(|violation| panic!("seed {seed}: {violation}"));
    }
}

#[test]
fn no_history_is_overwritten_and_none_shares_its_id() {
    let (mut stops, mut writes) = (0, 0);
    for seed in seeds(0..300) {
        let world = disasters(seed).unwrap_or_else(|violation| panic!("seed {seed}: {violation}"));
        stops += world.stops;
        let entries = world.directories().flat_map(|it| &it.log);
        writes += entries.filter(|entry| matches!(entry, Entry::Write(_))).count();
    }
    assert!(stops > 0 && writes > 0, "{stops} stops, {writes} writes");
}

#[test]
fn one_history_gets_one_id() {
    for seed in seeds(0..500) {
        upgrades(seed).unwrap_or_else(|violation| panic!("seed {seed}: {violation}"));
    }
}

seeded_bugs::test_detection!(seeded_bugs_are_found, FoundingBug, || {
    (0..1000).any(|seed| {
        interrupted_founding(seed).is_err() || disasters(seed).is_err() || upgrades(seed).is_err()
    })
});
