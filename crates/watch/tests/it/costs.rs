//! The work for watchers that are behind, counted in reads of the store and in steps of the driver.

use crate::world::{self, Op, World};
use model::KeyRange;
use model::pb::etcdserverpb::{WatchCreateRequest, WatchResponse};
use std::task::{Context, Poll, Waker};
use storage::faulty::Operation;
use watch::{Options, StreamOptions, WatchReceiver, WatchSender};

/// Returns a world whose history is only in the store.
fn without_ring() -> World {
    World::new(Options {
        ring_revisions_max: 0,
        ..Options::default()
    })
}

fn key(number: usize) -> String {
    format!("k/{number:06}")
}

/// Puts the first `count` keys, and returns the last revision.
fn fill(world: &mut World, count: usize) -> i64 {
    let puts = Vec::from_iter((0..count).map(|number| Op::Put(key(number), "v".into())));
    puts.chunks(10).map(|puts| world.write(puts).0).last().unwrap()
}

fn put(world: &mut World, key: &str) -> i64 {
    world.write(&[Op::Put(key.into(), "v".into())]).0
}

fn request(key: String, range_end: &str, start_revision: i64) -> WatchCreateRequest {
    WatchCreateRequest {
        key: key.into(),
        range_end: range_end.to_owned().into(),
        start_revision,
        ..Default::default()
    }
}

fn open(
    world: &World,
    requests: impl IntoIterator<Item = WatchCreateRequest>,
) -> (WatchSender, WatchReceiver) {
    let (sender, mut responses) = world.hub.open(StreamOptions::default());
    for request in requests {
        sender.create(&request).unwrap();
        assert!(world::poll(&mut responses).unwrap().created);
    }
    (sender, responses)
}

/// Serves a stream to the end. Returns its responses, the point reads, and the rows and seeks of scans.
fn serve(world: &mut World, responses: &mut WatchReceiver) -> (Vec<WatchResponse>, usize, usize) {
    let calls =
        |world: &World| [Operation::Get, Operation::Scan].map(|kind| world.backend.calls(kind) as usize);
    let (before, mut received) = (calls(world), Vec::new());
    while world.hub.stats().slow_watchers > 0 {
        world.hub.tick(world.now).unwrap();
        received.extend(world::drain(responses));
    }
    let after = calls(world);
    (received, after[0] - before[0], after[1] - before[1])
}

fn events(responses: &[WatchResponse]) -> usize {
    assert!(responses.iter().all(|response| !response.canceled));
    responses.iter().map(|response| response.events.len()).sum()
}

/// Fault: the rest of the history is read for a watcher that was canceled, or whose client has left.
#[test]
fn a_replay_ends_with_its_last_watcher() {
    let mut world = without_ring();
    (0..10_000).for_each(|_| _ = put(&mut world, "other"));
    put(&mut world, "quiet");
    let read = |world: &mut World| {
        let before = world.backend.calls(Operation::Scan);
        while world.hub.tick(world.now).unwrap() == Some(world.now) {}
        world.backend.calls(Operation::Scan) - before
    };
    for (is_closed, has_company) in [(false, false), (true, false), (true, true)] {
        let (sender, responses) = open(&world, [request("quiet".into(), "", 2)]);
        let mut company = has_company.then(|| open(&world, [request("quiet".into(), "", 2)]));
        world.hub.tick(world.now).unwrap();
        match is_closed {
            true => drop((sender, responses)),
            false => sender.cancel(0),
        }
        let rows = read(&mut world);
        match &mut company {
            Some((_, responses)) => assert_eq!(events(&world::drain(responses)), 1),
            None => assert!(rows < 2000, "{rows} rows"),
        }
    }
}

/// Fault: each missed change loads its previous version, or each thousand watchers read the history again.
#[test]
fn the_history_is_read_once_and_previous_versions_only_on_request() {
    for (keys, prev_kv) in [(1000, false), (1000, true), (10_000, true)] {
        let mut world = without_ring();
        let start = fill(&mut world, keys) + 1;
        (0..3).for_each(|_| _ = fill(&mut world, keys));
        let watchers = keys / 2;
        let (_sender, mut responses) = open(
            &world,
            (0..watchers).map(|number| WatchCreateRequest {
                prev_kv,
                // Each starts at another revision, just in time for its first event.
                ..request(key(2 * number), "", start + number as i64 / 5)
            }),
        );
        let (received, gets, rows) = serve(&mut world, &mut responses);
        assert_eq!(events(&received), 3 * watchers);
        assert_eq!(gets, if prev_kv { 3 * watchers } else { 0 });
        assert!((3 * keys..3 * keys + 20).contains(&rows), "{rows}");
    }
}

/// Fault: each watcher scans a large revision by itself.
#[test]
fn a_large_delete_is_read_once_for_watchers_of_distinct_keys() {
    const KEYS: usize = 6000;
    let mut world = World::new(Options::default());
    fill(&mut world, KEYS);
    world.store.limit_revision_bytes(200_000);
    let distinct = (0..KEYS).step_by(3).map(|number| request(key(number), "", 0));
    let (_sender, mut responses) = open(&world, distinct.chain([request("other".into(), "", 0)]));
    world.write(&[Op::Delete(KeyRange::prefix("k/".into()))]);
    assert_eq!(world.hub.stats().slow_watchers as usize, KEYS / 3);
    let (received, gets, rows) = serve(&mut world, &mut responses);
    assert_eq!((events(&received), gets), (KEYS / 3, 0));
    assert!((KEYS..KEYS + 50).contains(&rows), "{rows}");
}

/// Fault: the events of a large revision are held in memory, are lost to a compaction, or cost a scan for each watcher.
#[test]
fn watchers_beyond_the_memory_read_only_their_own_rows() {
    const KEYS: usize = 3000;
    let mut world = World::new(Options::default());
    fill(&mut world, KEYS);
    world.store.limit_revision_bytes(10_000);
    let distinct = (0..KEYS).map(|number| request(key(number), "", 0));
    let requests = distinct.chain([request("k/".into(), "k0", 0)]);
    let (_sender, mut responses) = open(
        &world,
        requests.map(|request| WatchCreateRequest {
            prev_kv: true,
            ..request
        }),
    );
    world.write(&[Op::Delete(KeyRange::prefix("k/".into()))]);
    let later = put(&mut world, "other");
    world.compact(later).unwrap();
    let before = world.backend.calls(Operation::Scan) as usize;
    world.settle();
    assert!(world.hub.stats().pending_events < 200);
    let received = world::drain(&mut responses);
    assert_eq!(events(&received), 2 * KEYS);
    assert!(
        received
            .iter()
            .flat_map(world::events)
            .all(|event| event.prev.is_some())
    );
    let rows = world.backend.calls(Operation::Scan) as usize - before;
    assert!(rows < 6 * KEYS, "{rows}");
}

/// Fault: each range is searched by itself, with the whole record of deletions, and then reads the history again.
#[test]
fn resumed_watchers_share_one_search_and_one_read_of_the_history() {
    for keys in [500, 5000] {
        let mut world = without_ring();
        for number in 0..keys {
            put(&mut world, &format!("{}/old", key(number)));
        }
        world.write(&[Op::Delete(KeyRange::prefix("k/".into()))]);
        let start = fill(&mut world, keys) + 1;
        put(&mut world, "other");
        let compacted = put(&mut world, "other");
        world.compact(compacted).unwrap();
        while world.store.compaction_pending() {
            world.store.compaction_step(1000).unwrap();
        }
        fill(&mut world, keys);
        let own = (0..keys).map(|number| request(key(number), &key(number + 1), start));
        // These overlap, and have no events.
        let nested = (0..100).map(|number| WatchCreateRequest {
            filters: vec![0],
            ..request(key(number), "k0", start)
        });
        let (_sender, mut responses) = open(&world, own.chain(nested));
        let (received, gets, rows) = serve(&mut world, &mut responses);
        assert_eq!(events(&received), keys);
        assert!(gets < 2 * keys && rows < 6 * keys, "{gets} and {rows} for {keys}");
    }
}

/// Fault: a search begins again after each compaction, so its watchers get neither events nor a cancellation.
#[test]
fn a_search_that_is_slower_than_the_compactions_ends() {
    let mut world = without_ring();
    let start = fill(&mut world, 10_000) + 1;
    let noise = Vec::from_iter((0..100).map(|_| put(&mut world, "other")));
    let missed = put(&mut world, "k/new");
    world.compact(noise[1]).unwrap();
    let (_sender, mut responses) = open(&world, (0..64).map(|number| request(key(number), "k0", start)));
    for compacted in &noise[2..20] {
        world.hub.tick(world.now).unwrap();
        world.compact(*compacted).unwrap();
    }
    let received = Vec::from_iter(world::drain(&mut responses).iter().flat_map(world::events));
    assert_eq!(
        Vec::from_iter(received.iter().map(|event| event.kv.mod_revision)),
        [missed; 64]
    );
}

/// Fault: a long pass holds up live events, or the watchers that come after it.
#[test]
fn a_long_pass_holds_up_nobody_else() {
    let mut world = without_ring();
    world.store.limit_revision_bytes(10_000);
    let recent = fill(&mut world, 10_000);
    let replay = || {
        let stream = open(&world, [request(key(9999), "", 2)]);
        world.hub.tick(world.now).unwrap();
        stream
    };
    let [(_slow, mut slow), _second, _third] = [replay(), replay(), replay()];
    let (_sender, mut responses) = open(
        &world,
        [request(key(9999), "", recent), request("live".into(), "", 0)],
    );
    put(&mut world, "live");
    assert_eq!(events(&world::drain(&mut responses)), 1);
    world.hub.tick(world.now).unwrap();
    assert_eq!(
        (
            events(&world::drain(&mut responses)),
            events(&world::drain(&mut slow))
        ),
        (1, 0)
    );
}

/// Fault: a watcher joins the pass of a far longer replay that arrives with it.
#[test]
fn a_short_replay_does_not_wait_for_a_long_one() {
    let mut world = without_ring();
    (0..5000).for_each(|_| _ = put(&mut world, "other"));
    let last = put(&mut world, "k");
    let mut streams = [2, last - 300, last].map(|start| open(&world, [request("k".into(), "", start)]));
    world.hub.tick(world.now).unwrap();
    let received = streams
        .each_mut()
        .map(|(_, responses)| events(&world::drain(responses)));
    assert_eq!(received, [0, 1, 1]);
}

/// Fault: each time the queue is full, the pass reads on to the end for the stream's other watchers.
#[test]
fn a_full_queue_does_not_cost_the_history_again() {
    const KEYS: usize = 400;
    let mut world = World::new(Options {
        ring_revisions_max: 0,
        queue_bytes_max: 3 << 20,
        ..Options::default()
    });
    for number in 0..KEYS {
        world.write(&[Op::Put(key(number), "v".repeat(100_000))]);
    }
    let (_sender, mut responses) = open(&world, (0..KEYS).map(|number| request(key(number), "", 2)));
    let mut received = 0;
    while received < KEYS {
        world.settle();
        received += events(&world::drain(&mut responses));
    }
    let read = world.hub.history_revisions() as usize;
    assert!(read < 2 * KEYS, "{read}");
}

/// Fault: a client that doesn't read keeps compacted rows on a disk that is running out of space.
#[test]
fn released_views_end_only_the_streams_of_compacted_revisions() {
    for is_compacted in [false, true] {
        let mut world = World::new(Options::default());
        fill(&mut world, 3000);
        world.store.limit_revision_bytes(10_000);
        let (_sender, mut responses) = open(&world, [request("k/".into(), "k0", 0)]);
        world.write(&[Op::Delete(KeyRange::prefix("k/".into()))]);
        world.settle();
        let later = put(&mut world, "other");
        if is_compacted {
            world.compact(later).unwrap();
        }
        world.hub.release_views();
        if is_compacted {
            let next = responses.poll_next(&mut Context::from_waker(Waker::noop()));
            assert!(matches!(next, Poll::Ready(None)));
        } else {
            assert_eq!(events(&world::drain(&mut responses)), 3000);
        }
    }
}

/// Fault: with a write between any two steps, many watchers never become synced.
#[test]
fn many_watchers_catch_up_with_a_busy_store() {
    let mut world = World::new(Options::default());
    fill(&mut world, 1000);
    let (_sender, _responses) = open(
        &world,
        (0..5000).map(|number| request(format!("quiet/{number}"), "", 2)),
    );
    for _ in 0..10 {
        put(&mut world, "other");
        world.hub.tick(world.now).unwrap();
    }
    assert_eq!(world.hub.stats().slow_watchers, 0);
}

/// Fault: a pass holds canceled watchers whose memory is no longer counted, or is counted for ever.
#[test]
fn canceled_watchers_count_until_their_pass_drops_them() {
    let mut world = World::new(Options {
        ring_revisions_max: 0,
        watcher_bytes_max: 1 << 20,
        ..Options::default()
    });
    (0..3000).for_each(|_| _ = put(&mut world, "other"));
    let large = request("k".repeat(500_000), "", 2);
    let (sender, _responses) = open(&world, [large.clone()]);
    world.hub.tick(world.now).unwrap();
    sender.cancel(0);
    assert_eq!(sender.create(&large), None);
    world.settle();
    assert!(sender.create(&large).is_some());
}

/// Fault: a failed read loses events or watchers, or lets a watcher continue without a proof.
#[test]
fn a_failed_read_is_repeated_and_a_failed_search_cancels() {
    for (is_compacted, nth) in [(false, 1), (false, 500), (false, 15_000), (true, 50)] {
        let mut world = without_ring();
        let start = fill(&mut world, 100) + 1;
        if is_compacted {
            put(&mut world, "other");
            let compacted = put(&mut world, "other");
            world.compact(compacted).unwrap();
        }
        fill(&mut world, 20_000);
        let (_sender, mut responses) = open(&world, [request("k/".into(), "k0", start)]);
        world.backend.fail_nth(Operation::Scan, nth);
        assert!((0..100).any(|_| world.hub.tick(world.now).is_err()));
        world.settle();
        let received = world::drain(&mut responses);
        if is_compacted {
            assert_eq!(
                Vec::from_iter(received.iter().map(|response| response.compact_revision)),
                [start + 1]
            );
        } else {
            assert_eq!(events(&received), 20_000);
        }
    }
}

/// Fault: each event is matched with all the watchers whose filter drops it, which then have to catch up.
#[test]
fn filtered_events_cost_their_watchers_nothing() {
    let mut world = World::new(Options::default());
    fill(&mut world, 1000);
    let without_deletes = (0..300).map(|number| WatchCreateRequest {
        filters: vec![1],
        ..request(format!("a{number}"), "l", 0)
    });
    let (_sender, mut responses) = open(&world, without_deletes);
    world.write(&[Op::Delete(KeyRange::prefix("k/".into()))]);
    assert_eq!(world.hub.stats().slow_watchers, 0);
    put(&mut world, "k/new");
    assert_eq!(
        events(&serve(&mut world, &mut responses).0) + events(&world::drain(&mut responses)),
        300
    );
}

/// Fault: each watcher that resumes a few revisions back wakes the driver, or a long replay runs on an RPC thread.
#[test]
fn only_a_short_replay_needs_no_driver() {
    let mut world = World::new(Options {
        short_replay_bytes: 16 << 10,
        ..Options::default()
    });
    let last = fill(&mut world, 1000);
    let (_sender, mut responses) = open(&world, [request("k/".into(), "k0", last)]);
    assert_eq!(world::poll(&mut responses).unwrap().events.len(), 10);
    assert_eq!(world.hub.stats().slow_watchers, 0);
    let (_sender, mut responses) = open(&world, [request("k/".into(), "k0", 2)]);
    assert!(world::poll(&mut responses).is_none());
    assert_eq!(world.hub.stats().slow_watchers, 1);
}
