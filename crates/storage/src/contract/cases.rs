//! Tests of one property each.

use super::engine::Engine;
use super::model::{Model, assert_same};
use crate::backend::Backend;
use crate::{Batch, ColumnFamily};
use std::ops::Bound::{Excluded, Included, Unbounded};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

type Case = fn(&dyn Engine, &Path);

pub(super) const ALL: [(&str, Case); 14] = [
    ("later_changes_in_a_batch_win", later_changes_in_a_batch_win),
    (
        "keys_and_values_are_arbitrary_bytes",
        keys_and_values_are_arbitrary_bytes,
    ),
    ("column_families_are_independent", column_families_are_independent),
    (
        "readers_never_see_partial_batches",
        readers_never_see_partial_batches,
    ),
    ("snapshots_do_not_change", snapshots_do_not_change),
    (
        "many_keys_are_found_at_their_positions",
        many_keys_are_found_at_their_positions,
    ),
    ("snapshot_outlives_the_store", snapshot_outlives_the_store),
    ("cursors_stay_within_bounds", cursors_stay_within_bounds),
    ("seek_stays_within_bounds", seek_stays_within_bounds),
    ("range_deletion_excludes_its_end", range_deletion_excludes_its_end),
    (
        "checkpoint_is_complete_and_independent",
        checkpoint_is_complete_and_independent,
    ),
    (
        "crash_loses_only_unflushed_batches",
        crash_loses_only_unflushed_batches,
    ),
    ("flushed_store_reopens_unchanged", flushed_store_reopens_unchanged),
    ("sizes_follow_the_data", sizes_follow_the_data),
];

fn put(store: &dyn Backend, family: ColumnFamily, rows: &[(&str, &str)]) {
    let mut batch = Batch::new();
    for (key, value) in rows {
        batch.put(family, key.as_bytes().to_vec(), value.as_bytes().to_vec());
    }
    store.write(batch).unwrap();
}

fn get(store: &dyn Backend, family: ColumnFamily, key: &str) -> Option<String> {
    let value = store.get(family, key.as_bytes()).unwrap();
    let in_snapshot = store.snapshot().unwrap().get(family, key.as_bytes()).unwrap();
    assert_eq!(value, in_snapshot, "a fresh snapshot shows what the store shows");
    value.map(|value| String::from_utf8(value.to_vec()).unwrap())
}

fn later_changes_in_a_batch_win(engine: &dyn Engine, scratch: &Path) {
    let store = engine.open(&scratch.join("store")).unwrap();
    let family = ColumnFamily::Current;
    let mut batch = Batch::new();
    batch.put(family, "twice", "first");
    batch.put(family, "twice", "second");
    batch.put(family, "gone", "value");
    batch.delete(family, "gone");
    batch.put(family, "in range, before", "value");
    batch.delete_range(family, "in", "in s");
    batch.put(family, "in range, after", "value");
    batch.delete(family, "never there");
    store.write(batch).unwrap();
    assert_eq!(get(&*store, family, "twice").as_deref(), Some("second"));
    assert_eq!(get(&*store, family, "gone"), None);
    assert_eq!(get(&*store, family, "in range, before"), None);
    assert_eq!(get(&*store, family, "in range, after").as_deref(), Some("value"));

    store.write(Batch::new()).unwrap();
    assert_eq!(get(&*store, family, "twice").as_deref(), Some("second"));
}

fn keys_and_values_are_arbitrary_bytes(engine: &dyn Engine, scratch: &Path) {
    let store = engine.open(&scratch.join("store")).unwrap();
    let mut model = Model::default();
    let mut batch = Batch::new();
    for byte in 0..=255u8 {
        batch.put(ColumnFamily::Log, vec![byte], vec![byte; 3]);
        batch.put(ColumnFamily::Log, vec![byte, 0], vec![]);
        batch.put(ColumnFamily::Log, vec![0xff, 0xff, byte], vec![0]);
    }
    batch.put(ColumnFamily::Log, vec![], vec![1]);
    batch.put(
        ColumnFamily::Log,
        vec![b'k'; store.key_bytes_max().min(100_000)],
        vec![b'v'; 1_600_000],
    );
    model.apply(&batch);
    store.write(batch).unwrap();
    assert_same(&*store.snapshot().unwrap(), &model);
    store.flush().unwrap();
    assert_same(&*store.snapshot().unwrap(), &model);
}

fn column_families_are_independent(engine: &dyn Engine, scratch: &Path) {
    let store = engine.open(&scratch.join("store")).unwrap();
    for family in ColumnFamily::ALL {
        put(&*store, family, &[("a", family.name()), ("b", "")]);
    }
    let mut batch = Batch::new();
    batch.delete_range(ColumnFamily::Log, "a", "z");
    batch.delete(ColumnFamily::Auth, "a");
    store.write(batch).unwrap();
    for family in ColumnFamily::ALL {
        let expected = (!matches!(family, ColumnFamily::Log | ColumnFamily::Auth)).then_some(family.name());
        assert_eq!(get(&*store, family, "a").as_deref(), expected, "{family:?}");
    }
}

fn readers_never_see_partial_batches(engine: &dyn Engine, scratch: &Path) {
    let store = engine.open(&scratch.join("store")).unwrap();
    let done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            for round in 0..400u32 {
                let mut batch = Batch::new();
                for family in ColumnFamily::ALL {
                    batch.put(family, "round", round.to_string());
                    batch.put(family, format!("{round:04}"), vec![b'x'; 200]);
                }
                store.write(batch).unwrap();
                if round % 100 == 50 {
                    store.flush().unwrap();
                }
            }
            done.store(true, Ordering::Release);
        });
        let mut last = None;
        while !done.load(Ordering::Acquire) {
            let snapshot = store.snapshot().unwrap();
            let rounds = ColumnFamily::ALL.map(|family| {
                let round = snapshot.get(family, b"round").unwrap()?;
                Some(std::str::from_utf8(&round).unwrap().parse::<u32>().unwrap())
            });
            assert!(
                rounds.iter().all(|round| *round == rounds[0]),
                "partial batch: {rounds:?}"
            );
            assert!(last <= rounds[0], "a later snapshot shows an earlier batch");
            last = rounds[0];
            if let Some(round) = last {
                let mut cursor = snapshot
                    .scan(ColumnFamily::Log, (Unbounded, Excluded(b"r")))
                    .unwrap();
                let mut rows = 0;
                while cursor.next().unwrap().is_some() {
                    rows += 1;
                }
                assert_eq!(rows, round + 1);
            }
        }
    });
}

fn snapshots_do_not_change(engine: &dyn Engine, scratch: &Path) {
    let store = engine.open(&scratch.join("store")).unwrap();
    let mut model = Model::default();
    let mut snapshots = Vec::new();
    for round in 0..12u32 {
        let mut batch = Batch::new();
        for key in 0..40u32 {
            batch.put(
                ColumnFamily::Current,
                format!("{:03}", key * 7 % 50),
                format!("{round}"),
            );
        }
        batch.delete(ColumnFamily::Current, format!("{:03}", round * 3));
        batch.delete_range(
            ColumnFamily::Current,
            format!("{:03}", round),
            format!("{:03}", round + 2),
        );
        model.apply(&batch);
        store.write(batch).unwrap();
        snapshots.push((store.snapshot().unwrap(), model.clone()));
        match round {
            5 => store.flush().unwrap(),
            8 => store.defragment().unwrap(),
            _ => {}
        }
    }
    for (snapshot, model) in &snapshots {
        assert_same(&**snapshot, model);
    }
}

fn many_keys_are_found_at_their_positions(engine: &dyn Engine, scratch: &Path) {
    let store = engine.open(&scratch.join("store")).unwrap();
    put(
        &*store,
        ColumnFamily::Current,
        &[("a", "old"), ("b", "2"), ("d", "4")],
    );
    store.flush().unwrap();
    put(&*store, ColumnFamily::Current, &[("a", "1")]);
    let snapshot = store.snapshot().unwrap();
    put(&*store, ColumnFamily::Current, &[("b", "new"), ("c", "new")]);
    let keys: [&[u8]; 6] = [b"d", b"c", b"b", b"a", b"b", b""];
    let mut found = vec![None; keys.len()];
    snapshot.get_many(ColumnFamily::Current, &keys, &mut |position, value| {
        found[position] = Some(value.unwrap().map(<[u8]>::to_vec));
    });
    let expected = [Some("4"), None, Some("2"), Some("1"), Some("2"), None];
    assert_eq!(found, expected.map(|value| Some(value.map(Vec::from))));
}

fn snapshot_outlives_the_store(engine: &dyn Engine, scratch: &Path) {
    let store = engine.open(&scratch.join("store")).unwrap();
    put(&*store, ColumnFamily::Current, &[("a", "1"), ("b", "2")]);
    let snapshot = store.snapshot().unwrap();
    let mut cursor = snapshot
        .scan(ColumnFamily::Current, (Unbounded, Unbounded))
        .unwrap();
    drop(store);
    assert_eq!(cursor.next().unwrap(), Some((&b"a"[..], &b"1"[..])));
    assert_eq!(
        snapshot.get(ColumnFamily::Current, b"b").unwrap().as_deref(),
        Some(&b"2"[..])
    );
}

fn cursors_stay_within_bounds(engine: &dyn Engine, scratch: &Path) {
    let store = engine.open(&scratch.join("store")).unwrap();
    let mut model = Model::default();
    // Enough data to combine memtables, flushed files and deleted ranges.
    for part in 0..3u32 {
        let mut batch = Batch::new();
        for key in 0..300u32 {
            batch.put(
                ColumnFamily::Versions,
                format!("{:04}", key * 3 + part),
                format!("value {key}"),
            );
        }
        batch.delete_range(
            ColumnFamily::Versions,
            format!("{:04}", 300 * part),
            format!("{:04}", 300 * part + 40),
        );
        model.apply(&batch);
        store.write(batch).unwrap();
        if part < 2 {
            store.flush().unwrap();
        }
    }
    let snapshot = store.snapshot().unwrap();
    let keys = ["", "0", "0000", "0041", "00415", "0450", "0899", "1"];
    for low in keys {
        for high in keys {
            let (low, high) = (low.as_bytes(), high.as_bytes());
            for low in [Unbounded, Included(low), Excluded(low)] {
                for high in [Unbounded, Included(high), Excluded(high)] {
                    model.check_range(&*snapshot, ColumnFamily::Versions, (low, high));
                }
            }
        }
    }
}

fn seek_stays_within_bounds(engine: &dyn Engine, scratch: &Path) {
    let store = engine.open(&scratch.join("store")).unwrap();
    put(
        &*store,
        ColumnFamily::Log,
        &[("a", ""), ("c", ""), ("e", ""), ("g", ""), ("i", "")],
    );
    let snapshot = store.snapshot().unwrap();
    let mut cursor = snapshot
        .scan(ColumnFamily::Log, (Excluded(b"a"), Excluded(b"i")))
        .unwrap();
    let mut seek = |key: &str| {
        cursor.seek(key.as_bytes()).unwrap();
        let first = cursor
            .next()
            .unwrap()
            .map(|(key, _)| String::from_utf8(key.to_vec()).unwrap());
        let second = cursor
            .next()
            .unwrap()
            .map(|(key, _)| String::from_utf8(key.to_vec()).unwrap());
        (first, second)
    };
    let keys = |first: &str, second: &str| {
        let some = |key: &str| Some(key.to_owned()).filter(|key| !key.is_empty());
        (some(first), some(second))
    };
    assert_eq!(seek("c"), keys("c", "e"));
    assert_eq!(seek("d"), keys("e", "g"));
    assert_eq!(seek("e"), keys("e", "g"), "the key last shown but one, again");
    assert_eq!(seek(""), keys("c", "e"), "before the range");
    assert_eq!(seek("a"), keys("c", "e"), "at the excluded start");
    assert_eq!(seek("g"), keys("g", ""));
    assert_eq!(seek("h"), keys("", ""));
    assert_eq!(seek("i"), keys("", ""), "at the excluded end");
    assert_eq!(seek("z"), keys("", ""), "behind the range");
    assert_eq!(seek("c"), keys("c", "e"), "after the end was reached");
}

fn range_deletion_excludes_its_end(engine: &dyn Engine, scratch: &Path) {
    let store = engine.open(&scratch.join("store")).unwrap();
    let mut model = Model::default();
    let change = |model: &mut Model, fill: &dyn Fn(&mut Batch)| {
        let mut batch = Batch::new();
        fill(&mut batch);
        model.apply(&batch);
        store.write(batch).unwrap();
        assert_same(&*store.snapshot().unwrap(), model);
    };
    let key = |n: u32| format!("{n:05}");
    change(&mut model, &|batch| {
        for n in 0..3000 {
            batch.put(ColumnFamily::Log, key(n), "x");
        }
    });
    change(&mut model, &|batch| {
        batch.delete_range(ColumnFamily::Log, key(10), key(11))
    });
    change(&mut model, &|batch| {
        batch.delete_range(ColumnFamily::Log, key(20), key(20))
    });
    change(&mut model, &|batch| {
        batch.delete_range(ColumnFamily::Log, key(31), key(30))
    });
    change(&mut model, &|batch| {
        batch.delete_range(ColumnFamily::Log, "", key(100))
    });
    store.flush().unwrap();
    change(&mut model, &|batch| {
        batch.delete_range(ColumnFamily::Log, key(50), key(2990))
    });
    change(&mut model, &|batch| {
        batch.put(ColumnFamily::Log, key(1000), "back")
    });
    store.defragment().unwrap();
    assert_same(&*store.snapshot().unwrap(), &model);
    change(&mut model, &|batch| {
        batch.delete_range(ColumnFamily::Log, "", "z")
    });
    change(&mut model, &|batch| batch.put(ColumnFamily::Log, key(7), "again"));
}

fn checkpoint_is_complete_and_independent(engine: &dyn Engine, scratch: &Path) {
    let store = engine.open(&scratch.join("store")).unwrap();
    let mut before = Model::default();
    for (n, family) in ColumnFamily::ALL.into_iter().enumerate() {
        let mut batch = Batch::new();
        for key in 0..200u32 {
            batch.put(family, format!("{key:04}"), format!("{n} {key}"));
        }
        batch.delete_range(family, "0050", "0060");
        before.apply(&batch);
        store.write(batch).unwrap();
        if n == 4 {
            store.flush().unwrap();
        }
    }
    let copy_dir = scratch.join("copy");
    store.checkpoint(&copy_dir).unwrap();
    store.checkpoint(&copy_dir).expect_err("the directory exists");
    put(&*store, ColumnFamily::Current, &[("later", "")]);
    store.flush().unwrap();

    let copy = engine.open(&copy_dir).unwrap();
    assert_same(&*copy.snapshot().unwrap(), &before);
    put(&*copy, ColumnFamily::Current, &[("only in the copy", "")]);
    copy.defragment().unwrap();
    assert_eq!(get(&*copy, ColumnFamily::Current, "later"), None);
    assert_eq!(get(&*store, ColumnFamily::Current, "only in the copy"), None);
    assert_eq!(get(&*store, ColumnFamily::Current, "later").as_deref(), Some(""));

    let copy_of_copy = scratch.join("copy of copy");
    copy.checkpoint(&copy_of_copy).unwrap();
    drop((copy, store));
    let copy = engine.open(&copy_of_copy).unwrap();
    assert_eq!(
        get(&*copy, ColumnFamily::Current, "only in the copy").as_deref(),
        Some("")
    );
}

fn crash_loses_only_unflushed_batches(engine: &dyn Engine, scratch: &Path) {
    let dir = scratch.join("store");
    let store = engine.open(&dir).unwrap();
    let mut models = vec![Model::default()];
    for n in 0..30u32 {
        let mut batch = Batch::new();
        for family in ColumnFamily::ALL {
            batch.put(family, format!("{:02}", n % 7), n.to_string());
        }
        batch.put(ColumnFamily::Meta, "batches", (n + 1).to_string());
        batch.put(ColumnFamily::Log, format!("log {n:04}"), vec![b'x'; 300]);
        batch.delete_range(
            ColumnFamily::Log,
            "log ",
            format!("log {:04}", n.saturating_sub(5)),
        );
        let mut model = models[models.len() - 1].clone();
        model.apply(&batch);
        models.push(model);
        store.write(batch).unwrap();
        if n == 19 {
            store.flush().unwrap();
        }
    }
    let durable = store.get_durable(ColumnFamily::Meta, b"batches").unwrap();
    let image = scratch.join("image");
    engine.crash(&dir, &image);
    let found = engine.open(&image).unwrap();
    let found = Model::read(&*found.snapshot().unwrap());
    let batches = models.iter().position(|model| *model == found);
    let batches = batches.expect("the state after one of the batches, each of them whole");
    assert!(batches >= 20, "only {batches} of 20 flushed batches were found");
    if let Some(durable) = durable {
        let durable: usize = std::str::from_utf8(&durable).unwrap().parse().unwrap();
        assert!(
            batches >= durable,
            "{durable} batches were reported as durable, {batches} were found"
        );
    }
}

fn flushed_store_reopens_unchanged(engine: &dyn Engine, scratch: &Path) {
    let dir = scratch.join("store");
    let mut model = Model::default();
    for round in 0..3u32 {
        let store = engine.open(&dir).unwrap();
        assert_same(&*store.snapshot().unwrap(), &model);
        let mut batch = Batch::new();
        for family in ColumnFamily::ALL {
            batch.put(family, format!("{round}"), vec![b'x'; 100]);
            batch.delete(family, format!("{}", round.wrapping_sub(2)));
        }
        model.apply(&batch);
        store.write(batch).unwrap();
        store.flush().unwrap();
        store.flush().unwrap();
    }
}

fn sizes_follow_the_data(engine: &dyn Engine, scratch: &Path) {
    let store = engine.open(&scratch.join("store")).unwrap();
    let empty = store.sizes().unwrap();
    let mut batch = Batch::new();
    let mut state = 1u64;
    for key in 0..2000u32 {
        // Random bytes, which do not compress.
        let value: Vec<u8> = std::iter::repeat_with(|| {
            state = state
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1_442_695_040_888_963_407);
            (state >> 56) as u8
        })
        .take(1000)
        .collect();
        batch.put(ColumnFamily::Current, key.to_be_bytes().to_vec(), value);
    }
    store.write(batch).unwrap();
    store.flush().unwrap();
    let full = store.sizes().unwrap();
    assert!(full.disk >= empty.disk + 1_500_000, "{empty:?} {full:?}");
    assert!(full.in_use <= full.disk && full.in_use >= 1_500_000, "{full:?}");
    let mut batch = Batch::new();
    batch.delete_range(
        ColumnFamily::Current,
        100u32.to_be_bytes().to_vec(),
        u32::MAX.to_be_bytes().to_vec(),
    );
    store.write(batch).unwrap();
    store.flush().unwrap();
    store.defragment().unwrap();
    let reclaimed = store.sizes().unwrap();
    assert!(reclaimed.in_use < full.in_use / 2, "{full:?} {reclaimed:?}");
}
