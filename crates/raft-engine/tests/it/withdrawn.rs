//! Requests that are withdrawn because there is no leader.

use std::cell::RefCell;

use bytes::Bytes;
use raft_engine::ReadError;
use raft_engine::consensus::Event;

use crate::cluster::{Cluster, TraceEvent, options};

/// Withdraws the requests of member 1 and returns the proposals among them.
fn withdraw(cluster: &mut Cluster) -> Vec<Bytes> {
    let withdrawn: RefCell<Vec<Bytes>> = RefCell::default();
    let core = cluster.nodes.get_mut(&1).unwrap().core.as_mut().unwrap();
    core.withdraw_waiting(&|proposal: &Bytes| {
        withdrawn.borrow_mut().push(proposal.clone());
        true
    });
    cluster.event(1, Event::Tick);
    withdrawn.into_inner()
}

/// Catches: a client is told to repeat a write that is in the log, so that it happens twice.
#[test]
fn only_proposals_that_were_never_logged_are_withdrawn() {
    let propose = |cluster: &mut Cluster, data: &'static str| {
        cluster.event(1, Event::Propose(vec![Bytes::from_static(data.as_bytes())]));
    };
    let mut cluster = Cluster::new(3, 0, options());
    cluster.settle(|_| true);
    cluster.event(1, Event::Campaign);
    cluster.settle(|_| true);
    assert_eq!(cluster.leader(), Some(1));
    assert_eq!(withdraw(&mut cluster), [""; 0], "there is a leader");

    // The leader is cut off. It needs two election timeouts to notice.
    propose(&mut cluster, "logged");
    for _ in 0..2 * options().election_ticks {
        cluster.event(1, Event::Tick);
        cluster.settle(|_| false);
    }
    assert_eq!(cluster.leader(), None);
    propose(&mut cluster, "waiting");
    cluster.event(1, Event::Read(7));
    assert_eq!(withdraw(&mut cluster), ["waiting"]);
    let failed = |event: &TraceEvent| matches!(event, TraceEvent::Read(1, 7, Err(ReadError::NoLeader)));
    assert!(cluster.trace.iter().any(failed));

    cluster.event(2, Event::Campaign);
    cluster.settle(|_| true);
    for _ in 0..4 * options().election_ticks {
        (1..=3).for_each(|id| cluster.event(id, Event::Tick));
        cluster.settle(|_| true);
    }
    propose(&mut cluster, "later");
    cluster.settle(|_| true);
    let history = |id: u64| {
        cluster.nodes[&id]
            .machine
            .history
            .iter()
            .map(|(_, _, data)| &data[..])
    };
    assert!(history(1).any(|data| data == b"later"));
    assert!((1..=3).all(|id| history(id).all(|data| data != b"waiting")));
}
