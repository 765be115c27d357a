//! The log of a stopped etcd. Entries are appended in etcd's own format: the crate `wal` would add fields that the other
//! records of the segment lack.

use anyhow::Context;
use bytes::Bytes;
use prost::Message;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use wal::{MemoryDir, Options, Wal};

/// Record types.
const ENTRY: i64 = 2;
const STATE: i64 = 3;

/// `walpb.Record`.
#[derive(Clone, PartialEq, Message)]
struct WalRecord {
    #[prost(int64, tag = "1")]
    kind: i64,
    #[prost(uint32, tag = "2")]
    crc: u32,
    #[prost(bytes = "bytes", optional, tag = "3")]
    data: Option<Bytes>,
}

/// `raftpb.Entry`.
#[derive(Clone, PartialEq, Message)]
struct RaftEntry {
    #[prost(int32, tag = "1")]
    kind: i32,
    #[prost(uint64, tag = "2")]
    term: u64,
    #[prost(uint64, tag = "3")]
    index: u64,
    #[prost(bytes = "bytes", tag = "4")]
    data: Bytes,
}

/// `raftpb.HardState`.
#[derive(Clone, PartialEq, Message)]
struct HardState {
    #[prost(uint64, tag = "1")]
    term: u64,
    #[prost(uint64, tag = "2")]
    vote: u64,
    #[prost(uint64, tag = "3")]
    commit: u64,
}

/// Appends committed entries to the newest segment of an etcd's log.
pub struct LogWriter {
    file: File,
    /// End of the last record in the file.
    offset: u64,
    /// Encoded records that are not in the file yet.
    pending: Vec<u8>,
    crc: u32,
    last: RaftEntry,
    state: HardState,
}

impl LogWriter {
    /// Opens the log in a directory.
    pub fn open(dir: &Path) -> anyhow::Result<LogWriter> {
        let path = segments(dir)?.pop().context("the log has no segment")?;
        let bytes = std::fs::read(&path)?;
        let file = File::options().write(true).open(&path)?;
        let mut log = LogWriter {
            file,
            offset: 0,
            pending: Vec::new(),
            crc: 0,
            last: RaftEntry::default(),
            state: HardState::default(),
        };
        while let Some((record, end)) = parse(&bytes, log.offset as usize)? {
            log.offset = end as u64;
            log.crc = record.crc;
            let data = record.data.unwrap_or_default();
            match record.kind {
                ENTRY => log.last = RaftEntry::decode(data)?,
                STATE => log.state = HardState::decode(data)?,
                _ => {}
            }
        }
        anyhow::ensure!(log.last.index > 0, "the newest segment has no entry");
        Ok(log)
    }

    /// Appends an entry of the last term. Returns it as our own log would.
    pub fn append(&mut self, kind: u8, data: Bytes) -> wal::Entry {
        self.last = RaftEntry {
            kind: kind.into(),
            index: self.last.index + 1,
            term: self.last.term,
            data: data.clone(),
        };
        self.push(ENTRY, self.last.encode_to_vec().into());
        wal::Entry {
            kind,
            index: self.last.index,
            term: self.last.term,
            data,
        }
    }

    /// Commits all entries and writes them to the file.
    pub fn finish(mut self) -> anyhow::Result<()> {
        self.state.commit = self.last.index;
        self.push(STATE, self.state.encode_to_vec().into());
        // A length of zero ends the log.
        self.pending.extend([0; 8]);
        self.file.write_all_at(&self.pending, self.offset)?;
        Ok(())
    }

    fn push(&mut self, kind: i64, data: Bytes) {
        self.crc = crc32c::crc32c_append(self.crc, &data);
        let record = WalRecord {
            kind,
            crc: self.crc,
            data: Some(data),
        };
        let record = record.encode_to_vec();
        let padding = record.len().next_multiple_of(8) - record.len();
        let mut length = record.len() as u64;
        if padding > 0 {
            length |= (0x80 | padding as u64) << 56;
        }
        self.pending.extend(length.to_le_bytes());
        self.pending.extend(record);
        self.pending.extend(vec![0; padding]);
    }
}

/// Returns the record at an offset and the offset behind it; `None` at the end of the log.
fn parse(bytes: &[u8], at: usize) -> anyhow::Result<Option<(WalRecord, usize)>> {
    let Some((length, rest)) = bytes.get(at..).and_then(|rest| rest.split_first_chunk()) else {
        return Ok(None);
    };
    let length = u64::from_le_bytes(*length);
    if length == 0 {
        return Ok(None);
    }
    let len = (length & ((1 << 56) - 1)) as usize;
    let record = rest.get(..len).context("a record extends beyond its file")?;
    let end = at + 8 + len.next_multiple_of(8);
    Ok(Some((WalRecord::decode(record)?, end)))
}

/// Returns the segments in a directory, oldest first.
fn segments(dir: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let entries = std::fs::read_dir(dir)?;
    let paths = entries.map(|entry| Ok(entry?.path()));
    let mut paths = paths.collect::<anyhow::Result<Vec<PathBuf>>>()?;
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "wal"));
    paths.sort();
    Ok(paths)
}

/// Copies segments without the unused space behind their records, which takes 64 MB in each.
pub(crate) fn copy(from: &Path, to: &Path) -> anyhow::Result<()> {
    std::fs::create_dir_all(to)?;
    for path in segments(from)? {
        let name = path.file_name().context("a segment has a name")?;
        std::fs::write(to.join(name), used_part(&path)?)?;
    }
    Ok(())
}

fn used_part(path: &Path) -> anyhow::Result<Vec<u8>> {
    let mut bytes = std::fs::read(path)?;
    let mut end = 0;
    while let Some((_, next)) = parse(&bytes, end)? {
        end = next;
    }
    bytes.truncate(end);
    bytes.extend([0; 4096]);
    Ok(bytes)
}

/// Reads the entries after `after` with the crate `wal`, as a member does that continues from etcd's data directory.
/// Does not change the files.
pub(crate) fn read(dir: &Path, after: u64) -> anyhow::Result<Vec<wal::Entry>> {
    let copy = MemoryDir::new();
    for path in segments(dir)? {
        let name = path.file_name().context("a segment has a name")?;
        copy.write(&name.to_string_lossy(), used_part(&path)?);
    }
    let options = Options {
        segment_bytes: 1 << 20,
        background: false,
        fsync: false,
    };
    let (wal, _) = Wal::open_in(Arc::new(copy), options)?;
    let reader = wal.reader();
    let mut entries = Vec::new();
    let mut next = after + 1;
    while next <= wal.last_index() {
        let some = reader.entries(next, wal.last_index() + 1, u64::MAX)?;
        next += some.len() as u64;
        entries.extend(some);
    }
    Ok(entries)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: etcd or the crate `wal` cannot read what was appended.
    #[test]
    fn appended_entries_are_read_back() {
        let dir = tempfile::tempdir().unwrap();
        let etcd = include_bytes!("../../../../wal/tests/it/files/etcd-3.7.1.wal");
        let name = "0000000000000000-0000000000000000.wal";
        std::fs::write(dir.path().join(name), etcd).unwrap();
        let before = read(dir.path(), 0).unwrap();
        let mut log = LogWriter::open(dir.path()).unwrap();
        let appended = [log.append(0, "one".into()), log.append(1, "two and more".into())];
        log.finish().unwrap();
        assert_eq!(read(dir.path(), before.len() as u64).unwrap(), appended);
        assert_eq!(read(dir.path(), 0).unwrap(), [&before[..], &appended].concat());
    }
}
