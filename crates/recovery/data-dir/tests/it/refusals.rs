//! Directories that cannot be continued safely. Each refusal names its cause, and changes nothing.

use crate::crash::read_image;
use crate::etcd::Etcd;
use crate::quorate::{Quorate, open, open_store, revert, take_over};
use crate::world::{IDENTITY, World};
use apply::ConsistentIndex;
use data_dir::{Disk, Identity};
use model::MemberId;
use std::fs;
use storage::Batch;

/// Seed of a world with etcd 3.7, and the log outside of the data directory.
const SEED: u64 = 5;

/// Checks that both the start and the way back are refused.
#[track_caller]
fn assert_refused(world: &World, cause: &str) {
    let before = read_image(world.root.path());
    let errors = [
        take_over(world, Disk::default()).err(),
        revert(world, Disk::default()).err(),
    ];
    for error in errors {
        let error = error.expect("a refusal").to_string();
        assert!(error.contains(cause), "{error}");
    }
    assert!(
        read_image(world.root.path()) == before,
        "the directory has changed"
    );
}

fn quorate_world() -> World {
    let mut world = World::new(SEED);
    Quorate::start(&mut world).flush();
    world
}

/// A version without the placeholder has dropped etcd's entries from the log, and has written others in their place.
#[test]
fn two_histories_in_one_directory() {
    for own_writes in 0..4 {
        let mut world = World::new(SEED);
        drop(Etcd::found(&mut world, false));
        drop(Quorate::start_without_placeholder(&mut world));
        let (image, facts) = (read_image(world.root.path()), world.facts.clone());
        let mut etcd = Etcd::start(&world).unwrap();
        etcd.append(vec![world.put(), world.put()]);
        etcd.commit_database(&world);

        let mut forked = World::with(facts, &image, SEED);
        forked.facts.counter += 100;
        let mut quorate = Quorate::start_without_placeholder(&mut forked);
        quorate.append((0..own_writes).map(|_| forked.put()).collect());
        quorate.flush();
        drop(quorate);
        fs::copy(world.member("snap/db"), forked.member("snap/db")).unwrap();
        assert_refused(&forked, "etcd and Quorate have both run");

        // The way out that the message names.
        fs::remove_file(forked.member("snap/db")).unwrap();
        Quorate::start(&mut forked);
    }
}

#[test]
fn a_store_beside_the_files_of_another_history() {
    let mut world = World::new(SEED);
    let mut quorate = Quorate::start(&mut world);
    quorate.append(vec![world.put()]);
    quorate.flush();
    drop(quorate);
    fs::remove_dir_all(world.wal_dir()).unwrap();
    let mut other = World::new(SEED);
    std::mem::swap(&mut other.root, &mut world.root);
    drop(Etcd::found(&mut other, false));
    assert_refused(&other, "etcd and Quorate have both run");
}

#[test]
fn a_missing_log() {
    let mut world = World::new(SEED);
    // Without a flush, the store looks like that of a new member.
    drop(Quorate::start(&mut world));
    world.facts.wal_dir = "volume/typo";
    assert_refused(&world, "there is no raft log");

    let mut world = World::new(SEED);
    Quorate::start_without_placeholder(&mut world).flush();
    world.facts.wal_dir = "volume/typo";
    assert_refused(&world, "there is no raft log");
}

#[test]
fn a_missing_store() {
    let mut world = World::new(SEED);
    drop(Etcd::found(&mut world, true));
    drop(Quorate::start(&mut world));
    fs::remove_dir_all(world.member("")).unwrap();
    assert_refused(&world, "neither a store nor a database");
}

#[test]
fn the_log_of_another_member() {
    let world = quorate_world();
    let other = Identity {
        member: MemberId(2),
        ..IDENTITY
    };
    let error = open(&world, Disk::default())
        .unwrap()
        .take_over(other, false)
        .err()
        .unwrap();
    assert!(error.to_string().contains("belongs to member 1"), "{error}");

    let text = fs::read_to_string(world.member("snap/db")).unwrap();
    fs::write(world.member("snap/db"), text.replace("member 1", "member 2")).unwrap();
    assert_refused(&world, "belongs to member 2");
}

#[test]
fn a_log_inside_a_directory_that_is_replaced() {
    let mut world = quorate_world();
    for wal_dir in [
        "volume/data/member/store/wal",
        "volume/data/member/received",
        "volume/data/member/store.7",
    ] {
        world.facts.wal_dir = wal_dir;
        assert_refused(&world, "which Quorate replaces");
    }
}

#[test]
fn an_interrupted_restore() {
    let world = World::new(SEED);
    data_dir::create_for_restore(&world.data_dir()).unwrap();
    assert_refused(&world, "restore again");
}

#[test]
fn a_directory_in_use() {
    let world = quorate_world();
    let _owned = take_over(&world, Disk::default()).unwrap();
    assert_refused(&world, "in use by another process");
}

/// An import by a version without the placeholder has taken the voters from etcd's row `confState`.
#[test]
fn wrong_voters_are_corrected_unless_they_allowed_a_second_leader() {
    let world_with_voters = |voters: &[u64]| {
        let mut world = World::new(SEED);
        Quorate::start_without_placeholder(&mut world).flush();
        let store = open_store(&world.member("store.2")).unwrap();
        let mut applied = ConsistentIndex::load(&*store.snapshot().unwrap()).unwrap();
        let mut configuration = world.configuration();
        configuration.voters = voters.to_vec();
        applied.configuration = configuration.encode().into();
        let mut batch = Batch::new();
        applied.store(&mut batch, true);
        store.write(batch).and_then(|()| store.flush()).unwrap();
        world
    };
    for voters in [&[7, 8, 9][..], &[1, 8, 9], &[1, 2, 3, 4, 5]] {
        Quorate::start(&mut world_with_voters(voters));
    }
    let mut world = world_with_voters(&[1]);
    assert_refused(&world, "has counted the voters [1]");
    drop(
        open(&world, Disk::default())
            .unwrap()
            .take_over(IDENTITY, true)
            .unwrap(),
    );
    Quorate::start(&mut world);
}
