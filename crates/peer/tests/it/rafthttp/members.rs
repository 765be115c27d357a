//! Tests of raft messages between members.

use crate::rafthttp::util::{
    FailingConnector, Node, append, entry, eventually, heartbeat, message, pair, request,
};
use model::MemberId;
use node::Peers as _;
use peer::Plain;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::net::TcpListener;

#[tokio::test]
async fn messages_arrive_on_both_streams() {
    let (a, b) = pair().await;
    for index in 0..100 {
        a.send(&b, append(a.id, b.id, 5, index));
        b.send(&a, heartbeat(b.id, a.id, index));
    }
    let received = b
        .raft
        .until("all appends", |received| received.messages.len() >= 100)
        .await;
    let indices: Vec<_> = received.messages.iter().map(|message| message.index).collect();
    assert_eq!(indices, (0..100).collect::<Vec<_>>());
    a.raft
        .until("all heartbeats", |received| received.messages.len() >= 100)
        .await;
}

/// A newcomer must get answers before the others have applied the entry that adds it.
#[tokio::test]
async fn an_unknown_member_that_connects_gets_responses() {
    let (a, b) = (Node::start(1).await, Node::start(2).await);
    a.add_peer(&b);
    a.connected(&b).await;
    b.send(&a, heartbeat(b.id, a.id, 1));
    a.raft
        .until("the response", |received| received.messages.len() == 1)
        .await;
}

/// etcd sends single requests to a member that cannot open streams.
#[tokio::test]
async fn members_without_streams_get_single_requests() {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("bind");
    let passive = Node::start_with(1, listener, Arc::new(FailingConnector), false);
    let other = Node::start(2).await;
    other.add_peer(&passive);
    other.connected(&passive).await;
    for index in 0..10 {
        other.send(&passive, append(other.id, passive.id, 5, index));
    }
    passive
        .raft
        .until("all appends", |received| received.messages.len() == 10)
        .await;
}

/// A member can run another program after a restart.
#[tokio::test]
async fn the_program_of_a_member_can_change() {
    let (first, mut second) = pair().await;
    let address = second.url.trim_start_matches("http://").to_owned();
    for runs_quorate in [true, false] {
        drop(second);
        let listener = loop {
            match TcpListener::bind(&address).await {
                Ok(listener) => break listener,
                Err(_) => tokio::time::sleep(Duration::from_millis(5)).await,
            }
        };
        first.is_quorate.store(runs_quorate, Ordering::SeqCst);
        second = Node::start_with(2, listener, Arc::new(Plain), runs_quorate);
        second.add_peer(&first);
        eventually(|| {
            let is_connected = first.peers.connected_for(second.id).is_some();
            is_connected && first.peers.etcd_members() == usize::from(!runs_quorate)
        })
        .await;
        second.connected(&first).await;
        first.send(&second, append(first.id, second.id, 5, 0));
        second
            .raft
            .until("a message", |received| !received.messages.is_empty())
            .await;
    }
}

#[tokio::test]
async fn a_removed_member_learns_of_it() {
    let (a, b) = (Node::start(1).await, Node::start(2).await);
    b.raft.removed.lock().expect("lock").insert(a.id);
    a.add_peer(&b);
    tokio::time::timeout(Duration::from_secs(60), a.peers.removed())
        .await
        .expect("the removal is reported");
}

/// A message that would stop an etcd is lost, and those after it arrive.
#[tokio::test]
async fn dangerous_messages_are_not_sent() {
    let (a, b) = pair().await;
    let change = entry(2, 5, 1, b"");
    let fields = [(1, 3), (2, b.id.0), (3, a.id.0), (4, 5)];
    a.send(&b, message(&fields, &[change]).encoded().clone());
    a.send(&b, append(a.id, b.id, 5, 0));
    let received = b
        .raft
        .until("an append", |received| !received.messages.is_empty())
        .await;
    assert_eq!(received.messages[0].entries.len(), 1);
    assert_eq!(received.messages[0].entries[0], entry(0, 5, 1, &request(1)));
    assert_eq!(a.peers.members(), [MemberId(2)]);
}
