//! Random requests against the store and the model, with compactions, purges, crashes and reads at any revision in
//! between. Half of the runs begin with a history in format 2. Runs on the memory backend and on RocksDB.

use crate::engines::{Engine, RocksDb};
use crate::model::{Event, Model};
use crate::support::Fixture;
use crate::{hashes, import, old_formats};
use ::support::SplitMix64;
use bytes::Bytes;
use model::pb::etcdserverpb::{RangeRequest, RangeResponse};
use model::{KeyRange, Rejection, Revision, RevisionKey};
use mvcc::{ChangesLimit, Error, KeyChange, MvccBug, PurgeProgress, Read, RevisionChanges, View};
use std::ops::Bound::Unbounded;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use storage::memory::MemoryBackend;

mod large;

/// Seeds to run first. Add the seed that a failing test prints.
const FAILED_SEEDS: &[u64] = &[];

/// The seeds that must pass, and of which one must fail with each seeded bug.
const MEMORY_SEEDS: u64 = 200;

const KEYS: &[&[u8]] = &[
    b"\0",
    b"a",
    b"a\0",
    b"a\0\0",
    b"a\0b",
    b"a\x01",
    b"aa",
    b"b",
    b"b\xff",
    b"b\xff\xff",
    b"ba",
    b"c",
    b"c/1",
    b"c/2",
    b"c/3",
    b"c/4",
    b"c/5",
    b"c/6",
    b"c/7",
    b"c/8",
    b"d",
    b"\xff",
    b"\xff\xff",
];

#[test]
fn the_store_behaves_like_the_model() {
    play::<MemoryBackend>(MEMORY_SEEDS, 200);
}

/// The fault: errors that only the production engine can have, in cursors, tombstones, batches and flushes.
#[test]
fn the_store_on_rocksdb_behaves_like_the_model() {
    play::<RocksDb>(support::repetitions(24, 100), 400);
}

support::seeded_bugs::test_detection!(the_model_finds_each_seeded_bug, MvccBug, || {
    (0x5eed_0000..0x5eed_0000 + MEMORY_SEEDS)
        .any(|seed| std::panic::catch_unwind(|| Run::<MemoryBackend>::new(seed).steps(200)).is_err())
});

/// Threads that share the seeds. An engine on disk mostly waits for syncs.
const THREADS: usize = 8;

fn play<E: Engine>(seeds: u64, steps: usize) {
    // 10,000 seeds take an hour.
    let seeds = support::seeds(0x5eed_0000..0x5eed_0000 + seeds);
    let seeds: Vec<u64> = FAILED_SEEDS.iter().copied().chain(seeds).collect();
    let compared = &AtomicU64::new(0);
    std::thread::scope(|scope| {
        for share in seeds.chunks(seeds.len().div_ceil(THREADS)) {
            scope.spawn(move || {
                for seed in share {
                    // Shown only if the test fails.
                    println!("seed {seed:#x}");
                    compared.fetch_add(Run::<E>::new(*seed).steps(steps), Ordering::Relaxed);
                }
            });
        }
    });
    println!("{} responses compared", compared.load(Ordering::Relaxed));
}

/// Returns whether the store behaves like the model, also for requests that are written in several batches.
pub(crate) fn is_like_the_model() -> bool {
    (0..MEMORY_SEEDS).all(|seed| {
        let small = || Run::<MemoryBackend>::new(seed).steps(200);
        std::panic::catch_unwind(|| (small(), large::play::<MemoryBackend>(seed))).is_ok()
    })
}

struct Run<E> {
    random: SplitMix64,
    fixture: Fixture<E>,
    /// Including uncommitted requests.
    model: Model,
    /// As committed.
    committed: Model,
    /// States after the last flush and after each batch since.
    durable: Vec<Model>,
    /// A slow reader's view, and the state that it must show.
    held: Option<(Arc<View>, Model)>,
    /// Share of the requests that put one of two keys, whose chains of versions thus get long.
    hot_percent: u64,
    /// Number of responses compared with the model's.
    compared: u64,
}

impl<E: Engine> Run<E> {
    fn new(seed: u64) -> Run<E> {
        let model = Model::new();
        Run {
            random: SplitMix64(seed),
            fixture: Fixture::open_with(E::new(), options(&mut SplitMix64(seed))),
            committed: model.clone(),
            durable: vec![model.clone()],
            model,
            held: None,
            hot_percent: [0, 30, 80][seed as usize % 3],
            compared: 0,
        }
    }

    fn steps(mut self, steps: usize) -> u64 {
        if self.random.percent(50) {
            self.begin_in_format_2();
        }
        for _ in 0..steps {
            match self.random.below(120) {
                0..50 => self.request(),
                50..72 => self.commit(),
                72..80 => self.compact(),
                80..92 => self.compaction_step(),
                92..100 => self.read(),
                100..103 => self.hold_view(),
                // Flushes and restarts of a real engine take most of the time.
                103.. if !E::KEEPS_SOME && self.random.percent(60) => self.read(),
                103..111 => self.purge(),
                111..114 => self.cache_steps(),
                114..116 => self.flush(),
                _ => self.crash(),
            }
        }
        self.commit();
        self.check();
        self.fixture.remove_obsolete();
        self.check();
        self.purge_everything();
        self.compared
    }

    fn request(&mut self) {
        if self.random.percent(20) {
            let keys = [(); 6].map(|()| Bytes::from_static(self.random.pick(KEYS)));
            self.fixture.writer.prefetch(&keys);
        }
        let mut tx = self.fixture.writer.begin();
        for _ in 0..1 + self.random.below(4) {
            self.compared += 1;
            let is_hot = self.random.percent(self.hot_percent);
            if is_hot || self.random.percent(60) {
                let key = Bytes::from_static(self.random.pick(if is_hot { &KEYS[1..3] } else { KEYS }));
                let value = Bytes::from(vec![b'v'; self.random.below(4) as usize]);
                let lease = self.random.pick(&[0, 0, 7, -7]);
                let before = tx.put(key.clone(), value.clone(), lease).unwrap();
                let expected = self.model.put(&key, &value, lease);
                assert_eq!(
                    before.map(|kv| kv.encoded),
                    expected.map(|version| version.encode())
                );
            } else if self.random.percent(60) {
                let range = key_range(&mut self.random);
                let deleted = tx.delete_range(&range).unwrap();
                let expected = self.model.delete_range(&range);
                let deleted: Vec<_> = deleted.into_iter().map(|kv| kv.encoded).collect();
                let expected: Vec<_> = expected.iter().map(|version| version.encode()).collect();
                assert_eq!(deleted, expected);
            } else {
                compare_range(&tx, &self.model, &mut self.random);
            }
        }
        assert_eq!(tx.finish().0, self.model.finish());
    }

    fn commit(&mut self) {
        let changes = self.fixture.writer.commit().unwrap();
        let new_events = self.model.events[self.committed.events.len()..].to_vec();
        assert_eq!(flat(&changes), new_events);
        let wrote = new_events.len() + (self.model.compacted - self.committed.compacted) as usize;
        self.committed = self.model.clone();
        if wrote > 0 {
            self.durable.push(self.committed.clone());
        }
        self.check();
    }

    fn compact(&mut self) {
        let revision = self.random.below(self.model.revision as u64 + 3) as i64 - 1;
        let result = self.fixture.writer.compact(Revision(revision));
        assert_eq!(rejection(result), self.model.compact(revision));
    }

    fn compaction_step(&mut self) {
        let pending = self.fixture.store.compaction_pending();
        self.fixture
            .store
            .compaction_step(1 + self.random.below(5) as usize)
            .unwrap();
        if pending {
            self.durable.push(self.committed.clone());
        }
        self.check();
    }

    fn read(&mut self) {
        let view = self.fixture.view();
        for _ in 0..20 {
            compare_range(&*view, &self.committed, &mut self.random);
        }
        self.compared += 20;
    }

    fn hold_view(&mut self) {
        self.held = self
            .random
            .percent(70)
            .then(|| (self.fixture.view(), self.committed.clone()));
    }

    fn purge(&mut self) {
        if self.random.percent(30) {
            self.fixture.store.request_purge();
        }
        for _ in 0..1 + self.random.below(6) {
            let progress = self.fixture.store.purge_step().unwrap();
            if matches!(progress, PurgeProgress::NeedsFlush { .. }) && self.random.percent(70) {
                self.flush();
                // The steps after a flush must not be purged with those before it.
                self.compaction_step();
            }
        }
        self.check();
    }

    /// Checks that no obsolete record remains when nothing needs it.
    fn purge_everything(&mut self) {
        self.held = None;
        self.flush();
        self.fixture.store.request_purge();
        while let PurgeProgress::More | PurgeProgress::WaitsForEngine =
            self.fixture.store.purge_step().unwrap()
        {}
        assert_eq!(self.fixture.store.purge_step().unwrap(), PurgeProgress::Idle);
        self.check();
        let snapshot = E::handle(&self.fixture.backend).snapshot().unwrap();
        let mut log = snapshot
            .scan(storage::ColumnFamily::Log, (Unbounded, Unbounded))
            .unwrap();
        let stored = std::iter::from_fn(|| log.next().unwrap().map(drop)).count();
        assert_eq!(stored, exported(&self.fixture.view()).len());
    }

    fn cache_steps(&mut self) {
        while self.fixture.store.cache_step().unwrap() && self.random.percent(70) {}
        self.check();
        // The steps may have written batches.
        self.flush();
    }

    fn begin_in_format_2(&mut self) {
        for _ in 0..self.random.below(60) {
            self.request();
        }
        self.commit();
        self.flush();
        let stopped = Arc::new(self.fixture.backend.crash(0));
        old_formats::rewrite_as_format_2(&*E::handle(&stopped), &self.committed.events);
        self.fixture = Fixture::open_with(stopped.crash(0), options(&mut self.random));
        self.flush();
        self.check();
    }

    fn flush(&mut self) {
        self.fixture.flush();
        self.durable.drain(..self.durable.len() - 1);
    }

    fn crash(&mut self) {
        let most = if E::KEEPS_SOME {
            self.durable.len() as u64
        } else {
            1
        };
        let batches = self.random.below(most) as usize;
        self.fixture = Fixture::open_with(self.fixture.backend.crash(batches), options(&mut self.random));
        self.held = None;
        self.committed = self.durable[batches].clone();
        self.model = self.committed.clone();
        self.durable = vec![self.committed.clone()];
        self.fixture.flush();
        self.check();
    }

    fn check(&mut self) {
        self.fixture.store.verify().unwrap();
        let view = self.fixture.view();
        assert_eq!(
            (view.revision().0, view.compacted().0),
            (self.committed.revision, self.committed.compacted)
        );
        let from = self.random.below(self.committed.revision as u64 + 2) as i64;
        let limit = ChangesLimit {
            revisions: 1 + self.random.below(5) as usize,
            bytes: self.random.below(2000) as usize,
        };
        match view.changes(Revision(from), limit) {
            Ok(changes) => {
                let expected = history(&self.committed, from);
                let found = flat(&changes);
                assert_eq!(found, expected[..found.len()]);
                assert!(changes.len() <= limit.revisions);
                assert_eq!(found.is_empty(), expected.is_empty());
                let next = expected.get(found.len());
                assert!(next.is_none_or(|next| next.revision > changes.last().unwrap().revision.0));
            }
            error => {
                assert_eq!(rejection(error.map(drop)), Err(Rejection::Compacted));
                assert!(from < self.committed.compacted);
            }
        }
        let revision = self.random.below(self.committed.revision as u64 + 2) as i64;
        hashes::compare(&self.fixture.store, &self.committed, Revision(revision));
        compare_range(&*view, &self.committed, &mut self.random);
        compare_chunks(&view, &self.committed, &mut self.random);
        compare_key_history(&view, &self.committed, &mut self.random);
        if !self.fixture.store.compaction_pending() {
            let kept = self.committed.events.iter().filter(|event| {
                let is_last_deletion =
                    event.kind == model::EventKind::Delete && event.revision == self.committed.compacted;
                is_last_deletion || import::is_kept(&self.committed, event)
            });
            let kept: Vec<_> = kept.map(|event| (event.revision, event.sub)).collect();
            assert_eq!(exported(&view), kept);
        }
        if let Some((view, model)) = &self.held {
            compare_chunks(view, model, &mut self.random);
        }
        // Revisions, events, hash, range, pages and the history of a key.
        self.compared += 6;
    }
}

fn exported(view: &View) -> Vec<(i64, i64)> {
    let mut positions = Vec::new();
    view.export(|at, _, _| {
        positions.push((at.main.0, at.sub));
        Ok::<_, Error>(())
    })
    .unwrap();
    positions
}

fn compare_key_history(view: &View, model: &Model, random: &mut SplitMix64) {
    let key = random.pick(&KEYS[..5]);
    let main = random.below(model.revision as u64 + 2) as i64;
    let before = RevisionKey {
        main: Revision(main),
        sub: random.below(2) as i64,
    };
    let own = model
        .events
        .iter()
        .rev()
        .filter(|event| event.key == key && (event.revision, event.sub) < (main, before.sub));
    let (readable, compacted): (Vec<_>, Vec<_>) = own.partition(|event| event.revision > model.compacted);
    let visible = compacted
        .into_iter()
        .take(1)
        .filter(|event| event.kind == model::EventKind::Put);
    let mut expected: Vec<_> = readable
        .into_iter()
        .chain(visible)
        .map(|event| event.kv.clone())
        .collect();
    if main <= model.compacted {
        expected.clear();
    }
    let found = view.key_history(key, before, usize::MAX, usize::MAX).unwrap();
    assert_eq!(
        found
            .changes
            .into_iter()
            .map(|change| change.kv)
            .collect::<Vec<_>>(),
        expected
    );

    let range = KeyRange::prefix(Bytes::copy_from_slice(&key[..1]));
    let is_readable =
        |event: &&Event| (event.revision, event.sub) < (main, before.sub) && event.revision > model.compacted;
    let expected = model.events.iter().rev().filter(is_readable);
    let expected = expected.filter(|event| range.contains(&event.key));
    // Of so few keys, no others are visited.
    let found = view.history_before(&range, before, usize::MAX, usize::MAX, &|_| true);
    let found = found.unwrap().changes.into_iter().map(|change| change.kv);
    assert_eq!(
        Vec::from_iter(found),
        Vec::from_iter(expected.map(|event| event.kv.clone()))
    );
}

/// Returns the events that a watcher starting at `from` must receive.
fn history(model: &Model, from: i64) -> Vec<Event> {
    let mut events: Vec<_> = model
        .events
        .iter()
        .filter(|event| event.revision >= from)
        .cloned()
        .collect();
    // Of the compacted revision, only changes that were not replaced within it remain, without their previous versions.
    for event in &mut events {
        if event.revision <= model.compacted {
            event.prev_kv.clear();
        }
    }
    let last_at = |key: &Bytes| {
        let compacted = model
            .events
            .iter()
            .filter(|event| event.revision == model.compacted);
        compacted
            .filter(|event| event.key == key)
            .map(|event| event.sub)
            .max()
    };
    events.retain(|event| event.revision != model.compacted || Some(event.sub) == last_at(&event.key));
    events
}

fn compare_range(read: &impl Read, model: &Model, random: &mut SplitMix64) {
    let request = range_request(model.revision, random);
    let response = read.range(&request);
    match model.range(&request) {
        Ok(expected) => assert_eq!(response.unwrap(), expected, "{request:?}"),
        Err(expected) => assert_eq!(rejection(response.map(drop)), Err(expected), "{request:?}"),
    }
    let key = Bytes::from_static(random.pick(KEYS));
    let newest = RangeRequest {
        key: key.clone(),
        ..Default::default()
    };
    let expected = model.range(&newest).unwrap().kvs;
    assert_eq!(
        read.get(&key)
            .unwrap()
            .map(|kv| kv.encoded)
            .into_iter()
            .collect::<Vec<_>>(),
        expected
    );
}

/// Compares a list read in pages with the same list read as a stream of chunks.
fn compare_chunks(view: &mvcc::View, model: &Model, random: &mut SplitMix64) {
    let lowest = model.compacted.max(1);
    let revision = lowest + random.below((model.revision - lowest + 1) as u64) as i64;
    let range = key_range(random);
    let limit = 1 + random.below(6) as usize;
    let bytes_max = random.pick(&[0, 50, usize::MAX]);
    let mut request = RangeRequest {
        key: range.start().clone(),
        range_end: range.range_end(),
        revision,
        limit: limit as i64,
        ..Default::default()
    };
    let mut from = None;
    loop {
        let page: RangeResponse = view.range(&request).unwrap();
        assert_eq!(page, model.range(&request).unwrap());
        let chunk = view
            .chunk(&range, from.as_ref(), revision, limit, bytes_max, false)
            .unwrap();
        let mut bytes = 0;
        let expected = page.kvs.iter().take_while(|kv| {
            let fits = bytes == 0 || bytes < bytes_max;
            bytes += kv.len();
            fits
        });
        assert!(chunk.kvs.iter().eq(expected));
        assert_eq!(
            chunk.next.is_some(),
            page.more || chunk.kvs.len() < page.kvs.len()
        );
        if chunk.next.is_none() {
            break;
        }
        let last = mvcc::Kv::decode(chunk.kvs.last().unwrap().clone()).unwrap();
        request.key = [&last.key[..], &[0]].concat().into();
        from = chunk.next;
    }
}

fn key_range(random: &mut SplitMix64) -> KeyRange {
    let start = Bytes::from_static(random.pick(KEYS));
    let end = match random.below(4) {
        0 => Bytes::new(),
        1 => Bytes::from_static(&[0]),
        _ => Bytes::from_static(random.pick(KEYS)),
    };
    KeyRange::new(start, end)
}

fn range_request(revision: i64, random: &mut SplitMix64) -> RangeRequest {
    let range = key_range(random);
    let mut request = RangeRequest {
        key: range.start().clone(),
        range_end: range.range_end(),
        ..Default::default()
    };
    if random.percent(60) {
        request.revision = random.below(revision as u64 + 4) as i64 - 1;
    }
    if random.percent(50) {
        request.limit = random.below(7) as i64 - 1;
    }
    if random.percent(40) {
        request.sort_order = random.below(3) as i32;
        request.sort_target = random.below(5) as i32;
    }
    request.keys_only = random.percent(20);
    request.count_only = random.percent(15);
    for filter in [
        &mut request.min_mod_revision,
        &mut request.max_mod_revision,
        &mut request.min_create_revision,
        &mut request.max_create_revision,
    ] {
        if random.percent(10) {
            *filter = random.below(revision as u64 + 2) as i64;
        }
    }
    request
}

fn flat(changes: &[Arc<RevisionChanges>]) -> Vec<Event> {
    let event = |revision: Revision, change: &KeyChange| {
        let event = model::encode_event(change.kind, &change.kv, b"");
        assert_eq!(change.event, event);
        Event {
            revision: revision.0,
            sub: change.sub,
            key: change.key.clone(),
            kind: change.kind,
            kv: change.kv.clone(),
            prev_kv: change.prev_kv.clone(),
        }
    };
    let all = changes.iter().map(|changes| {
        changes
            .changes
            .iter()
            .map(|change| event(changes.revision, change))
    });
    all.flatten().collect()
}

fn rejection(result: Result<(), Error>) -> Result<(), Rejection> {
    match result {
        Ok(()) => Ok(()),
        Err(Error::Rejected(rejection)) => Err(rejection),
        Err(error) => panic!("{error}"),
    }
}

/// Returns options without a row cache, with one that the store outgrows, or with one that holds all keys.
fn options(random: &mut SplitMix64) -> mvcc::Options {
    mvcc::Options {
        row_cache_bytes: random.pick(&[0, 2 << 10, 1 << 20]),
        ..crate::support::OPTIONS
    }
}
