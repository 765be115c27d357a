//! Versions that a read has found, and the order and the memory in which a scan collects them.

use crate::format::kv::Fields;
use crate::format::{LogRow, Row};
use crate::{Error, Result};
use bytes::{Bytes, BytesMut};
use model::{Revision, RevisionKey};
use std::ops::{Bound, Deref};
use storage::{ColumnFamily, Cursor, Snapshot};

/// Large values that are looked up together. The engine holds all of them in memory.
pub(crate) const LOG_LOOKUPS_MAX: usize = 16;

pub(crate) type Bounds<'a> = (Bound<&'a [u8]>, Bound<&'a [u8]>);

/// Order of a scan over keys.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Order {
    Ascending,
    Descending,
}

impl Order {
    /// Returns the next row of a cursor in this order.
    pub(crate) fn advance(self, cursor: &mut dyn Cursor) -> storage::Result<Option<(&[u8], &[u8])>> {
        match self {
            Order::Ascending => cursor.next(),
            Order::Descending => cursor.prev(),
        }
    }
}

/// A live version that a read has found.
pub(crate) struct VersionRef<'a> {
    bytes: VersionBytes<'a>,
    /// If `bytes` lacks the value: the snapshot whose log has the full version, and its length.
    separated: Option<(&'a dyn Snapshot, u32)>,
    /// Sub revision of the change that wrote it.
    pub(crate) sub: i64,
}

/// An encoded version, in borrowed or shared memory.
pub(crate) enum VersionBytes<'a> {
    /// In the engine's memory, valid until the scan continues.
    Borrowed(&'a [u8]),
    Shared(Bytes),
}

impl<'a> VersionRef<'a> {
    pub(crate) fn shared(kv: Bytes, sub: i64) -> VersionRef<'static> {
        VersionRef {
            bytes: VersionBytes::Shared(kv),
            separated: None,
            sub,
        }
    }

    /// Returns the version in a live `row` of `current`. `kv` has the bytes of `row.kv`.
    #[inline]
    pub(crate) fn of_row(kv: VersionBytes<'a>, row: &Row<'_>, snapshot: &'a dyn Snapshot) -> VersionRef<'a> {
        VersionRef {
            bytes: kv,
            separated: row.separated_kv_len.map(|len| (snapshot, len)),
            sub: row.sub,
        }
    }

    /// Returns the version, possibly without its value.
    pub(crate) fn head(&self) -> &[u8] {
        &self.bytes
    }

    /// Returns the length of the version with its value.
    pub(crate) fn full_len(&self) -> usize {
        self.separated.map_or(self.head().len(), |(_, len)| len as usize)
    }

    /// Returns the version with its value. Reads the log for a large value.
    pub(crate) fn full(self) -> Result<VersionBytes<'a>> {
        if let Some((snapshot, _)) = self.separated {
            let at = RevisionKey {
                main: Revision(Fields::parse(self.head())?.modified),
                sub: self.sub,
            };
            return read_from_log(snapshot, at).map(VersionBytes::Shared);
        }
        Ok(self.bytes)
    }

    /// Returns the version with its value, in memory that outlives the scan.
    pub(crate) fn into_bytes(self, arena: &mut Arena) -> Result<Bytes> {
        Ok(match self.full()? {
            VersionBytes::Borrowed(kv) => arena.copy(kv),
            VersionBytes::Shared(kv) => kv,
        })
    }
}

impl Deref for VersionBytes<'_> {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match self {
            VersionBytes::Borrowed(kv) => kv,
            VersionBytes::Shared(kv) => kv,
        }
    }
}

/// Buffer that copies many small byte strings into few allocations.
#[derive(Default)]
pub(crate) struct Arena {
    chunk: BytesMut,
    /// Chunks start at the size of the first string and double. A transaction can have thousands of small responses, each
    /// of which keeps its chunks alive but is charged only for its length.
    next_chunk_bytes: usize,
}

impl Arena {
    const CHUNK_BYTES: usize = 32 << 10;

    pub(crate) fn copy(&mut self, bytes: &[u8]) -> Bytes {
        self.join([bytes])
    }

    pub(crate) fn join<const N: usize>(&mut self, parts: [&[u8]; N]) -> Bytes {
        let len = parts.iter().map(|part| part.len()).sum();
        if self.chunk.capacity() < len {
            if len >= Self::CHUNK_BYTES / 4 {
                return parts.concat().into();
            }
            let bytes = self.next_chunk_bytes.max(len);
            self.chunk = BytesMut::with_capacity(bytes);
            self.next_chunk_bytes = (2 * bytes).min(Self::CHUNK_BYTES);
        }
        for part in parts {
            self.chunk.extend_from_slice(part);
        }
        self.chunk.split().freeze()
    }
}

/// Reads a version that must be in the log.
pub(crate) fn read_from_log(snapshot: &dyn Snapshot, at: RevisionKey) -> Result<Bytes> {
    let log = snapshot.get(ColumnFamily::Log, &at.encode())?;
    let log = log.ok_or_else(|| missing_in_log(at))?;
    Ok(log.slice_ref(LogRow::parse(&log)?.row.kv))
}

/// Returns the error for a version that another row refers to.
pub(crate) fn missing_in_log(RevisionKey { main, sub }: RevisionKey) -> Error {
    Error::Corrupt(format!("revision {main}/{sub} is missing in log"))
}

#[cfg(test)]
#[test]
fn an_arena_wastes_no_more_than_it_holds() {
    for len in [1, 30, 600, 5000] {
        let mut arena = Arena::default();
        for count in 1..200 {
            assert_eq!(arena.copy(&vec![count; len]), vec![count; len]);
            assert!(arena.chunk.capacity() <= usize::from(count) * len);
        }
    }
}
