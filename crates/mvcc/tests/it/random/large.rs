//! The same model for requests that are written in several batches, with a crash after any of these.

use super::{Run, history, key_range, options};
use crate::engines::{Engine, RocksDb};
use crate::support::Fixture;
use bytes::Bytes;
use model::Revision;
use mvcc::{LargeRevision, Read, SpillBug};
use std::ops::ControlFlow;
use std::sync::Arc;
use storage::ColumnFamily;
use storage::faulty::{FaultyBackend, Operation};
use storage::memory::MemoryBackend;

#[test]
fn large_requests_are_atomic() {
    let large: usize = support::seeds(0..100).map(play::<MemoryBackend>).sum();
    assert!(large > 100, "{large}");
}

/// Fault: a key that the compacted revision deletes, puts and deletes again has two delete events.
#[test]
fn only_the_last_delete_in_the_compacted_revision_has_an_event() {
    assert!(play::<MemoryBackend>(1_799_053_983) > 0);
}

#[test]
fn large_requests_on_rocksdb_are_atomic() {
    assert!((0..4).map(play::<RocksDb>).sum::<usize>() > 4);
}

support::seeded_bugs::test_detection!(the_model_finds_each_seeded_bug, SpillBug, || {
    (0..100).any(|seed| std::panic::catch_unwind(|| play::<MemoryBackend>(seed)).is_err())
});

/// Returns the number of large revisions that were committed.
pub(super) fn play<E: Engine>(seed: u64) -> usize {
    println!("seed {seed}");
    let (mut run, mut large) = (Run::<E>::new(seed), 0);
    // Stands for the rows of other crates.
    let mut foreign = None;
    for round in 0..40u8 {
        run.fixture
            .store
            .limit_revision_bytes(run.random.pick(&[0, 700, 1500]));
        if run.random.percent(20) {
            run.compact();
        }
        run.fixture
            .writer
            .batch()
            .put(ColumnFamily::Lease, "row", vec![round]);
        while !run.fixture.writer.is_full() {
            run.request();
            run.background_work();
            run.read();
        }
        if run.random.percent(25) {
            run.crash_before_commit();
        } else {
            run.fixture.writer.commit().unwrap();
            (run.committed, foreign) = (run.model.clone(), Some(Bytes::from(vec![round])));
            if let Some(revision) = run.fixture.writer.take_large_revision() {
                large += 1;
                run.compare_events(&revision);
            }
        }
        run.fixture.flush();
        run.check();
        let (store, view) = (&run.fixture.store, run.fixture.view());
        assert_eq!(view.snapshot().get(ColumnFamily::Lease, b"row").unwrap(), foreign);
        let from = Revision(view.compacted().0.max(1) + run.random.below(2) as i64);
        let revision = LargeRevision::new(store.clone(), view, from);
        run.compare_events(&revision);
    }
    large
}

impl<E: Engine> Run<E> {
    fn background_work(&mut self) {
        let store = &self.fixture.store;
        match self.random.below(6) {
            0 | 1 => drop(store.compaction_step(20).unwrap()),
            2 => drop(store.cache_step().unwrap()),
            3 => drop(store.purge_step().unwrap()),
            4 => store.reset_allocated_size().unwrap(),
            _ => self.fixture.flush(),
        }
    }

    fn crash_before_commit(&mut self) {
        if !E::KEEPS_SOME {
            self.fixture.flush();
        }
        let mut kept = || usize::from(E::KEEPS_SOME) * self.random.below(8) as usize;
        let stopped = Arc::new(self.fixture.backend.crash(kept()));
        // Another crash interrupts the rollback.
        let faulty = FaultyBackend::new(E::handle(&stopped));
        faulty.fail_nth(Operation::Flush, 1);
        drop(mvcc::Store::open(Arc::new(faulty), mvcc::Options::default()));
        self.fixture = Fixture::open_with(stopped.crash(kept()), options(&mut self.random));
        self.model = self.committed.clone();
    }

    fn compare_events(&mut self, revision: &LargeRevision) {
        let number = revision.revision().0;
        for _ in 0..5 {
            let (range, mut found) = (key_range(&mut self.random), Vec::new());
            let mut expected = history(&self.committed, number);
            expected.retain(|event| event.revision == number && range.contains(&event.key));
            assert!(revision.may_change(&range) || expected.is_empty());
            let mut next = Some(0);
            while let Some(from) = next.take() {
                let visited = revision.visit(from..i64::MAX, &mut |event| {
                    if !range.contains(event.key) || event.is_superseded()? {
                        return Ok(ControlFlow::Continue(()));
                    }
                    found.push(event.encode(true)?);
                    assert_eq!(event.encoded_len(true)?, event.encode(true)?.len());
                    next = self.random.percent(50).then_some(event.at.sub + 1);
                    Ok(next.map_or(ControlFlow::Continue(()), |_| ControlFlow::Break(())))
                });
                visited.unwrap();
            }
            let expected = expected
                .iter()
                .map(|event| model::encode_event(event.kind, &event.kv, &event.prev_kv));
            assert_eq!(found, Vec::from_iter(expected));
        }
    }
}
