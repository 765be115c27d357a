//! Corruption of durable data. The log must refuse to open, wherever it is, and must change nothing.

use crate::util::{commit, create, entries, marker, open};
use wal::{Dir, Error, MemoryDir};

/// Writes three groups, each synced, to one segment. Returns its file and the offset of each group.
fn three_groups() -> (String, Vec<u8>, Vec<usize>) {
    let dir = MemoryDir::new();
    let mut wal = create(&dir);
    let name = dir.list().expect("list").remove(0);
    let mut starts = Vec::new();
    for group in 0..3 {
        let before = dir.read(&name).expect("read");
        commit(&mut wal, &entries(group * 2 + 1, group * 2 + 2, 1), b"state").expect("commit");
        let after = dir.read(&name).expect("read");
        starts.push(
            before
                .iter()
                .zip(&after)
                .position(|(a, b)| a != b)
                .expect("they differ"),
        );
    }
    let bytes = dir.read(&name).expect("read");
    (name, bytes, starts)
}

fn assert_corrupt(dir: &MemoryDir, what: &str) -> (String, u64) {
    let before: Vec<_> = dir
        .list()
        .expect("list")
        .iter()
        .map(|name| dir.read(name))
        .collect();
    let error = open(dir).err().unwrap_or_else(|| panic!("{what}: opened"));
    let after: Vec<_> = dir
        .list()
        .expect("list")
        .iter()
        .map(|name| dir.read(name))
        .collect();
    assert_eq!(before, after, "{what}: changed");
    match error {
        Error::Corrupt { file, offset, .. } => (file, offset),
        error => panic!("{what}: {error}"),
    }
}

#[test]
fn every_corrupt_byte_before_the_last_group_is_detected() {
    let (name, bytes, starts) = three_groups();
    for at in 0..starts[2] {
        for mask in [0x01, 0x80, 0xff] {
            let dir = MemoryDir::new();
            let mut corrupted = bytes.clone();
            corrupted[at] ^= mask;
            dir.write(&name, corrupted);
            let what = format!("byte {at} ^ {mask:x}");
            let (file, offset) = assert_corrupt(&dir, &what);
            assert_eq!(file, name, "{what}");
            assert!(offset as usize <= at, "{what}: reported at {offset}");
        }
    }
}

#[test]
fn every_zeroed_sector_before_the_last_group_is_detected() {
    let (name, bytes, starts) = three_groups();
    for sector in (0..starts[2]).step_by(512) {
        let dir = MemoryDir::new();
        let mut corrupted = bytes.clone();
        corrupted[sector..(sector + 512).min(starts[2])].fill(0);
        dir.write(&name, corrupted);
        assert_corrupt(&dir, &format!("sector at {sector}"));
    }
}

#[test]
fn zeroed_length_does_not_end_the_log_early() {
    let (name, bytes, starts) = three_groups();
    let dir = MemoryDir::new();
    let mut corrupted = bytes;
    corrupted[starts[1]..starts[1] + 8].fill(0);
    dir.write(&name, corrupted);
    assert_eq!(assert_corrupt(&dir, "zero length"), (name, starts[1] as u64));
}

/// Writes a log of several segments. Returns their names in order.
fn segments() -> (MemoryDir, Vec<String>) {
    let dir = MemoryDir::new();
    let mut wal = create(&dir);
    for index in 1..=150 {
        commit(&mut wal, &entries(index, index, 1), b"").expect("commit");
    }
    assert!(wal.stats().segments >= 3);
    let mut names = dir.list().expect("list");
    names.sort();
    (dir, names)
}

#[test]
fn truncated_segment_is_detected() {
    let (dir, names) = segments();
    let bytes = dir.read(&names[1]).expect("read");
    let end = bytes.iter().rposition(|byte| *byte != 0).expect("something");
    for cut in (0..end).step_by(61) {
        let copy = dir.crash(0);
        copy.write(&names[1], bytes[..cut].to_vec());
        assert_corrupt(&copy, &format!("cut at {cut}"));
        let mut zeros = bytes.clone();
        zeros[cut..].fill(0);
        copy.write(&names[1], zeros);
        assert_corrupt(&copy, &format!("zeros from {cut}"));
    }
}

#[test]
fn missing_segment_is_detected() {
    for missing in 0..2 {
        let (dir, names) = segments();
        dir.remove(&names[missing]).expect("remove");
        assert_corrupt(&dir, &names[missing]);
    }
    // Without the last segment the log still opens, only with fewer entries. The caller must compare it with the commit
    // index.
    let (dir, names) = segments();
    dir.remove(names.last().expect("name")).expect("remove");
    let recovered = open(&dir).expect("open").1;
    assert!(recovered.entries.len() < 150);
}

#[test]
fn swapped_and_foreign_segments_are_detected() {
    let (dir, names) = segments();
    let (a, b) = (
        dir.read(&names[0]).expect("read"),
        dir.read(&names[1]).expect("read"),
    );
    dir.write(&names[0], b.clone());
    dir.write(&names[1], a.clone());
    assert_corrupt(&dir, "swapped");

    let (dir, names) = segments();
    let other = MemoryDir::new();
    let mut wal = create(&other);
    for index in 1..=150 {
        commit(&mut wal, &entries(index, index, 2), b"").expect("commit");
    }
    dir.write(&names[1], other.read(&names[1]).expect("read"));
    assert_corrupt(&dir, "another log's");
}

#[test]
fn duplicate_segment_number_is_detected() {
    let (dir, names) = segments();
    dir.write(
        "0000000000000001-00000000000000ff.wal",
        dir.read(&names[1]).expect("read"),
    );
    assert_corrupt(&dir, "doubled");
}

#[test]
fn segment_without_header_is_detected() {
    let (dir, names) = segments();
    let last = names.last().expect("name");
    for bytes in [0, 4, 30, 60] {
        let copy = dir.crash(0);
        let content = copy.read(last).expect("read");
        copy.write(last, content[..bytes].to_vec());
        assert_corrupt(&copy, &format!("{bytes} bytes"));
    }
}

#[test]
fn corruption_before_a_marker_is_detected() {
    let dir = MemoryDir::new();
    let mut wal = create(&dir);
    commit(&mut wal, &entries(1, 10, 1), b"").expect("commit");
    wal.save_snapshot_marker(marker(10, 1)).expect("marker");
    let name = dir.list().expect("list").remove(0);
    let mut bytes = dir.read(&name).expect("read");
    bytes[400] ^= 4;
    dir.write(&name, bytes);
    assert_corrupt(&dir, "before the marker");
}

#[test]
fn random_files_are_rejected_without_panic() {
    let mut random = support::SplitMix64(1);
    for bytes in [0, 1, 8, 16, 100, 5000] {
        for _ in 0..50 {
            let dir = MemoryDir::new();
            let content = (0..bytes).map(|_| random.next() as u8).collect();
            dir.write("0000000000000000-0000000000000000.wal", content);
            assert_corrupt(&dir, &format!("{bytes} random bytes"));
        }
    }
}

/// Copies a growing log after each entry, and copies its final files over each copy. Returns whether all those have the
/// final contents, and whether a copy that skips the changed files is refused unless it has them too.
fn copies_are_whole(marked: u64) -> bool {
    let dir = MemoryDir::new();
    let mut wal = create(&dir);
    let mut copies = Vec::new();
    for index in 1..=150 {
        commit(&mut wal, &entries(index, index, 1), b"state").expect("commit");
        if index == marked + 1 {
            wal.save_snapshot_marker(marker(marked, 1)).expect("marker");
        }
        copies.push(dir.crash(0));
    }
    // The last segment has no entry, so only its name shows the need for earlier ones.
    let rotations = wal.stats().rotations;
    while wal.stats().rotations == rotations {
        commit(&mut wal, &[], b"state").expect("commit");
    }
    wal.release(marked).expect("release");
    let is_whole = |log: wal::Recovered| log.entries == entries(marked + 1, 150, 1);
    copies.iter().all(|copy| {
        let partial = copy.crash(0);
        for name in dir.list().expect("list") {
            copy.write(&name, dir.read(&name).expect("read"));
            if partial.read(&name).is_none() {
                partial.write(&name, dir.read(&name).expect("read"));
            }
        }
        open(copy).is_ok_and(|(_, log)| is_whole(log))
            && open(&partial).ok().is_none_or(|(_, log)| is_whole(log))
    })
}

#[test]
fn first_part_of_a_released_segment_is_ignored() {
    for marked in [10, 60, 110, 149] {
        assert!(copies_are_whole(marked), "marker at {marked}");
    }
}

support::seeded_bugs::test_detection!(bugs_about_leftovers_are_found, wal::LeftoverBug, || {
    !copies_are_whole(110)
});

/// Returns whether each older store gets exactly the entries that it lacks, and no store of another history gets any.
fn older_stores_continue(restored_at: u64, released: u64) -> bool {
    let (dir, all) = (MemoryDir::new(), [entries(1, 3, 1), entries(4, 150, 2)].concat());
    let mut wal = create(&dir);
    for entry in &all {
        commit(&mut wal, std::slice::from_ref(entry), b"state").expect("commit");
        if [restored_at, 140].contains(&entry.index) {
            wal.save_snapshot_marker(marker(entry.index, entry.term))
                .expect("marker");
        }
    }
    wal.release(released).expect("release");
    let (wal, log) = open(&dir.crash(0)).expect("open");
    let continued = |index: u64, term: u64| {
        let mut log = log.clone();
        wal.rewind(&mut log, marker(index, term))
            .expect("rewind")
            .then_some(log.entries)
    };
    let positions = all[..139].iter().map(|entry| (entry.index, entry.term));
    continued(130, 1).is_none()
        && positions
            .chain([(0, 0)])
            .all(|(index, term)| match continued(index, term) {
                Some(entries) => index >= restored_at && entries == all[index as usize..],
                None => index < restored_at.max(released),
            })
}

#[test]
fn entries_before_the_marker_continue_an_older_store() {
    for (restored_at, released) in [(0, 0), (3, 0), (0, 100), (3, 100)] {
        assert!(
            older_stores_continue(restored_at, released),
            "{restored_at}, {released}"
        );
    }
}

support::seeded_bugs::test_detection!(bugs_about_older_stores_are_found, wal::RewindBug, || {
    !older_stores_continue(3, 0)
});

#[test]
fn kept_segments_outlast_a_release() {
    let dir = MemoryDir::new();
    let mut wal = create(&dir);
    for index in 1..=400 {
        commit(&mut wal, &entries(index, index, 2), b"state").expect("commit");
    }
    wal.save_snapshot_marker(marker(399, 2)).expect("marker");
    wal.release_but_keep(399, 3).expect("release");
    assert_eq!(
        dir.list()
            .expect("list")
            .iter()
            .filter(|name| wal::is_segment_name(name))
            .count(),
        3
    );
}
