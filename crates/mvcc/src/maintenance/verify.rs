//! Consistency check of all stored rows, for tests and tools.

use crate::compaction::retained::Retained;
use crate::counts::index_rows;
use crate::format::kv::Fields;
use crate::format::meta::{CompactionProgress, StoreMeta};
use crate::format::{ALL_ROWS, LogRow, Row, is_landmark, log_revision, version_key};
use crate::{Error, Result, Sizes, Store};
use bytes::Bytes;
use model::{EventKind, RevisionKey};
use std::ops::Bound;
use storage::{ColumnFamily, Snapshot};

impl Store {
    /// Reads all rows and compares the column families with each other. The error names the first contradiction. Takes
    /// long on a large store, but little memory, and does not block other operations.
    pub fn verify(&self) -> Result<()> {
        let state = self.shared.state.lock();
        let snapshot = state.backend.engine_snapshot()?;
        // Keeps purges away from the snapshot.
        let _view = self.view();
        drop(state);
        Verify::new(&*snapshot)?.run()
    }
}

struct Verify<'a> {
    snapshot: &'a dyn Snapshot,
    meta: StoreMeta,
    compaction: CompactionProgress,
    retained: Retained,
}

impl<'a> Verify<'a> {
    fn new(snapshot: &'a dyn Snapshot) -> Result<Verify<'a>> {
        Ok(Verify {
            snapshot,
            meta: StoreMeta::load(snapshot)?,
            compaction: CompactionProgress::load(snapshot)?,
            retained: Retained::find(snapshot)?,
        })
    }

    fn run(&self) -> Result<()> {
        if self.meta.compacted > self.meta.revision || self.compaction.finished > self.meta.compacted {
            return corrupt(format!(
                "revisions contradict each other: {:?} {:?}",
                self.meta, self.compaction
            ));
        }
        let (expected, indexed) = (self.log()?, self.versions()?);
        self.current()?;
        if indexed != expected {
            return corrupt(format!(
                "log needs {expected} rows in versions, which has {indexed}"
            ));
        }
        self.counts()
    }

    /// Checks that every retained log record has its rows in `versions`, and that the version it replaced exists as long
    /// as a readable revision needs it. Returns the number of these rows.
    fn log(&self) -> Result<u64> {
        let mut cursor = self.snapshot.scan(ColumnFamily::Log, ALL_ROWS)?;
        let (mut entry_points, mut bytes) = (0, 0);
        while let Some((row_key, row)) = cursor.next()? {
            let at = log_revision(row_key)?;
            if !self.retained.contains(at) {
                continue;
            }
            let LogRow { replaced, row, .. } = LogRow::parse(row)?;
            let fields = Fields::parse(row.kv)?;
            let place = || format!("log record {}/{}", at.main, at.sub);
            if (fields.modified, row.sub) != (at.main.0, at.sub) || at.main > self.meta.revision {
                return corrupt(format!(
                    "{} contains revision {}/{}",
                    place(),
                    fields.modified,
                    row.sub
                ));
            }
            let newest = self.newest(fields.key)?;
            if newest < Some(at) {
                return corrupt(format!("{} is not in current", place()));
            }
            let put = match self.meta.is_dense(at.main) {
                _ if self.is_processed(at) => None,
                true => replaced.map(|replaced| replaced.at),
                false => is_landmark(row.kind, fields.version, row.kv.len()).then_some(at),
            };
            let deletion = (row.kind == EventKind::Delete && newest != Some(at)).then_some(at);
            for (at, kind) in [(put, EventKind::Put), (deletion, EventKind::Delete)] {
                let Some(at) = at else { continue };
                let found = self
                    .snapshot
                    .get(ColumnFamily::Versions, &version_key::encode(fields.key, at))?;
                if found.as_deref() != Some(&[kind as u8]) {
                    return corrupt(format!("{} lacks its row in versions", place()));
                }
                entry_points += 1;
            }
            // The version that a deletion at the compacted revision replaced may never have been imported.
            let is_orphan = replaced.is_none() && at.main > self.meta.compacted;
            if row.kind == EventKind::Delete && (is_orphan || at.main < self.compaction.finished) {
                return corrupt(format!(
                    "{} replaces no version, or should have been removed",
                    place()
                ));
            }
            if let Some(replaced) = replaced {
                self.replaced(at, fields.key, replaced.at, replaced.kv_len)?;
            }
            bytes += Sizes::of_version(row.kv.len() as u64);
        }
        let in_use = self.meta.written.checked_sub(self.compaction.reclaimed);
        if in_use != Some(bytes) {
            return corrupt(format!(
                "versions have {bytes} bytes, but {in_use:?} are accounted for"
            ));
        }
        Ok(entry_points)
    }

    fn replaced(&self, by: RevisionKey, key: &[u8], at: RevisionKey, kv_len: u64) -> Result<()> {
        let log = self.snapshot.get(ColumnFamily::Log, &at.encode())?;
        let log = log.filter(|_| self.retained.contains(at));
        let place = || {
            format!(
                "version {}/{}, replaced by {}/{},",
                at.main, at.sub, by.main, by.sub
            )
        };
        let is_removed = self.is_processed(by);
        match log {
            Some(_) if is_removed => corrupt(format!("{} should have been removed", place())),
            None if !is_removed => corrupt(format!("{} is missing", place())),
            None => Ok(()),
            Some(log) => {
                let kv = LogRow::parse(&log)?.row.kv;
                if Fields::parse(kv)?.key != key || kv.len() as u64 != kv_len {
                    return corrupt(format!(
                        "{} does not match the record of its replacement",
                        place()
                    ));
                }
                Ok(())
            }
        }
    }

    /// Returns whether compaction has processed this record.
    fn is_processed(&self, at: RevisionKey) -> bool {
        at < self.compaction.first_unprocessed()
    }

    /// Checks that every row of `versions` has a log record. Returns the number of rows.
    fn versions(&self) -> Result<u64> {
        let mut cursor = self.snapshot.scan(ColumnFamily::Versions, ALL_ROWS)?;
        let mut rows = 0;
        while let Some((row_key, _)) = cursor.next()? {
            let (key, at) = version_key::decode(row_key)?;
            let log = self.snapshot.get(ColumnFamily::Log, &at.encode())?;
            let log = log.as_deref().map(LogRow::parse).transpose()?;
            let logged = log.map(|log| Fields::parse(log.row.kv)).transpose()?;
            if logged.map(|fields| fields.key) != Some(&key[..]) {
                return corrupt(format!("version {}/{} is not in log", at.main, at.sub));
            }
            rows += 1;
        }
        Ok(rows)
    }

    fn newest(&self, key: &[u8]) -> Result<Option<RevisionKey>> {
        let row = self.snapshot.get(ColumnFamily::Current, key)?;
        row.as_deref().map(|row| Row::parse(row)?.at()).transpose()
    }

    /// Checks that every row of `current` is the end of its log record, or equals it except for the value.
    fn current(&self) -> Result<()> {
        let mut cursor = self.snapshot.scan(ColumnFamily::Current, ALL_ROWS)?;
        while let Some((key, row)) = cursor.next()? {
            let parsed = Row::parse(row)?;
            let (at, stored) = (parsed.at()?, Fields::parse(parsed.kv)?);
            if stored.key != key {
                return corrupt(format!(
                    "version {}/{} is in current under another key",
                    at.main, at.sub
                ));
            }
            let log = self.snapshot.get(ColumnFamily::Log, &at.encode())?;
            let is_logged = match (&log, parsed.separated_kv_len) {
                (None, _) => false,
                (Some(log), None) => log.ends_with(row),
                (Some(log), Some(_)) => {
                    let log = LogRow::parse(log)?.row;
                    let fields = Fields::parse(log.kv)?;
                    log.is_live()
                        && !fields.value.is_empty()
                        && log.kv_len() == parsed.kv_len()
                        && Fields { value: &[], ..fields } == stored
                }
            };
            if !is_logged {
                return corrupt(format!("current version {}/{} is not in log", at.main, at.sub));
            }
        }
        Ok(())
    }

    fn counts(&self) -> Result<()> {
        let mut chunks = index_rows::load(self.snapshot)?;
        if chunks.first().is_none_or(|(fence, _)| !fence.is_empty()) {
            chunks.insert(0, (Bytes::new(), 0));
        }
        let mut chunks = chunks.into_iter().peekable();
        while let Some((fence, count)) = chunks.next() {
            let end = chunks
                .peek()
                .map_or(Bound::Unbounded, |(end, _)| Bound::Excluded(&end[..]));
            let mut cursor = self
                .snapshot
                .scan(ColumnFamily::Current, (Bound::Included(&fence[..]), end))?;
            let mut live = 0;
            while let Some((_, row)) = cursor.next()? {
                live += u64::from(Row::parse(row)?.is_live());
            }
            if live != count {
                return corrupt(format!(
                    "chunk {fence:?} has {live} live keys, but its count is {count}"
                ));
            }
        }
        Ok(())
    }
}

fn corrupt<T>(what: String) -> Result<T> {
    Err(Error::Corrupt(what))
}
