//! Finds versions among the uncommitted changes, in `current`, or in the history.

use crate::count_history::CountHistory;
use crate::count_index::KeyCountIndex;
use crate::format::{LogRow, Row};
use crate::history_index::HistoryIndex;
use crate::key_history::KeyHistory;
use crate::kv::Fields;
use crate::old_versions::OldVersions;
use crate::overlay::{Overlay, Versions};
use crate::page_count_cache::PageCountCache;
use crate::prefetched::PrefetchedRows;
use crate::read_memory::ReadMemory;
use crate::{Error, Kv, Result};
use bytes::{Bytes, BytesMut};
use model::{KeyRange, Rejection, Revision, RevisionKey};
use std::ops::{Bound, ControlFlow, Deref};
use storage::{ColumnFamily, Cursor, Snapshot};

pub(crate) type Bounds<'a> = (Bound<&'a [u8]>, Bound<&'a [u8]>);

/// A state of the store: a snapshot, overlaid with the uncommitted changes.
///
/// Every key that lived at a readable revision has a row in `current`, even if only a tombstone. So one scan of
/// `current` finds all keys of any revision, and only those that changed since need a lookup in the history.
pub(crate) struct Reader<'a> {
    pub snapshot: &'a dyn Snapshot,
    pub overlay: Option<&'a Overlay>,
    pub prefetched: Option<&'a PrefetchedRows>,
    pub counts: &'a KeyCountIndex,
    pub count_history: &'a CountHistory,
    pub history_index: &'a HistoryIndex,
    /// Set only if the reader has no uncommitted changes.
    pub page_counts: Option<&'a PageCountCache>,
    pub revision: Revision,
    pub compacted: Revision,
    /// Charged for the responses of ranges while they are collected.
    pub memory: Option<&'a dyn ReadMemory>,
}

/// Order of a scan over keys.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Order {
    Ascending,
    Descending,
}

impl Order {
    /// Returns the next row of a cursor in this order.
    pub fn advance(self, cursor: &mut dyn Cursor) -> storage::Result<Option<(&[u8], &[u8])>> {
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
    pub sub: i64,
}

enum VersionBytes<'a> {
    /// In the engine's memory, valid until the scan continues.
    Borrowed(&'a [u8]),
    Shared(Bytes),
}

/// A version with its value, in borrowed or shared memory.
pub(crate) enum FullVersion<'a> {
    Borrowed(&'a [u8]),
    Shared(Bytes),
}

impl<'a> VersionRef<'a> {
    pub fn shared(kv: Bytes, sub: i64) -> VersionRef<'static> {
        VersionRef {
            bytes: VersionBytes::Shared(kv),
            separated: None,
            sub,
        }
    }

    /// Returns the version, possibly without its value.
    pub fn head(&self) -> &[u8] {
        match &self.bytes {
            VersionBytes::Borrowed(kv) => kv,
            VersionBytes::Shared(kv) => kv,
        }
    }

    /// Returns the length of the version with its value.
    pub fn full_len(&self) -> usize {
        self.separated.map_or(self.head().len(), |(_, len)| len as usize)
    }

    /// Returns the version with its value. Reads the log for a large value.
    pub fn full(self) -> Result<FullVersion<'a>> {
        if let Some((snapshot, _)) = self.separated {
            let at = RevisionKey {
                main: Revision(Fields::parse(self.head())?.modified),
                sub: self.sub,
            };
            return read_from_log(snapshot, at).map(FullVersion::Shared);
        }
        Ok(match self.bytes {
            VersionBytes::Borrowed(kv) => FullVersion::Borrowed(kv),
            VersionBytes::Shared(kv) => FullVersion::Shared(kv),
        })
    }

    /// Returns the version with its value, in memory that outlives the scan.
    pub fn into_bytes(self, arena: &mut Arena) -> Result<Bytes> {
        Ok(match self.full()? {
            FullVersion::Borrowed(kv) => arena.copy(kv),
            FullVersion::Shared(kv) => kv,
        })
    }
}

impl Deref for FullVersion<'_> {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match self {
            FullVersion::Borrowed(kv) => kv,
            FullVersion::Shared(kv) => kv,
        }
    }
}

/// Buffer that copies many small byte strings into few allocations.
#[derive(Default)]
pub(crate) struct Arena(BytesMut);

impl Arena {
    const CHUNK_BYTES: usize = 32 << 10;
    /// The first chunk is small, because most responses are.
    const FIRST_CHUNK_BYTES: usize = 1 << 10;

    pub fn copy(&mut self, bytes: &[u8]) -> Bytes {
        self.join([bytes])
    }

    pub fn join<const N: usize>(&mut self, parts: [&[u8]; N]) -> Bytes {
        let len = parts.iter().map(|part| part.len()).sum();
        if self.0.capacity() < len {
            if len >= Self::CHUNK_BYTES / 4 {
                return parts.concat().into();
            }
            let chunk = if self.0.is_empty() && self.0.capacity() == 0 {
                Self::FIRST_CHUNK_BYTES
            } else {
                Self::CHUNK_BYTES
            };
            self.0 = BytesMut::with_capacity(chunk.max(len));
        }
        for part in parts {
            self.0.extend_from_slice(part);
        }
        self.0.split().freeze()
    }
}

impl<'a> Reader<'a> {
    /// Returns the revision that a request reads at. As in etcd, 0 and below mean the newest.
    pub fn resolve_revision(&self, revision: i64) -> Result<Revision> {
        match Revision(revision) {
            asked if asked > self.revision => Err(Rejection::FutureRevision.into()),
            Revision(..=0) => Ok(self.revision),
            asked if asked < self.compacted => Err(Rejection::Compacted.into()),
            asked => {
                self.history_index.want(asked);
                Ok(asked)
            }
        }
    }

    /// Returns the row of `current`, including uncommitted changes.
    pub fn row(&self, key: &[u8]) -> Result<Option<Bytes>> {
        if let Some(versions) = self.uncommitted(key) {
            return Ok(Some(versions.newest().row.clone()));
        }
        match self.prefetched.and_then(|rows| rows.get(key)) {
            Some(row) => Ok(row),
            None => Ok(self.snapshot.get(ColumnFamily::Current, key)?),
        }
    }

    /// Returns the newest version of a key.
    pub fn get(&self, key: &[u8]) -> Result<Option<Kv>> {
        match self.row(key)? {
            Some(row) => {
                let parsed = Row::parse(&row)?;
                let kv = parsed.is_live().then(|| self.version(&row, &parsed));
                kv.transpose()?.map(Kv::decode).transpose()
            }
            None => Ok(None),
        }
    }

    /// Returns the version in a row of `current` with its value. The row must not be a tombstone.
    pub fn version(&self, row: &Bytes, parsed: &Row<'_>) -> Result<Bytes> {
        match parsed.separated_kv_len {
            Some(_) => read_from_log(self.snapshot, parsed.at()?),
            None => Ok(row.slice_ref(parsed.kv)),
        }
    }

    /// Returns the version of a key at a readable revision.
    pub fn get_at(&self, key: &[u8], revision: Revision) -> Result<Option<VersionRef<'a>>> {
        if let Some(version) = self.uncommitted(key).and_then(|versions| versions.at(revision)) {
            return version.live();
        }
        let Some(row) = self.snapshot.get(ColumnFamily::Current, key)? else {
            return Ok(None);
        };
        let parsed = Row::parse(&row)?;
        if revision < self.revision && parsed.modified()? > revision {
            let at = KeyHistory::new(self).locate(&parsed, revision)?;
            let version = |at: RevisionKey| Ok(VersionRef::shared(read_from_log(self.snapshot, at)?, at.sub));
            return at.map(version).transpose();
        }
        Ok(parsed.is_live().then(|| VersionRef {
            bytes: VersionBytes::Shared(row.slice_ref(parsed.kv)),
            separated: parsed.separated_kv_len.map(|len| (self.snapshot, len)),
            sub: parsed.sub,
        }))
    }

    /// Calls `visit` for the keys that are live at a readable `revision`, in the given order, until it breaks. Returns
    /// whether the scan completed.
    pub fn visit(
        &self,
        bounds: Bounds<'_>,
        order: Order,
        revision: Revision,
        mut visit: impl FnMut(&[u8], VersionRef<'_>) -> Result<ControlFlow<()>>,
    ) -> Result<bool> {
        let mut resolver = VersionResolver::new(self, bounds, order, revision);
        let mut cursor = self.snapshot.scan(ColumnFamily::Current, bounds)?;
        let mut uncommitted = OverlayIter::new(self.overlay, bounds, order);
        loop {
            let row = order.advance(&mut *cursor)?;
            while let Some((key, versions)) = uncommitted.next_before(row.map(|(key, _)| key)) {
                if resolver.visit(key, Some(versions), None, &mut visit)?.is_break() {
                    return Ok(false);
                }
            }
            let Some((key, row)) = row else {
                return Ok(true);
            };
            if resolver
                .visit(key, uncommitted.next_if(key), Some(row), &mut visit)?
                .is_break()
            {
                return Ok(false);
            }
        }
    }

    /// Calls `visit` with the newest version of each key.
    pub fn scan(&self, range: &KeyRange, visit: &mut dyn FnMut(Kv) -> ControlFlow<()>) -> Result<()> {
        if let KeyRange::Single(key) = range {
            if let Some(kv) = self.get(key)? {
                let _ = visit(kv);
            }
            return Ok(());
        }
        let mut arena = Arena::default();
        self.visit(range.bounds(), Order::Ascending, self.revision, |_, found| {
            Ok(visit(Kv::decode(found.into_bytes(&mut arena)?)?))
        })?;
        Ok(())
    }

    fn uncommitted(&self, key: &[u8]) -> Option<&'a Versions> {
        self.overlay.and_then(|overlay| overlay.get(key))
    }
}

/// Iterator over uncommitted keys, to merge them into a scan of the committed ones.
struct OverlayIter<'a> {
    keys: Option<Box<dyn Iterator<Item = (&'a Bytes, &'a Versions)> + 'a>>,
    next: Option<(&'a Bytes, &'a Versions)>,
    order: Order,
}

impl<'a> OverlayIter<'a> {
    fn new(overlay: Option<&'a Overlay>, bounds: Bounds<'_>, order: Order) -> OverlayIter<'a> {
        let keys = overlay
            .filter(|overlay| !overlay.is_empty())
            .map(|overlay| overlay.range(bounds));
        let mut keys: Option<Box<dyn Iterator<Item = _>>> = match (keys, order) {
            (None, _) => None,
            (Some(keys), Order::Ascending) => Some(Box::new(keys)),
            (Some(keys), Order::Descending) => Some(Box::new(keys.rev())),
        };
        let next = keys.as_mut().and_then(Iterator::next);
        OverlayIter { keys, next, order }
    }

    /// Returns the next key if it comes before `row_key`. `None` is the end of the scan, after all keys.
    fn next_before(&mut self, row_key: Option<&[u8]>) -> Option<(&'a Bytes, &'a Versions)> {
        let (key, _) = self.next?;
        let due = row_key.is_none_or(|row_key| match self.order {
            Order::Ascending => &key[..] < row_key,
            Order::Descending => &key[..] > row_key,
        });
        if due { self.take() } else { None }
    }

    /// Returns the versions of the next key if that is `row_key`.
    fn next_if(&mut self, row_key: &[u8]) -> Option<&'a Versions> {
        let (key, _) = self.next?;
        if key == row_key {
            self.take().map(|(_, versions)| versions)
        } else {
            None
        }
    }

    fn take(&mut self) -> Option<(&'a Bytes, &'a Versions)> {
        let following = self.keys.as_mut().and_then(Iterator::next);
        std::mem::replace(&mut self.next, following)
    }
}

/// Selects the version of each key that is visible at `revision`.
struct VersionResolver<'a> {
    revision: Revision,
    newest: bool,
    snapshot: &'a dyn Snapshot,
    old: OldVersions<'a>,
}

impl<'a> VersionResolver<'a> {
    fn new(reader: &Reader<'a>, bounds: Bounds<'a>, order: Order, revision: Revision) -> VersionResolver<'a> {
        VersionResolver {
            revision,
            newest: revision >= reader.revision,
            snapshot: reader.snapshot,
            old: OldVersions::new(reader, bounds, order, revision),
        }
    }

    fn visit(
        &mut self,
        key: &[u8],
        uncommitted: Option<&Versions>,
        row: Option<&[u8]>,
        visit: &mut impl FnMut(&[u8], VersionRef<'_>) -> Result<ControlFlow<()>>,
    ) -> Result<ControlFlow<()>> {
        let found = if let Some(version) = uncommitted.and_then(|versions| versions.at(self.revision)) {
            version.live()?
        } else if let Some(row) = row {
            let row = Row::parse(row)?;
            if !self.newest && row.modified()? > self.revision {
                self.old.version(key, &row)?
            } else {
                self.old.pass();
                row.is_live().then_some(VersionRef {
                    bytes: VersionBytes::Borrowed(row.kv),
                    separated: row.separated_kv_len.map(|len| (self.snapshot, len)),
                    sub: row.sub,
                })
            }
        } else {
            None
        };
        match found {
            Some(found) => visit(key, found),
            None => Ok(ControlFlow::Continue(())),
        }
    }
}

/// Reads a version that must be in the log.
pub(crate) fn read_from_log(snapshot: &dyn Snapshot, at: RevisionKey) -> Result<Bytes> {
    let log = snapshot.get(ColumnFamily::Log, &at.encode())?;
    log_kv(&log.ok_or_else(|| missing_in_log(at))?)
}

/// Returns the error for a version that another row refers to.
pub(crate) fn missing_in_log(RevisionKey { main, sub }: RevisionKey) -> Error {
    Error::Corrupt(format!("revision {main}/{sub} is missing in log"))
}

/// Returns the KeyValue of a log row, without a copy.
fn log_kv(log: &Bytes) -> Result<Bytes> {
    Ok(log.slice_ref(LogRow::parse(log)?.row.kv))
}
