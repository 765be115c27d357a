//! Reads and continues segments that were written by etcd.

use crate::util::{commit, entries, open, recover};
use wal::{Dir, Error, MemoryDir};

const NAME: &str = "0000000000000000-0000000000000000.wal";

/// The beginning of the log of a single-member etcd 3.7.1 after three puts (k1=v1 to k3=v3) and a SIGKILL. Most of the
/// trailing zeros are removed.
const FILE: &[u8] = include_bytes!("files/etcd-3.7.1.wal");

fn log(bytes: &[u8]) -> MemoryDir {
    let dir = MemoryDir::new();
    dir.write(NAME, bytes.to_vec());
    dir
}

#[test]
fn etcd_log_is_read_and_continued() {
    let dir = log(FILE);
    let (mut wal, recovered) = open(&dir).expect("open");
    assert_eq!(recovered.torn_tail, None);
    assert_eq!((recovered.marker.index, recovered.marker.term), (0, 0));
    // The member itself, its attributes, the cluster version, three puts.
    let indexes: Vec<_> = recovered
        .entries
        .iter()
        .map(|entry| (entry.index, entry.kind))
        .collect();
    assert_eq!(indexes[0], (1, 1), "a configuration change");
    let last = indexes.len() as u64;
    for (value, entry) in ["v1", "v2", "v3"]
        .iter()
        .zip(&recovered.entries[last as usize - 3..])
    {
        assert!(
            entry.data.windows(2).any(|part| part == value.as_bytes()),
            "{value}"
        );
    }
    assert!(!recovered.hard_state.is_empty() && !recovered.metadata.is_empty());

    let term = recovered.entries[last as usize - 1].term;
    commit(&mut wal, &entries(last + 1, last + 3, term), b"state").expect("commit");
    drop(wal);
    let again = recover(&dir);
    assert_eq!(
        again.entries,
        [recovered.entries, entries(last + 1, last + 3, term)].concat()
    );
    assert_eq!(again.metadata, recovered.metadata);
}

/// etcd's own rules: a record with a sector of zeros or beyond the end of the file is torn, any other bad record is
/// corrupt.
#[test]
fn torn_tail_of_etcd_is_truncated() {
    let end = FILE.iter().rposition(|byte| *byte != 0).expect("something") + 1;
    let whole = recover(&log(FILE)).entries;
    for cut in end - 60..end {
        let dir = log(&FILE[..cut]);
        let recovered = recover(&dir);
        assert!(recovered.entries.len() <= whole.len() && recovered.entries.len() + 2 >= whole.len());
        assert_eq!(recover(&dir).torn_tail, None);
    }
}

#[test]
fn corrupt_etcd_log_is_rejected() {
    let at = FILE.windows(2).position(|part| part == b"v1").expect("v1");
    let mut bytes = FILE.to_vec();
    bytes[at] ^= 1;
    let dir = log(&bytes);
    assert!(matches!(open(&dir), Err(Error::Corrupt { .. })));
    assert_eq!(dir.read(NAME).expect("read"), bytes);
    assert_eq!(dir.list().expect("list"), [NAME]);
}

/// Fault: a failed import leaves a segment of ours, to which etcd then appends frames without our checksum.
#[test]
fn reading_leaves_the_log_to_etcd() {
    let dir = tempfile::tempdir().expect("a directory");
    std::fs::write(dir.path().join(NAME), FILE).expect("write");
    let recovered = wal::Wal::read(dir.path()).expect("read").expect("a log");
    assert_eq!(recovered.entries, recover(&log(FILE)).entries);
    assert_eq!(std::fs::read_dir(dir.path()).expect("list").count(), 1);
    assert_eq!(std::fs::read(dir.path().join(NAME)).expect("read"), FILE);
}
