//! Tests with many watchers, and with threads.

use crate::world::{self, Op, World};
use bytes::Bytes;
use model::pb::etcdserverpb::WatchCreateRequest;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;
use watch::{Options, StreamOptions};

fn create(key: String, end: &'static str) -> WatchCreateRequest {
    WatchCreateRequest {
        key: key.into(),
        range_end: Bytes::from_static(end.as_bytes()),
        ..Default::default()
    }
}

#[test]
fn ten_thousand_watchers_of_one_key_all_receive_its_events() {
    let mut world = World::new(Options::default());
    let (sender, mut responses) = world.hub.open(StreamOptions::default());
    for _ in 0..10_000 {
        sender.create(&create("a".into(), ""));
    }
    assert_eq!(world::drain(&mut responses).len(), 10_000);
    for _ in 0..3 {
        world.write(&[Op::Put("a".into(), "1".into())]);
        // All responses fit into the queue, so all watchers stay synced.
        assert_eq!(world.hub.stats().slow_watchers, 0);
        assert_eq!(world::drain(&mut responses).len(), 10_000);
    }
    // The responses to two more writes do not all fit. Afterwards all watchers catch up.
    world.write(&[Op::Put("a".into(), "2".into())]);
    world.write(&[Op::Put("a".into(), "3".into())]);
    assert!(world.hub.stats().slow_watchers > 0);
    let mut events = 0;
    while world.hub.stats().slow_watchers > 0 || world.hub.stats().pending_events > 0 {
        events += world::drain(&mut responses)
            .iter()
            .map(|response| response.events.len())
            .sum::<usize>();
        world.settle();
    }
    assert_eq!(events, 20_000);
}

#[test]
fn only_watchers_of_the_changed_key_receive_events() {
    let mut world = World::new(Options::default());
    let (sender, mut responses) = world.hub.open(StreamOptions::default());
    for number in 0..10_000 {
        sender.create(&create(format!("k{number:05}"), ""));
        sender.create(&create(format!("r{number:05}"), "r99999x"));
    }
    assert_eq!(world::drain(&mut responses).len(), 20_000);
    world.write(&[Op::Put("k00077".into(), "1".into())]);
    assert_eq!(world::drain(&mut responses).len(), 1);
    world.write(&[Op::Put("r00002".into(), "1".into())]);
    assert_eq!(world::drain(&mut responses).len(), 3);
    // The fault: removing all watchers of a closed stream at once delays writes for seconds.
    drop(responses);
    assert!(world.hub.stats().watchers > 10_000);
    world.write(&[Op::Put("k00077".into(), "2".into())]);
    world.settle();
    assert_eq!(world.hub.stats().watchers, 0);
}

/// The fault: a client that does not read gets one response for each request.
#[test]
fn unread_progress_responses_are_merged() {
    let mut world = World::new(Options::default());
    let (sender, mut responses) = world.hub.open(StreamOptions::default());
    sender.create(&create("a".into(), ""));
    assert_eq!(world::drain(&mut responses).len(), 1);
    for _ in 0..100 {
        sender.request_progress();
        world.write(&[Op::Put("b".into(), "1".into())]);
    }
    sender.request_progress();
    let responses = world::drain(&mut responses);
    assert_eq!(responses.len(), 1);
    assert_eq!(responses[0].header.as_ref().unwrap().revision, 101);
}

/// The fault: a client that asks for progress as soon as it has the last past event waits for ever.
#[test]
fn progress_is_reported_right_after_the_last_past_event() {
    struct AsksForProgress(watch::WatchSender);
    impl Wake for AsksForProgress {
        fn wake(self: Arc<Self>) {
            self.0.request_progress();
        }
    }
    let mut world = World::new(Options::default());
    world.write(&[Op::Put("a".into(), "1".into())]);
    world.write(&[Op::Put("b".into(), "1".into())]);
    let (sender, mut responses) = world.hub.open(StreamOptions::default());
    sender.create(&WatchCreateRequest {
        start_revision: 2,
        ..create("a".into(), "")
    });
    assert_eq!(world::drain(&mut responses).len(), 1);
    let client = Waker::from(Arc::new(AsksForProgress(sender)));
    assert!(
        responses
            .poll_next(&mut Context::from_waker(&client))
            .is_pending()
    );
    world.settle();
    let received: Vec<_> = world::drain(&mut responses)
        .iter()
        .map(|response| {
            (
                response.watch_id,
                response.events.len(),
                response.header.as_ref().unwrap().revision,
            )
        })
        .collect();
    assert_eq!(received, [(0, 1, 3), (-1, 0, 3)]);
}

#[test]
fn canceled_watchers_are_removed() {
    let world = World::new(Options::default());
    let (sender, mut responses) = world.hub.open(StreamOptions::default());
    for number in 0..100_000 {
        let id = sender.create(&create(format!("k{}", number % 7), "z")).unwrap();
        sender.cancel(id);
        world::drain(&mut responses);
    }
    assert_eq!(world.hub.stats().watchers, 0);
}

#[test]
fn requests_are_throttled_while_responses_are_unread() {
    let world = World::new(Options::default());
    let (sender, mut responses) = world.hub.open(StreamOptions::default());
    let mut cx = Context::from_waker(Waker::noop());
    let mut requested = 0;
    while sender.poll_ready(&mut cx).is_ready() {
        sender.reject(&WatchCreateRequest::default(), "no");
        requested += 1;
    }
    assert!(requested < 1000);
    assert_eq!(world::drain(&mut responses).len(), requested);
    assert!(sender.poll_ready(&mut cx).is_ready());
    // A client that does not wait loses the stream.
    for _ in 0..100_000 {
        sender.reject(&WatchCreateRequest::default(), "no");
    }
    assert!(matches!(responses.poll_next(&mut cx), Poll::Ready(None)));
}

/// Counts wake-ups, and unparks a thread.
struct Alarm(AtomicUsize, std::thread::Thread);

impl Wake for Alarm {
    fn wake(self: Arc<Self>) {
        self.0.fetch_add(1, Ordering::SeqCst);
        self.1.unpark();
    }
}

#[test]
fn no_events_are_lost_with_concurrent_threads() {
    const WRITES: usize = 3000;
    let mut world = World::new(Options {
        queue_responses_max: 4,
        ring_revisions_max: 50,
        ..Options::default()
    });
    let hub = world.hub.clone();
    let done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let driver = scope.spawn(|| {
            let alarm = Arc::new(Alarm(AtomicUsize::new(0), std::thread::current()));
            hub.set_waker(alarm.into());
            while !done.load(Ordering::SeqCst) {
                if hub.tick(Duration::ZERO).unwrap().is_none() {
                    std::thread::park();
                }
            }
        });
        let readers: Vec<_> = (0..3)
            .map(|_| {
                let (sender, mut responses) = hub.open(StreamOptions::default());
                sender.create(&create("a".into(), ""));
                sender.create(&create("a".into(), "c"));
                scope.spawn(move || {
                    let waker = Waker::from(Arc::new(Alarm(AtomicUsize::new(0), std::thread::current())));
                    let mut cx = Context::from_waker(&waker);
                    let mut last = [1i64; 2];
                    while last.iter().any(|last| *last < WRITES as i64 + 1) {
                        match responses.poll_next(&mut cx) {
                            Poll::Pending => std::thread::park(),
                            Poll::Ready(response) => {
                                let response = response.unwrap();
                                let last = &mut last[response.watch_id as usize];
                                for event in world::events(&response) {
                                    assert_eq!(event.kv.mod_revision, *last + 1);
                                    *last += 1;
                                }
                            }
                        }
                    }
                    drop(sender);
                })
            })
            .collect();
        for number in 0..WRITES {
            world.write(&[Op::Put("a".into(), number.to_string())]);
        }
        let read: Vec<_> = readers.into_iter().map(|reader| reader.join()).collect();
        done.store(true, Ordering::SeqCst);
        driver.thread().unpark();
        read.into_iter().for_each(|read| read.unwrap());
    });
}

/// Fault: the apply thread holds one match for each pair of a deleted key and a watcher.
#[test]
fn a_change_of_many_keys_with_many_watchers_is_encoded_once() {
    const KEYS: usize = 1000;
    const WATCHERS: usize = 400;
    let mut world = World::new(Options::default());
    let puts = Vec::from_iter((0..KEYS).map(|number| Op::Put(format!("a{number}"), String::new())));
    world.write(&puts);
    let (sender, mut responses) = world.hub.open(StreamOptions::default());
    sender.create(&create("other".into(), ""));
    for number in 0..WATCHERS {
        sender.create(&WatchCreateRequest {
            fragment: number % 2 == 0,
            ..create("a".into(), "b")
        });
    }
    world::drain(&mut responses);
    world.write(&[Op::Delete(model::KeyRange::prefix("a".into()))]);
    let stats = world.hub.stats();
    assert_eq!((stats.pending_events, stats.slow_watchers), (0, WATCHERS as u64));
    world.settle();
    let mut encodings = std::collections::BTreeMap::new();
    while let Poll::Ready(Some(response)) = responses.poll_encoded(&mut Context::from_waker(Waker::noop())) {
        assert_eq!(response.events(), KEYS);
        let encoded = response.encoded.expect("the events are shared");
        *encodings.entry(encoded.bytes().as_ptr()).or_insert(0) += 1;
    }
    assert_eq!(Vec::from_iter(encodings.into_values()), [WATCHERS]);
    assert_eq!(world.hub.stats().slow_watchers, 0);
}

/// Fault: only the few bytes of each event are charged, and not the far larger response around it.
#[test]
fn small_responses_for_many_watchers_stay_within_the_memory() {
    struct Limited;
    impl watch::QueueMemory for Limited {
        fn resize(&self, bytes: usize, _: bool) -> bool {
            bytes <= 100_000
        }

        fn is_scarce(&self) -> bool {
            false
        }
    }
    let mut world = World::new(Options::default());
    let (sender, mut responses) = world
        .hub
        .open_charged(StreamOptions::default(), Some(Arc::new(Limited)));
    for _ in 0..1000 {
        sender.create(&create("a".into(), ""));
    }
    world::drain(&mut responses);
    world.write(&[Op::Put("a".into(), "1".into())]);
    let mut received = 0;
    while received < 1000 {
        let count = world::drain(&mut responses).len();
        assert!(
            (1..=100_000 / size_of::<watch::Response>()).contains(&count),
            "{count}"
        );
        received += count;
        world.settle();
    }
    assert_eq!((received, world.hub.stats().slow_watchers), (1000, 0));
}

/// Fault: watchers are only counted, so a few hundred with long keys use up the memory.
#[test]
fn watchers_are_limited_by_their_memory() {
    let world = World::new(Options {
        watcher_bytes_max: 1 << 20,
        ..Options::default()
    });
    let (sender, mut responses) = world.hub.open(StreamOptions::default());
    for (key_len, expected) in [(100_000, 8..11), (10, 2000..4000)] {
        let request = create("k".repeat(key_len), "");
        let created: Vec<i64> = (0..5000).map_while(|_| sender.create(&request)).collect();
        assert!(expected.contains(&created.len()), "{}", created.len());
        let rejection = world::drain(&mut responses).pop().unwrap();
        assert_eq!(rejection.cancel_reason, "etcdserver: too many requests");
        let counter = world.hub.excess_watcher_bytes();
        let excess = || counter.load(std::sync::atomic::Ordering::Relaxed);
        assert!((128 << 10..=256 << 10).contains(&excess()), "{}", excess());
        created.into_iter().for_each(|id| sender.cancel(id));
        assert_eq!(excess(), 0);
    }
}
