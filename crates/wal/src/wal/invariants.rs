//! Invariants of a log that is open for writing.

use super::Wal;
use std::sync::Arc;

impl Wal {
    /// Checks that the entries after the newest marker can be read, and that the index of segments and entries agrees
    /// with the log. Takes time proportional to the number of entries. For tests; debug builds call it after every
    /// change of the segments.
    ///
    /// # Panics
    ///
    /// Panics if an invariant is violated.
    pub fn check_invariants(&self) {
        let index = self.index.read();
        index.check_invariants();
        assert!(
            index.tail().is_some_and(|tail| Arc::ptr_eq(tail, &self.tail)),
            "the log writes to {}, which is not the newest segment",
            self.tail.name
        );
        assert_eq!(
            index.end(),
            self.last_index + 1,
            "the index of entries does not end with the newest entry"
        );
        let (first, marker) = (index.first(), self.marker.index);
        assert!(
            first <= marker + 1 && marker <= self.last_index,
            "entries {first} to {} do not continue from the snapshot marker at {marker}",
            self.last_index
        );
        let (synced, start) = (self.encoder.synced, self.encoder.start);
        assert!(
            synced <= start && self.records_start <= start && self.encoder.buf.is_empty(),
            "the segment is synced up to {synced}, but written only up to {start}"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{MemoryDir, Options, Record, SnapshotMarker};
    use std::panic::{AssertUnwindSafe, catch_unwind};

    /// Returns a log with entries 1 to 60 in several segments, and a snapshot marker at 30.
    fn log() -> Wal {
        let options = Options {
            segment_bytes: 4096,
            background: false,
            fsync: true,
        };
        let mut wal = Wal::create_in(Arc::new(MemoryDir::new()), b"test", options).expect("create");
        for index in 1..=60 {
            wal.append(&[entry(index)]).expect("append");
        }
        wal.sync().expect("sync");
        wal.save_snapshot_marker(SnapshotMarker {
            index: 30,
            term: 1,
            ..SnapshotMarker::default()
        })
        .expect("marker");
        assert!(wal.stats().segments > 2);
        wal.check_invariants();
        wal
    }

    fn entry(index: u64) -> Record<'static> {
        Record::Entry {
            kind: crate::Entry::NORMAL,
            index,
            term: 1,
            data: &[7; 200],
        }
    }

    fn panic_message(run: impl FnOnce()) -> String {
        let panic = catch_unwind(AssertUnwindSafe(run)).expect_err("a violation was not found");
        panic.downcast_ref::<String>().cloned().unwrap_or_default()
    }

    #[test]
    fn each_seeded_violation_is_found() {
        type Seed = (&'static str, fn(&mut Wal));
        let seeds: &[Seed] = &[
            ("not the newest segment", |wal| {
                let (first, _) = wal.index.read().find(1).expect("entry 1");
                wal.tail = first;
            }),
            ("does not end with the newest entry", |wal| wal.last_index += 1),
            ("do not continue from the snapshot marker", |wal| {
                drop(wal.index.write().release(59));
            }),
            ("do not continue from the snapshot marker", |wal| {
                wal.marker.index = 61
            }),
            ("written only up to", |wal| wal.encoder.synced += 1),
        ];
        for (number, (expected, seed)) in seeds.iter().enumerate() {
            let mut wal = log();
            seed(&mut wal);
            let found = panic_message(|| wal.check_invariants());
            assert!(found.contains(expected), "seed {number}: {found}");
        }
    }

    /// Runs in all builds, before the files are reused.
    #[test]
    fn entries_after_the_marker_are_not_released() {
        let mut wal = log();
        wal.index.write().forget_max_indices();
        let found = panic_message(|| drop(wal.release(30)));
        assert!(found.contains("after the snapshot marker at 30"), "{found}");
    }

    /// Runs in all builds, before the write.
    #[test]
    fn segment_does_not_outgrow_its_offsets() {
        let mut wal = log();
        wal.encoder.start = u32::MAX.into();
        wal.records_start = wal.encoder.start;
        let found = panic_message(|| drop(wal.append(&[entry(61)])));
        assert!(found.contains("too large"), "{found}");
    }
}
