//! Elections that a member cannot win.

use bytes::Bytes;
use raft_engine::consensus::{CoreOptions, Event};

use crate::cluster::{Cluster, options};

/// Catches an election timer that restarts with every new term: the member with the longer log would never become a
/// candidate. The simulator found this when it happened ten times in a row by chance.
#[test]
fn candidate_with_stale_log_does_not_delay_electable_member() {
    let pre_vote = false;
    let mut cluster = Cluster::new(
        3,
        0,
        CoreOptions {
            pre_vote,
            ..options()
        },
    );
    cluster.settle(|_| true);
    cluster.event(1, Event::Campaign);
    cluster.settle(|_| true);
    assert_eq!(cluster.leader(), Some(1));
    // Member 3 misses an entry, and the leader crashes.
    cluster.event(1, Event::Propose(vec![Bytes::from_static(b"entry")]));
    cluster.settle(|envelope| envelope.to != 3);
    cluster.crash(1, 0, 0);
    for tick in 0..4 * options().election_ticks {
        cluster.event(2, Event::Tick);
        // Member 3 starts an election so often that no other member gets a chance.
        if tick % 4 == 0 && cluster.leader().is_none() {
            cluster.event(3, Event::Campaign);
        }
        cluster.settle(|_| true);
    }
    assert_eq!(cluster.leader(), Some(2));
}
