//! A restore on start, with a crash after each disk operation, also of the next start. After each crash:
//!
//! 1. The directory has no member, or a complete one with the state that its digest stood for.
//! 2. etcd cannot start on any part of a restored member.
//! 3. Data that another program has written meanwhile stays.

use crate::crash::{Image, Recorder, read_image};
use crate::quorate::{Quorate, open_store, revert};
use crate::world::{IDENTITY, World};
use backup::BboltReader;
use data_dir::{Disk, Error, NewMember, Staging, StagingBug, StoreOpener};
use std::collections::BTreeSet;
use std::fs;
use std::panic::catch_unwind;
use std::sync::{Arc, Mutex};
use wal::Wal;

/// One for each place of the log.
const SEEDS: [u64; 3] = [0, 3, 6];
const ORIGIN: u64 = 0xabc;

/// Two states of a lost cluster. The digest of each is its position.
struct Backups([World; 2]);

impl Backups {
    fn new(seed: u64) -> Backups {
        Backups([1, 2].map(|writes| {
            let mut world = World::new(seed);
            let mut quorate = Quorate::start(&mut world);
            quorate.append((0..writes).map(|_| world.put()).collect());
            quorate.flush();
            drop(quorate);
            revert(&world, Disk::default()).unwrap();
            world
        }))
    }

    fn stage(&self, staging: &Staging, digest: u64) {
        let source = &self.0[digest as usize];
        let member = NewMember {
            cluster: source.facts.cluster.clone(),
            own: IDENTITY.member,
        };
        let snapshot = BboltReader::open(&source.member("snap/db")).unwrap();
        let opener: StoreOpener = Arc::new(open_store);
        staging.reset().unwrap();
        staging.fill(&member, &snapshot, &opener, 0).unwrap();
        staging.record(ORIGIN, digest).unwrap();
    }

    fn world(&self, image: &Image) -> World {
        World::with(self.0[1].facts.clone(), image, 0)
    }

    /// Starts the member after a crash. Only the state with digest 1 was ever decided.
    fn start(&self, image: &Image, is_finished: bool) {
        let mut world = self.world(image);
        if world.member("store").exists() || Wal::exists(&world.wal_dir()).unwrap() {
            let file = fs::File::open(world.member("snap/db")).unwrap();
            assert!(backup::is_placeholder(&file).unwrap());
        }
        if recover(&world, Disk::default()).unwrap() {
            assert!(!is_finished, "an installed member is lost");
            let staging = open(&world, Disk::default()).unwrap();
            assert_eq!(staging.digest(ORIGIN + 1).unwrap(), None);
            match staging.digest(ORIGIN).unwrap() {
                Some(digest) => world.facts = self.0[digest as usize].facts.clone(),
                None => self.stage(&staging, 1),
            }
            staging.install().unwrap();
        }
        assert!(!world.member("restoring").exists() && !world.member("store.restored").exists());
        Quorate::start(&mut world).run(&mut world);
        assert!(!recover(&world, Disk::default()).unwrap());
        Quorate::start(&mut world);
    }

    /// Lets etcd found a member in the directory, or names the log of another member.
    fn start_after_other_program(&self, image: &Image) {
        let world = self.world(image);
        if world.member("snap/db").exists() {
            return;
        }
        let other = &self.0[0];
        let files = fs::read_dir(other.wal_dir())
            .unwrap()
            .map(|entry| entry.unwrap().path());
        let mut files = files.filter(|path| path.extension().is_some_and(|extension| extension == "wal"));
        let log = fs::read(files.next().unwrap()).unwrap();
        let segment = world.wal_dir().join(format!("{0:016x}-{0:016x}.wal", 0));
        fs::create_dir_all(world.wal_dir()).unwrap();
        fs::write(&segment, &log).unwrap();
        let with_log = self.world(&read_image(world.root.path()));
        match recover(&with_log, Disk::default()) {
            Ok(is_empty) => assert!(!is_empty && !with_log.member("store").exists()),
            Err(error) => assert!(error.to_string().contains("check --wal-dir"), "{error}"),
        }

        fs::create_dir_all(world.member("snap")).unwrap();
        fs::copy(other.member("snap/db"), world.member("snap/db")).unwrap();
        assert!(!recover(&world, Disk::default()).unwrap());
        assert!(!world.member("store").exists() && fs::read(segment).unwrap() == log);
        BboltReader::open(&world.member("snap/db")).unwrap();
    }
}

fn open(world: &World, disk: Disk) -> data_dir::Result<Staging> {
    Staging::open(&world.data_dir(), &world.wal_dir(), disk)
}

fn recover(world: &World, disk: Disk) -> data_dir::Result<bool> {
    Staging::recover(&world.data_dir(), &world.wal_dir(), disk)
}

/// Returns the states after a crash during `work`, and those after a crash at its end.
fn crashes(world: &World, seed: u64, work: impl FnOnce(Disk)) -> (BTreeSet<Image>, BTreeSet<Image>) {
    let recorder = Arc::new(Mutex::new(Recorder::new(world.root.path(), seed)));
    let observer = recorder.clone();
    work(Disk::observed(move |step| {
        observer.lock().unwrap().record(step);
        Ok(())
    }));
    let mut recorder = recorder.lock().unwrap();
    (std::mem::take(&mut recorder.images), recorder.crash_now())
}

/// Returns the number of states after a crash that it has checked.
fn crash_at_each_step(seed: u64) -> usize {
    let (backups, world) = (Backups::new(seed), World::new(seed));
    let (mut images, finished) = crashes(&world, seed, |disk| {
        let staging = open(&world, disk).unwrap();
        backups.stage(&staging, 0);
        backups.stage(&staging, 1);
        staging.install().unwrap();
    });
    let is_decided = |image: &&Image| image.keys().any(|path| path.ends_with("restoring/decided"));
    for image in images.clone().iter().filter(is_decided) {
        let next = backups.world(image);
        images.extend(crashes(&next, seed, |disk| assert!(!recover(&next, disk).unwrap())).0);
    }
    for image in images.union(&finished) {
        backups.start(image, finished.contains(image));
        backups.start_after_other_program(image);
    }
    images.len()
}

#[test]
fn a_crash_leaves_no_member_or_a_complete_one() {
    let checked: usize = SEEDS.into_iter().map(crash_at_each_step).sum();
    println!("{checked} states after a crash");
    assert!(checked > 20 * SEEDS.len(), "{checked}");
}

#[test]
fn a_second_process_cannot_disturb_a_restore() {
    let world = World::new(0);
    let staging = open(&world, Disk::default()).unwrap();
    staging.reset().unwrap();
    assert!(matches!(recover(&world, Disk::default()), Err(Error::InUse(_))));
}

seeded_bugs::test_detection!(bugs_in_a_restore_on_start_are_found, StagingBug, || SEEDS
    .into_iter()
    .any(|seed| catch_unwind(|| crash_at_each_step(seed)).is_err()));
