//! The two rows that hold the state of the store and the progress of its compaction.
//!
//! `mvcc/head` is part of every batch that changes one of its numbers. Its first byte is the format, whose highest bit is
//! set while a large request is partly written. That is the only time that undo records exist. A member opens formats 1 to
//! 3, and leaves a store with a newer one untouched. It only writes format 3. The rows of the older formats are valid in
//! that one, so the upgrade rewrites nothing but this row.
//!
//! `revision` is the newest revision, and remains even if all its rows have been compacted. `compacted` is the oldest
//! readable revision, or -1 before the first compaction, and `previous` is the value before that. `written` is the total
//! size of all versions ever written, each counted as the length of its `KeyValue` plus 48 bytes. `allocated` is the
//! largest size in use since the last defragmentation.
//!
//! `mvcc/sweep` is part of every batch of the physical compaction. Everything made obsolete by compactions up to `finished`
//! counts as removed. `target` is the compaction in progress, or 0, and `next` is the first record that it hasn't
//! processed. `reclaimed` is the total size of all removed versions, so `written` minus `reclaimed` is the size in use.

use crate::{Error, Result};
use bytes::{BufMut, Bytes, BytesMut};
use model::{Revision, RevisionKey};
use storage::{Backend, Batch, ColumnFamily, Snapshot};

/// Prefix of all rows that this crate has in the meta family.
pub const META_PREFIX: &[u8] = b"mvcc/";
/// Key of [`StoreMeta`] in the meta family.
pub(crate) const STORE_META_KEY: &[u8] = b"mvcc/head";
/// Key of [`CompactionProgress`] in the meta family.
pub(crate) const COMPACTION_PROGRESS_KEY: &[u8] = b"mvcc/sweep";

/// Format of every open store; see format/mod.rs.
pub const FORMAT: u8 = 3;
/// Oldest format version that can be read. Its rows are valid in this version too.
const FORMAT_OLDEST: u8 = 1;
/// Added to the format while the store has spilled batches, so that versions which cannot roll them back refuse it.
const SPILLED: u8 = 0x80;

/// Revisions and sizes of the store. The writer stores them in every batch with changes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct StoreMeta {
    /// Newest revision. Stored rather than derived from the newest key, which may be compacted away (etcd #17780).
    pub revision: Revision,
    /// Oldest readable revision.
    pub compacted: Revision,
    /// Value of `compacted` before the last compaction. Equal to `compacted` after an import.
    pub previous: Revision,
    /// Bytes of all versions ever written.
    pub written: u64,
    /// Maximum of the bytes in use since the last defragmentation.
    pub allocated: u64,
    /// The last revision that was written in format 2 or earlier, or 0.
    pub upgraded_at: Revision,
}

/// Progress of compaction, written with the removals of each step.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct CompactionProgress {
    /// Revision up to which all obsolete versions are removed.
    pub(crate) finished: Revision,
    /// The compaction in progress.
    pub(crate) job: Option<CompactionJob>,
    /// Bytes of all versions ever removed.
    pub(crate) reclaimed: u64,
}

/// A compaction in progress.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct CompactionJob {
    pub(crate) target: Revision,
    /// First log record that is not processed yet.
    pub(crate) next: RevisionKey,
}

impl Default for StoreMeta {
    fn default() -> StoreMeta {
        StoreMeta {
            revision: Revision::EMPTY_STORE,
            compacted: Revision::NEVER_COMPACTED,
            previous: Revision::NEVER_COMPACTED,
            written: 0,
            allocated: 0,
            upgraded_at: Revision(0),
        }
    }
}

impl Default for CompactionProgress {
    fn default() -> CompactionProgress {
        CompactionProgress {
            finished: Revision::NEVER_COMPACTED,
            job: None,
            reclaimed: 0,
        }
    }
}

impl StoreMeta {
    pub(crate) fn load(snapshot: &dyn Snapshot) -> Result<StoreMeta> {
        let row = snapshot.get(ColumnFamily::Meta, STORE_META_KEY)?;
        row.map_or_else(|| Ok(StoreMeta::default()), |row| StoreMeta::decode(&row))
    }

    /// Marks a store of an older format as one of format 3. That must precede all other writes: a version that finds
    /// format 2 in this row would misread what they leave behind.
    pub(crate) fn upgrade(backend: &dyn Backend) -> Result<()> {
        let row = backend.get(ColumnFamily::Meta, STORE_META_KEY)?;
        if let Some(row) = row.filter(|row| row.first() != Some(&FORMAT)) {
            let mut batch = Batch::new();
            batch.put(
                ColumnFamily::Meta,
                STORE_META_KEY,
                StoreMeta::decode(&row)?.encode(),
            );
            backend.write(batch)?;
        }
        Ok(())
    }

    /// Returns whether the changes of `revision` were written in format 2, with a row in `versions` for each.
    pub(crate) fn is_dense(&self, revision: Revision) -> bool {
        revision <= self.upgraded_at
    }

    pub(crate) fn encode(&self) -> Bytes {
        let mut out = BytesMut::with_capacity(49);
        out.put_u8(FORMAT);
        out.put_i64(self.revision.0);
        out.put_i64(self.compacted.0);
        out.put_i64(self.previous.0);
        out.put_u64(self.written);
        out.put_u64(self.allocated);
        out.put_i64(self.upgraded_at.0);
        out.freeze()
    }

    /// Like [`StoreMeta::encode`], for a store that also has a part of the next commit.
    pub(crate) fn encode_spilled(&self) -> Bytes {
        [&[FORMAT | SPILLED], &self.encode()[1..]].concat().into()
    }

    /// Returns whether a row comes from [`StoreMeta::encode_spilled`].
    pub(crate) fn is_spilled(row: &[u8]) -> bool {
        row.first()
            .is_some_and(|format| (FORMAT_OLDEST..=FORMAT).contains(&(format ^ SPILLED)))
    }

    pub(crate) fn decode(row: &[u8]) -> Result<StoreMeta> {
        let (format, numbers) = row.split_first().ok_or_else(corrupt)?;
        let format = &if StoreMeta::is_spilled(row) {
            format ^ SPILLED
        } else {
            *format
        };
        if !(FORMAT_OLDEST..=FORMAT).contains(format) {
            return Err(Error::Format {
                found: (*format).into(),
                known: FORMAT.into(),
            });
        }
        let (numbers, upgraded_at) = match *format {
            FORMAT => {
                let (numbers, last) = numbers.split_last_chunk().ok_or_else(corrupt)?;
                (numbers, Some(Revision(i64::from_be_bytes(*last))))
            }
            _ => (numbers, None),
        };
        let [revision, compacted, previous, written, allocated] = numbers_of(numbers)?;
        let (revision, compacted) = (revision as i64, compacted as i64);
        // A store written by a tool may have only a compacted revision.
        let revision = Revision(revision.max(compacted));
        Ok(StoreMeta {
            revision,
            compacted: Revision(compacted),
            previous: Revision(previous as i64),
            written,
            allocated,
            upgraded_at: upgraded_at.unwrap_or(revision),
        })
    }
}

impl CompactionProgress {
    pub(crate) fn load(snapshot: &dyn Snapshot) -> Result<CompactionProgress> {
        let row = snapshot.get(ColumnFamily::Meta, COMPACTION_PROGRESS_KEY)?;
        row.map_or_else(
            || Ok(CompactionProgress::default()),
            |row| CompactionProgress::decode(&row),
        )
    }

    /// Returns the first log record whose replaced version is not removed.
    pub(crate) fn first_unprocessed(&self) -> RevisionKey {
        let main = Revision(self.finished.0.saturating_add(1).max(0));
        let after_finished = RevisionKey { main, sub: 0 };
        self.job
            .map_or(after_finished, |job| job.next.max(after_finished))
    }

    /// Returns whether the deletion at `at` is removed, with its tombstone in `current` if that still existed.
    pub(crate) fn has_removed_delete(&self, at: RevisionKey) -> bool {
        let by_job = |job: CompactionJob| at < job.next && at.main < job.target;
        at.main < self.finished || self.job.is_some_and(by_job)
    }

    pub(crate) fn encode(&self) -> Bytes {
        let mut out = BytesMut::with_capacity(40);
        let job = self.job.unwrap_or(CompactionJob {
            target: Revision(0),
            next: RevisionKey::default(),
        });
        out.put_i64(self.finished.0);
        out.put_i64(job.target.0);
        out.put_i64(job.next.main.0);
        out.put_i64(job.next.sub);
        out.put_u64(self.reclaimed);
        out.freeze()
    }

    pub(crate) fn decode(row: &[u8]) -> Result<CompactionProgress> {
        let [finished, target, main, sub, reclaimed] = numbers_of(row)?;
        let job = CompactionJob {
            target: Revision(target as i64),
            next: RevisionKey {
                main: Revision(main as i64),
                sub: sub as i64,
            },
        };
        Ok(CompactionProgress {
            finished: Revision(finished as i64),
            job: (job.target.0 != 0).then_some(job),
            reclaimed,
        })
    }
}

fn numbers_of<const N: usize>(row: &[u8]) -> Result<[u64; N]> {
    let (numbers, rest) = row.as_chunks::<8>();
    let numbers: &[[u8; 8]; N] = numbers.try_into().map_err(|_| corrupt())?;
    if !rest.is_empty() {
        return Err(corrupt());
    }
    Ok(numbers.map(u64::from_be_bytes))
}

fn corrupt() -> Error {
    Error::Corrupt("meta row has the wrong length".into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_read_back() {
        let meta = StoreMeta {
            revision: Revision(9),
            compacted: Revision(-1),
            previous: Revision(-1),
            written: 1 << 40,
            allocated: 7,
            upgraded_at: Revision(4),
        };
        assert_eq!(StoreMeta::decode(&meta.encode()).unwrap(), meta);
        let next = RevisionKey {
            main: Revision(3),
            sub: 4,
        };
        for job in [
            None,
            Some(CompactionJob {
                target: Revision(8),
                next,
            }),
        ] {
            let compaction = CompactionProgress {
                finished: Revision(2),
                job,
                reclaimed: 5,
            };
            assert_eq!(
                CompactionProgress::decode(&compaction.encode()).unwrap(),
                compaction
            );
        }
    }

    #[test]
    fn unknown_formats_are_rejected() {
        let mut row = StoreMeta::default().encode().to_vec();
        row[0] = FORMAT + 1;
        assert!(matches!(
            StoreMeta::decode(&row),
            Err(Error::Format { found: 4, known: 3 })
        ));
        assert!(matches!(StoreMeta::decode(&row[..9]), Err(Error::Format { .. })));
        row[0] = 0;
        assert!(matches!(StoreMeta::decode(&row), Err(Error::Format { .. })));
        row[0] = FORMAT_OLDEST;
        let upgraded = StoreMeta {
            upgraded_at: Revision::EMPTY_STORE,
            ..StoreMeta::default()
        };
        assert_eq!(StoreMeta::decode(&row[..41]).unwrap(), upgraded);
        row[0] = FORMAT;
        assert!(matches!(StoreMeta::decode(&row[..9]), Err(Error::Corrupt(_))));
    }
}
