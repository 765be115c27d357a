//! Immutable state of the store after one commit.

use super::reader::Reader;
use super::version::{Arena, LOG_LOOKUPS_MAX, Order, missing_in_log};
use crate::counts::copies::CountHistory;
use crate::counts::index::KeyCountIndex;
use crate::counts::page_cache::PageCountCache;
use crate::format::meta::CompactionProgress;
use crate::format::{LogRow, Row};
use crate::history::events::{self, ChangesLimit};
use crate::history::gaps::Gaps;
use crate::history::index::HistoryIndex;
use crate::{EncodedRange, Error, Kv, Read, Result, RevisionChanges, UsageChanges};
use bytes::Bytes;
use model::pb::etcdserverpb::{RangeRequest, RangeResponse};
use model::{KeyRange, Revision};
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;
use storage::{ColumnFamily, Snapshot};

/// Receives the position of a key among those that were asked for, and its newest version as an encoded KeyValue.
pub(crate) type VersionVisitor<'a> = dyn FnMut(usize, Result<Option<&[u8]>>) + 'a;

/// State of the store after one commit, immutable and cheap to share. While it is held, the engine cannot free the rows
/// that it sees. A slow consumer should therefore take a newer view from time to time and read at the old revision.
pub struct View {
    pub(crate) snapshot: Arc<dyn Snapshot>,
    pub(crate) counts: KeyCountIndex,
    pub(crate) count_history: CountHistory,
    pub(crate) history_index: Arc<HistoryIndex>,
    pub(crate) revision: Revision,
    pub(crate) compacted: Revision,
    pub(crate) gaps: Gaps,
    pub(crate) page_counts: Arc<PageCountCache>,
    pub(crate) usage: Option<Arc<UsageChanges>>,
    /// Shared by the views between two compaction steps. A purge waits until the pins before its own are dropped.
    pub(crate) _pin: Arc<()>,
}

/// Part of a range, for streaming.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RangeChunk {
    /// Encoded `mvccpb.KeyValue`s in order of keys.
    pub kvs: Vec<Bytes>,
    /// First key of the next chunk; `None` at the end of the range.
    pub next: Option<Bytes>,
}

impl View {
    /// Returns the backend's snapshot as of the same commit, with all column families.
    pub fn snapshot(&self) -> &Arc<dyn Snapshot> {
        &self.snapshot
    }

    /// Returns the changes counted since [`crate::Store::count_usage`]; `None` until the first commit after it.
    pub fn usage_changes(&self) -> Option<&Arc<UsageChanges>> {
        self.usage.as_ref()
    }

    /// Returns the accounted size of all versions that compaction had removed by then. While a view is held, the space of
    /// those that are removed later stays in use.
    pub fn compacted_bytes(&self) -> Result<u64> {
        Ok(CompactionProgress::load(&*self.snapshot)?.reclaimed)
    }

    /// Returns the compacted revision for a watch that must not start at `start`, because its client may have seen writes
    /// that a recovery has lost.
    pub fn recovery_after(&self, start: Revision) -> Option<Revision> {
        Some(self.gaps.blocking_watch(start)?.max(self.compacted))
    }

    /// Returns the history from revision `from` (inclusive) on, in whole revisions and in order. Empty if `from` is in
    /// the future; otherwise at least one revision, even if that alone exceeds the limit.
    ///
    /// Rejects a `from` below the compacted revision.
    pub fn changes(&self, from: Revision, limit: ChangesLimit) -> Result<Vec<Arc<RevisionChanges>>> {
        events::changes(self, from, limit)
    }

    /// Returns up to `limit` keys of `range` at `revision` (0 or less: newest), starting at `from` if given. Ends earlier
    /// after the key that reaches `bytes_max` bytes. Does not count the keys of the range. `keys_only` omits values, as
    /// [`Read::range`] does.
    ///
    /// Rejects a revision that is compacted or in the future.
    pub fn chunk(
        &self,
        range: &KeyRange,
        from: Option<&Bytes>,
        revision: i64,
        limit: usize,
        bytes_max: usize,
        keys_only: bool,
    ) -> Result<RangeChunk> {
        let reader = self.reader();
        let revision = reader.resolve_revision(revision)?;
        let mut chunk = RangeChunk {
            kvs: Vec::new(),
            next: None,
        };
        let (mut start, end) = range.bounds();
        if let Some(from) = from.filter(|from| from > &range.start()) {
            let beyond = match end {
                Bound::Included(end) => &from[..] > end,
                Bound::Excluded(end) => &from[..] >= end,
                Bound::Unbounded => false,
            };
            if beyond {
                return Ok(chunk);
            }
            start = Bound::Included(from);
        }
        let mut arena = Arena::default();
        let RangeChunk { kvs, next } = &mut chunk;
        let mut bytes = 0;
        reader.visit((start, end), Order::Ascending, revision, |key, found| {
            if kvs.len() == limit || !kvs.is_empty() && bytes >= bytes_max {
                *next = Some(Bytes::copy_from_slice(key));
                return Ok(ControlFlow::Break(()));
            }
            let kv = if keys_only {
                arena.join(crate::format::kv::around_value(found.head())?)
            } else {
                found.into_bytes(&mut arena)?
            };
            bytes += kv.len();
            kvs.push(kv);
            Ok(ControlFlow::Continue(()))
        })?;
        Ok(chunk)
    }

    /// Executes [`Read::range`] and returns the encoded response.
    pub fn range_wire(&self, request: &RangeRequest) -> Result<EncodedRange> {
        self.reader().range_wire(request)
    }

    /// Passes the newest version of each key to `visit` as an encoded KeyValue, with the position of the key. A batch
    /// costs less than as many lookups of one key.
    pub fn newest_versions(&self, keys: &[&[u8]], visit: &mut VersionVisitor<'_>) {
        let mut separated = Vec::new();
        self.snapshot
            .get_many(ColumnFamily::Current, keys, &mut |position, row| {
                let row = row.map_err(Error::from);
                match row.and_then(|row| row.map(Row::parse).transpose()) {
                    Ok(Some(row)) if row.is_live() && row.separated_kv_len.is_some() => match row.at() {
                        Ok(at) => separated.push((position, at, at.encode())),
                        Err(error) => visit(position, Err(error)),
                    },
                    Ok(row) => visit(position, Ok(row.filter(Row::is_live).map(|row| row.kv))),
                    Err(error) => visit(position, Err(error)),
                }
            });
        for part in separated.chunks(LOG_LOOKUPS_MAX) {
            let keys: Vec<&[u8]> = part.iter().map(|(_, _, key)| &key[..]).collect();
            self.snapshot
                .get_many(ColumnFamily::Log, &keys, &mut |index, record| {
                    let (position, at, _) = part[index];
                    let record = record
                        .map_err(Error::from)
                        .and_then(|record| record.ok_or_else(|| missing_in_log(at)));
                    visit(
                        position,
                        record.and_then(LogRow::parse).map(|record| Some(record.row.kv)),
                    );
                });
        }
    }

    pub(crate) fn reader(&self) -> Reader<'_> {
        Reader {
            snapshot: &*self.snapshot,
            overlay: None,
            prefetched: None,
            counts: &self.counts,
            snapshot_counts: &self.counts,
            count_history: &self.count_history,
            history_index: &self.history_index,
            page_counts: Some(&self.page_counts),
            revision: self.revision,
            compacted: self.compacted,
            gaps: &self.gaps,
            memory: None,
        }
    }
}

impl Read for View {
    fn revision(&self) -> Revision {
        self.revision
    }

    fn compacted(&self) -> Revision {
        self.compacted
    }

    fn is_skipped(&self, revision: Revision) -> bool {
        self.gaps.contains(revision)
    }

    fn get(&self, key: &[u8]) -> Result<Option<Kv>> {
        self.reader().get(key)
    }

    fn range(&self, request: &RangeRequest) -> Result<RangeResponse> {
        self.reader().range(request)
    }

    fn scan(&self, range: &KeyRange, visit: &mut dyn FnMut(Kv) -> ControlFlow<()>) -> Result<()> {
        self.reader().scan(range, visit)
    }

    fn count(&self, range: &KeyRange, revision: i64) -> Result<u64> {
        self.reader().count(range, revision)
    }
}
