//! Cost of a scan, estimated or measured before it runs.

use super::reader::DELETED_BEFORE_SKIP;
use super::version::{Order, VersionRef};
use crate::format::Row;
use crate::{Result, View};
use model::KeyRange;
use std::ops::ControlFlow;
use storage::ColumnFamily;

impl View {
    /// Returns an upper bound of the number of keys in `range`, from memory. It exceeds the number by fewer than 2,048
    /// keys: those of the two chunks of the count index at the ends of the range.
    pub fn count_max(&self, range: &KeyRange) -> u64 {
        self.counts.count_max(range)
    }

    /// Returns the number of rows that a scan of `range` reads to find `keys_max` keys. Deleted keys have rows until
    /// they are compacted. Stops counting at `rows_max`.
    pub fn scanned_rows(&self, range: &KeyRange, keys_max: u64, rows_max: u64) -> Result<u64> {
        let mut cursor = self.snapshot.scan(ColumnFamily::Current, range.bounds())?;
        let (mut rows, mut keys) = (0, 0);
        while rows < rows_max
            && keys < keys_max
            && let Some((_, row)) = cursor.next()?
        {
            rows += 1;
            keys += u64::from(Row::parse(row)?.is_live());
        }
        Ok(rows)
    }

    /// Like [`View::scanned_rows`], but for a scan of the newest revision, which skips long runs of deleted keys.
    #[doc(hidden)]
    pub fn scanned_newest_rows(&self, range: &KeyRange, keys_max: u64, rows_max: u64) -> Result<u64> {
        let (mut rows, mut keys) = (0, 0);
        if rows_max > 0 && keys_max > 0 {
            let count = |_: &[u8], found: Option<VersionRef<'_>>| {
                rows += 1;
                keys += u64::from(found.is_some());
                Ok(match rows < rows_max && keys < keys_max {
                    true => ControlFlow::Continue(()),
                    false => ControlFlow::Break(()),
                })
            };
            self.reader().visit_rows(
                range.bounds(),
                Order::Ascending,
                self.revision,
                DELETED_BEFORE_SKIP,
                count,
            )?;
        }
        Ok(rows)
    }
}
