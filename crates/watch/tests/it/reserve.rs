//! Watchers that lag are served from memory, within limits of time and size.

use crate::world::{self, Op, World};
use model::pb::etcdserverpb::WatchCreateRequest;
use std::time::Duration;
use watch::{Options, StreamOptions, WatchReceiver, WatchSender};

fn watch(world: &World, start_revision: i64) -> (WatchSender, WatchReceiver) {
    let (sender, responses) = world.hub.open(StreamOptions::default());
    sender.create(&WatchCreateRequest {
        key: "pod".into(),
        start_revision,
        ..Default::default()
    });
    (sender, responses)
}

fn read_all(world: &mut World, responses: &mut WatchReceiver) -> Vec<i64> {
    let mut revisions = Vec::new();
    loop {
        world.settle();
        let ready = world::drain(responses);
        if ready.is_empty() {
            return revisions;
        }
        revisions.extend(
            ready
                .iter()
                .flat_map(world::events)
                .map(|event| event.kv.mod_revision),
        );
    }
}

/// Writes 20 kB a second while a watcher does not read, and then lets it catch up.
fn pause(seconds: i64, reserve_bytes: usize) -> World {
    let options = Options {
        ring_bytes_max: 10_000,
        reserve_bytes,
        queue_bytes_max: 5_000,
        ..Options::default()
    };
    let mut world = World::new(options);
    let (_sender, mut responses) = watch(&world, 0);
    for _ in 0..20 * seconds {
        world.write(&[Op::Put("pod".into(), "x".repeat(1000))]);
        world.now += Duration::from_millis(50);
        world.settle();
    }
    assert_eq!(
        read_all(&mut world, &mut responses),
        Vec::from_iter(2..2 + 20 * seconds)
    );
    world
}

#[test]
fn a_short_pause_is_served_from_memory_which_is_then_freed() {
    let mut world = pause(4, 1 << 30);
    assert_eq!(world.hub.history_revisions(), 0);
    assert_eq!(world.hub.tick(world.now).unwrap(), None);
    let (_sender, mut responses) = watch(&world, 70);
    assert_eq!(read_all(&mut world, &mut responses), Vec::from_iter(70..82));
    assert!(world.hub.history_revisions() > 0);
}

#[test]
fn the_reserve_is_limited_in_time_and_size() {
    assert!(pause(7, 1 << 30).hub.history_revisions() > 0);
    assert!(pause(4, 50_000).hub.history_revisions() > 0);
}

#[test]
fn a_burst_of_small_revisions_leaves_a_watcher_synced() {
    let mut world = World::new(Options {
        reserve_bytes: 1 << 20,
        ..Options::default()
    });
    let (_sender, mut responses) = watch(&world, 0);
    for _ in 0..1000 {
        world.write(&[Op::Put("pod".into(), "x".into())]);
    }
    assert_eq!(world.hub.stats().slow_watchers, 0);
    assert_eq!(read_all(&mut world, &mut responses), Vec::from_iter(2..1002));
}
