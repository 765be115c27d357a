//! The cache against the engine behind it, with pages of four rows.

use crate::format::Row;
use crate::read::version::read_from_log;
use crate::{Options, Store, Writer};
use bytes::Bytes;
use model::KeyRange;
use std::ops::Bound::{Excluded, Included, Unbounded};
use std::sync::Arc;
use storage::ColumnFamily::Current;
use storage::memory::MemoryBackend;
use storage::{Backend, Snapshot};
use support::SplitMix64;

fn open(engine: &Arc<MemoryBackend>, row_cache_bytes: usize) -> (Store, Writer) {
    Store::open(
        engine.clone(),
        Options {
            row_cache_bytes,
            ..Options::default()
        },
    )
    .unwrap()
}

fn key(number: u64) -> Bytes {
    format!("{number:03}").into()
}

fn put(writer: &mut Writer, number: u64, len: usize) {
    let value = vec![writer.revision().0 as u8; len];
    writer.begin().put(key(number), value.into(), 0).unwrap();
    writer.commit().unwrap();
}

fn change(store: &Store, writer: &mut Writer, random: &mut SplitMix64) {
    let number = random.below(60);
    match random.below(15) {
        12.. => drop(store.cache_step().unwrap()),
        0 => {
            let range = KeyRange::new(key(number), key(number + 8));
            writer.begin().delete_range(&range).unwrap();
        }
        1 if writer.revision() > writer.compacted() => writer.compact(writer.revision()).unwrap(),
        2 | 3 => drop(store.compaction_step(20).unwrap()),
        _ => put(writer, number, random.pick(&[0, 63, 64, 200, 2047, 2048])),
    }
    writer.commit().unwrap();
}

/// Returns the KeyValue of a row, wherever its value is.
fn version(snapshot: &dyn Snapshot, row: &[u8]) -> Vec<u8> {
    let row = Row::parse(row).unwrap();
    match row.separated_kv_len {
        Some(_) => read_from_log(snapshot, row.at().unwrap()).unwrap().to_vec(),
        None => row.kv.to_vec(),
    }
}

fn rows_without_value(snapshot: &dyn Snapshot) -> usize {
    let mut cursor = snapshot.scan(Current, (Unbounded, Unbounded)).unwrap();
    let mut rows = 0;
    while let Some((_, row)) = cursor.next().unwrap() {
        rows += usize::from(Row::parse(row).unwrap().separated_kv_len.is_some());
    }
    rows
}

/// Catches a reader that sees a later write, or misses a row because its page was split, merged or dropped.
#[test]
fn old_snapshots_and_open_cursors_do_not_see_changes() {
    for seed in 0..150 {
        let random = &mut SplitMix64(seed);
        let engine = Arc::new(MemoryBackend::new());
        let (store, mut writer) = open(&engine, random.pick(&[3_000, 10_000, 20_000, 1 << 20]));
        for _ in 0..30 {
            let (cached, stored) = (store.view().snapshot().clone(), engine.snapshot().unwrap());
            let resolve = |row: &[u8]| version(&*stored, row);
            let (low, high) = (key(random.below(30)), key(30 + random.below(30)));
            let mut bound = |key| random.pick(&[Unbounded, Included(key), Excluded(key)]);
            let bounds = (bound(&low[..]), bound(&high[..]));
            let mut cursors = [&cached, &stored].map(|snapshot| snapshot.scan(Current, bounds).unwrap());
            let forward = random.one_in(2);
            loop {
                for _ in 0..random.below(4) {
                    change(&store, &mut writer, random);
                }
                let probe = key(random.below(60));
                let expected = stored.get(Current, &probe).unwrap().as_deref().map(resolve);
                assert_eq!(
                    cached.get(Current, &probe).unwrap().as_deref().map(resolve),
                    expected,
                    "seed {seed}"
                );
                cached.get_many(Current, &[&probe], &mut |_, row| {
                    assert_eq!(row.unwrap().map(resolve), expected)
                });
                if forward && random.one_in(20) {
                    cursors.iter_mut().for_each(|cursor| cursor.seek(&probe).unwrap());
                }
                let [found, expected] = cursors.each_mut().map(|cursor| {
                    let row = if forward { cursor.next() } else { cursor.prev() };
                    row.unwrap().map(|(key, row)| (key.to_vec(), resolve(row)))
                });
                assert_eq!(found, expected, "seed {seed}");
                if found.is_none() {
                    break;
                }
            }
        }
        store.verify().unwrap();
    }
}

#[test]
fn small_values_are_stored_once_and_loaded_at_the_start() {
    let engine = Arc::new(MemoryBackend::new());
    let (_, mut writer) = open(&engine, 1 << 20);
    for (number, len) in [(3, 63), (2, 64), (1, 2047), (0, 2048)] {
        put(&mut writer, number, len);
    }
    assert_eq!(rows_without_value(&*engine.snapshot().unwrap()), 3);
    let (store, _) = open(&engine, 1 << 20);
    assert_eq!(rows_without_value(&**store.view().snapshot()), 1);
}

/// Catches a cache that grows without a limit or is dropped whole, and ranges that need a lookup for each key.
#[test]
fn values_return_to_the_rows_that_the_cache_loses() {
    const BYTES: usize = 100_000;
    for restarts in [false, true] {
        let engine = Arc::new(MemoryBackend::new());
        let (mut store, mut writer) = open(&engine, BYTES);
        for number in 0..600 {
            put(&mut writer, number * 7 % 600, 200);
            assert!(store.row_cache_bytes() as usize <= BYTES + 1000);
            if restarts && number % 20 == 0 {
                (store, writer) = open(&engine, BYTES);
                while store.cache_step().unwrap() {}
            }
        }
        assert!(store.row_cache_bytes() as usize > BYTES / 4 * 3);
        assert_eq!(rows_without_value(&**store.view().snapshot()), 0);
        assert!((100..300).contains(&rows_without_value(&*engine.snapshot().unwrap())));
        store.verify().unwrap();
    }
}

#[test]
fn a_smaller_cache_returns_values_in_the_background() {
    let engine = Arc::new(MemoryBackend::new());
    let (_, mut writer) = open(&engine, 1 << 20);
    (0..300).for_each(|number| put(&mut writer, number, 200));
    for bytes in [20_000, 0] {
        let (store, mut writer) = open(&engine, bytes);
        while store.cache_step().unwrap() {}
        put(&mut writer, 0, 200);
        assert_eq!(rows_without_value(&**store.view().snapshot()), 0);
        store.verify().unwrap();
    }
    assert_eq!(rows_without_value(&*engine.snapshot().unwrap()), 0);
}
