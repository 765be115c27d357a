//! Tests of the small requests between members.

use crate::rafthttp::util::{FailingConnector, Leader, Node, connect, heartbeat, pair};
use model::pb::etcdserverpb as pb;
use model::{LeaseId, MemberId, Rejection, Revision};
use node::{Error, Peers as _};
use std::sync::Arc;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

/// Returns a member that takes a leader for etcd, and the leader's transport.
async fn follower_of(leader: &Leader) -> (Node, Node) {
    connect(Node::start(1).await, Node::serve(&leader.node).await).await
}

#[tokio::test]
async fn leases_are_renewed_and_found() {
    let leader = Leader::start(2).await;
    let (a, b) = follower_of(&leader).await;
    leader.grant(1).await;
    leader.grant(3).await;
    // A lease that does not exist has a TTL of 0.
    let ttls = a.peers.renew_leases(b.id, &[1, 404, 3].map(LeaseId)).await;
    assert_eq!(ttls, Ok(vec![100, 0, 300]));
    let renewed = b.peers.renew_leases(a.id, &[LeaseId(1)]).await;
    renewed.expect_err("not the leader");
    for (id, ttls) in [(3, 200..=301), (404, -1..=-1)] {
        let request = pb::LeaseTimeToLiveRequest { id, keys: true };
        let response = a.peers.time_to_live(b.id, request).await.expect("response");
        assert!(response.id == id && ttls.contains(&response.ttl), "{response:?}");
    }
}

/// The etcd that asks panics if the inner response has no header.
#[tokio::test]
async fn the_time_to_live_has_a_header() {
    let leader = Leader::start(1).await;
    leader.grant(5).await;
    let a = Node::serve(&leader.node).await;
    let request = "POST /leases/internal HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Length: 4\r\n\r\n\x0a\x02\x08\x05";
    let response = raw(&a.url, request.as_bytes()).await;
    let body = response
        .windows(4)
        .position(|part| part == b"\r\n\r\n")
        .expect("a head")
        + 4;
    // Field 1 of field 1, both with a length.
    assert_eq!(
        (response[body], response[body + 2]),
        (0x0a, 0x0a),
        "{:?}",
        &response[body..]
    );
}

#[tokio::test]
async fn promotions_return_the_reason() {
    let leader = Leader::start(2).await;
    let (a, b) = follower_of(&leader).await;
    for (id, expected) in [
        (MemberId(404), Rejection::MemberNotFound),
        (b.id, Rejection::MemberNotLearner),
        (leader.add_learner().await, Rejection::LearnerNotReady),
    ] {
        assert_eq!(
            a.peers.promote(b.id, id, None).await,
            Err(Error::Rejected(expected))
        );
    }
}

#[tokio::test]
async fn promotions_return_the_members() {
    let leader = Leader::start(2).await;
    let (a, b) = follower_of(&leader).await;
    let learner = leader.add_learner().await;
    leader.pretend_caught_up(learner).await;
    let members = a.peers.promote(b.id, learner, None).await.expect("promoted");
    let listed = Vec::from_iter(members.iter().map(|member| (member.id, member.is_learner)));
    assert_eq!(listed, [(2, false), (learner.0, false)]);
}

#[tokio::test]
async fn hashes_are_exchanged() {
    let leader = Leader::start(2).await;
    let (a, b) = follower_of(&leader).await;
    let own = leader
        .node
        .maintenance()
        .hash_kv_unchecked(Revision(1))
        .await
        .expect("a hash");
    let hash = a.peers.hash_kv(b.id, Revision(1)).await.expect("hash");
    assert_eq!(
        (hash.hash, hash.hash_revision, hash.compact_revision),
        (own.hash, 1, own.compact_revision)
    );
    assert_eq!(hash.header.expect("header").revision, 1);
    let rejected = a.peers.hash_kv(b.id, Revision(404)).await;
    assert_eq!(rejected, Err(Error::Rejected(Rejection::FutureRevision)));
}

async fn raw(url: &str, request: &[u8]) -> Vec<u8> {
    let mut stream = TcpStream::connect(url.trim_start_matches("http://"))
        .await
        .expect("connect");
    stream.write_all(request).await.expect("write");
    let mut response = Vec::new();
    stream.read_to_end(&mut response).await.expect("read");
    response
}

/// Raft answers a leader's first heartbeat at once. In Quorate's own protocol, that answer and waiting proposals would be lost.
#[tokio::test]
async fn a_single_message_shows_that_its_sender_runs_etcd() {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("bind");
    let node = Node::start_with(1, listener, Arc::new(FailingConnector), true);
    node.peers.add(MemberId(2), vec!["http://127.0.0.1:1".into()]);
    assert_eq!(node.peers.etcd_members(), 0);
    let message = heartbeat(MemberId(2), node.id, 1);
    let head = format!(
        "POST /raft HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Length: {}\r\nX-Server-From: 2\r\n\
         X-Server-Version: 3.7.1\r\nX-Raft-To: 1\r\nX-Etcd-Cluster-ID: c1\r\n\r\n",
        message.len()
    );
    let response = raw(&node.url, &[head.as_bytes(), &message].concat()).await;
    assert!(response.starts_with(b"HTTP/1.1 204 "));
    assert_eq!(node.peers.etcd_members(), 1);
}

/// Status 403 and 410 would stop an etcd for good, so only removed members may get them.
#[tokio::test]
async fn invalid_requests_are_rejected_without_consequences_for_the_sender() {
    let (a, _b) = pair().await;
    let member = "X-Server-From: 2\r\nX-Server-Version: 3.7.1\r\nX-Raft-To: 1\r\n";
    let known = format!("{member}X-Etcd-Cluster-ID: c1\r\n");
    let foreign = format!("{member}X-Etcd-Cluster-ID: c2\r\n");
    let old = "X-Server-From: 2\r\nX-Server-Version: 3.4.0\r\nX-Raft-To: 1\r\nX-Etcd-Cluster-ID: c1\r\n";
    let wrong = known.replace("X-Raft-To: 1", "X-Raft-To: 3");
    for (request, headers, status) in [
        ("GET /raft/probing", "", 200),
        ("GET /raft", "", 405),
        ("POST /members/promote/2", "Origin: http://example.com\r\n", 403),
        ("POST /members/join", "", 400),
        ("POST /raft", "", 412),
        ("POST /raft", &foreign, 412),
        ("POST /raft", old, 412),
        ("POST /raft/snapshot", &known, 500),
        ("GET /raft/stream/msgapp/2", &foreign, 412),
        ("GET /raft/stream/msgapp/2", old, 412),
        ("GET /raft/stream/msgapp/2", &wrong, 412),
        ("GET /raft/stream/msgapp/3", &known, 404),
        ("GET /raft/stream/other/2", &known, 404),
        ("GET /raft/stream/msgapp/x", &known, 404),
        ("POST /leases/other", "", 404),
        ("POST /members/promote/x", "", 404),
        ("GET /members/hashkv", "", 400),
        ("GET /members/hashkv", &foreign, 412),
    ] {
        let head = format!(
            "{request} HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Length: 0\r\n{headers}\r\n"
        );
        let response = raw(&a.url, head.as_bytes()).await;
        let response = String::from_utf8_lossy(&response).into_owned();
        assert!(
            response.starts_with(&format!("HTTP/1.1 {status} ")),
            "{request} {headers}: {response}"
        );
        assert!(response.contains("x-etcd-cluster-id: c1\r\n"), "{response}");
    }
}

/// etcd decides by the status and the text. The client of this crate also accepts other responses.
#[tokio::test]
async fn responses_have_the_status_and_text_that_etcd_expects() {
    let leader = Leader::start(1).await;
    leader.grant(1).await;
    let promote_learner = format!("POST /members/promote/{}", leader.add_learner().await.0);
    let node = Node::serve(&leader.node).await;
    for (request, body, status, text) in [
        ("GET /raft/probing", &b""[..], 200, r#"{"OK":true,"Now":"#),
        ("POST /members/promote/404", b"", 404, "membership: ID not found"),
        (
            "POST /members/promote/1",
            b"",
            412,
            "membership: can only promote a learner member",
        ),
        (&promote_learner, b"", 412, "in sync with leader"),
        // Lease 1 with a TTL of 100.
        ("POST /leases", b"\x08\x01", 200, "\x10\x01\x18\x64"),
        // Lease 404.
        (
            "POST /leases/internal",
            b"\x0a\x03\x08\x94\x03",
            404,
            "lease not found",
        ),
    ] {
        let len = body.len();
        let head =
            format!("{request} HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Length: {len}\r\n\r\n");
        let response = raw(&node.url, &[head.as_bytes(), body].concat()).await;
        let response = String::from_utf8_lossy(&response);
        let has_status = response.starts_with(&format!("HTTP/1.1 {status} "));
        assert!(has_status && response.contains(text), "{request}: {response}");
    }
}
