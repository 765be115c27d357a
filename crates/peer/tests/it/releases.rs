//! Tests of peers that run a release before 0.6.

use crate::util::{CLUSTER, Node, TIMEOUT};
use model::ClusterId;
use std::time::Duration;

async fn until(mut condition: impl FnMut() -> bool) {
    let waiting = async {
        while !condition() {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    };
    tokio::time::timeout(TIMEOUT, waiting)
        .await
        .expect("the condition");
}

fn install(node: &Node, release: &'static str) {
    *node.release.lock().expect("lock") = release;
}

/// Fault: an outdated peer takes part in Raft, or stays refused after its upgrade.
#[tokio::test]
async fn an_outdated_peer_is_refused_until_it_is_upgraded() {
    let (a, old) = (Node::start(1).await, Node::start(2).await);
    install(&old, "0.5.0");
    a.add_peer(&old);
    a.send(&old, &["too early"]);
    a.raft
        .until("the report", |received| !received.unreachable.is_empty())
        .await;
    let error = a.peers.outdated(old.id).expect("outdated").to_string();
    assert!(
        error.contains("0.5.0") && error.contains("to 0.6 first"),
        "{error}"
    );

    old.add_peer(&a);
    old.send(&a, &["too early"]);
    old.raft
        .until("the report", |received| !received.unreachable.is_empty())
        .await;
    assert_eq!(
        [a.peers.connected_for(old.id), old.peers.connected_for(a.id)],
        [None; 2]
    );
    assert!(a.raft.now().messages.is_empty() && old.raft.now().messages.is_empty());

    install(&old, "0.6.0");
    for (from, to) in [(&a, &old), (&old, &a)] {
        from.connected(to).await;
        from.send(to, &["hello"]);
        to.raft
            .until("the message", |received| !received.messages.is_empty())
            .await;
    }
}

/// Fault: the response stream of an outdated peer's own call carries Raft messages to it.
#[tokio::test]
async fn an_outdated_peer_that_calls_first_gets_no_messages() {
    let (a, old) = (Node::start(1).await, Node::start(2).await);
    install(&old, "0.5.0");
    old.add_peer(&a);
    until(|| {
        a.send(&old, &["hello"]);
        old.raft.now().unreachable.contains(&a.id)
    })
    .await;
    assert!(a.peers.outdated(old.id).is_some());
    assert!(old.raft.now().messages.is_empty());
}

/// Fault: a member is refused for what another one says, which has taken over its address.
#[tokio::test]
async fn the_release_of_another_cluster_is_no_evidence() {
    let a = Node::start(1).await;
    let foreign = Node::start_in(ClusterId(CLUSTER.0 + 1), 2).await;
    install(&foreign, "0.5.0");
    a.add_peer(&foreign);
    a.raft
        .until("the report", |received| !received.unreachable.is_empty())
        .await;
    assert_eq!(a.peers.outdated(foreign.id), None);
}
