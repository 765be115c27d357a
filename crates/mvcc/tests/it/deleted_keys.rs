//! The rows that the engine returns for locks, lists and queues, after many keys have come and gone.

use crate::support::bytes;
use bytes::Bytes;
use model::KeyRange;
use model::pb::etcdserverpb::RangeRequest;
use model::pb::etcdserverpb::range_request::{SortOrder, SortTarget};
use mvcc::{DeletedKeysBug, Options, Read, Store, Writer};
use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::Arc;
use storage::faulty::{FaultyBackend, Operation};
use storage::memory::MemoryBackend;
use storage::{Backend, ColumnFamily};
use support::SplitMix64;

/// Keys that have been deleted under each prefix.
const DELETED: u64 = 3000;
/// Chunks have 32 keys, and a request may read a few of them.
const ROWS_MAX: u64 = 400;

#[test]
fn requests_read_few_rows_however_many_keys_were_deleted() {
    for keys_per_commit in [1, 100, DELETED] {
        let rows = most_rows(keys_per_commit);
        assert!(
            rows <= ROWS_MAX,
            "{rows} rows with {keys_per_commit} keys per commit"
        );
    }
}

support::seeded_bugs::test_detection!(each_seeded_bug_is_found, DeletedKeysBug, || {
    !std::panic::catch_unwind(|| most_rows(1)).is_ok_and(|rows| rows <= ROWS_MAX)
        || chunks_of_new_keys() > CHUNKS_MAX
        || chunks_of_sorted_batches() > BATCH_CHUNKS_MAX
        || !chunks_are_bounded()
        || !crate::random::is_like_the_model()
});

/// After a compaction, each scan there would make the engine pass its own tombstones.
#[test]
fn keys_come_and_go_among_deleted_ones_without_a_scan() {
    let mut uses = Uses::new();
    let earlier = Vec::from_iter((0..DELETED).map(|_| uses.random_key("queue/")));
    uses.put(&earlier);
    uses.delete(&earlier);
    let before = uses.engine.calls(Operation::Scan);
    for _ in 0..300 {
        let keys = [(); 3].map(|()| uses.random_key("queue/"));
        uses.put(&keys);
        uses.delete(&keys);
    }
    assert_eq!(uses.engine.calls(Operation::Scan), before);
}

#[test]
fn new_keys_soon_share_their_chunks() {
    assert!(chunks_of_new_keys() <= CHUNKS_MAX, "{}", chunks_of_new_keys());
}

/// For 3,000 keys. Chunks of the usual size would be a hundred.
const CHUNKS_MAX: usize = 250;

/// Returns the most chunks after single puts in ascending, descending and random order.
fn chunks_of_new_keys() -> usize {
    let orders: [fn(u64) -> u64; 3] = [
        |number| number,
        |number| !number,
        |number| SplitMix64(number).below(u64::MAX),
    ];
    let chunks = orders.map(|order| {
        let mut uses = Uses::new();
        (0..3000).for_each(|number| uses.put(&[bytes(&format!("{:016x}", order(number)))]));
        uses.chunks()
    });
    chunks.into_iter().max().unwrap()
}

#[test]
fn keys_of_sorted_batches_share_their_chunks() {
    let chunks = chunks_of_sorted_batches();
    assert!(chunks <= BATCH_CHUNKS_MAX, "{chunks}");
}

/// The first small batches keep their fragments until one of them is drawn. A chunk for each key would make 6,000.
const BATCH_CHUNKS_MAX: usize = 500;

fn chunks_of_sorted_batches() -> usize {
    let ascending = Vec::from_iter((0..3000).map(|number| bytes(&format!("{number:04}"))));
    let descending = Vec::from_iter(ascending.iter().rev().cloned());
    let mut most = 0;
    for keys in [ascending, descending] {
        for size in [2, 7, 8, 9, 16, 17, 31, 32, 33, 100] {
            let mut uses = Uses::new();
            keys.chunks(size).for_each(|batch| uses.put(batch));
            most = most.max(uses.chunks());
        }
    }
    most
}

#[test]
fn the_live_keys_bound_the_chunks_after_every_commit() {
    assert!(chunks_are_bounded());
}

/// Creates batches in any order and deletes most of their keys. Compares counts with a set of the live keys. A long
/// run of deleted keys must remain cheap to read.
fn chunks_are_bounded() -> bool {
    const CHUNK_KEYS: usize = 8;
    let options = || Options {
        chunk_keys: Some(CHUNK_KEYS as u32),
        ..Options::default()
    };
    let (mut uses, mut live) = (Uses::with(options()), BTreeSet::new());
    let jobs = Vec::from_iter((0..DELETED).map(|_| uses.random_key("jobs/")));
    uses.put(&jobs);
    uses.delete(&jobs);
    for round in 0..2500 {
        let (group, size) = (uses.random.below(1 << 40), 1 + uses.random.below(60));
        let mut keys = Vec::from_iter((0..size).map(|number| bytes(&format!("{group:012x}/{number:02}"))));
        for part in keys.chunks(1 + uses.random.below(40) as usize) {
            uses.put(part);
        }
        live.extend(keys.extract_if(.., |_| uses.random.below(16) == 0));
        uses.delete(&keys);
        if round % 500 == 499 {
            (uses.store, uses.writer) = Store::open(uses.engine.clone(), options()).unwrap();
            uses.store.verify().unwrap();
        }
        let start = bytes(&format!("{:012x}", uses.random.below(1 << 40)));
        let request = RangeRequest {
            key: start.clone(),
            range_end: bytes("\0"),
            count_only: true,
            ..Default::default()
        };
        let count = uses.store.view().range(&request).unwrap().count as usize;
        let chunks_max = 4 * (live.len() / CHUNK_KEYS) + 16 * CHUNK_KEYS.pow(2);
        let before = uses.engine.calls(Operation::Scan);
        uses.store.view().range(&prefix("jobs/")).unwrap();
        let rows = uses.engine.calls(Operation::Scan) - before;
        if count != live.range(start..).count() || uses.chunks() > chunks_max || rows > ROWS_MAX {
            return false;
        }
    }
    true
}

/// Otherwise the index would keep growing with the keys that once had deleted ones between them.
#[test]
fn chunks_are_merged_again_after_a_compaction() {
    let mut uses = Uses::new();
    let all: Vec<Bytes> = (0..4000).map(|number| bytes(&format!("{number:04}"))).collect();
    uses.put(&all);
    let (kept, deleted): (Vec<_>, Vec<_>) = all.into_iter().partition(|key| key.ends_with(b"00"));
    uses.delete(&deleted);
    let before = uses.chunks();
    // The deletions of the compacted revision itself would stay.
    uses.put(&kept[..1]);
    uses.writer.compact(uses.writer.revision()).unwrap();
    uses.writer.commit().unwrap();
    while uses.store.compaction_step(1000).unwrap() != mvcc::Progress::Idle {}
    for _ in 0..300 {
        let key = [Bytes::from(
            [&kept[uses.random.below(40) as usize][..], b"x"].concat(),
        )];
        (0..10).for_each(|_| {
            uses.put(&key);
            uses.delete(&key);
        });
    }
    assert!(uses.chunks() * 3 < before, "{} of {before}", uses.chunks());
}

/// Returns the most rows that one request has read, before or after a restart.
fn most_rows(keys_per_commit: u64) -> u64 {
    let mut uses = Uses::new();
    let instances: Vec<Bytes> = (0..5).map(|_| uses.random_key("services/")).collect();
    uses.put(&instances);
    uses.put(&[bytes("queue/~")]);
    for first in (0..DELETED).step_by(keys_per_commit as usize) {
        let numbers = first..first + keys_per_commit;
        let keys = numbers.flat_map(|number| {
            let item = bytes(&format!("queue/{number:08}"));
            [uses.random_key("locks/"), uses.random_key("services/"), item]
        });
        let keys: Vec<Bytes> = keys.collect();
        uses.put(&keys);
        uses.delete(&keys);
    }
    let before_restart = uses.most_rows();
    (uses.store, uses.writer) = Store::open(uses.engine.clone(), Options::default()).unwrap();
    let rows = before_restart.max(uses.most_rows());
    uses.store.verify().unwrap();
    assert!(uses.chunks() < 30, "{} chunks for six keys", uses.chunks());
    let first = RangeRequest {
        revision: 4,
        ..prefix("locks/")
    };
    assert_eq!(
        uses.store.view().range(&first).unwrap().count as u64,
        keys_per_commit
    );
    rows
}

fn prefix(prefix: &str) -> RangeRequest {
    RangeRequest {
        key: bytes(prefix),
        range_end: bytes(&prefix.replace('/', "0")),
        ..Default::default()
    }
}

struct Uses {
    engine: Arc<FaultyBackend>,
    store: Store,
    writer: Writer,
    random: SplitMix64,
}

impl Uses {
    fn new() -> Uses {
        Uses::with(Options::default())
    }

    fn with(options: Options) -> Uses {
        let engine = Arc::new(FaultyBackend::new(Arc::new(MemoryBackend::new())));
        let (store, writer) = Store::open(engine.clone(), options).unwrap();
        let random = SplitMix64(1);
        Uses {
            engine,
            store,
            writer,
            random,
        }
    }

    fn random_key(&mut self, prefix: &str) -> Bytes {
        bytes(&format!("{prefix}{:016x}", self.random.below(u64::MAX)))
    }

    fn put(&mut self, keys: &[Bytes]) {
        let mut tx = self.writer.begin();
        keys.iter()
            .for_each(|key| drop(tx.put(key.clone(), Bytes::new(), 0).unwrap()));
        tx.finish();
        self.writer.commit().unwrap();
    }

    fn delete(&mut self, keys: &[Bytes]) {
        let mut tx = self.writer.begin();
        for key in keys {
            assert_eq!(tx.delete_range(&KeyRange::Single(key.clone())).unwrap().len(), 1);
        }
        tx.finish();
        self.writer.commit().unwrap();
    }

    fn chunks(&self) -> usize {
        let snapshot = self.engine.snapshot().unwrap();
        let all = (Bound::Unbounded, Bound::Unbounded);
        let mut rows = snapshot.scan(ColumnFamily::Counts, all).unwrap();
        std::iter::from_fn(|| rows.next().unwrap().map(drop)).count()
    }

    fn most_rows(&mut self) -> u64 {
        let requests: [fn(&mut Uses); 4] = [Uses::lock, Uses::list, Uses::take_head, Uses::delete_prefix];
        let rows = requests.repeat(20).into_iter().map(|request| {
            let before = self.engine.calls(Operation::Scan);
            request(self);
            self.engine.calls(Operation::Scan) - before
        });
        rows.max().unwrap()
    }

    fn lock(&mut self) {
        let key = self.random_key("locks/");
        let holder = RangeRequest {
            limit: 1,
            sort_target: SortTarget::Create.into(),
            sort_order: SortOrder::Ascend.into(),
            ..prefix("locks/")
        };
        let mut tx = self.writer.begin();
        tx.put(key.clone(), Bytes::new(), 0).unwrap();
        assert_eq!(tx.range(&holder).unwrap().count, 1);
        let revision = tx.finish();
        self.writer.commit().unwrap();
        let found = self.store.view().range(&holder).unwrap().kvs.remove(0);
        assert_eq!(mvcc::Kv::decode(found).unwrap().create, revision.0);
        self.delete(&[key]);
    }

    fn list(&mut self) {
        for (order, count_only) in [
            (SortOrder::Ascend, false),
            (SortOrder::Descend, false),
            (SortOrder::None, true),
        ] {
            let request = RangeRequest {
                sort_order: order.into(),
                count_only,
                ..prefix("services/")
            };
            let response = self.store.view().range(&request).unwrap();
            assert_eq!(
                (response.count, response.kvs.len()),
                (5, if count_only { 0 } else { 5 })
            );
        }
    }

    fn take_head(&mut self) {
        let key = bytes(&format!("queue/{:08}", DELETED as i64 + self.writer.revision().0));
        self.put(std::slice::from_ref(&key));
        let request = RangeRequest {
            limit: 1,
            ..prefix("queue/")
        };
        let mut response = self.store.view().range(&request).unwrap();
        assert_eq!(mvcc::Kv::decode(response.kvs.remove(0)).unwrap().key, key);
        assert_eq!(response.count, 2);
        self.delete(&[key]);
    }

    fn delete_prefix(&mut self) {
        let keys = [self.random_key("locks/"), self.random_key("locks/")];
        self.put(&keys);
        let range = KeyRange::new(bytes("locks/"), bytes("locks0"));
        assert_eq!(self.writer.begin().delete_range(&range).unwrap().len(), 2);
        self.writer.commit().unwrap();
    }
}
