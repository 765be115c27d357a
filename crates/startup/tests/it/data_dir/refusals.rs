//! Directories that cannot be continued safely. Each refusal names its cause, and changes nothing.

use super::machine::{IDENTITY, Machine, copy_files};
use super::quorate::{Quorate, etcd_directory, open, open_store, revert, take_over};
use model::MemberId;
use startup::data_dir::Identity;
use state_machine::ConsistentIndex;
use std::fs;
use storage::Batch;

/// Checks that both the start and the way back are refused.
#[track_caller]
fn assert_refused(host: &Machine, cause: &str) {
    let before = host.files();
    let errors = [take_over(host).err(), revert(host).err()];
    for error in errors {
        let error = error.expect("a refusal").to_string();
        assert!(error.contains(cause), "{error}");
    }
    assert!(host.files() == before, "the directory has changed");
}

fn quorate_directory() -> Machine {
    let mut host = Machine::new();
    Quorate::start(&mut host).flush();
    host
}

/// A version without the placeholder has dropped etcd's entries from the log, and has written others in their place.
#[test]
fn two_histories_in_one_directory() {
    for own_writes in 0..4 {
        let (host, mut forked) = (etcd_directory(2), Machine::new());
        let mut quorate = Quorate::start_without_placeholder(&mut forked);
        forked.facts.counter += 100;
        quorate.append((0..own_writes).map(|_| forked.put()).collect());
        quorate.flush();
        drop(quorate);
        fs::copy(host.member("snap/db"), forked.member("snap/db")).unwrap();
        assert_refused(&forked, "etcd and Quorate have both run");

        // The way out that the message names.
        fs::remove_file(forked.member("snap/db")).unwrap();
        Quorate::start(&mut forked);
    }
}

#[test]
fn a_store_beside_the_files_of_another_history() {
    let mut host = Machine::new();
    let mut quorate = Quorate::start(&mut host);
    quorate.append(vec![host.put()]);
    quorate.flush();
    drop(quorate);
    fs::remove_dir_all(host.wal_dir()).unwrap();
    let other = etcd_directory(0);
    copy_files(&other.wal_dir(), &host.wal_dir());
    copy_files(&other.member("snap"), &host.member("snap"));
    assert_refused(&host, "etcd and Quorate have both run");
}

#[test]
fn a_missing_log() {
    let mut host = Machine::new();
    // Without a flush, the store looks like that of a new member.
    drop(Quorate::start(&mut host));
    host.facts.wal_dir = "volume/typo";
    assert_refused(&host, "there is no raft log");

    let mut host = Machine::new();
    Quorate::start_without_placeholder(&mut host).flush();
    host.facts.wal_dir = "volume/typo";
    assert_refused(&host, "there is no raft log");
}

/// Catches a forced start that leaves its cluster and then fails, after which no member repairs it.
#[test]
fn a_forced_start_with_a_store_ahead_of_the_log() {
    let (mut host, earlier) = (quorate_directory(), tempfile::tempdir().unwrap());
    copy_files(&host.wal_dir(), earlier.path());
    let mut quorate = Quorate::start(&mut host);
    quorate.append(vec![host.put()]);
    quorate.flush();
    drop(quorate);
    drop(open(&host).unwrap().take_over(IDENTITY, true).unwrap());
    copy_files(earlier.path(), &host.wal_dir());
    let error = open(&host).unwrap().take_over(IDENTITY, true).err().unwrap();
    assert!(error.to_string().contains("Nothing was forced"), "{error}");
}

#[test]
fn a_missing_store() {
    let mut host = etcd_directory(1);
    drop(Quorate::start(&mut host));
    fs::remove_dir_all(host.member("")).unwrap();
    assert_refused(&host, "neither a store nor a database");
}

#[test]
fn the_log_of_another_member() {
    let host = quorate_directory();
    let other = Identity {
        member: MemberId(2),
        ..IDENTITY
    };
    let error = open(&host).unwrap().take_over(other, false).err().unwrap();
    assert!(error.to_string().contains("belongs to member 1"), "{error}");

    let text = fs::read_to_string(host.member("snap/.touch/README")).unwrap();
    fs::write(
        host.member("snap/.touch/README"),
        text.replace("member 1", "member 2"),
    )
    .unwrap();
    assert_refused(&host, "belongs to member 2");
}

#[test]
fn a_log_inside_a_directory_that_is_replaced() {
    let mut host = quorate_directory();
    for wal_dir in [
        "volume/data/member/store/wal",
        "volume/data/member/received",
        "volume/data/member/store.7",
    ] {
        host.facts.wal_dir = wal_dir;
        assert_refused(&host, "which Quorate replaces");
    }
}

#[test]
fn an_interrupted_restore() {
    let host = Machine::new();
    startup::data_dir::create_for_restore(&host.data_dir()).unwrap();
    assert_refused(&host, "restore again");
}

#[test]
fn a_directory_in_use() {
    let host = quorate_directory();
    let _owned = take_over(&host).unwrap();
    assert_refused(&host, "in use by another process");
}

/// An import by a version without the placeholder has taken the voters from etcd's row `confState`.
#[test]
fn wrong_voters_are_corrected_unless_they_allowed_a_second_leader() {
    let with_voters = |voters: &[u64]| {
        let mut host = Machine::new();
        Quorate::start_without_placeholder(&mut host).flush();
        let store = open_store(&host.member("store.2")).unwrap();
        let mut applied = ConsistentIndex::load(&*store.snapshot().unwrap()).unwrap();
        let mut configuration = host.configuration();
        configuration.voters = voters.to_vec();
        applied.configuration = configuration.encode().into();
        let mut batch = Batch::new();
        applied.store(&mut batch, true);
        store.write(batch).and_then(|()| store.flush()).unwrap();
        host
    };
    for voters in [&[7, 8, 9][..], &[1, 8, 9], &[1, 2, 3, 4, 5]] {
        Quorate::start(&mut with_voters(voters));
    }
    let mut host = with_voters(&[1]);
    assert_refused(&host, "has counted the voters [1]");
    drop(open(&host).unwrap().take_over(IDENTITY, true).unwrap());
    Quorate::start(&mut host);
}
