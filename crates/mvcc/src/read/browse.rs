//! Reads for tools that look at many versions and need few of their values: search, sizes, history.

use super::version::{Order, VersionBytes, VersionRef};
use crate::format::kv::{Fields, without_value};
use crate::format::{ALL_ROWS, LogRow};
use crate::{Result, Sizes, View};
use bytes::Bytes;
use model::{KeyRange, Revision};
use std::ops::ControlFlow;
use storage::ColumnFamily;

/// A version that a scan has found. Its value is read only on request.
pub struct FoundVersion<'a> {
    key: &'a [u8],
    version: VersionRef<'a>,
}

/// A version with its value, which is copied only on request.
pub struct FullVersion<'a>(pub(super) VersionBytes<'a>);

impl<'a> FoundVersion<'a> {
    /// Returns the key.
    pub fn key(&self) -> &[u8] {
        self.key
    }

    /// Returns the revision of the put that wrote the version.
    pub fn modified(&self) -> Result<Revision> {
        Ok(Revision(Fields::parse(self.version.head())?.modified))
    }

    /// Returns the revision at which the key was created.
    pub fn created(&self) -> Result<Revision> {
        Ok(Revision(Fields::parse(self.version.head())?.create))
    }

    /// Returns the lease of the key, 0 for none.
    pub fn lease(&self) -> Result<i64> {
        Ok(Fields::parse(self.version.head())?.lease)
    }

    /// Returns the size of the encoded version with its value.
    pub fn bytes(&self) -> usize {
        self.version.full_len()
    }

    /// Reads the value.
    pub fn full(self) -> Result<FullVersion<'a>> {
        self.version.full().map(FullVersion)
    }
}

impl FullVersion<'_> {
    /// Returns the value.
    pub fn value(&self) -> Result<&[u8]> {
        Ok(Fields::parse(&self.0)?.value)
    }

    /// Returns the encoded `mvccpb.KeyValue`.
    pub fn encoded(&self) -> Bytes {
        match &self.0 {
            VersionBytes::Borrowed(kv) => Bytes::copy_from_slice(kv),
            VersionBytes::Shared(kv) => kv.clone(),
        }
    }

    /// Returns the encoded `mvccpb.KeyValue` without its value.
    pub fn without_value(&self) -> Result<Bytes> {
        without_value(&self.0)
    }
}

impl View {
    /// Calls `visit` for the keys of `range` that are live at `revision` (0 or less: newest), in order, until it breaks.
    ///
    /// Rejects a revision that is compacted or in the future.
    pub fn visit(
        &self,
        range: &KeyRange,
        revision: i64,
        visit: &mut dyn FnMut(FoundVersion<'_>) -> Result<ControlFlow<()>>,
    ) -> Result<()> {
        let reader = self.reader();
        let revision = reader.resolve_revision(revision)?;
        reader.visit(range.bounds(), Order::Ascending, revision, |key, version| {
            visit(FoundVersion { key, version })
        })?;
        Ok(())
    }

    /// Returns the encoded version of `key` at `revision` (0 or less: newest).
    ///
    /// Rejects a revision that is compacted or in the future.
    pub fn version_at(&self, key: &[u8], revision: i64) -> Result<Option<Bytes>> {
        let reader = self.reader();
        let revision = reader.resolve_revision(revision)?;
        let found = reader
            .get_at(key, revision)?
            .map(|found| found.full().map(FullVersion));
        Ok(found.transpose()?.map(|version| version.encoded()))
    }

    /// Returns at most `max` keys within `range` that split it into parts with similar numbers of keys, without a scan.
    pub fn split_points(&self, range: &KeyRange, max: usize) -> Vec<Bytes> {
        self.counts.split_points(range, max)
    }

    /// Calls `visit` with the key and the accounted size of the newest changes, newest first. Stops after `rows_max`
    /// changes, or after the change that reaches `bytes_max` bytes.
    pub fn visit_newest_changes(
        &self,
        rows_max: usize,
        bytes_max: u64,
        visit: &mut dyn FnMut(&[u8], u64),
    ) -> Result<()> {
        let mut cursor = self.snapshot.scan(ColumnFamily::Log, ALL_ROWS)?;
        let mut bytes = 0;
        for _ in 0..rows_max {
            let Some((_, row)) = cursor.prev()? else { break };
            let kv = LogRow::parse(row)?.row.kv;
            let size = Sizes::of_version(kv.len() as u64);
            visit(Fields::parse(kv)?.key, size);
            bytes += size;
            if bytes >= bytes_max {
                break;
            }
        }
        Ok(())
    }
}
