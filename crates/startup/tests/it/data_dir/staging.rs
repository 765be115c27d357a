//! A restore on start whose directory another program or process uses too.

use super::machine::{IDENTITY, Machine, copy_files};
use super::quorate::{etcd_directory, open_store};
use snapshot::BboltReader;
use startup::data_dir::{Disk, Error, NewMember, Staging, StagingBug, StoreOpener};
use std::fs;
use std::sync::Arc;

fn recover(host: &Machine) -> startup::data_dir::Result<bool> {
    Staging::recover(&host.data_dir(), &host.wal_dir(), Disk::default())
}

/// Returns a directory whose process has died right after the decision to start with the restored member.
fn decided() -> Machine {
    let (backup, host) = (etcd_directory(2), Machine::new());
    let member = NewMember {
        cluster: backup.facts.cluster.clone(),
        own: IDENTITY.member,
    };
    let snapshot = BboltReader::open(&backup.member("snap/db")).unwrap();
    let opener: StoreOpener = Arc::new(open_store);
    let staging = Staging::open(&host.data_dir(), &host.wal_dir(), Disk::default()).unwrap();
    staging.reset().unwrap();
    staging.fill(&member, &snapshot, &opener, 0).unwrap();
    staging.record(1, 2).unwrap();
    fs::rename(host.member("restoring/digest"), host.member("restoring/decided")).unwrap();
    host
}

#[test]
fn the_log_of_another_member_stays() {
    let host = decided();
    copy_files(&etcd_directory(1).wal_dir(), &host.wal_dir());
    let before = host.files();
    let error = recover(&host).unwrap_err().to_string();
    assert!(error.contains("check --wal-dir"), "{error}");
    assert!(host.files() == before, "the directory has changed");
}

#[test]
fn data_that_etcd_has_written_meanwhile_stays() {
    let (host, etcd) = (decided(), etcd_directory(1));
    copy_files(&etcd.wal_dir(), &host.wal_dir());
    copy_files(&etcd.member("snap"), &host.member("snap"));
    assert!(!recover(&host).unwrap());
    assert!(!host.member("store").exists() && !host.member("restoring").exists());
    BboltReader::open(&host.member("snap/db")).unwrap();
}

#[test]
fn a_second_process_cannot_disturb_a_restore() {
    let host = Machine::new();
    let staging = Staging::open(&host.data_dir(), &host.wal_dir(), Disk::default()).unwrap();
    staging.reset().unwrap();
    assert!(matches!(recover(&host), Err(Error::InUse(_))));
}

support::seeded_bugs::ignored_unless_on! {
    /// The simulator finds the other bugs of a restore on start. Its etcd never founds a cluster.
    #[test]
    fn bugs_that_need_another_program_are_found() {
        let tests: [(StagingBug, fn()); 2] = [
            (StagingBug::ReplacesOtherLog, the_log_of_another_member_stays),
            (StagingBug::IgnoresOtherData, data_that_etcd_has_written_meanwhile_stays),
        ];
        for (bug, test) in tests {
            let fails = || std::panic::catch_unwind(test).is_err();
            assert_eq!(support::seeded_bugs::local::undetected([bug.path()].into_iter(), fails), [""; 0]);
        }
    }
}
