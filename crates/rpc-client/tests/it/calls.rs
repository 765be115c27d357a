//! Tests of unary calls: retries, timeouts, tokens.

use crate::server::{Behavior, FakeServer};
use rpc_client::pb::etcdserverpb::{PutRequest, RangeRequest};
use rpc_client::{Client, Error, Options};
use std::time::Duration;
use tonic::Code;

const UNAVAILABLE: Behavior = Behavior::Reject(Code::Unavailable, "etcdserver: leader changed");

/// Returns an address that refuses connections while the socket exists.
fn unreachable_endpoint() -> (tokio::net::TcpSocket, String) {
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let endpoint = socket.local_addr().unwrap().to_string();
    (socket, endpoint)
}

async fn client(endpoints: &[&str], change: impl FnOnce(&mut Options)) -> Client {
    let mut options = Options {
        endpoints: endpoints.iter().map(|endpoint| endpoint.to_string()).collect(),
        timeout: Some(Duration::from_secs(30)),
        ..Default::default()
    };
    change(&mut options);
    Client::connect(options).await.unwrap()
}

#[tokio::test]
async fn writes_skip_an_unreachable_endpoint() {
    let (_socket, down) = unreachable_endpoint();
    let server = FakeServer::start([]).await;
    let client = client(&[&down, &server.endpoint], |_| {}).await;
    client.put(PutRequest::default()).await.unwrap();
    client.range(RangeRequest::default()).await.unwrap();
    assert_eq!(server.requests(), ["put -", "range -"]);
}

#[tokio::test]
async fn connect_first_fails_without_a_reachable_endpoint() {
    let ((_one, one), (_two, two)) = (unreachable_endpoint(), unreachable_endpoint());
    let options = Options {
        endpoints: vec![one.clone(), two.clone()],
        connect_first: true,
        // With retries, the call would never return.
        timeout: None,
        ..Default::default()
    };
    let Err(error) = Client::connect(options).await else {
        panic!("connected to an unreachable endpoint");
    };
    assert_eq!(
        error.to_string(),
        format!("cannot connect to any endpoint: {one} (connection refused), {two} (connection refused)")
    );
}

#[tokio::test]
async fn connect_first_selects_the_reachable_endpoint() {
    let (_socket, down) = unreachable_endpoint();
    let server = FakeServer::start([]).await;
    let client = client(&[&down, &server.endpoint], |options| options.connect_first = true).await;
    client.put(PutRequest::default()).await.unwrap();
    assert_eq!(server.requests(), ["put -"]);
}

#[tokio::test]
async fn reads_are_retried_and_writes_are_not() {
    let server = FakeServer::start([UNAVAILABLE, Behavior::Respond, UNAVAILABLE]).await;
    let client = client(&[&server.endpoint], |_| {}).await;
    client.range(RangeRequest::default()).await.unwrap();
    let error = client.put(PutRequest::default()).await.unwrap_err();
    assert_eq!(error.to_string(), "etcdserver: leader changed");
    assert_eq!(server.requests(), ["range -", "range -", "put -"]);
}

#[tokio::test]
async fn rejections_are_not_retried() {
    let server = FakeServer::start([Behavior::Reject(
        Code::OutOfRange,
        "etcdserver: mvcc: required revision has been compacted",
    )])
    .await;
    let client = client(&[&server.endpoint], |_| {}).await;
    let error = client.range(RangeRequest::default()).await.unwrap_err();
    assert!(error.is(model::Rejection::Compacted));
    assert_eq!(server.requests().len(), 1);
}

#[tokio::test]
async fn a_call_without_a_response_times_out() {
    let server = FakeServer::start([Behavior::Hang]).await;
    let client = client(&[&server.endpoint], |_| {}).await;
    let hasty = client.with_timeout(Some(Duration::from_millis(50)));
    let error = hasty.range(RangeRequest::default()).await.unwrap_err();
    assert!(matches!(error, Error::Timeout));
    client.range(RangeRequest::default()).await.unwrap();
}

#[tokio::test]
async fn a_rejected_token_is_renewed_once() {
    let server = FakeServer::start([]).await;
    let client = client(&[&server.endpoint], |options| {
        options.credentials = Some(("ada".into(), "secret".into()));
    })
    .await;
    client.put(PutRequest::default()).await.unwrap();
    let expired = Behavior::Reject(Code::Unauthenticated, "etcdserver: invalid auth token");
    server.state.lock().unwrap().behaviors.push_back(expired.clone());
    client.put(PutRequest::default()).await.unwrap();
    let expected = [
        "authenticate -",
        "put token1",
        "put token1",
        "authenticate -",
        "put token2",
    ];
    assert_eq!(server.requests(), expected);
    // A second rejection, with the new token, is final.
    server
        .state
        .lock()
        .unwrap()
        .behaviors
        .extend([expired.clone(), Behavior::Respond, expired]);
    let error = client.put(PutRequest::default()).await.unwrap_err();
    assert!(error.is(model::Rejection::InvalidAuthToken));
}

#[tokio::test]
async fn credentials_are_ignored_if_authentication_is_disabled() {
    let server = FakeServer::start([Behavior::Reject(
        Code::FailedPrecondition,
        "etcdserver: authentication is not enabled",
    )])
    .await;
    let client = client(&[&server.endpoint], |options| {
        options.credentials = Some(("ada".into(), "secret".into()));
    })
    .await;
    client.put(PutRequest::default()).await.unwrap();
    assert_eq!(server.requests(), ["authenticate -", "put -"]);
}

#[tokio::test]
async fn a_request_above_the_size_limit_is_not_sent() {
    let server = FakeServer::start([]).await;
    let client = client(&[&server.endpoint], |options| options.request_bytes_max = 10).await;
    let request = PutRequest {
        key: "a key of some length".into(),
        ..Default::default()
    };
    let error = client.put(request).await.unwrap_err();
    assert_eq!(
        error.to_string(),
        "rpc error: code = ResourceExhausted desc = trying to send message larger than max (22 vs. 10)"
    );
    assert!(server.requests().is_empty());
}
