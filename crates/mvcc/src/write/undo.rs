//! Keeps a request atomic although its rows are too many for one batch.
//!
//! The writer *spills* such a request: it writes the rows in several batches, and publishes no view until the last one.
//! Each spilled batch has an undo record with the rows that it replaces, and the last batch deletes these records. If a
//! crash comes first, the next start rolls the store back to its last commit, and the Raft log repeats the request.
//!
//! Undo records have no values, because `log` has them. They also leave out the rows of `log`, which are all new.
//!
//! For each replaced row, a record has one byte with twice the number of its column family, plus 1 if the row existed. The
//! key and the value follow, each after a varint length.

use crate::format::kv::Input;
use crate::format::meta::{STORE_META_KEY, StoreMeta};
use crate::format::{Row, first_key_of, row_with_value, without_value};
use crate::read::version::read_from_log;
use crate::row_cache::SeparatedKeys;
use crate::{Error, Options, Result};
use bytes::Bytes;
use prost::encoding::encode_varint;
use std::ops::Bound;
use storage::{Backend, Batch, ColumnFamily, Op, Snapshot};
use support::seeded_bugs::seeded_bug;

/// In `meta`, followed by the number of the record.
const RECORD_PREFIX: &[u8] = b"mvcc/undo/";
/// Rows in one batch of a rollback.
const BATCH_OPS: usize = if cfg!(debug_assertions) { 4 } else { 2000 };
/// Rows that a cursor visits for each wanted one, before lookups are cheaper.
const PASSED_ROWS_PER_KEY: usize = 4;
/// Keys that are looked up together. The engine holds a block in memory for each.
const LOOKUPS_MAX: usize = if cfg!(debug_assertions) { 3 } else { 128 };

support::seeded_bugs::declare! {
    /// Bugs of large requests, which the model of the store must find.
    #[doc(hidden)]
    #[non_exhaustive]
    pub enum SpillBug {
        /// A start keeps the first part of a request.
        NotRolledBack,
        /// A rollback keeps the request's changes in the history.
        LogKept,
        /// A later rollback also undoes a committed request.
        RecordsKept,
        /// A compaction step publishes the first part of a request.
        CompactionPublishes,
        /// A watcher misses a large revision whose lowest key is in its range.
        LowestKeyOverlooked,
        /// An undo record has the next row in place of one that does not exist.
        NeighbourRecorded,
        /// An undo record lacks the rows that need lookups.
        ScatteredRowsLost,
    }
}

fn record_key(number: u64) -> Vec<u8> {
    [RECORD_PREFIX, &number.to_be_bytes()].concat()
}

/// Adds the undo record `number` to a batch that will be written together with rows for `keys` in `current`, which are in
/// order.
pub(super) fn add_record<'a>(
    batch: &mut Batch,
    keys: impl Iterator<Item = &'a Bytes>,
    before: &dyn Snapshot,
    number: u64,
) -> Result<()> {
    let mut record = Record::default();
    let mut changed: [Vec<&[u8]>; ColumnFamily::ALL.len()] = Default::default();
    for op in batch.ops() {
        match op {
            Op::Put(ColumnFamily::Log, ..) => {}
            Op::Put(family, key, _) | Op::Delete(family, key) => changed[*family as usize].push(key),
            Op::DeleteRange(family, start, end) => {
                let mut rows = before.scan(*family, (Bound::Included(start), Bound::Excluded(end)))?;
                while let Some((key, value)) = rows.next()? {
                    record.add(*family, key, Some(value))?;
                }
            }
        }
    }
    for (family, mut keys) in ColumnFamily::ALL.into_iter().zip(changed) {
        keys.sort_unstable();
        record.look_up(before, family, &keys)?;
    }
    let keys = Vec::from_iter(keys.map(|key| &key[..]));
    let scanned = record.scan(before, ColumnFamily::Current, &keys)?;
    record.look_up(before, ColumnFamily::Current, &keys[scanned..])?;
    batch.put(ColumnFamily::Meta, record_key(number), record.0);
    Ok(())
}

/// An encoded undo record. All its rows are from one state, so their order does not matter.
#[derive(Default)]
struct Record(Vec<u8>);

impl Record {
    fn add(&mut self, family: ColumnFamily, key: &[u8], value: Option<&[u8]>) -> Result<()> {
        let head = value
            .filter(|_| family == ColumnFamily::Current)
            .map(without_value);
        let head = head.transpose()?.flatten();
        self.0.push((family as u8) << 1 | u8::from(value.is_some()));
        for field in [key].into_iter().chain(head.as_deref().or(value)) {
            encode_varint(field.len() as u64, &mut self.0);
            self.0.extend_from_slice(field);
        }
        Ok(())
    }

    /// Adds the rows of sorted keys with one cursor, while few other rows are between them, as in the deletion of a range.
    /// Returns the number of keys that it has added.
    #[seeded_bug(SpillBug::NeighbourRecorded, found == key => true)]
    fn scan(&mut self, before: &dyn Snapshot, family: ColumnFamily, keys: &[&[u8]]) -> Result<usize> {
        let Some((first, last)) = keys.first().zip(keys.last()) else {
            return Ok(0);
        };
        let mut rows = before.scan(family, (Bound::Included(first), Bound::Included(last)))?;
        let (mut row, mut passed) = (rows.next()?, 0);
        for (added, &key) in keys.iter().enumerate() {
            while row.is_some_and(|(found, _)| found < key) {
                if passed > added * PASSED_ROWS_PER_KEY {
                    return Ok(added);
                }
                passed += 1;
                row = rows.next()?;
            }
            let value = row.filter(|&(found, _)| found == key).map(|(_, value)| value);
            self.add(family, key, value)?;
        }
        Ok(keys.len())
    }

    #[seeded_bug(SpillBug::ScatteredRowsLost, return Ok(()))]
    fn look_up(&mut self, before: &dyn Snapshot, family: ColumnFamily, keys: &[&[u8]]) -> Result<()> {
        for keys in keys.chunks(LOOKUPS_MAX) {
            let mut result = Ok(());
            before.get_many(family, keys, &mut |position, value| {
                if result.is_ok() {
                    result = value
                        .map_err(Error::from)
                        .and_then(|value| self.add(family, keys[position], value));
                }
            });
            result?;
        }
        Ok(())
    }
}

/// Makes `batch` the last one of a request that has spilled `count` others.
#[seeded_bug(SpillBug::RecordsKept, return)]
pub(super) fn delete_records(batch: &mut Batch, count: u64) {
    (0..count).for_each(|number| batch.delete(ColumnFamily::Meta, record_key(number)));
}

/// Removes the spilled batches of a request that was never committed. Can be repeated after a crash.
#[seeded_bug(SpillBug::NotRolledBack, return Ok(()))]
#[seeded_bug(SpillBug::LogKept, delete_log_rows(..) => Ok::<(), Error>(()))]
pub(crate) fn roll_back(backend: &dyn Backend, options: Options) -> Result<()> {
    let head = backend.get(ColumnFamily::Meta, STORE_META_KEY)?;
    let Some(head) = head.filter(|head| StoreMeta::is_spilled(head)) else {
        return Ok(());
    };
    let mut count = 0;
    while backend.get(ColumnFamily::Meta, &record_key(count))?.is_some() {
        count += 1;
    }
    let separated = SeparatedKeys::load(backend)?;
    for number in (0..count).rev() {
        undo(backend, record_key(number), &separated, options)?;
    }
    let meta = StoreMeta::decode(&head)?;
    delete_log_rows(backend, first_key_of(meta.revision.next()).encode().to_vec())?;
    let mut batch = Batch::new();
    batch.put(ColumnFamily::Meta, STORE_META_KEY, meta.encode());
    backend.write(batch)?;
    Ok(backend.flush()?)
}

fn undo(
    backend: &dyn Backend,
    record_key: Vec<u8>,
    separated: &SeparatedKeys,
    options: Options,
) -> Result<()> {
    backend.expect_burst();
    let snapshot = backend.snapshot()?;
    let record = snapshot.get(ColumnFamily::Meta, &record_key)?.unwrap_or_default();
    let (mut input, mut batch) = (Input(&record), Batch::new());
    while !input.0.is_empty() {
        let tag = input.varint()?;
        let family = *ColumnFamily::ALL
            .get((tag >> 1) as usize)
            .ok_or_else(|| Error::Corrupt("undo record names an unknown column family".into()))?;
        let key = record.slice_ref(input.bytes()?);
        if tag & 1 == 0 {
            batch.delete(family, key);
        } else {
            let mut value = record.slice_ref(input.bytes()?);
            // A read for each key would take longer than the request itself, which is repeated next.
            if family == ColumnFamily::Current
                && !separated.contains(&key)
                && let row = Row::parse(&value)?
                && row.lacks_small_value(options.large_value())
            {
                value = row_with_value(&read_from_log(&*snapshot, row.at()?)?, row.sub);
            }
            batch.put(family, key, value);
        }
        if batch.ops().len() == BATCH_OPS {
            backend.write(std::mem::take(&mut batch))?;
        }
    }
    batch.delete(ColumnFamily::Meta, record_key);
    Ok(backend.write(batch)?)
}

fn delete_log_rows(backend: &dyn Backend, mut from: Vec<u8>) -> Result<()> {
    loop {
        let (snapshot, mut batch) = (backend.snapshot()?, Batch::new());
        let mut rows = snapshot.scan(ColumnFamily::Log, (Bound::Included(&from), Bound::Unbounded))?;
        while batch.ops().len() < BATCH_OPS
            && let Some((key, _)) = rows.next()?
        {
            from = key.to_vec();
            batch.delete(ColumnFamily::Log, from.clone());
        }
        if batch.is_empty() {
            return Ok(());
        }
        backend.write(batch)?;
    }
}
