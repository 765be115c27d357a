//! Followers whose disks hang, or return an earlier state.

use bytes::Bytes;
use raft_engine::consensus::Event;

use crate::cluster::*;

fn led_by_first() -> Cluster {
    let mut cluster = Cluster::new(3, 0, options());
    cluster.settle(|_| true);
    cluster.event(1, Event::Campaign);
    cluster.settle(|_| true);
    cluster
}

fn propose(cluster: &mut Cluster, id: u64, data: &'static str) {
    cluster.event(id, Event::Propose(vec![Bytes::from_static(data.as_bytes())]));
}

fn tick(cluster: &mut Cluster, ids: &[u64], ticks: usize, pass: impl Fn(&Envelope) -> bool) {
    for _ in 0..ticks {
        ids.iter().for_each(|id| cluster.event(*id, Event::Tick));
        cluster.settle(&pass);
    }
}

/// Fault: a heartbeat commits entries that the lost part of the log had replaced, or the member never catches up.
#[test]
fn a_follower_that_has_lost_a_replacement_of_entries_gets_it_again() {
    let mut cluster = led_by_first();
    for _ in 0..3 {
        propose(&mut cluster, 1, "stale");
    }
    cluster.settle(|_| false);
    let disk = &cluster.nodes[&1].disk;
    let earlier = (disk.entries.clone(), disk.hard_state);
    tick(&mut cluster, &[2, 3], 30, |it| it.from != 1 && it.to != 1);
    let leader = cluster.leader().unwrap();
    propose(&mut cluster, leader, "right");
    tick(&mut cluster, &[leader], 3, |_| true);

    cluster.crash(1, 0, 0);
    let disk = &mut cluster.nodes.get_mut(&1).unwrap().disk;
    (disk.entries, disk.hard_state) = earlier;
    cluster.start(1);
    tick(&mut cluster, &[leader], 3, |_| true);
    propose(&mut cluster, 1, "after the restart");
    tick(&mut cluster, &[leader], 10, |_| true);
    assert_eq!(
        cluster.nodes[&1].machine.history,
        cluster.nodes[&leader].machine.history
    );
}

/// Fault: each read in the cluster leaves something in the memory of a member whose log hangs.
#[test]
fn a_hanging_follower_does_not_collect_a_response_for_each_read() {
    let mut cluster = led_by_first();
    propose(&mut cluster, 1, "never stored by the third");
    for read in 0..2000 {
        cluster.event(1, Event::Read(read));
        while let Some(envelope) = cluster.in_transit.pop_front() {
            cluster.deliver(envelope);
            while cluster.persist(1, true) || cluster.persist(2, true) {}
        }
    }
    while cluster.persist(3, true) {}
    assert!(
        (1..100).contains(&cluster.in_transit.len()),
        "{}",
        cluster.in_transit.len()
    );
}
