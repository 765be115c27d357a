//! Model-checked tests of the threads around a hub: the apply thread, the driver, and slow clients. Every test runs
//! thousands of random schedules; `SCHEDULES=N` sets their number, and `SHUTTLE_RANDOM_SEED=N` selects others.

use crate::{Hub, Options, StreamOptions, WatchReceiver};
use model::pb::etcdserverpb::WatchCreateRequest;
use model::pb::mvccpb;
use mvcc::{Store, Writer};
use prost::Message;
use shuttle::future::block_on;
use shuttle::thread;
use std::future::poll_fn;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use storage::memory::MemoryBackend;

const FIRST: i64 = 2;
const REVISIONS: i64 = 6;
const LAST: i64 = FIRST + REVISIONS - 1;

fn check_schedules(model: impl Fn() + Send + Sync + 'static) {
    let count = std::env::var("SCHEDULES").map_or(3_000, |text| text.parse().expect("SCHEDULES is a number"));
    shuttle::check_random_with_seed(model, 0, count);
}

/// Returns a hub with tiny queues and a ring of `ring` revisions, so that watchers lag quickly.
fn tiny_hub(ring: usize) -> (Hub, Writer) {
    let backend = Arc::new(MemoryBackend::new());
    let (store, writer) = Store::open(backend, mvcc::Options::default()).expect("an empty store");
    let options = Options {
        ring_revisions_max: ring,
        queue_responses_max: 1,
        ..Options::default()
    };
    (Hub::new(store, options), writer)
}

fn write(hub: &Hub, writer: &mut Writer) {
    for _ in 0..REVISIONS {
        let mut tx = writer.begin();
        tx.put("key".into(), "value".into(), 0).expect("a put");
        tx.finish();
        hub.publish(writer.commit().expect("a commit"));
    }
}

/// The thread that calls `tick` whenever the hub wakes it.
struct Driver {
    hub: Hub,
    stop: AtomicBool,
    waker: Mutex<Option<Waker>>,
}

impl Driver {
    fn start(hub: &Hub) -> (Arc<Driver>, thread::JoinHandle<()>) {
        let driver = Arc::new(Driver {
            hub: hub.clone(),
            stop: AtomicBool::new(false),
            waker: Mutex::new(None),
        });
        let polled = driver.clone();
        let thread = thread::spawn(move || block_on(poll_fn(|cx| polled.poll(cx))));
        (driver, thread)
    }

    fn poll(&self, cx: &mut Context<'_>) -> Poll<()> {
        if self
            .waker
            .lock()
            .expect("no panic")
            .replace(cx.waker().clone())
            .is_none()
        {
            self.hub.set_waker(cx.waker().clone());
        }
        while !self.stop.load(SeqCst) {
            match self.hub.tick(Duration::ZERO).expect("a sound store") {
                Some(at) if at <= Duration::ZERO => {}
                _ => return Poll::Pending,
            }
        }
        Poll::Ready(())
    }

    fn stop(&self) {
        self.stop.store(true, SeqCst);
        // This lock is not model-checked, so it must never be contended.
        let waker = self.waker.lock().expect("no panic").take();
        if let Some(waker) = waker {
            waker.wake();
        }
    }
}

/// Reads a stream up to the last revision, and checks that each comes once and in order.
fn read(mut responses: WatchReceiver, from: i64) {
    let mut next = from;
    while next <= LAST {
        let response = block_on(poll_fn(|cx| responses.poll_next(cx))).expect("the stream is open");
        assert!(!response.canceled, "{}", response.cancel_reason);
        for event in &response.events {
            let event = mvccpb::Event::decode(event.clone()).map(|event| event.kv);
            let kv = mvccpb::KeyValue::decode(event.expect("an event")).expect("a key");
            assert_eq!(kv.mod_revision, next, "out of order, twice or missing");
            next += 1;
        }
    }
}

fn watch(hub: &Hub, from: i64) -> WatchReceiver {
    let (sender, responses) = hub.open(StreamOptions::default());
    let request = WatchCreateRequest {
        key: "key".into(),
        start_revision: from,
        ..Default::default()
    };
    assert!(sender.create(&request).is_some());
    responses
}

fn scenario(ring: usize) {
    let (hub, mut writer) = tiny_hub(ring);
    let (driver, driver_thread) = Driver::start(&hub);
    // One watcher is synced from the start, the other one unsynced.
    let early = watch(&hub, FIRST);
    let late = hub.clone();
    let readers = [
        thread::spawn(move || read(early, FIRST)),
        thread::spawn(move || read(watch(&late, FIRST), FIRST)),
    ];
    let publishing = hub.clone();
    let writing = thread::spawn(move || write(&publishing, &mut writer));
    writing.join().expect("no panic");
    for reader in readers {
        reader.join().expect("no panic");
    }
    driver.stop();
    driver_thread.join().expect("no panic");
}

/// The fault: a watcher waits for room or to catch up, and is never woken. Its thread would sleep for ever, which
/// shuttle reports as a deadlock.
#[test]
fn a_blocked_watcher_is_always_served_eventually() {
    check_schedules(|| scenario(100));
}

/// The same fault, if missed events must be read from the store.
#[test]
fn an_unsynced_watcher_is_always_served_eventually() {
    check_schedules(|| scenario(1));
}

/// The fault: dropping a stream while events are sent to it affects other streams.
#[test]
fn dropping_a_stream_does_not_affect_others() {
    check_schedules(|| {
        let (hub, mut writer) = tiny_hub(2);
        let (driver, driver_thread) = Driver::start(&hub);
        let (dropped, kept) = (watch(&hub, FIRST), watch(&hub, FIRST));
        let threads = [
            thread::spawn(move || drop(dropped)),
            thread::spawn(move || read(kept, FIRST)),
        ];
        write(&hub, &mut writer);
        for thread in threads {
            thread.join().expect("no panic");
        }
        driver.stop();
        driver_thread.join().expect("no panic");
        assert_eq!(hub.stats().streams, 0, "all streams are closed");
    });
}

/// The fault: closing the hub does not wake all receivers.
#[test]
fn closing_the_hub_wakes_every_receiver() {
    check_schedules(|| {
        let (hub, mut writer) = tiny_hub(2);
        let mut responses = watch(&hub, FIRST);
        let reader =
            thread::spawn(move || while block_on(poll_fn(|cx| responses.poll_next(cx))).is_some() {});
        let closing = hub.clone();
        let closer = thread::spawn(move || closing.close());
        write(&hub, &mut writer);
        closer.join().expect("no panic");
        reader.join().expect("no panic");
    });
}

/// Shows that the model-checked tests can find a bug.
#[test]
fn the_seeded_bug_is_found() {
    crate::sync::set_seeded_bug(true);
    let found = std::panic::catch_unwind(|| check_schedules(|| scenario(100)));
    crate::sync::set_seeded_bug(false);
    assert!(found.is_err(), "the seeded bug was not found");
}
