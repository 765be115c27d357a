//! Watchers whose next revision is compacted.

use crate::world::{self, Op, World};
use model::KeyRange;
use model::pb::etcdserverpb::WatchCreateRequest;
use watch::{Options, StreamOptions};

fn put(world: &mut World, key: &str) -> i64 {
    world.write(&[Op::Put(key.into(), "v".into())]).0
}

fn request(prefix: &str, start_revision: i64) -> WatchCreateRequest {
    let range = KeyRange::prefix(prefix.to_owned().into());
    WatchCreateRequest {
        key: range.start().clone(),
        range_end: range.range_end(),
        start_revision,
        ..Default::default()
    }
}

#[test]
fn only_watchers_that_have_missed_a_change_are_canceled() {
    for removes_tombstones in [false, true] {
        let mut world = World::new(Options::default());
        let prefixes = ["quiet/", "changed/", "deleted/", "empty/"];
        for number in 0..50 {
            for prefix in &prefixes[..3] {
                put(&mut world, &format!("{prefix}{number}"));
            }
        }
        let start = put(&mut world, "noise") + 1;
        put(&mut world, "changed/49");
        world.write(&[Op::Delete(KeyRange::Single("deleted/49".into()))]);
        let compacted = put(&mut world, "noise");
        world.compact(compacted).unwrap();
        while removes_tombstones && world.store.compaction_pending() {
            world.store.compaction_step(100).unwrap();
        }
        let missed = put(&mut world, "quiet/7");

        let (sender, mut responses) = world.hub.open(StreamOptions::default());
        for prefix in prefixes {
            sender.create(&request(prefix, start));
        }
        sender.create(&request("empty/", 1));
        sender.create(&request("changed/", start + 1));
        world.settle();
        let live = ["empty/0", "changed/0"].map(|key| put(&mut world, key));

        let mut outcomes = vec![(Vec::new(), 0); 6];
        for response in world::drain(&mut responses) {
            let (revisions, canceled_at) = &mut outcomes[response.watch_id as usize];
            revisions.extend(world::events(&response).iter().map(|event| event.kv.mod_revision));
            *canceled_at = response.compact_revision;
        }
        let (continued, canceled) = (|revision| (vec![revision], 0), || (Vec::new(), compacted));
        let expected = [
            continued(missed),
            canceled(),
            canceled(),
            continued(live[0]),
            canceled(),
            continued(live[1]),
        ];
        assert_eq!(outcomes, expected);
    }
}

#[test]
fn many_watchers_continue_after_a_snapshot_with_a_compaction() {
    let mut world = World::new(Options::default());
    put(&mut world, "noise");
    let (sender, mut responses) = world.hub.open(StreamOptions::default());
    for number in 0..3000 {
        sender.create(&request(&format!("{}/", number % 300), 0));
    }
    world::drain(&mut responses);
    let noise = [Op::Put("noise".into(), "v".into())];
    let compacted = (0..3).map(|_| world.write_unpublished(&noise)).last().unwrap();
    world.compact(compacted.0).unwrap();
    world.hub.on_snapshot_installed();
    world.hub.tick(world.now).unwrap();
    (0..3000).step_by(2).for_each(|id| sender.cancel(id));
    world.hub.check_invariants();
    world.settle();
    world.hub.check_invariants();
    assert!(
        world::drain(&mut responses)
            .iter()
            .all(|response| response.compact_revision == 0)
    );
    let stats = world.hub.stats();
    assert_eq!((stats.watchers, stats.slow_watchers), (1500, 0));
}

pub(crate) fn check_compaction_during_search() {
    let mut world = World::new(Options::default());
    let start = (0..50)
        .map(|number| put(&mut world, &format!("quiet/{number}")))
        .last()
        .unwrap()
        + 1;
    put(&mut world, "noise");
    let compacted = put(&mut world, "noise");
    world.compact(compacted).unwrap();
    let (sender, mut responses) = world.hub.open(StreamOptions::default());
    sender.create(&request("quiet/", start));
    world.hub.tick(world.now).unwrap();
    let missed = put(&mut world, "quiet/0");
    let compacted = put(&mut world, "noise");
    world.compact(compacted).unwrap();
    world.settle();
    let events = Vec::from_iter(world::drain(&mut responses).iter().flat_map(world::events));
    assert_eq!(
        Vec::from_iter(events.iter().map(|event| event.kv.mod_revision)),
        [missed]
    );
}

/// Fault: a search also vouches for a change that is made and compacted while it runs.
#[test]
fn a_change_that_is_compacted_during_the_search_is_delivered() {
    check_compaction_during_search();
}
