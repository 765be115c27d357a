//! A cursor over a range, based on RocksDB's iterator.

use crate::db::{Db, OwnedSnapshot};
use rocksdb::{DB, DBRawIteratorWithThreadMode};
use std::ops::Bound;
use storage::{ColumnFamily, Cursor, Result};

/// A cursor over a range. The bounds are passed to RocksDB, so that it reads no blocks and no tombstones outside them.
pub(crate) struct RangeCursor<'a> {
    iterator: DBRawIteratorWithThreadMode<'a, DB>,
    position: CursorPosition,
    db: &'a Db,
}

enum CursorPosition {
    /// Not positioned yet.
    Unset,
    /// On the row that the next call returns.
    BeforeRow,
    /// On the row that was returned last, or at the end.
    OnRow,
}

impl<'a> RangeCursor<'a> {
    pub(crate) fn new(
        snapshot: &'a OwnedSnapshot,
        family: ColumnFamily,
        (low, high): (Bound<&[u8]>, Bound<&[u8]>),
    ) -> RangeCursor<'a> {
        let mut options = snapshot.scan_options();
        // Most scans of the log are those of compactions, whose blocks are not read again.
        options.fill_cache(family != ColumnFamily::Log);
        // RocksDB includes the lower bound and excludes the upper one.
        match low {
            Bound::Unbounded => {}
            Bound::Included(key) => options.set_iterate_lower_bound(key),
            Bound::Excluded(key) => options.set_iterate_lower_bound(successor(key)),
        }
        match high {
            Bound::Unbounded => {}
            Bound::Included(key) => options.set_iterate_upper_bound(successor(key)),
            Bound::Excluded(key) => options.set_iterate_upper_bound(key),
        }
        let db = snapshot.db();
        let iterator = db.rocks().raw_iterator_cf_opt(db.family(family), options);
        RangeCursor {
            iterator,
            position: CursorPosition::Unset,
            db,
        }
    }

    fn current_row(&mut self) -> Result<Option<(&[u8], &[u8])>> {
        self.position = CursorPosition::OnRow;
        let row = self.iterator.item();
        if row.is_none() {
            self.iterator.status().map_err(|e| self.db.error(e))?;
        }
        Ok(row)
    }
}

/// Returns the first key after `key`.
fn successor(key: &[u8]) -> Vec<u8> {
    let mut successor = Vec::with_capacity(key.len() + 1);
    successor.extend_from_slice(key);
    successor.push(0);
    successor
}

impl Cursor for RangeCursor<'_> {
    fn next(&mut self) -> Result<Option<(&[u8], &[u8])>> {
        match self.position {
            CursorPosition::Unset => self.iterator.seek_to_first(),
            CursorPosition::BeforeRow => {}
            CursorPosition::OnRow => self.iterator.next(),
        }
        self.current_row()
    }

    fn prev(&mut self) -> Result<Option<(&[u8], &[u8])>> {
        match self.position {
            CursorPosition::Unset => self.iterator.seek_to_last(),
            CursorPosition::BeforeRow | CursorPosition::OnRow => self.iterator.prev(),
        }
        self.current_row()
    }

    fn seek(&mut self, key: &[u8]) -> Result<()> {
        self.iterator.seek(key);
        self.position = CursorPosition::BeforeRow;
        // RocksDB reports an error like the end of the range; `next` then checks the status.
        Ok(())
    }
}
