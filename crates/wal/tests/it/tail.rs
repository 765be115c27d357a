//! All ways in which the last write can be torn.

use crate::util::{commit, create, entries, open, recover};
use wal::MemoryDir;

/// Writes a log whose last group (entries 4 to 6) is regarded as unsynced. Returns its file and the offset of that
/// group.
fn with_unsynced_group() -> (String, Vec<u8>, usize) {
    let dir = MemoryDir::new();
    let mut wal = create(&dir);
    commit(&mut wal, &entries(1, 3, 1), b"s").expect("commit");
    let name = wal::Dir::list(&dir).expect("list").remove(0);
    let before = dir.read(&name).expect("read");
    commit(&mut wal, &entries(4, 6, 1), b"t").expect("commit");
    let after = dir.read(&name).expect("read");
    let start = before
        .iter()
        .zip(&after)
        .position(|(a, b)| a != b)
        .expect("they differ");
    (name, after, start)
}

/// Opens a corrupted log and continues it. All synced entries must be there, and a prefix of the others.
fn check(name: &str, bytes: Vec<u8>, what: &str) -> (usize, bool) {
    let dir = MemoryDir::new();
    dir.write(name, bytes);
    let (mut wal, recovered) = open(&dir).unwrap_or_else(|error| panic!("{what}: {error}"));
    let count = recovered.entries.len();
    assert!((3..=6).contains(&count), "{what}: {count} entries");
    assert_eq!(recovered.entries, entries(1, count as u64, 1), "{what}");
    commit(&mut wal, &entries(count as u64 + 1, 8, 2), b"u").expect("commit");
    drop(wal);
    let again = recover(&dir);
    assert_eq!(again.torn_tail, None, "{what}: torn tail found again");
    assert_eq!(
        again.entries,
        [recovered.entries, entries(count as u64 + 1, 8, 2)].concat(),
        "{what}"
    );
    assert_eq!(again.hard_state, &b"u"[..]);
    (count, recovered.torn_tail.is_some())
}

#[test]
fn tail_truncated_at_every_byte() {
    let (name, bytes, start) = with_unsynced_group();
    for cut in start..bytes.len() {
        let (count, repaired) = check(&name, bytes[..cut].to_vec(), &format!("cut at {cut}"));
        if cut == start {
            assert_eq!((count, repaired), (3, false));
        }
    }
}

#[test]
fn tail_zeroed_from_every_byte() {
    let (name, bytes, start) = with_unsynced_group();
    for cut in start..bytes.len() {
        let mut torn = bytes.clone();
        torn[cut..].fill(0);
        check(&name, torn, &format!("zeros from {cut}"));
    }
}

#[test]
fn every_byte_of_the_tail_corrupted() {
    let (name, bytes, start) = with_unsynced_group();
    let end = bytes.iter().rposition(|byte| *byte != 0).expect("something") + 1;
    for at in start..end {
        for mask in [0x01, 0x80, 0xff] {
            let mut torn = bytes.clone();
            torn[at] ^= mask;
            let (count, repaired) = check(&name, torn, &format!("byte {at} ^ {mask:x}"));
            assert!(repaired || count == 6, "byte {at} ^ {mask:x} was not detected");
        }
    }
}

#[test]
fn every_sector_of_the_tail_lost() {
    let (name, bytes, start) = with_unsynced_group();
    let mut sector = start / 512 * 512;
    while sector < bytes.len() {
        let mut torn = bytes.clone();
        // Keep the part of the sector that was durable before.
        torn[sector.max(start)..sector + 512].fill(0);
        check(&name, torn, &format!("sector at {sector}"));
        sector += 512;
    }
}

#[test]
fn torn_tail_is_reported_with_offset_and_reason() {
    let (name, mut bytes, start) = with_unsynced_group();
    bytes[start + 100] ^= 1;
    let dir = MemoryDir::new();
    dir.write(&name, bytes);
    let torn_tail = recover(&dir).torn_tail.expect("repaired");
    assert_eq!((torn_tail.file, torn_tail.offset), (name, start as u64));
    assert_eq!(torn_tail.reason, "a record that does not match its checksum");
}

#[test]
fn old_frames_of_a_torn_group_are_never_recovered() {
    // The first sector of the group is lost, later ones survived. After the repair, shorter groups overwrite its
    // beginning, so old frames follow the new ones.
    let (name, bytes, start) = with_unsynced_group();
    let dir = MemoryDir::new();
    let mut torn = bytes.clone();
    torn[start..start + 8].fill(0);
    dir.write(&name, torn);
    let (mut wal, recovered) = open(&dir).expect("open");
    assert!(recovered.torn_tail.is_some());
    assert_eq!(recovered.entries, entries(1, 3, 1));
    for index in 4..=6 {
        commit(&mut wal, &entries(index, index, 9), b"").expect("commit");
        let recovered = recover(&dir.crash(index));
        assert_eq!(
            recovered.entries,
            [entries(1, 3, 1), entries(4, index, 9)].concat()
        );
        assert_eq!(recovered.torn_tail, None);
    }
}
