//! When followers hear of commits, with random writers and watchers.

use std::time::Duration;

use raft_engine::consensus::Event;
use raft_engine::{NoticeBug, Role};
use support::SplitMix64;

use crate::cluster::{Cluster, TraceEvent, options};

const DELAY: Duration = Duration::from_millis(10);
const STEP: Duration = Duration::from_micros(500);

/// Member 1 leads. No member gets a tick, so no heartbeat makes up for a missing notice.
struct World {
    cluster: Cluster,
    now: Duration,
    is_watched: [bool; 3],
}

impl World {
    fn new() -> World {
        let mut cluster = Cluster::new(3, 0, options());
        cluster.settle(|_| true);
        cluster.event(1, Event::Campaign);
        cluster.settle(|_| true);
        assert_eq!(
            cluster.nodes[&1].core.as_ref().unwrap().status().role,
            Role::Leader
        );
        World {
            cluster,
            now: Duration::ZERO,
            is_watched: [false; 3],
        }
    }

    /// Lets time pass, and runs the turns that the cores ask for.
    fn wait(&mut self, time: Duration) {
        self.now += time;
        for (id, is_watched) in (1..).zip(self.is_watched) {
            let core = self.cluster.nodes.get_mut(&id).unwrap().core.as_mut().unwrap();
            core.begin_turn(self.now, false);
            core.delay_commit_notices(DELAY, is_watched);
            if core.next_turn().is_some_and(|due| due <= self.now) {
                self.cluster.poll(id);
            }
        }
        self.cluster.settle(|_| true);
    }

    fn write(&mut self, at: u64) {
        self.cluster
            .event(at, Event::Propose(vec![format!("{:?}", self.now).into()]));
        self.cluster.settle(|_| true);
    }

    fn applied(&self, id: u64) -> u64 {
        self.cluster.nodes[&id].machine.applied.index
    }

    fn messages_of_writes(&mut self, count: usize, pause: Duration) -> usize {
        self.cluster.trace.clear();
        for _ in 0..count {
            self.wait(pause);
            self.write(1);
        }
        let is_message = |event: &&TraceEvent| matches!(event, TraceEvent::Send(_));
        self.cluster.trace.iter().filter(is_message).count()
    }
}

#[test]
fn only_close_writes_save_their_notices() {
    let mut world = World::new();
    world.messages_of_writes(2, 4 * STEP);
    assert_eq!(world.messages_of_writes(100, 4 * STEP), 600);
    let messages = world.messages_of_writes(100, STEP);
    assert!((400..=420).contains(&messages), "{messages}");
    world.is_watched = [true; 3];
    world.messages_of_writes(1, STEP);
    assert_eq!(world.messages_of_writes(100, STEP), 600);
}

fn run_random_clients() {
    for seed in 0..10 {
        let (mut world, mut random) = (World::new(), SplitMix64(seed));
        let mut commits = Vec::new();
        for _ in 0..500 {
            if random.percent(2) {
                world.is_watched[random.below(3) as usize] ^= true;
            }
            world.wait(if random.percent(3) { DELAY } else { STEP });
            let due = commits.iter().filter(|(at, _)| *at + DELAY <= world.now);
            let due = due.map(|(_, index)| *index).max().unwrap_or(0);
            assert!((2..=3).all(|id| world.applied(id) >= due), "a notice is late");

            let writer = if random.percent(1) { 2 + random.below(2) } else { 1 };
            world.write(writer);
            commits.push((world.now, world.applied(1)));
            for id in (2..=3).filter(|id| *id == writer || world.is_watched[*id as usize - 1]) {
                assert_eq!(
                    world.applied(id),
                    world.applied(1),
                    "somebody waits on member {id}"
                );
            }
        }
    }
}

#[test]
fn nobody_waits_for_a_notice_and_none_is_later_than_the_delay() {
    run_random_clients();
}

support::seeded_bugs::test_detection!(random_clients_find_each_seeded_bug, NoticeBug, || {
    std::panic::catch_unwind(run_random_clients).is_err()
});
