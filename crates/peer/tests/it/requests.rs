//! Tests of requests that one member forwards to another.

use crate::util::{Leader, Node};
use model::pb::etcdserverpb as pb;
use model::{MemberId, Rejection, Revision};
use peer::Error;

/// Returns a member that is connected to a leader, and the leader's transport.
async fn follower_of(leader: &Leader) -> (Node, Node) {
    let (a, b) = (Node::start(1).await, Node::serve(&leader.node).await);
    a.add_peer(&b);
    a.connected(&b).await;
    (a, b)
}

/// Repeats a request while it times out, because the timeout of these members is short for a busy machine.
async fn patiently<T>(request: impl AsyncFn() -> Result<T, Error>) -> Result<T, Error> {
    loop {
        match request().await {
            Err(Error::TimedOut { .. }) => {}
            result => return result,
        }
    }
}

#[tokio::test]
async fn forwarded_requests_return_the_response() {
    let leader = Leader::start(2).await;
    let (a, b) = follower_of(&leader).await;
    leader.grant(7).await;
    leader.grant(8).await;
    let ttls = patiently(async || a.peers.renew_leases(b.id, vec![7, 8]).await).await;
    assert_eq!(ttls.expect("response"), [700, 800]);
    let request = pb::LeaseTimeToLiveRequest { id: 7, keys: true };
    let response = patiently(async || a.peers.time_to_live(b.id, request).await).await;
    let response = response.expect("response");
    assert_eq!((response.id, response.granted_ttl), (7, 700));
    let hash = patiently(async || a.peers.hash_kv(b.id, Revision(1)).await).await;
    let own = leader.node.maintenance().hash_kv_unchecked(Revision(1)).await;
    assert_eq!(hash.expect("response"), own.expect("a hash"));
}

#[tokio::test]
async fn rejections_are_mapped_back_to_their_type() {
    let leader = Leader::start(2).await;
    let (a, b) = follower_of(&leader).await;
    for (id, expected) in [
        (MemberId(404), Rejection::MemberNotFound),
        (leader.add_learner().await, Rejection::LearnerNotReady),
    ] {
        let rejected = patiently(async || a.peers.promote(b.id, id).await).await;
        assert!(
            matches!(rejected, Err(Error::Rejected(rejection)) if rejection == expected),
            "{rejected:?}"
        );
    }
}

#[tokio::test]
async fn failed_requests_return_the_reason() {
    let leader = Leader::start(2).await;
    let (a, b) = (Node::start(1).await, Node::serve(&leader.node).await);
    let renew = async || a.peers.renew_leases(b.id, vec![1]).await;
    assert!(matches!(renew().await, Err(Error::UnknownMember(MemberId(2)))));
    a.peers.add(b.id, vec!["http://127.0.0.1:1".to_owned()]);
    assert!(matches!(renew().await, Err(Error::Unreachable { .. })));
    a.add_peer(&b);
    a.connected(&b).await;
    let never = Box::new(|_| Box::pin(std::future::pending()) as node::BoxFuture<_>);
    assert!(b.reports.observations.set(never).is_ok());
    let observations = a.peers.observations(b.id, Default::default()).await;
    assert!(matches!(observations, Err(Error::TimedOut { .. })));
    assert_eq!(patiently(renew).await.expect("the connection is still good"), [0]);
}

#[tokio::test]
async fn a_member_whose_node_is_gone_has_no_leader() {
    let (a, b) = (Node::start(1).await, Node::start(2).await);
    a.add_peer(&b);
    a.connected(&b).await;
    let rejected = patiently(async || a.peers.renew_leases(b.id, vec![1]).await).await;
    assert!(matches!(rejected, Err(Error::Rejected(Rejection::NoLeader))));
}

#[tokio::test]
async fn requests_of_removed_members_are_rejected() {
    let (a, b) = (Node::start(1).await, Node::start(2).await);
    a.add_peer(&b);
    a.connected(&b).await;
    b.raft.removed.lock().expect("lock").insert(a.id);
    let rejected = a.peers.renew_leases(b.id, vec![1]).await;
    assert!(matches!(rejected, Err(Error::Unexpected { .. })), "{rejected:?}");
}

#[tokio::test]
async fn version_of_tries_all_urls() {
    let leader = Leader::start(2).await;
    let (a, b) = (Node::start(1).await, Node::serve(&leader.node).await);
    assert!(matches!(
        a.peers.version_of(b.id).await,
        Err(Error::UnknownMember(_))
    ));
    a.peers
        .add(b.id, vec!["http://127.0.0.1:1".to_owned(), b.url.clone()]);
    let versions = a.peers.version_of(b.id).await.expect("versions");
    assert_eq!(
        (versions.server.as_str(), versions.cluster.as_str()),
        ("3.7.1", "3.7.0")
    );
}
