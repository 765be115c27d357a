//! Tests of requests that one member forwards to another.

use crate::util::Node;
use hyper::body::Incoming;
use hyper_util::rt::{TokioExecutor, TokioIo};
use model::pb::etcdserverpb as pb;
use model::{MemberId, Rejection};
use peer::Error;
use tokio::net::TcpListener;

#[tokio::test]
async fn forwarded_requests_return_the_response() {
    let (a, b) = (Node::start(1).await, Node::start(2).await);
    a.add_peer(&b);
    a.connected(&b).await;
    let ttls = a.peers.keep_alives(b.id, vec![7, 8, 404, 9]).await;
    assert_eq!(ttls.expect("response"), [7, 8]);
    let request = pb::LeaseTimeToLiveRequest { id: -3, keys: true };
    let response = a.peers.time_to_live(b.id, request).await.expect("response");
    assert_eq!((response.id, response.ttl, response.keys.len()), (-3, 7, 1));
    let response = a
        .peers
        .hash_kv(b.id, pb::HashKvRequest { revision: 9 })
        .await
        .expect("response");
    assert_eq!((response.hash, response.hash_revision), (42, 9));
}

#[tokio::test]
async fn rejections_are_mapped_back_to_their_type() {
    let (a, b) = (Node::start(1).await, Node::start(2).await);
    a.add_peer(&b);
    a.connected(&b).await;
    let rejected = a.peers.keep_alives(b.id, vec![404]).await;
    assert!(matches!(rejected, Err(Error::Rejected(Rejection::LeaseNotFound))));
    for (id, expected) in [(404, Rejection::MemberNotFound), (1, Rejection::LearnerNotReady)] {
        let rejected = a.peers.promote(b.id, pb::MemberPromoteRequest { id }).await;
        assert!(matches!(rejected, Err(Error::Rejected(rejection)) if rejection == expected));
    }
}

#[tokio::test]
async fn failed_requests_return_the_reason() {
    let (a, b) = (Node::start(1).await, Node::start(2).await);
    let ask = |id| a.peers.keep_alives(b.id, vec![id]);
    assert!(matches!(ask(1).await, Err(Error::UnknownMember(MemberId(2)))));
    a.peers.add(b.id, vec!["http://127.0.0.1:1".to_owned()]);
    assert!(matches!(ask(1).await, Err(Error::Unreachable { .. })));
    a.add_peer(&b);
    a.connected(&b).await;
    assert!(matches!(ask(408).await, Err(Error::TimedOut { .. })));
    ask(1).await.expect("the connection is still good");
}

#[tokio::test]
async fn requests_of_removed_members_are_rejected() {
    let (a, b) = (Node::start(1).await, Node::start(2).await);
    a.add_peer(&b);
    a.connected(&b).await;
    b.requests.removed.lock().expect("lock").insert(a.id);
    let rejected = a.peers.keep_alives(b.id, vec![1]).await;
    assert!(matches!(rejected, Err(Error::Unexpected { .. })), "{rejected:?}");
}

#[tokio::test]
async fn version_of_tries_all_urls() {
    let (a, b) = (Node::start(1).await, Node::start(2).await);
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

#[tokio::test]
async fn single_keep_alives_are_served() {
    let (a, b) = (Node::start(1).await, Node::start(2).await);
    a.add_peer(&b);
    a.connected(&b).await;
    let renew = |id| a.peers.keep_alive(b.id, pb::LeaseKeepAliveRequest { id });
    let response = renew(7).await.expect("response");
    assert_eq!((response.id, response.ttl), (7, 7));
    assert!(matches!(
        renew(404).await,
        Err(Error::Rejected(Rejection::LeaseNotFound))
    ));
    b.requests.removed.lock().expect("lock").insert(a.id);
    assert!(matches!(renew(7).await, Err(Error::Unexpected { .. })));
}

/// Starts a proxy that makes the member look like one without `LeaseKeepAlives`. Returns its URL.
async fn without_batches(member: &Node) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("bind");
    let url = format!("http://{}", listener.local_addr().expect("address"));
    let mut client = hyper_util::client::legacy::Client::builder(TokioExecutor::new());
    let (client, target) = (client.http2_only(true).build_http(), member.url.clone());
    let forward = hyper::service::service_fn(move |mut request: http::Request<Incoming>| {
        let path = request.uri().path().replace("LeaseKeepAlives", "Unknown");
        *request.uri_mut() = format!("{target}{path}").parse().expect("URI");
        client.request(request)
    });
    tokio::spawn(async move {
        while let Ok((socket, _)) = listener.accept().await {
            let server = hyper::server::conn::http2::Builder::new(TokioExecutor::new());
            tokio::spawn(server.serve_connection(TokioIo::new(socket), forward.clone()));
        }
    });
    url
}

#[tokio::test]
async fn keep_alives_fall_back_to_single_calls() {
    let (a, b) = (Node::start(1).await, Node::start(2).await);
    a.peers.add(b.id, vec![without_batches(&b).await]);
    a.connected(&b).await;
    let renew = async |ids: Vec<i64>| loop {
        match a.peers.keep_alives(b.id, ids.clone()).await {
            // The timeout of these members is short for a busy machine.
            Err(Error::TimedOut { .. }) => {}
            result => break result,
        }
    };
    let ttls = renew(vec![7, 8, 404, 9]).await.expect("response");
    assert!(ttls == [7, 8] || ttls == [7], "{ttls:?}");
    let rejected = renew(vec![404, 9]).await;
    assert!(matches!(rejected, Err(Error::Rejected(Rejection::LeaseNotFound))));
    // The fake leader returns the ID as the TTL.
    let ids: Vec<i64> = (1..=100).collect();
    let mut ttls = Vec::new();
    while ttls.len() < ids.len() {
        let renewed = renew(ids[ttls.len()..].to_vec()).await.expect("response");
        assert!((1..ids.len()).contains(&renewed.len()), "{renewed:?}");
        ttls.extend(renewed);
    }
    assert_eq!(ttls, ids);
}
