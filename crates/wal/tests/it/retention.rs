//! Retained segments, compared with a map of the entries that were written.

use crate::util::{METADATA, commit, create, entries, marker, open, options};
use std::collections::BTreeMap;
use support::SplitMix64;
use wal::{Dir, Entry, MemoryDir, Options, RetentionBug, RetentionLimit, Wal};

const UNLIMITED: RetentionLimit = RetentionLimit {
    bytes: u64::MAX,
    entries: 0,
    room_bytes: u64::MAX,
};

/// Returns all entries that can be read, starting with one read for each index.
fn readable(wal: &Wal) -> BTreeMap<u64, Entry> {
    let mut reader = wal.retained_reader();
    let read = |index| {
        reader.start_of(index).ok()?;
        reader.entries(index, index + 2, u64::MAX).ok()
    };
    let found = (1..=wal.last_index()).filter_map(read).flatten();
    found.map(|entry| (entry.index, entry)).collect()
}

fn retained_files(dir: &dyn Dir) -> Vec<String> {
    let mut names = dir.list().expect("list");
    names.retain(|name| name.starts_with("spare-0"));
    names.sort();
    names
}

/// Writes entries 1 to 600, and releases them as it goes.
fn fill(mut wal: Wal, term: u64, limit: RetentionLimit) -> Wal {
    wal.reader().set_retention(Some(limit));
    for last in (10..=600).step_by(10) {
        commit(&mut wal, &entries(last - 9, last, term), b"").expect("commit");
        wal.save_snapshot_marker(marker(last, term)).expect("marker");
        wal.release(last).expect("release");
    }
    wal
}

/// Appends, replaces and releases entries, with power failures and snapshots in between.
fn matches_the_model(seed: u64) -> bool {
    let (mut random, mut dir) = (SplitMix64(seed), MemoryDir::new());
    let (mut wal, mut model, mut term) = (create(&dir), BTreeMap::<u64, Entry>::new(), 2);
    for step in 1..=150 {
        wal.reader().set_retention(Some(UNLIMITED));
        let (marked, last) = (wal.marker().index, wal.last_index());
        match random.below(100) {
            0 => {
                term += 1;
                wal.reset_to_snapshot(marker(last.max(marked + 1), term), b"")
                    .expect("reset");
                model.clear();
            }
            1..6 => {
                dir = dir.crash(random.next());
                wal = open(&dir).expect("open").0;
            }
            6..20 if last > marked => {
                wal.save_snapshot_marker(marker(last, model[&last].term))
                    .expect("marker");
                wal.release(last).expect("release");
            }
            _ => {
                let replaced = random.below(4).min(last - marked);
                term += u64::from(replaced > 0);
                // Between two groups that are larger than a segment, a segment can end up without entries.
                let count = if seed % 2 == 1 && step % 50 < 6 {
                    random.pick(&[0, 70])
                } else {
                    5
                };
                let written = entries(last + 1 - replaced, last + count, term);
                commit(&mut wal, &written, b"state").expect("commit");
                model.extend(written.into_iter().map(|entry| (entry.index, entry)));
            }
        }
        if step % 50 == 0 && readable(&wal) != model {
            return false;
        }
    }
    true
}

/// Changes the third retained file of a stopped log. Returns whether it opens, and serves exactly the later entries.
fn survives(change: impl Fn(&MemoryDir, &str)) -> bool {
    let dir = MemoryDir::new();
    let before = readable(&fill(create(&dir), 2, UNLIMITED));
    change(&dir, &retained_files(&dir)[2]);
    let wal = open(&dir).expect("open").0;
    let after = readable(&wal);
    wal.reader().verify(&|_| true).is_ok()
        && (300..550).contains(&after.len())
        && after
            .iter()
            .rev()
            .zip(before.iter().rev())
            .all(|(found, written)| found == written)
}

fn survives_a_file_of_another_log() -> bool {
    let other = MemoryDir::new();
    fill(create(&other), 3, UNLIMITED);
    survives(|dir, name| dir.write(name, other.read(name).expect("a file")))
}

fn frees_the_disk() -> bool {
    let dir = MemoryDir::new();
    let mut wal = fill(create(&dir), 2, UNLIMITED);
    // An operator was faster.
    dir.remove(&retained_files(&dir)[0]).expect("remove");
    wal.reader().set_retention(Some(RetentionLimit {
        entries: u64::MAX,
        room_bytes: 0,
        ..UNLIMITED
    }));
    wal.trim_retained().expect("trim");
    dir.list().expect("list").len() == 1
}

#[test]
fn retained_segments_have_the_entries_that_were_written_last() {
    for seed in support::seeds(0..20) {
        assert!(matches_the_model(seed), "seed {seed}");
    }
}

#[test]
fn bad_retained_file_costs_only_the_older_entries() {
    let changes: [fn(&mut Vec<u8>); 4] = [
        Vec::clear,
        |bytes| bytes.truncate(4000),
        |bytes| bytes[4000..].fill(0),
        |bytes| bytes[4000] ^= 1,
    ];
    for change in changes {
        assert!(survives(|dir, name| {
            let mut bytes = dir.read(name).expect("a file");
            change(&mut bytes);
            dir.write(name, bytes);
        }));
    }
    assert!(survives(|dir, name| dir.remove(name).expect("remove")));
    assert!(survives_a_file_of_another_log());
}

#[test]
fn full_disk_gets_all_retained_files_back() {
    assert!(frees_the_disk());
}

#[test]
fn files_beyond_the_limit_are_reused() {
    let bytes = 2 * options().segment_bytes;
    let dir = MemoryDir::new();
    let wal = fill(create(&dir), 2, RetentionLimit { bytes, ..UNLIMITED });
    assert_eq!(retained_files(&dir).len(), 2);
    assert_eq!(wal.stats().recycled, wal.stats().rotations - 3);

    let limit = RetentionLimit {
        bytes,
        entries: 300,
        ..UNLIMITED
    };
    let count = readable(&fill(create(&MemoryDir::new()), 2, limit)).len();
    assert!((300..420).contains(&count), "{count}");
}

/// The background thread renames the files while they are read.
#[test]
fn retained_segments_are_readable_on_a_real_disk() {
    let temp = tempfile::tempdir().expect("a directory");
    let options = Options {
        background: true,
        fsync: false,
        ..options()
    };
    let wal = fill(
        Wal::create(temp.path(), METADATA, options.clone()).expect("create"),
        2,
        UNLIMITED,
    );
    assert!(readable(&wal).into_values().eq(entries(1, 600, 2)));
    assert!(matches!(
        Wal::remove_retained(temp.path()),
        Err(wal::Error::Locked { .. })
    ));
    drop(wal);

    let reopen = || Wal::open(temp.path(), options.clone()).expect("open").0;
    assert!(readable(&reopen()).into_values().eq(entries(1, 600, 2)));
    Wal::remove_retained(temp.path()).expect("remove");
    assert_eq!(reopen().reader().retained_bytes(), 0);
}

support::seeded_bugs::test_detection!(seeded_bugs_are_found, RetentionBug, || {
    !(frees_the_disk() && survives_a_file_of_another_log() && (0..20).all(matches_the_model))
});
