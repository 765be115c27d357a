//! Calls over WebSockets.

use crate::json::{ALL_KEYS, connect, fill, until_given_up, until_served};
use crate::support::{Server, enable_auth, within};
use futures::{SinkExt, StreamExt};
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;
use tokio_tungstenite::tungstenite::{Error, Message};

type Socket = WebSocketStream<TcpStream>;

async fn open(server: &Server, path: &str, protocols: &str) -> Result<Socket, Error> {
    let mut request = format!("ws://{}{path}", server.address)
        .into_client_request()
        .unwrap();
    if !protocols.is_empty() {
        request
            .headers_mut()
            .insert("sec-websocket-protocol", protocols.parse().unwrap());
    }
    let stream = connect(server).await;
    let (socket, _) = tokio_tungstenite::client_async(request, stream).await?;
    Ok(socket)
}

async fn send(socket: &mut Socket, json: &str) {
    socket.send(Message::text(json)).await.unwrap();
}

/// Returns the next response; `None` once the server has closed.
async fn next(socket: &mut Socket) -> Option<Value> {
    loop {
        match within(socket.next()).await {
            Some(Ok(Message::Text(text))) => return Some(serde_json::from_str(&text).unwrap()),
            Some(Ok(Message::Close(_))) | None => return None,
            Some(Ok(_)) => {}
            Some(Err(error)) => panic!("{error}"),
        }
    }
}

#[tokio::test]
async fn watches_accept_requests_while_sending_events() {
    let server = Server::start().await;
    let mut watch = open(&server, "/v3/watch", "").await.unwrap();
    send(&mut watch, r#"{"create_request":{"key":"Zm9v"}}"#).await;
    assert_eq!(next(&mut watch).await.unwrap()["result"]["created"], true);

    let mut put = open(&server, "/v3/kv/put", "").await.unwrap();
    send(&mut put, r#"{"key":"Zm9v","value":"YmFy"}"#).await;
    // The response of a unary call has no envelope, and the WebSocket closes after it.
    assert_eq!(next(&mut put).await.unwrap()["header"]["revision"], "2");
    assert_eq!(next(&mut put).await, None);

    let events = next(&mut watch).await.unwrap();
    assert_eq!(events["result"]["events"][0]["kv"]["value"], "YmFy");
    send(&mut watch, r#"{"create_request":{"key":"YmF6","watch_id":"7"}}"#).await;
    assert_eq!(next(&mut watch).await.unwrap()["result"]["watch_id"], "7");
    send(&mut watch, r#"{"cancel_request":{"watch_id":"7"}}"#).await;
    assert_eq!(next(&mut watch).await.unwrap()["result"]["canceled"], true);
    watch.close(None).await.unwrap();
    server.stop().await;
}

#[tokio::test]
async fn errors_are_the_last_message() {
    let server = Server::start().await;
    let mut range = open(&server, "/v3/kv/range", "").await.unwrap();
    send(&mut range, "{}").await;
    let rejection = json!({ "code": 3, "message": "etcdserver: key is not provided" });
    assert_eq!(next(&mut range).await, Some(rejection));
    assert_eq!(next(&mut range).await, None);

    let mut watch = open(&server, "/v3/watch", "").await.unwrap();
    send(&mut watch, "no JSON").await;
    let response = next(&mut watch).await.unwrap();
    assert_eq!(response["error"]["code"], 3, "{response}");
    assert_eq!(next(&mut watch).await, None);
    server.stop().await;
}

#[tokio::test]
async fn keep_alives_respond_to_each_message() {
    let server = Server::start().await;
    let mut grant = open(&server, "/v3/lease/grant", "").await.unwrap();
    send(&mut grant, r#"{"TTL":"60","ID":"5"}"#).await;
    assert_eq!(next(&mut grant).await.unwrap()["ID"], "5");
    let mut keep_alive = open(&server, "/v3/lease/keepalive", "").await.unwrap();
    for _ in 0..3 {
        send(&mut keep_alive, r#"{"ID":"5"}"#).await;
        assert_eq!(next(&mut keep_alive).await.unwrap()["result"]["TTL"], "60");
    }
    keep_alive.close(None).await.unwrap();
    server.stop().await;
}

#[tokio::test]
async fn unknown_paths_and_versions_are_rejected() {
    let server = Server::start().await;
    let rejected = open(&server, "/v3/nonsense", "").await.err().unwrap();
    let Error::Http(response) = rejected else {
        panic!("{rejected}")
    };
    assert_eq!(response.status(), 404);
    let request = http::Request::get("/v3/watch")
        .header("connection", "upgrade")
        .header("upgrade", "websocket")
        .header("sec-websocket-version", "8");
    let (status, _, body) = crate::http::send(&server, request, "").await;
    assert_eq!(status, 400, "{body}");
    server.stop().await;
}

#[tokio::test]
async fn large_responses_are_one_message() {
    let server = Server::start().await;
    fill(&server, 60, 10_000).await;
    let mut range = open(&server, "/v3/kv/range", "").await.unwrap();
    send(&mut range, ALL_KEYS).await;
    let response = next(&mut range).await.unwrap();
    assert_eq!(response["kvs"].as_array().unwrap().len(), 60);
    assert_eq!(response["count"], "60");
    assert_eq!(next(&mut range).await, None);
    server.stop().await;
}

#[tokio::test]
async fn unfinished_messages_cannot_use_up_the_memory() {
    let options = gateway::Options {
        client_memory_max: 4 << 20,
        ..Default::default()
    };
    let server = Server::with(options).await;
    let mut unfinished = Vec::new();
    for _ in 0..10 {
        let mut socket = open(&server, "/v3/watch", "").await.unwrap().into_inner();
        // A text frame of 2,000,000 bytes with an empty mask.
        let mut frame = vec![0x81, 0xff];
        frame.extend_from_slice(&2_000_000_u64.to_be_bytes());
        frame.resize(1 << 20, 0);
        // Fails if the server has already closed the connection.
        let _ = socket.write_all(&frame).await;
        unfinished.push(socket);
    }
    until_given_up(&mut unfinished, 6).await;
    let value = "YWFh".repeat(50_000);
    until_served(
        &server,
        "/v3/kv/put",
        &format!(r#"{{"key":"Zm9v","value":"{value}"}}"#),
    )
    .await;
    server.stop().await;
}

#[tokio::test]
async fn unread_responses_cannot_use_up_the_memory() {
    let options = gateway::Options {
        client_memory_max: 24 << 20,
        ..Default::default()
    };
    let server = Server::with(options).await;
    fill(&server, 8, 1_000_000).await;
    let mut unread = Vec::new();
    for _ in 0..6 {
        let mut range = open(&server, "/v3/kv/range", "").await.unwrap();
        send(&mut range, ALL_KEYS).await;
        within(range.get_ref().readable()).await.unwrap();
        unread.push(range);
    }
    until_served(&server, "/v3/kv/range", ALL_KEYS).await;
    let mut complete = 0;
    for mut range in unread {
        let message = within(range.next()).await;
        complete += usize::from(matches!(message, Some(Ok(Message::Text(text))) if text.len() > 8_000_000));
    }
    assert!(complete < 3, "{complete} unread responses of 11 MB were kept");
    server.stop().await;
}

#[tokio::test]
async fn large_messages_need_a_login() {
    let server = Server::start().await;
    enable_auth(&server).await;
    let mut watch = open(&server, "/v3/watch", "").await.unwrap();
    send(
        &mut watch,
        &format!(r#"{{"create_request":{{"key":"{}"}}}}"#, "YWFh".repeat(5000)),
    )
    .await;
    let response = next(&mut watch).await.unwrap();
    assert_eq!(response["error"]["message"], "etcdserver: user name is empty");
    server.stop().await;
}
