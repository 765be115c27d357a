//! Reads of one state of the store. Rows that have not changed since come from the cache, all others from the engine.

use super::ROWS_PER_LOCK;
use super::table::{End, Entry, Page, Table};
use crate::read::version::Bounds;
use bytes::Bytes;
use parking_lot::RwLock;
use std::ops::{Bound, Range};
use std::sync::Arc;
use storage::{ColumnFamily, Cursor, Result, Snapshot, ValueVisitor};

/// A snapshot of the engine, and the cache in front of it.
pub(super) struct CachedSnapshot {
    pub(crate) engine: Arc<dyn Snapshot>,
    pub(crate) table: Arc<RwLock<Table>>,
    /// The last batch that `engine` contains.
    pub(crate) batch: u64,
}

enum Lookup {
    Found(Arc<[u8]>),
    Absent,
    /// The key is not cached, or may have changed after the snapshot.
    Unknown,
}

impl CachedSnapshot {
    fn lookup(&self, key: &[u8]) -> Lookup {
        let table = self.table.read();
        if !table.end().is_after(key) {
            return Lookup::Unknown;
        }
        let (_, page) = table.page(Bound::Included(key));
        match page.find(key).map(|at| &page.entries[at]) {
            Some(entry) if entry.written <= self.batch => Lookup::Found(entry.row.clone()),
            None if page.removed <= self.batch => Lookup::Absent,
            _ => Lookup::Unknown,
        }
    }

    /// Returns the rows in `[start, end)`, which must be within `page`, as a page and positions in it.
    fn rows(&self, page: Arc<Page>, start: &[u8], end: Option<&[u8]>) -> Result<(Arc<Page>, Range<usize>)> {
        // Most pages of a scan are read completely, and need no search.
        let is_whole = page.entries.first().is_some_and(|first| first.key() >= start);
        let first = if is_whole { 0 } else { page.rank(start) };
        let inner_end = end.filter(|_| end != page.end.as_deref());
        let within = first..inner_end.map_or(page.entries.len(), |end| page.rank(end));
        let cached = &page.entries[within.clone()];
        let mut entries = Vec::new();
        if page.removed > self.batch {
            let bounds = (
                Bound::Included(start),
                end.map_or(Bound::Unbounded, Bound::Excluded),
            );
            let mut cursor = self.engine.scan(ColumnFamily::Current, bounds)?;
            while let Some((key, row)) = cursor.next()? {
                entries.push(Entry::new(key, row, 0)?);
            }
        } else if cached.iter().all(|entry| entry.written <= self.batch) {
            // Rows are scattered in memory. In this short loop, the processor waits for many of them at once.
            for entry in cached {
                std::hint::black_box((entry.row.first().copied(), entry.row.last().copied()));
            }
            return Ok((page, within));
        } else {
            for entry in cached {
                if entry.written <= self.batch {
                    entries.push(entry.clone());
                } else if let Some(row) = self.engine.get(ColumnFamily::Current, entry.key())? {
                    entries.push(Entry::new(entry.key(), &row, 0)?);
                }
            }
        }
        let all = 0..entries.len();
        Ok((Arc::new(Page::for_scan(entries)), all))
    }
}

impl Snapshot for CachedSnapshot {
    fn get(&self, family: ColumnFamily, key: &[u8]) -> Result<Option<Bytes>> {
        if family != ColumnFamily::Current {
            return self.engine.get(family, key);
        }
        match self.lookup(key) {
            Lookup::Found(row) => Ok(Some(Bytes::from_owner(row))),
            Lookup::Absent => Ok(None),
            Lookup::Unknown => self.engine.get(family, key),
        }
    }

    fn get_many(&self, family: ColumnFamily, keys: &[&[u8]], visit: &mut ValueVisitor<'_>) {
        if family != ColumnFamily::Current {
            return self.engine.get_many(family, keys, visit);
        }
        let mut unknown = Vec::new();
        for (position, key) in keys.iter().enumerate() {
            if position % ROWS_PER_LOCK == 0 && position + 1 < keys.len() {
                self.table
                    .read()
                    .warm(&keys[position..keys.len().min(position + ROWS_PER_LOCK)]);
            }
            match self.lookup(key) {
                Lookup::Found(row) => visit(position, Ok(Some(&row))),
                Lookup::Absent => visit(position, Ok(None)),
                Lookup::Unknown => unknown.push(position),
            }
        }
        if !unknown.is_empty() {
            let keys: Vec<&[u8]> = unknown.iter().map(|position| keys[*position]).collect();
            self.engine
                .get_many(family, &keys, &mut |index, row| visit(unknown[index], row));
        }
    }

    fn waits_for_disk(&self) -> bool {
        self.engine.waits_for_disk()
    }

    fn scan(&self, family: ColumnFamily, bounds: Bounds<'_>) -> Result<Box<dyn Cursor + '_>> {
        if family != ColumnFamily::Current {
            return self.engine.scan(family, bounds);
        }
        let after = |key: &[u8]| Bytes::from([key, &[0]].concat());
        let low = match bounds.0 {
            Bound::Unbounded => Bytes::new(),
            Bound::Included(key) => Bytes::copy_from_slice(key),
            Bound::Excluded(key) => after(key),
        };
        let end = match bounds.1 {
            Bound::Unbounded => None,
            Bound::Included(key) => Some(after(key)),
            Bound::Excluded(key) => Some(Bytes::copy_from_slice(key)),
        };
        Ok(Box::new(PageCursor {
            snapshot: self,
            start: Some(low.clone()),
            low,
            end,
            page: Arc::default(),
            unread: 0..0,
            uncached: None,
        }))
    }
}

/// Reads one page at a time. It finds the next one by key, because pages are split and merged meanwhile.
struct PageCursor<'a> {
    snapshot: &'a CachedSnapshot,
    /// Lowest key of the scan.
    low: Bytes,
    /// The keys in `[start, end)` are not loaded yet. `None` is after all keys.
    start: Option<Bytes>,
    end: Option<Bytes>,
    page: Arc<Page>,
    unread: Range<usize>,
    /// Reads the rest, once the scan has reached the end of the cache.
    uncached: Option<Box<dyn Cursor + 'a>>,
}

impl PageCursor<'_> {
    /// Returns `start`, unless all keys were loaded.
    fn remaining(&self) -> Option<Bytes> {
        self.start
            .clone()
            .filter(|start| self.end.as_ref().is_none_or(|end| start < end))
    }

    /// Leaves the keys from `start` on to the engine.
    fn leave_cache(&mut self, start: &[u8]) -> Result<()> {
        let bounds = (
            Bound::Included(start),
            self.end.as_deref().map_or(Bound::Unbounded, Bound::Excluded),
        );
        self.uncached = Some(self.snapshot.engine.scan(ColumnFamily::Current, bounds)?);
        self.start = None;
        Ok(())
    }

    fn row(&self, at: usize) -> (&[u8], &[u8]) {
        let entry = &self.page.entries[at];
        (entry.key(), &entry.row)
    }
}

impl Cursor for PageCursor<'_> {
    fn next(&mut self) -> Result<Option<(&[u8], &[u8])>> {
        while self.unread.is_empty()
            && let Some(start) = self.remaining()
        {
            let table = self.snapshot.table.read();
            let (cached, page) = (table.end().clone(), table.page(Bound::Included(&start)).1.clone());
            drop(table);
            if !cached.is_after(&start) {
                self.leave_cache(&start)?;
                break;
            }
            let end = page
                .end
                .iter()
                .chain(&self.end)
                .chain(cached.key())
                .min()
                .cloned();
            (self.page, self.unread) = self.snapshot.rows(page, &start, end.as_deref())?;
            self.start = end;
        }
        match self.unread.next() {
            Some(at) => Ok(Some(self.row(at))),
            None => self.uncached.as_mut().map_or(Ok(None), |cursor| cursor.next()),
        }
    }

    fn prev(&mut self) -> Result<Option<(&[u8], &[u8])>> {
        while self.unread.is_empty()
            && let Some(start) = self.remaining()
        {
            let table = self.snapshot.table.read();
            if *table.end() < self.end.clone().map_or(End::Unbounded, End::Before) {
                drop(table);
                self.leave_cache(&start)?;
                break;
            }
            let (fence, page) = table.page(self.end.as_deref().map_or(Bound::Unbounded, Bound::Excluded));
            let (start, page) = (start.max(fence.cloned().unwrap_or_default()), page.clone());
            drop(table);
            (self.page, self.unread) = self.snapshot.rows(page, &start, self.end.as_deref())?;
            self.end = Some(start);
        }
        match self.unread.next_back() {
            Some(at) => Ok(Some(self.row(at))),
            None => self.uncached.as_mut().map_or(Ok(None), |cursor| cursor.prev()),
        }
    }

    fn seek(&mut self, key: &[u8]) -> Result<()> {
        self.start = Some(Bytes::copy_from_slice(key.max(&self.low)));
        (self.unread, self.uncached) = (0..0, None);
        Ok(())
    }
}
