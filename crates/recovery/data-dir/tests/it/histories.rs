//! Random histories of a data directory. After each step and each crash:
//!
//! 1. A program that starts has every acknowledged write, and the right members.
//! 2. Quorate can start, and so can etcd after a revert.
//! 3. etcd cannot start after Quorate, without a revert.
//! 4. The operator's files still exist.
//!
//! `DATA_DIR_SEEDS=N` runs more histories.

use crate::crash::{Image, Recorder, read_image};
use crate::etcd::{Etcd, Refusal};
use crate::quorate::{Quorate, open_store, revert, take_over};
use crate::world::World;
use apply::ConsistentIndex;
use data_dir::{DataDirBug, Disk};
use std::collections::BTreeSet;
use std::panic::catch_unwind;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

const SEEDS: u64 = 45;
const STEPS: usize = 6;

#[derive(Clone, Copy, PartialEq, Debug)]
enum Conversion {
    TakeOver,
    Revert,
}

impl Conversion {
    fn run(self, world: &World, disk: Disk) -> data_dir::Result<()> {
        match self {
            // A new member has no log yet.
            Conversion::TakeOver if world.facts.counter == 0 => take_over(world, disk).map(drop),
            Conversion::TakeOver => take_over(world, disk)?.record_log(),
            Conversion::Revert => revert(world, disk).map(drop),
        }
    }
}

/// Runs one history. Returns the number of states after a crash that it has checked.
fn run_history(seed: u64) -> usize {
    let mut world = World::new(seed);
    let mut checked = 0;
    match world.pick(5) {
        0 => {
            checked += crash_at_each_step(&mut world, Conversion::TakeOver);
            Quorate::start(&mut world).flush();
        }
        1 => Quorate::start_without_placeholder(&mut world).flush(),
        choice => Etcd::found(&mut world, choice == 2).run(&mut world),
    }
    world.add_foreign_files();
    // Whether etcd has run beside a store. A version without the placeholder would lose its writes.
    let mut is_shared = false;
    let crash_step = world.pick(STEPS as u64) as usize;
    for step in 0..STEPS {
        let conversion = [Conversion::TakeOver, Conversion::Revert][world.pick(2) as usize];
        if step == crash_step {
            checked += crash_at_each_step(&mut world, conversion);
            continue;
        }
        match world.pick(8) {
            0..3 => {
                if let Ok(etcd) = Etcd::start(&world) {
                    is_shared |= world.member("store").exists();
                    etcd.run(&mut world);
                }
            }
            3 | 4 if !is_shared => Quorate::start_without_placeholder(&mut world).run(&mut world),
            5 => fail_at_a_random_step(&mut world, conversion),
            6 => go_back(&mut world),
            _ => go_there(&mut world),
        }
    }
    go_there(&mut world);
    go_back(&mut world);
    checked
}

fn go_there(world: &mut World) {
    Quorate::start(world).run(world);
    assert_eq!(Etcd::start(world).err(), Some(Refusal::InvalidDatabase));
}

/// The way back needs the members from the store. An import from an etcd that was killed before its first commit has
/// none, and the refusal then says to start Quorate once.
fn fill_empty_store(world: &mut World, conversion: Conversion) {
    let store = data_dir::current_store(&world.data_dir()).unwrap();
    let is_empty = |store: PathBuf| {
        let applied = ConsistentIndex::load(&*open_store(&store).unwrap().snapshot().unwrap());
        applied.unwrap().index.0 == 0
    };
    if conversion == Conversion::Revert && store.is_some_and(is_empty) {
        if let Err(error) = revert(world, Disk::default()) {
            assert!(error.to_string().contains("start quorate"), "{error}");
        }
        Quorate::start(world).flush();
    }
}

fn go_back(world: &mut World) {
    fill_empty_store(world, Conversion::Revert);
    revert(world, Disk::default()).unwrap();
    assert_eq!(data_dir::current_store(&world.data_dir()).unwrap(), None);
    Etcd::start(world).unwrap().run(world);
}

fn fail_at_a_random_step(world: &mut World, conversion: Conversion) {
    fill_empty_store(world, conversion);
    let remaining = AtomicU64::new(world.pick(20));
    let disk = Disk::observed(move |_| match remaining.fetch_sub(1, Ordering::Relaxed) {
        0 => Err(std::io::Error::other("injected")),
        _ => Ok(()),
    });
    if let Err(error) = conversion.run(world, disk) {
        assert!(error.to_string().contains("injected"), "{error}");
    }
}

/// Runs a conversion, and continues from each state that a crash could have left.
fn crash_at_each_step(world: &mut World, conversion: Conversion) -> usize {
    fill_empty_store(world, conversion);
    let before = read_image(world.root.path());
    let etcd_before = Etcd::start(&copy(world, &before)).err();
    let seed = world.pick(1 << 32);
    let recorder = Arc::new(Mutex::new(Recorder::new(world.root.path(), seed)));
    let observer = recorder.clone();
    let disk = Disk::observed(move |step| {
        observer.lock().unwrap().record(step);
        Ok(())
    });
    conversion.run(world, disk).unwrap();
    let mut recorder = recorder.lock().unwrap();
    let finished: BTreeSet<Image> = recorder.crash_now();
    for image in recorder.images.union(&finished) {
        let mut crashed = copy(world, image);
        // etcd starts first, as after a reboot with its service still enabled.
        let etcd = Etcd::start(&crashed);
        match (&etcd, conversion, finished.contains(image)) {
            (Ok(_), Conversion::TakeOver, true) => panic!("etcd starts after Quorate"),
            (Err(refusal), Conversion::Revert, true) => {
                panic!("etcd does not start after a revert: {refusal:?}")
            }
            (Ok(_) | Err(Refusal::InvalidDatabase), ..) => {}
            (Err(refusal), ..) => {
                assert_eq!(Some(refusal), etcd_before.as_ref(), "the directory has no owner")
            }
        }
        if let (Ok(etcd), 1) = (etcd, crashed.pick(2)) {
            etcd.run(&mut crashed);
        }
        if crashed.facts.counter > 0 && crashed.pick(3) == 0 {
            go_back(&mut crashed);
        }
        go_there(&mut crashed);
    }
    recorder.images.len()
}

fn copy(world: &mut World, image: &Image) -> World {
    World::with(world.facts.clone(), image, world.pick(u64::MAX))
}

#[test]
fn no_history_loses_a_write() {
    let seeds = std::env::var("DATA_DIR_SEEDS").map_or(SEEDS, |seeds| seeds.parse().unwrap());
    let run = |seed| catch_unwind(|| run_history(seed)).unwrap_or_else(|_| panic!("seed {seed}"));
    let checked: usize = (0..seeds).map(run).sum();
    println!("{seeds} histories, {checked} states after a crash");
    assert!(checked as u64 > seeds, "the histories contain no crashes");
}

fn some_history_fails() -> bool {
    (0..SEEDS).any(|seed| catch_unwind(|| run_history(seed)).is_err())
}

seeded_bugs::test_detection!(bugs_in_conversions_are_found, DataDirBug, some_history_fails);
seeded_bugs::test_detection!(bugs_in_reading_the_log_are_found, wal::WalBug, some_history_fails);
