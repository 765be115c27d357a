//! Tests of requests and messages that a member must reject.

use crate::util::{self, CLUSTER, Node, TIMEOUT, message};
use api::quorate::peer::RaftBatch;
use api::quorate::peer::diagnosis_client::DiagnosisClient;
use api::quorate::peer::lease_handover_client::LeaseHandoverClient;
use api::quorate::peer::observer_client::ObserverClient;
use api::quorate::peer::peer_client::PeerClient;
use futures::StreamExt;
use model::{ClusterId, MemberId};
use tonic::{Code, Request, Status, Streaming};

/// Opens a raft stream with the given headers (cluster, sender, recipient), sends the batches, and returns the status.
async fn stream(to: &Node, headers: &[(&'static str, &str)], batches: Vec<RaftBatch>) -> Result<(), Status> {
    let mut client = PeerClient::connect(to.url.clone()).await.expect("connect");
    let mut request = Request::new(futures::stream::iter(batches));
    for (name, value) in headers {
        request
            .metadata_mut()
            .insert(*name, value.parse().expect("value"));
    }
    end_of(client.raft(request).await?.into_inner()).await
}

/// Returns the final status of a response stream, which may contain empty batches before.
async fn end_of(mut response: Streaming<RaftBatch>) -> Result<(), Status> {
    let end = async {
        while response.message().await?.is_some() {}
        Ok(())
    };
    tokio::time::timeout(TIMEOUT, end)
        .await
        .expect("stream did not end in time")
}

const VALID_HEADERS: [(&str, &str); 3] = [
    ("quorate-cluster-id", "c1"),
    ("quorate-member-id", "9"),
    ("quorate-to", "1"),
];

fn batch(from: u64, body: &str) -> RaftBatch {
    util::batch(vec![message(MemberId(from), body)])
}

#[tokio::test]
async fn members_of_other_clusters_are_rejected() {
    let a = Node::start(1).await;
    let foreign = Node::start_in(ClusterId(CLUSTER.0 + 1), 2).await;
    foreign.add_peer(&a);
    foreign
        .raft
        .until("the report", |received| !received.unreachable.is_empty())
        .await;
    foreign.send(&a, &["hello"]);
    assert_eq!(foreign.peers.connected_for(a.id), None);
    assert!(a.raft.now().messages.is_empty() && a.peers.members().is_empty());

    let headers = [("quorate-cluster-id", "c2"), VALID_HEADERS[1], VALID_HEADERS[2]];
    let status = stream(&a, &headers, vec![batch(9, "hello")])
        .await
        .expect_err("rejected");
    assert_eq!(status.message(), "request cluster ID mismatch");
}

#[tokio::test]
async fn requests_for_other_members_are_rejected() {
    let a = Node::start(1).await;
    let headers = [VALID_HEADERS[0], VALID_HEADERS[1], ("quorate-to", "3")];
    let status = stream(&a, &headers, vec![batch(9, "hello")])
        .await
        .expect_err("rejected");
    assert_eq!(status.message(), "request member ID mismatch");
    let headers = [VALID_HEADERS[0], ("quorate-member-id", "1"), VALID_HEADERS[2]];
    let status = stream(&a, &headers, vec![batch(1, "hello")])
        .await
        .expect_err("rejected");
    assert_eq!(status.message(), "request member ID mismatch");
    let status = stream(&a, &VALID_HEADERS[..2], vec![])
        .await
        .expect_err("rejected");
    assert_eq!(status.code(), Code::InvalidArgument);
    assert!(a.raft.now().messages.is_empty());
}

#[tokio::test]
async fn messages_with_a_forged_sender_are_rejected() {
    let a = Node::start(1).await;
    stream(&a, &VALID_HEADERS, vec![batch(9, "mine")])
        .await
        .expect("accepted");
    let status = stream(&a, &VALID_HEADERS, vec![batch(9, "mine"), batch(8, "not mine")])
        .await
        .expect_err("rejected");
    assert_eq!(
        status.message(),
        "sender of raft message does not match sender of stream"
    );
    let garbage = util::batch(vec![bytes::Bytes::from_static(b"\xff\xff")]);
    stream(&a, &VALID_HEADERS, vec![garbage])
        .await
        .expect_err("rejected");
    assert_eq!(a.raft.now().messages.len(), 2);
}

/// Raft messages hold clients' keys and values. A bit flipped on the way would be stored.
#[tokio::test]
async fn messages_with_any_flipped_bit_are_rejected() {
    let a = Node::start(1).await;
    let valid = batch(9, "value");
    for bit in 0..valid.messages[0].len() * 8 {
        let mut corrupted = valid.messages[0].to_vec();
        corrupted[bit / 8] ^= 1 << (bit % 8);
        let corrupted = RaftBatch {
            messages: vec![corrupted.into()],
            ..valid.clone()
        };
        let status = stream(&a, &VALID_HEADERS, vec![corrupted])
            .await
            .expect_err("rejected");
        assert_eq!(status.code(), Code::DataLoss, "bit {bit}");
    }
    // Bytes moved from one message to the next.
    let apart = RaftBatch {
        messages: vec![valid.messages[0].slice(..5), valid.messages[0].slice(5..)],
        ..valid.clone()
    };
    stream(&a, &VALID_HEADERS, vec![apart])
        .await
        .expect_err("rejected");
    assert!(a.raft.now().messages.is_empty());
    // The sender may retry at once.
    stream(&a, &VALID_HEADERS, vec![valid]).await.expect("accepted");
}

/// With a corrupted length prefix, everything that follows would be awaited as part of one message, and the member
/// would be without its leader for that time. HTTP/2 pings are still acknowledged.
#[tokio::test]
async fn a_stream_stuck_in_one_message_times_out() {
    let a = Node::start(1).await;
    let mut client = PeerClient::connect(a.url.clone()).await.expect("connect");
    let batches = futures::stream::iter([batch(9, "whole")]).chain(futures::stream::pending());
    let mut request = Request::new(batches);
    for (name, value) in VALID_HEADERS {
        request.metadata_mut().insert(name, value.parse().expect("value"));
    }
    let response = client.raft(request).await.expect("accepted").into_inner();
    let status = end_of(response).await.expect_err("a reason");
    assert_eq!(status.code(), Code::DeadlineExceeded);
    assert_eq!(a.raft.now().messages.len(), 1);
}

#[tokio::test]
async fn malformed_messages_close_the_stream() {
    let a = Node::start(1).await;
    let status = stream(&a, &VALID_HEADERS, vec![batch(9, "malformed")])
        .await
        .expect_err("rejected");
    assert_eq!(status.message(), "malformed raft message: test");
}

#[tokio::test]
async fn batches_above_the_size_limit_are_rejected() {
    let a = Node::start(1).await;
    let mut large = message(MemberId(9), "x").to_vec();
    large.resize(17 << 20, 0);
    let batch = util::batch(vec![large.into()]);
    let status = stream(&a, &VALID_HEADERS, vec![batch])
        .await
        .expect_err("rejected");
    assert_eq!(status.code(), Code::OutOfRange);
}

#[tokio::test]
async fn a_removed_member_is_notified() {
    let (a, b) = (Node::start(1).await, Node::start(2).await);
    a.add_peer(&b);
    b.add_peer(&a);
    a.connected(&b).await;
    b.connected(&a).await;
    // While its stream is open.
    a.raft.removed.lock().expect("lock").insert(b.id);
    a.peers.remove(b.id);
    b.send(&a, &["I am still here"]);
    tokio::time::timeout(TIMEOUT, b.peers.removed())
        .await
        .expect("removal notification");
    assert!(a.raft.now().messages.is_empty());

    // After it reconnects.
    let again = Node::start(2).await;
    again.add_peer(&a);
    tokio::time::timeout(TIMEOUT, again.peers.removed())
        .await
        .expect("removal notification");
}

/// Fault: a handler does not check its sender.
#[tokio::test]
async fn calls_without_an_identity_are_rejected() {
    fn empty<T: Default>() -> Request<T> {
        Request::new(T::default())
    }
    let a = Node::start(1).await;
    let mut peer = PeerClient::connect(a.url.clone()).await.expect("connect");
    let mut diagnosis = DiagnosisClient::connect(a.url.clone()).await.expect("connect");
    let mut observer = ObserverClient::connect(a.url.clone()).await.expect("connect");
    let mut leases = LeaseHandoverClient::connect(a.url.clone())
        .await
        .expect("connect");
    let errors = [
        peer.probe(empty()).await.err(),
        peer.member_status(empty()).await.err(),
        peer.announce_traces(empty()).await.err(),
        diagnosis.health(empty()).await.err(),
        observer.observations(empty()).await.err(),
        leases.hand_over(empty()).await.err(),
    ];
    assert_eq!(
        errors.map(|error| error.map(|status| status.code())),
        [Some(Code::InvalidArgument); 6]
    );
}
