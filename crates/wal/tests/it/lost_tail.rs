//! The loss of synced records at the end of the log is told from a torn write.

use crate::util::*;
use wal::{Dir, MemoryDir};

/// Returns a log with one synced group for each entry up to `last`, and the name of its last segment.
fn log(last: u64) -> (MemoryDir, String) {
    let dir = MemoryDir::new();
    drop(create(&dir));
    let (mut wal, _) = open(&dir).unwrap();
    for index in 1..=last {
        commit(&mut wal, &entries(index, index, 2), &[index as u8]).unwrap();
    }
    let names = dir.list().unwrap().into_iter();
    (
        dir.clone(),
        names.filter(|name| name.ends_with(".wal")).max().unwrap(),
    )
}

fn lost(dir: &MemoryDir) -> Option<((u64, u64), Vec<u8>)> {
    let (wal, _) = open(dir).unwrap();
    wal.lost_tail().map(|lost| (lost.last, lost.hard_state.to_vec()))
}

#[test]
fn every_cut_and_every_zeroed_end_is_noticed() {
    let (dir, name) = log(5);
    let intact = dir.read(&name).unwrap();
    let used = intact.iter().rposition(|byte| *byte != 0).unwrap();
    assert_eq!(lost(&dir), None);
    for kept in used - 500..used {
        for length in [kept, intact.len()] {
            let (dir, mut bytes) = (log(5).0, intact[..kept].to_vec());
            bytes.resize(length, 0);
            dir.write(&name, bytes);
            assert_eq!(lost(&dir), Some(((2, 5), vec![5])), "{kept} of {length}");
        }
    }
}

#[test]
fn a_loss_is_remembered_until_the_log_is_as_up_to_date() {
    let (dir, name) = log(60);
    dir.remove(&name).unwrap();
    loop {
        let (mut wal, _) = open(&dir).unwrap();
        let next = wal.last_index() + 1;
        assert_eq!(wal.lost_tail().map(|lost| lost.last), Some((2, 60)), "{next}");
        commit(&mut wal, &entries(next, next, 2), &[60]).unwrap();
        if next == 60 {
            break;
        }
    }
    assert_eq!(lost(&dir), None);
}

#[test]
fn a_record_that_was_deleted_is_created_again() {
    let (dir, _) = log(1);
    let (mut wal, _) = open(&dir).unwrap();
    dir.remove("synced.tmp").unwrap();
    for index in 2..=40 {
        commit(&mut wal, &entries(index, index, 2), &[7]).unwrap();
    }
    drop(wal);
    let names = dir.list().unwrap().into_iter();
    let last = names.filter(|name| name.ends_with(".wal")).max().unwrap();
    let mut bytes = dir.read(&last).unwrap();
    bytes.truncate(bytes.iter().rposition(|byte| *byte != 0).unwrap() - 10);
    dir.write(&last, bytes);
    assert_eq!(lost(&dir), Some(((2, 40), vec![7])));
}

#[test]
fn a_power_failure_is_no_loss() {
    let (dir, _) = log(5);
    let (mut wal, _) = open(&dir).unwrap();
    // A leader may replace entries by fewer ones of an earlier term.
    commit(&mut wal, &entries(3, 3, 1), &[]).unwrap();
    wal.append(&entries(4, 9, 3).iter().map(record).collect::<Vec<_>>())
        .unwrap();
    for seed in 0..200 {
        assert_eq!(lost(&dir.crash(seed)), None, "seed {seed}");
    }
}
