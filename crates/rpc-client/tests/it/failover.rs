//! Tests with endpoints that hang or lack a leader, and of the outcome of writes.

use crate::server::{Behavior, FakeServer};
use rpc_client::pb::etcdserverpb::{PutRequest, RangeRequest};
use rpc_client::{Client, Options, Outcome, Session};
use std::time::Duration;
use tokio::net::TcpListener;
use tonic::Code;

/// Returns an endpoint that accepts connections and never responds, like a frozen process.
async fn frozen() -> (TcpListener, String) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = listener.local_addr().unwrap().to_string();
    (listener, endpoint)
}

async fn connect(endpoints: &[&String], credentials: bool) -> Client {
    let options = Options {
        endpoints: endpoints.iter().copied().cloned().collect(),
        timeout: Some(Duration::from_secs(60)),
        credentials: credentials.then(|| ("ada".into(), "secret".into())),
        // The choice must not depend on pings.
        keep_alive: None,
        ..Default::default()
    };
    Client::connect(options).await.unwrap()
}

#[tokio::test]
async fn reads_writes_and_logins_pass_frozen_endpoints() {
    let ((_one, one), (_two, two)) = (frozen().await, frozen().await);
    let server = FakeServer::start([]).await;
    let endpoints = [&one, &two, &server.endpoint];
    let reader = connect(&endpoints, false).await;
    reader.range(RangeRequest::default()).await.unwrap();
    let writer = connect(&endpoints, false).await;
    writer.put(PutRequest::default()).await.unwrap();
    connect(&endpoints, true).await;
    assert_eq!(server.requests(), ["range -", "put -", "authenticate -"]);
}

#[tokio::test]
async fn a_write_is_not_sent_to_an_endpoint_that_says_it_cannot_serve() {
    let (limited, server) = (FakeServer::start([]).await, FakeServer::start([]).await);
    limited.stop_serving().await;
    let client = connect(&[&limited.endpoint, &server.endpoint], false).await;
    client.put(PutRequest::default()).await.unwrap();
    assert_eq!((limited.requests().len(), server.requests().len()), (0, 1));
}

#[tokio::test]
async fn a_write_with_an_unknown_outcome_is_sent_once() {
    let timed_out = Behavior::Reject(Code::Unavailable, "etcdserver: request timed out");
    let denied = Behavior::Reject(Code::PermissionDenied, "etcdserver: permission denied");
    for (behavior, outcome) in [
        (Behavior::Respond, Outcome::Applied),
        (denied, Outcome::NotApplied),
        (timed_out, Outcome::Unknown),
    ] {
        let one = FakeServer::start([behavior.clone()]).await;
        let two = FakeServer::start([behavior]).await;
        let client = connect(&[&one.endpoint, &two.endpoint], false).await;
        _ = client.put(PutRequest::default()).await;
        assert_eq!([one.requests(), two.requests()].concat(), ["put -"]);
        assert_eq!(client.last_write(), Some(outcome));
    }
    let (_listener, endpoint) = frozen().await;
    let client = connect(&[&endpoint], false).await;
    let hasty = client.with_timeout(Some(Duration::from_millis(50)));
    hasty.put(PutRequest::default()).await.unwrap_err();
    assert_eq!(client.last_write(), Some(Outcome::Unknown));
}

/// Fault: the rejection arrives in the stream, and is not taken for one of the token.
#[tokio::test]
async fn a_keep_alive_logs_in_again() {
    let expired = Behavior::Reject(Code::Unauthenticated, "etcdserver: invalid auth token");
    let server = FakeServer::start([]).await;
    let client = connect(&[&server.endpoint], true).await;
    server.state.lock().unwrap().renewals.push_back(expired);
    server.state.lock().unwrap().ttls.push_back(60);
    assert_eq!(client.keep_alive(7).next().await.unwrap().unwrap().ttl, 60);
    assert_eq!(server.requests(), ["authenticate -", "authenticate -"]);
}

/// Fault: a renewal waits on a dead connection until the lease has expired.
#[tokio::test]
async fn a_renewal_without_a_response_is_repeated() {
    let server = FakeServer::start([]).await;
    let client = connect(&[&server.endpoint], false).await;
    let mut keep_alive = client.keep_alive(7);
    server.state.lock().unwrap().ttls.extend([6, 60]);
    keep_alive.next().await.unwrap();
    server.state.lock().unwrap().renewals.push_back(Behavior::Hang);
    assert_eq!(keep_alive.next().await.unwrap().unwrap().ttl, 60);
}

/// Fault: the time of expiry is known only after a renewal.
#[tokio::test]
async fn a_session_that_is_never_renewed_expires() {
    let server = FakeServer::start([]).await;
    let client = connect(&[&server.endpoint], false).await;
    let session = Session::begin(&client, 3).await.unwrap();
    server
        .state
        .lock()
        .unwrap()
        .renewals
        .extend(vec![Behavior::Hang; 100]);
    let expired = tokio::time::timeout(Duration::from_secs(60), session.expired());
    assert!(expired.await.is_ok());
}
