//! The loss of a leader or of messages: who is elected, and what becomes of the proposals in flight.

use bytes::Bytes;
use raft_engine::consensus::{CoreOptions, Event, RaftCore};
use raft_engine::{PeerMessage, UnknownOutcome};

use crate::cluster::{Cluster, Envelope, options};

/// Returns a cluster that member 1 leads.
fn cluster(members: u64, options: CoreOptions) -> Cluster {
    let mut cluster = Cluster::new(members, 0, options);
    cluster.settle(|_| true);
    cluster.event(1, Event::Campaign);
    cluster.settle(|_| true);
    assert_eq!(cluster.leader(), Some(1));
    cluster
}

fn core(cluster: &mut Cluster, id: u64) -> &mut RaftCore {
    cluster.nodes.get_mut(&id).unwrap().core.as_mut().unwrap()
}

fn propose(cluster: &mut Cluster, id: u64, data: &'static str) {
    cluster.event(id, Event::Propose(vec![data.into()]));
}

fn suspect(cluster: &mut Cluster, id: u64, leader: u64) {
    core(cluster, id).suspect(leader);
    cluster.poll(id);
}

fn tick(cluster: &mut Cluster, count: usize, mut pass: impl FnMut(&Envelope) -> bool) {
    for _ in 0..count {
        for id in 1..=cluster.nodes.len() as u64 {
            cluster.event(id, Event::Tick);
        }
        cluster.settle(&mut pass);
    }
}

/// Returns the proposals that a member has applied.
fn applied(cluster: &Cluster, id: u64) -> Vec<Bytes> {
    let history = cluster.nodes[&id].machine.history.iter();
    let proposals = history.filter(|(_, term, data)| *term > 1 && !data.is_empty());
    proposals.map(|(_, _, data)| data.clone()).collect()
}

fn is(envelope: &Envelope, kind: &str) -> bool {
    let message = PeerMessage::decode(envelope.bytes.clone()).unwrap();
    message.describe().contains(&format!(" {kind} "))
}

/// Catches split votes, and an election that needs a timeout because the first follower to notice has the shorter log.
#[test]
fn dead_leader_is_replaced_without_a_tick() {
    for (behind, winner) in [(0, 2), (2, 3), (3, 2)] {
        for order in [[2, 3], [3, 2]] {
            for at_once in [false, true] {
                let mut cluster = cluster(3, options());
                propose(&mut cluster, 1, "a");
                cluster.settle(|envelope| envelope.to != behind);
                cluster.crash(1, 0, 0);
                for id in order {
                    suspect(&mut cluster, id, 1);
                    if !at_once {
                        cluster.settle(|_| true);
                    }
                }
                cluster.settle(|_| true);
                assert_eq!(cluster.leader(), Some(winner), "{behind} {order:?} {at_once}");
                assert_eq!(core(&mut cluster, winner).status().term, 3);
            }
        }
    }
}

#[test]
fn silent_leader_is_replaced_after_one_election_timeout() {
    for (members, seed) in [3, 5]
        .into_iter()
        .flat_map(|n| (0..10).map(move |seed| (n, seed)))
    {
        let mut cluster = cluster(members, CoreOptions { seed, ..options() });
        cluster.crash(1, 0, 0);
        tick(&mut cluster, options().election_ticks - 1, |_| true);
        assert_eq!(cluster.leader(), None);
        tick(&mut cluster, 1, |_| true);
        assert_eq!(cluster.leader(), Some(2), "{members} members, seed {seed}");
    }
}

#[test]
fn wrong_suspicion_of_a_minority_changes_no_term() {
    for pre_vote in [true, false] {
        let mut cluster = cluster(
            5,
            CoreOptions {
                pre_vote,
                ..options()
            },
        );
        suspect(&mut cluster, 2, 1);
        suspect(&mut cluster, 3, 1);
        propose(&mut cluster, 2, "a");
        cluster.settle(|_| true);
        tick(&mut cluster, 1, |_| true);
        for id in 1..=5 {
            let status = core(&mut cluster, id).status();
            assert_eq!((status.term, status.leader), (2, 1));
            assert_eq!(applied(&cluster, id), ["a"]);
        }
    }
}

#[test]
fn proposals_in_flight_are_applied_once_by_the_next_leader() {
    let mut cluster = cluster(3, options());
    propose(&mut cluster, 3, "replicated");
    cluster.settle(|envelope| !is(envelope, "MsgAppendResponse"));
    propose(&mut cluster, 3, "only at the leader");
    cluster.settle(|envelope| envelope.from != 1);
    cluster.crash(1, 0, 0);
    propose(&mut cluster, 3, "lost");
    suspect(&mut cluster, 2, 1);
    suspect(&mut cluster, 3, 1);
    cluster.settle(|_| true);
    cluster.start(1);
    tick(&mut cluster, 5, |_| true);
    for id in 1..=3 {
        assert_eq!(
            applied(&cluster, id),
            ["replicated", "only at the leader", "lost"]
        );
    }
}

#[test]
fn deposed_leader_repeats_its_own_proposals() {
    let mut cluster = cluster(3, options());
    propose(&mut cluster, 1, "a");
    tick(&mut cluster, 12, |envelope| {
        envelope.from != 1 && envelope.to != 1
    });
    tick(&mut cluster, 2, |_| true);
    assert_eq!(applied(&cluster, 1), ["a"]);
}

#[test]
fn lost_and_duplicated_forwards_are_applied_once_and_in_order() {
    let mut cluster = cluster(3, options());
    propose(&mut cluster, 2, "a");
    cluster.in_transit.clear();
    propose(&mut cluster, 2, "b");
    cluster.settle(|_| true);
    assert!(applied(&cluster, 1).is_empty());
    let mut copies = Vec::new();
    tick(&mut cluster, 3, |envelope| {
        if is(envelope, "MsgPropose") {
            copies.push(envelope.bytes.clone());
        }
        true
    });
    assert_eq!(copies.len(), 1);
    let copy = PeerMessage::decode(copies.remove(0)).unwrap();
    cluster.event(1, Event::Message(copy, None));
    tick(&mut cluster, 3, |_| true);
    assert_eq!(applied(&cluster, 2), ["a", "b"]);
}

#[test]
fn snapshot_hides_only_the_proposals_that_the_leader_had_received() {
    let log_retain_entries = 1;
    let mut cluster = cluster(
        3,
        CoreOptions {
            log_retain_entries,
            ..options()
        },
    );
    propose(&mut cluster, 3, "hidden");
    for data in ["x", "y", "z"] {
        cluster.settle(|envelope| envelope.to != 3);
        propose(&mut cluster, 1, data);
    }
    cluster.settle(|envelope| envelope.to != 3);
    cluster.event(1, Event::Unreachable(3));
    propose(&mut cluster, 3, "later");
    cluster.settle(|_| true);
    tick(&mut cluster, 5, |_| true);
    assert_eq!(applied(&cluster, 3), ["hidden", "x", "y", "z", "later"]);
    let unknown = core(&mut cluster, 3).take_unknown_outcomes();
    assert_eq!(unknown, [("hidden".into(), UnknownOutcome::Snapshot)]);
}

#[test]
fn proposal_to_an_older_leader_is_reported_and_not_repeated() {
    let mut cluster = Cluster::new(3, 0, options());
    cluster.settle(|_| true);
    cluster.event(1, Event::Campaign);
    while (1..=3).any(|id| cluster.persist(id, true) || cluster.apply(id)) || !cluster.in_transit.is_empty() {
        for mut envelope in std::mem::take(&mut cluster.in_transit) {
            if envelope.from == 1 {
                // Clears field 11, the leader's offer.
                envelope.bytes = [&envelope.bytes[..], &[11 << 3, 0]].concat().into();
            }
            cluster.deliver(envelope);
        }
    }
    propose(&mut cluster, 3, "a");
    assert!(
        cluster.in_transit[0].bytes.starts_with(&[0x08, 2]),
        "raft's own type"
    );
    cluster.crash(1, 0, 0);
    tick(&mut cluster, 2 * options().election_ticks, |_| true);
    assert!(applied(&cluster, 3).is_empty());
    let unknown = core(&mut cluster, 3).take_unknown_outcomes();
    assert_eq!(unknown, [("a".into(), UnknownOutcome::LeaderChange)]);
}

/// Runs ticks with one proposal each, in which the `slow` members apply only every other time. Returns the most proposals
/// that have waited at the leader.
fn proposals_held_back(slow: &[u64]) -> u64 {
    const TICKS: u64 = 40;
    let mut cluster = cluster(3, options());
    let before = core(&mut cluster, 1).status().last_index;
    let mut held_back = 0;
    for tick in 1..=TICKS {
        cluster.event(1, Event::Propose(vec![tick.to_string().into()]));
        let appended = core(&mut cluster, 1).status().last_index - before;
        held_back = held_back.max(tick - appended);
        (1..=3).for_each(|id| cluster.event(id, Event::Tick));
        while (1..=3).any(|id| cluster.persist(id, true)) || !cluster.in_transit.is_empty() {
            for envelope in std::mem::take(&mut cluster.in_transit) {
                cluster.deliver(envelope);
            }
        }
        for id in 1..=3 {
            while (!slow.contains(&id) || tick % 2 == 0) && cluster.apply(id) && !slow.contains(&id) {}
        }
    }
    tick(&mut cluster, 5, |_| true);
    assert_eq!(applied(&cluster, 1).len() as u64, TICKS);
    held_back
}

#[test]
fn proposals_wait_for_a_slow_leader_or_majority_but_not_for_one_follower() {
    assert_eq!(proposals_held_back(&[3]), 0);
    assert!(proposals_held_back(&[2, 3]) > 0);
    assert!(proposals_held_back(&[1]) > 0);
}

#[test]
fn late_rejection_causes_no_snapshot_unless_it_is_repeated() {
    let log_retain_entries = 1;
    let mut cluster = cluster(
        3,
        CoreOptions {
            log_retain_entries,
            ..options()
        },
    );
    for data in ["x", "y", "z"] {
        propose(&mut cluster, 1, data);
        cluster.settle(|_| true);
    }
    let matched = core(&mut cluster, 1).status().last_index as u8;
    // Type, receiver, sender, term, rejected index, and the flag of a rejection.
    let rejection = Bytes::from(vec![8, 4, 16, 1, 24, 3, 32, 2, 48, matched, 80, 1]);
    cluster.event(1, Event::Unreachable(3));
    for is_repeated in [false, true] {
        let rejection = PeerMessage::decode(rejection.clone()).unwrap();
        cluster.event(1, Event::Message(rejection, None));
        let has_snapshot = cluster.in_transit.iter().any(|envelope| envelope.files.is_some());
        assert_eq!(has_snapshot, is_repeated);
    }
}

/// Catches unbounded memory at a follower whose store has stalled, and a leader that keeps sending what it drops.
#[test]
fn stalled_follower_takes_a_limited_backlog_and_catches_up_later() {
    const ENTRIES: u64 = 20;
    let mut cluster = cluster(
        3,
        CoreOptions {
            log_retain_bytes: u64::MAX,
            ..options()
        },
    );
    let before = core(&mut cluster, 3).status().last_index;
    let data = Bytes::from(vec![1; 8 << 20]);
    let mut sent_bytes = Vec::new();
    for round in 0..ENTRIES + 5 {
        if round < ENTRIES {
            cluster.event(1, Event::Propose(vec![data.clone()]));
        }
        (1..=3).for_each(|id| cluster.event(id, Event::Tick));
        let mut bytes = 0;
        while (1..=3).any(|id| cluster.persist(id, true) || (id != 3 && cluster.apply(id)))
            || !cluster.in_transit.is_empty()
        {
            for envelope in std::mem::take(&mut cluster.in_transit) {
                bytes += envelope.bytes.len();
                cluster.deliver(envelope);
            }
        }
        sent_bytes.push(bytes);
    }
    assert_eq!(core(&mut cluster, 1).status().applied, before + ENTRIES);
    // 128 MiB, reached with the sixteenth entry.
    assert_eq!(core(&mut cluster, 3).status().last_index, before + 16);
    assert!(sent_bytes.last() < Some(&1000), "{sent_bytes:?}");
    tick(&mut cluster, 5, |_| true);
    assert_eq!(core(&mut cluster, 3).status().applied, before + ENTRIES);
}
