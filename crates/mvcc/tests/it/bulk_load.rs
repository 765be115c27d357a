//! Bulk loads, compared with the model and with an import of the same history.

use crate::engines::{Engine, RocksDb};
use crate::hashes;
use crate::import::{import, is_kept};
use crate::model::Model;
use crate::support::{Fixture, bytes};
use ::support::SplitMix64;
use bytes::Bytes;
use model::pb::etcdserverpb::RangeRequest;
use model::{EventKind, KeyRange, Revision, RevisionKey};
use mvcc::{BulkLoad, BulkLoadBug, Error, Options, Read};
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;
use storage::memory::MemoryBackend;
use storage::{Backend, ColumnFamily};

#[test]
fn a_loaded_history_equals_the_original() {
    (0..20).for_each(play::<MemoryBackend>);
    (0..2).for_each(play::<RocksDb>);
}

support::seeded_bugs::test_detection!(the_model_finds_each_seeded_bug, BulkLoadBug, || {
    (0..20).any(|seed| std::panic::catch_unwind(|| play::<MemoryBackend>(seed)).is_err())
});

fn play<E: Engine>(seed: u64) {
    println!("seed {seed}");
    let mut random = SplitMix64(seed);
    let model = history(&mut random);
    let (revision, compacted) = (Revision(model.revision), Revision(model.compacted));
    let (engine, mut imported) = (
        Arc::new(E::new()),
        Fixture::open_with(MemoryBackend::new(), Options::default()),
    );
    let backend = E::handle(&engine);
    // The smallest filter lets most keys pass.
    let mut load = BulkLoad::begin(&*backend, random.pick(&[0, 1 << 20]))
        .unwrap()
        .unwrap();
    for event in model.events.iter().filter(|event| is_kept(&model, event)) {
        let at = RevisionKey {
            main: Revision(event.revision),
            sub: event.sub,
        };
        load.add(at, event.kind, &event.kv).unwrap();
        import(&mut imported, event).unwrap();
    }
    let mut visited = Vec::new();
    let keys = load.finish(revision, compacted, &mut |key, lease| {
        visited.push((Bytes::copy_from_slice(key), lease));
        Ok(())
    });
    assert_eq!(keys.unwrap(), visited.len() as u64);
    imported.writer.import_position(revision, compacted).unwrap();
    imported.writer.commit().unwrap();
    for family in ColumnFamily::ALL
        .into_iter()
        .filter(|family| *family != ColumnFamily::Counts)
    {
        assert_eq!(
            rows(&*backend, family),
            rows(&*imported.backend, family),
            "{family:?}"
        );
    }

    backend.flush().unwrap();
    let mut fixture = Fixture::open(engine.crash(0));
    fixture.store.verify().unwrap();
    let mut live = Vec::new();
    let scanned = fixture.view().scan(&KeyRange::all(), &mut |kv| {
        live.push((kv.key, kv.lease));
        ControlFlow::Continue(())
    });
    scanned.unwrap();
    assert_eq!(visited, live);
    for _ in 0..20 {
        let oldest = model.compacted.max(1);
        let revision = oldest + random.below((model.revision - oldest + 1) as u64) as i64;
        let request = RangeRequest {
            key: key(&mut random),
            range_end: Bytes::from_static(b"\0"),
            limit: random.pick(&[0, 1]),
            revision,
            ..Default::default()
        };
        assert_eq!(
            fixture.view().range(&request).unwrap(),
            model.range(&request).unwrap()
        );
        hashes::compare(&fixture.store, &model, Revision(revision));
    }
    fixture.remove_obsolete();
    assert_eq!(fixture.put("new", "1").0, model.revision + 1);
    fixture.store.verify().unwrap();
}

/// The fault: a second load mixes its rows with those of one that was interrupted.
#[test]
fn a_load_needs_an_empty_store() {
    let backend = MemoryBackend::new();
    let mut load = BulkLoad::begin(&backend, 0).unwrap().unwrap();
    let at = |main| RevisionKey {
        main: Revision(main),
        sub: 0,
    };
    let kv = |revision| model::encode_key_value(b"a", 2, revision, 1, &[0; 300 << 10], 0);
    load.add(at(2), EventKind::Put, &kv(2)).unwrap();
    assert!(matches!(
        load.add(at(2), EventKind::Put, &kv(2)),
        Err(Error::Import(_))
    ));
    assert!(BulkLoad::begin(&backend, 0).unwrap().is_none());
}

fn key(random: &mut SplitMix64) -> Bytes {
    bytes(&format!("key{:03}", random.below(120)))
}

/// Returns a history with several chunks of keys, large values, and keys that are created again.
fn history(random: &mut SplitMix64) -> Model {
    let mut model = Model::new();
    for round in 0..300 {
        let key = key(random);
        if random.percent(80) {
            model.put(
                &key,
                &vec![round as u8; random.pick(&[0, 5, 5, 100, 3000])].into(),
                round % 3,
            );
        } else {
            let end = [&key[..5], b"9"].concat();
            model.delete_range(&KeyRange::Interval(key, end.into()));
        }
        model.finish();
    }
    if random.percent(70) {
        model
            .compact(random.below(model.revision as u64) as i64 + 1)
            .unwrap();
    }
    model
}

fn rows(backend: &dyn Backend, family: ColumnFamily) -> Vec<(Vec<u8>, Vec<u8>)> {
    let (snapshot, mut rows) = (backend.snapshot().unwrap(), Vec::new());
    let mut cursor = snapshot
        .scan(family, (Bound::Unbounded, Bound::Unbounded))
        .unwrap();
    while let Some((key, value)) = cursor.next().unwrap() {
        rows.push((key.to_vec(), value.to_vec()));
    }
    rows
}
