//! Shared test helpers.

use bytes::Bytes;
use std::sync::Arc;
use wal::{Entry, MemoryDir, Options, Record, Recovered, Result, SnapshotMarker, Wal};

pub(crate) const METADATA: &[u8] = b"member 1 of cluster 2";

/// Small segments, and no background thread.
pub(crate) fn options() -> Options {
    Options {
        segment_bytes: 8192,
        background: false,
        fsync: true,
    }
}

pub(crate) fn create(dir: &MemoryDir) -> Wal {
    Wal::create_in(Arc::new(dir.clone()), METADATA, options()).expect("create")
}

pub(crate) fn open(dir: &MemoryDir) -> Result<(Wal, Recovered)> {
    Wal::open_in(Arc::new(dir.clone()), options())
}

pub(crate) fn recover(dir: &MemoryDir) -> Recovered {
    open(dir).expect("open").1
}

pub(crate) fn entry(index: u64, term: u64, data: &[u8]) -> Entry {
    Entry {
        kind: 0,
        index,
        term,
        data: Bytes::copy_from_slice(data),
    }
}

pub(crate) fn record(entry: &Entry) -> Record<'_> {
    Record::Entry {
        kind: entry.kind,
        index: entry.index,
        term: entry.term,
        data: &entry.data,
    }
}

/// Returns entries `from..=to` of a term, with 100 bytes of data that identify them.
pub(crate) fn entries(from: u64, to: u64, term: u64) -> Vec<Entry> {
    (from..=to)
        .map(|index| entry(index, term, format!("{index:0>50}{term:0>50}").as_bytes()))
        .collect()
}

/// Appends entries and a hard state as one group and syncs it.
pub(crate) fn commit(wal: &mut Wal, entries: &[Entry], state: &[u8]) -> Result<()> {
    let mut group: Vec<_> = entries.iter().map(record).collect();
    if !state.is_empty() {
        group.push(Record::State(state));
    }
    wal.append(&group)?;
    wal.sync()
}

pub(crate) fn marker(index: u64, term: u64) -> SnapshotMarker {
    SnapshotMarker {
        index,
        term,
        conf_state: Bytes::from_static(b"\x08\x01"),
    }
}
