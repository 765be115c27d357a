//! Fills the cache when a store is opened.

use super::table::{Entry, ROW_OVERHEAD_BYTES, Table};
use crate::Result;
use crate::format::{LogRow, Row, row_with_value};
use crate::reader::missing_in_log;
use std::ops::Bound::Unbounded;
use storage::{ColumnFamily, Snapshot};

/// Reads all rows of `current`, with the values below `large` bytes. Returns `None` if they need more than `bytes_max`.
pub(super) fn load(
    engine: &dyn Snapshot,
    keys: u64,
    large: usize,
    bytes_max: usize,
) -> Result<Option<Table>> {
    // A large store starts without reading any key.
    if keys >= (bytes_max / ROW_OVERHEAD_BYTES) as u64 {
        return Ok(None);
    }
    let mut table = Table::default();
    let (mut separated, mut separated_bytes) = (Vec::new(), 0);
    let mut current = engine.scan(ColumnFamily::Current, (Unbounded, Unbounded))?;
    while let Some((key, row)) = current.next()? {
        let (entry, parsed) = (Entry::new(key, row, 0)?, Row::parse(row)?);
        if parsed.lacks_small_value(large) {
            separated_bytes += parsed.kv_len() as usize + ROW_OVERHEAD_BYTES;
            separated.push((parsed.at()?, entry));
        } else {
            table.insert(entry);
        }
        if table.bytes() + separated_bytes > bytes_max {
            return Ok(None);
        }
    }
    // In this order, no block of the log is read twice.
    separated.sort_unstable_by_key(|(at, _)| *at);
    let mut log = engine.scan(ColumnFamily::Log, (Unbounded, Unbounded))?;
    for (at, entry) in separated {
        let wanted = at.encode();
        log.seek(&wanted)?;
        let found = log.next()?.filter(|(row_key, _)| *row_key == wanted);
        let (_, record) = found.ok_or_else(|| missing_in_log(at))?;
        let row = row_with_value(LogRow::parse(record)?.row.kv, at.sub);
        table.insert(Entry::new(entry.key(), &row, 0)?);
    }
    Ok(Some(table))
}
