//! Cost of the hub per event, from the commit to the encoded response.
//!
//! `cargo bench -p watch --bench hub`; under `cargo test` each benchmark runs once, as a smoke test.

use bytes::Bytes;
use divan::counter::ItemsCount;
use divan::{Bencher, black_box};
use model::pb::etcdserverpb::WatchCreateRequest;
use mvcc::{RevisionChanges, Store, Writer};
use prost::Message;
use std::cell::RefCell;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use storage::memory::MemoryBackend;
use watch::{Hub, Options, StreamOptions, WatchReceiver, WatchSender};

/// Number of past events to catch up with.
const EVENTS: usize = 10_000;

fn main() {
    divan::main();
}

struct World {
    writer: Writer,
    hub: Hub,
    written: usize,
}

impl World {
    fn new() -> World {
        let backend = Arc::new(MemoryBackend::new());
        let (store, writer) = Store::open(backend, mvcc::Options::default()).expect("an empty store opens");
        let hub = Hub::new(store, Options::default());
        World {
            writer,
            hub,
            written: 0,
        }
    }

    /// Writes keys by one request each, and commits them as one batch.
    fn write(&mut self, batch: usize) -> Vec<Arc<RevisionChanges>> {
        for _ in 0..batch {
            let key = format!("key-{:03}", self.written % 1_000);
            self.written += 1;
            let mut tx = self.writer.begin();
            tx.put(key.into(), Bytes::from_static(&[b'v'; 256]), 0)
                .expect("the memory backend takes it");
            tx.finish();
        }
        self.writer.commit().expect("the memory backend takes it")
    }

    fn watch(&self, watchers: usize, start_revision: i64) -> (WatchSender, WatchReceiver) {
        let (sender, responses) = self.hub.open(StreamOptions::default());
        for _ in 0..watchers {
            sender.create(&WatchCreateRequest {
                key: "key".into(),
                range_end: "kez".into(),
                start_revision,
                ..Default::default()
            });
        }
        (sender, responses)
    }
}

/// Encodes the responses that are ready. Returns the number of their events.
fn drain(responses: &mut WatchReceiver) -> usize {
    let mut context = Context::from_waker(Waker::noop());
    let mut events = 0;
    while let Poll::Ready(Some(response)) = responses.poll_next(&mut context) {
        events += response.events.len();
        black_box(response.encode_to_vec());
    }
    events
}

/// Delivers one change to many watchers. Measured per event.
#[divan::bench(args = [1, 100, 10_000])]
fn fan_out(bencher: Bencher<'_, '_>, watchers: usize) {
    let world = RefCell::new(World::new());
    let hub = world.borrow().hub.clone();
    let (_sender, mut responses) = world.borrow().watch(watchers, 0);
    drain(&mut responses);
    bencher
        .counter(ItemsCount::new(watchers))
        .with_inputs(|| world.borrow_mut().write(1))
        .bench_local_values(|changes| {
            hub.publish(changes);
            assert_eq!(drain(&mut responses), watchers);
        });
}

/// Delivers a batch of changes to one watcher. Measured per event.
#[divan::bench(args = [100])]
fn burst(bencher: Bencher<'_, '_>, batch: usize) {
    let world = RefCell::new(World::new());
    let hub = world.borrow().hub.clone();
    let (_sender, mut responses) = world.borrow().watch(1, 0);
    drain(&mut responses);
    bencher
        .counter(ItemsCount::new(batch))
        .with_inputs(|| world.borrow_mut().write(batch))
        .bench_local_values(|changes| {
            hub.publish(changes);
            assert_eq!(drain(&mut responses), batch);
        });
}

/// Catches up watchers of one stream that start at the first revision. Measured per event.
#[divan::bench(args = [1, 10], sample_count = 20)]
fn catch_up(bencher: Bencher<'_, '_>, watchers: usize) {
    let mut world = World::new();
    for _ in 0..EVENTS / 100 {
        let changes = world.write(100);
        world.hub.publish(changes);
    }
    bencher
        .counter(ItemsCount::new(EVENTS * watchers))
        .bench_local(|| {
            let (_sender, mut responses) = world.watch(watchers, 1);
            let mut events = drain(&mut responses);
            while events < EVENTS * watchers {
                world.hub.tick(Duration::ZERO).expect("a readable store");
                events += drain(&mut responses);
            }
        });
}
