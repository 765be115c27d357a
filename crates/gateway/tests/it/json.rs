//! JSON gateway.

use crate::http::send;
use crate::support::{Server, enable_auth, put, within};
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use http::{Request, StatusCode};
use http_body_util::{BodyExt, StreamBody};
use hyper_util::client::legacy::Client;
use hyper_util::rt::TokioExecutor;
use model::pb::etcdserverpb as pb;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

async fn post(server: &Server, path: &str, body: &str) -> (StatusCode, String) {
    let (status, headers, body) = send(server, Request::post(path), body).await;
    assert_eq!(headers["content-type"], "application/json");
    (status, body)
}

async fn ok(server: &Server, path: &str, body: &str) -> Value {
    let (status, body) = post(server, path, body).await;
    assert_eq!(status, StatusCode::OK, "{body}");
    serde_json::from_str(&body).unwrap()
}

#[tokio::test]
async fn keys_are_put_read_and_deleted() {
    let server = Server::start().await;
    let put = ok(&server, "/v3/kv/put", r#"{"key":"Zm9v","value":"YmFy"}"#).await;
    assert_eq!(put["header"]["revision"], "2");
    assert_eq!(put["header"]["cluster_id"], "14841639068965178418");
    assert_eq!(put["header"]["member_id"], "10276657743932975437");
    let (_, range) = post(&server, "/v3/kv/range", r#"{"key":"Zm9v"}"#).await;
    let kvs = r#""kvs":[{"key":"Zm9v","create_revision":"2","mod_revision":"2","version":"1","value":"YmFy"}],"count":"1"}"#;
    assert!(range.ends_with(kvs), "{range}");
    let txn = ok(
        &server,
        "/v3beta/kv/txn",
        r#"{"compare":[{"target":"VALUE","key":"Zm9v","value":"YmFy"}],"success":[{"requestRange":{"key":"Zm9v"}}]}"#,
    )
    .await;
    assert_eq!(txn["succeeded"], true);
    assert_eq!(
        txn["responses"][0]["response_range"]["header"],
        json!({ "revision": "2" })
    );
    let deleted = ok(&server, "/v3/kv/deleterange", r#"{"key":"Zm9v"}"#).await;
    assert_eq!(deleted["deleted"], "1");
    server.stop().await;
}

#[tokio::test]
async fn errors_have_codes_messages_and_http_statuses() {
    let server = Server::start().await;
    let cases = [
        (
            "/v3/kv/range",
            "{}",
            StatusCode::BAD_REQUEST,
            r#"{"code":3,"message":"etcdserver: key is not provided"}"#,
        ),
        (
            "/v3/kv/nothing",
            "{}",
            StatusCode::NOT_FOUND,
            r#"{"code":5,"message":"Not Found"}"#,
        ),
        (
            "/v3/lease/revoke",
            r#"{"ID":"9"}"#,
            StatusCode::NOT_FOUND,
            r#"{"code":5,"message":"etcdserver: requested lease not found"}"#,
        ),
    ];
    for (path, body, status, response) in cases {
        assert_eq!(
            post(&server, path, body).await,
            (status, response.to_owned()),
            "{path}"
        );
    }
    let (status, body) = post(&server, "/v3/kv/range", "{nonsense").await;
    assert_eq!(status, StatusCode::BAD_REQUEST);
    assert!(body.starts_with(r#"{"code":3,"message":""#), "{body}");
    let (status, _, body) = send(&server, Request::get("/v3/kv/range"), "").await;
    assert_eq!(
        (status, &body[..]),
        (
            StatusCode::NOT_IMPLEMENTED,
            r#"{"code":12,"message":"Method Not Allowed"}"#
        )
    );
    server.stop().await;
}

/// A streaming call: the request body stays open until dropped, the response is read line by line.
struct Stream {
    requests: mpsc::Sender<Result<http_body::Frame<Bytes>, std::io::Error>>,
    body: hyper::body::Incoming,
    buffer: Vec<u8>,
}

impl Stream {
    async fn open(server: &Server, path: &str, first: &'static str) -> Stream {
        let (requests, receiver) = mpsc::channel(8);
        requests
            .send(Ok(http_body::Frame::data(first.into())))
            .await
            .unwrap();
        let body = StreamBody::new(ReceiverStream::new(receiver));
        let request = Request::post(format!("{}{path}", server.url()))
            .body(body)
            .unwrap();
        let client = Client::builder(TokioExecutor::new()).build_http();
        let response = within(client.request(request)).await.unwrap();
        assert_eq!(response.status(), StatusCode::OK);
        Stream {
            requests,
            body: response.into_body(),
            buffer: Vec::new(),
        }
    }

    async fn line(&mut self) -> Option<Value> {
        loop {
            if let Some(end) = self.buffer.iter().position(|byte| *byte == b'\n') {
                let line: Vec<u8> = self.buffer.drain(..=end).collect();
                return Some(serde_json::from_slice(&line).unwrap());
            }
            let frame = within(self.body.frame()).await?.unwrap();
            self.buffer.extend_from_slice(&frame.into_data().unwrap());
        }
    }
}

#[tokio::test]
async fn watch_responses_are_sent_line_by_line() {
    let server = Server::start().await;
    let mut stream = Stream::open(&server, "/v3/watch", r#"{"create_request":{"key":"Zm9v"}}"#).await;
    let created = stream.line().await.unwrap();
    assert_eq!(created["result"]["created"], true);
    ok(&server, "/v3/kv/put", r#"{"key":"Zm9v","value":"YmFy"}"#).await;
    let event = stream.line().await.unwrap();
    assert_eq!(event["result"]["events"][0]["kv"]["value"], "YmFy");
    let progress = http_body::Frame::data(Bytes::from_static(b"{\"progress_request\":{}}\n"));
    stream.requests.send(Ok(progress)).await.unwrap();
    assert_eq!(stream.line().await.unwrap()["result"]["watch_id"], "-1");
    server.stop().await;
    let ended = stream.line().await.unwrap();
    assert_eq!(
        ended,
        json!({ "error": { "code": 14, "message": "etcdserver: server stopped" } })
    );
    assert_eq!(stream.line().await, None);
}

#[tokio::test]
async fn keep_alives_end_with_the_request_body() {
    let server = Server::start().await;
    ok(&server, "/v3/lease/grant", r#"{"TTL":"60","ID":"5"}"#).await;
    let (status, body) = post(&server, "/v3/lease/keepalive", r#"{"ID":"5"} {"ID":6}"#).await;
    assert_eq!(status, StatusCode::OK);
    let lines: Vec<Value> = body
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    assert_eq!(lines.len(), 2);
    assert_eq!(
        (&lines[0]["result"]["ID"], &lines[0]["result"]["TTL"]),
        (&json!("5"), &json!("60"))
    );
    assert_eq!(
        (&lines[1]["result"]["ID"], &lines[1]["result"]["TTL"]),
        (&json!("6"), &Value::Null)
    );
    server.stop().await;
}

#[tokio::test]
async fn early_stream_errors_set_the_http_status() {
    let server = Server::start().await;
    let (status, body) = post(&server, "/v3/maintenance/snapshot", "{}").await;
    assert_eq!(status, StatusCode::NOT_IMPLEMENTED);
    assert!(body.starts_with(r#"{"error":{"code":12,"message":""#), "{body}");
    let (status, body) = post(&server, "/v3/watch", "nonsense").await;
    assert_eq!(status, StatusCode::BAD_REQUEST);
    assert!(body.starts_with(r#"{"error":{"code":3,"message":""#), "{body}");
    server.stop().await;
}

#[tokio::test]
async fn calls_beyond_the_limit_of_streams_wait() {
    let options = gateway::Options {
        concurrent_streams_max: 1,
        ..Default::default()
    };
    let server = Server::with(options).await;
    let mut stream = Stream::open(&server, "/v3/watch", r#"{"create_request":{"key":"Zm9v"}}"#).await;
    assert!(stream.line().await.is_some());
    let blocked = tokio::time::timeout(
        std::time::Duration::from_millis(200),
        post(&server, "/v3/kv/range", r#"{"key":"Zm9v"}"#),
    )
    .await;
    assert!(blocked.is_err());
    drop(stream);
    ok(&server, "/v3/kv/range", r#"{"key":"Zm9v"}"#).await;
    server.stop().await;
}

/// Puts `count` keys `k0`, `k1` and so on with values of `len` bytes.
pub(crate) async fn fill(server: &Server, count: usize, len: usize) {
    let mut client = server.kv().await;
    for number in 0..count {
        let request = pb::PutRequest {
            key: format!("k{number}").into(),
            value: vec![number as u8; len].into(),
            ..put("", "")
        };
        client.put(request).await.unwrap();
    }
}

pub(crate) const ALL_KEYS: &str = r#"{"key":"aw==","range_end":"bA=="}"#;

#[tokio::test]
async fn large_responses_are_sent_in_chunks() {
    let server = Server::start().await;
    fill(&server, 60, 10_000).await;
    let (_, headers, body) = send(&server, Request::post("/v3/kv/range"), ALL_KEYS).await;
    assert!(!headers.contains_key("content-length"));
    let response: Value = serde_json::from_str(&body).unwrap();
    assert_eq!(response["count"], "60");
    let kvs = response["kvs"].as_array().unwrap();
    assert_eq!(kvs.len(), 60);
    for kv in kvs {
        assert_eq!(kv["value"].as_str().unwrap().len(), 10_000_usize.div_ceil(3) * 4);
    }
    let (_, headers, body) = send(&server, Request::post("/v3/kv/range"), r#"{"key":"azE="}"#).await;
    assert_eq!(headers["content-length"], body.len().to_string());
    server.stop().await;
}

/// Connects with a small receive buffer, so that unread responses stay at the server.
pub(crate) async fn connect(server: &Server) -> TcpStream {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_recv_buffer_size(4096).unwrap();
    socket.connect(server.address).await.unwrap()
}

/// Sends the headers of a request with a body of `len` bytes, and the start of the body.
async fn post_in_part(server: &Server, path: &str, len: usize, start: &[u8]) -> TcpStream {
    let mut socket = connect(server).await;
    let headers = format!("POST {path} HTTP/1.1\r\nhost: test\r\ncontent-length: {len}\r\n\r\n");
    socket.write_all(headers.as_bytes()).await.unwrap();
    // Fails if the server has already rejected the request.
    let _ = socket.write_all(start).await;
    socket
}

/// Returns the start of a JSON object of `len` bytes.
fn unfinished_object(len: usize) -> Vec<u8> {
    let mut object = br#"{"key":""#.to_vec();
    object.resize(len, b'a');
    object
}

/// Waits until the server has responded to `count` of the sockets or has closed them.
pub(crate) async fn until_given_up(sockets: &mut [TcpStream], count: usize) {
    let mut buffers = vec![[0]; sockets.len()];
    let reads = sockets.iter_mut().zip(&mut buffers);
    let mut reads: FuturesUnordered<_> = reads.map(|(socket, buffer)| socket.read(buffer)).collect();
    for _ in 0..count {
        let _ = within(reads.next()).await;
    }
}

/// Reads keys until the server has memory for the response: it closes only connections that have stalled for a while.
pub(crate) async fn until_served(server: &Server, path: &str, body: &str) {
    let served = async { while post(server, path, body).await.0 != StatusCode::OK {} };
    within(served).await;
}

#[tokio::test]
async fn unfinished_requests_cannot_use_up_the_memory() {
    for path in ["/v3/kv/put", "/v3/watch"] {
        let options = gateway::Options {
            client_memory_max: 4 << 20,
            ..Default::default()
        };
        let server = Server::with(options).await;
        let mut unfinished = Vec::new();
        for _ in 0..10 {
            unfinished.push(post_in_part(&server, path, 2_000_000, &unfinished_object(1 << 20)).await);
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
        let body = ALL_KEYS.as_bytes();
        let socket = post_in_part(&server, "/v3/kv/range", body.len(), body).await;
        within(socket.readable()).await.unwrap();
        unread.push(socket);
    }
    until_served(&server, "/v3/kv/range", ALL_KEYS).await;
    let mut complete = 0;
    for mut socket in unread {
        let mut response = Vec::new();
        let mut buffer = vec![0; 1 << 16];
        while !response.ends_with(b"\r\n0\r\n\r\n") {
            match within(socket.read(&mut buffer)).await {
                Ok(len) if len > 0 => response.extend_from_slice(&buffer[..len]),
                _ => break,
            }
            if !response.starts_with(b"HTTP/1.1 200") {
                break;
            }
        }
        complete += usize::from(response.len() > 8_000_000 && response.ends_with(b"0\r\n\r\n"));
    }
    assert!(complete < 3, "{complete} unread responses of 11 MB were kept");
    server.stop().await;
}

#[tokio::test]
async fn large_requests_without_login_are_rejected_before_they_are_complete() {
    let server = Server::start().await;
    enable_auth(&server).await;
    for path in ["/v3/kv/put", "/v3/watch"] {
        let mut socket = post_in_part(&server, path, 1_000_000, &unfinished_object(40_000)).await;
        let mut response = String::new();
        while !response.contains("etcdserver: user name is empty") {
            let mut buffer = [0; 1024];
            let len = within(socket.read(&mut buffer)).await.unwrap();
            assert_ne!(len, 0, "{response}");
            response.push_str(&String::from_utf8_lossy(&buffer[..len]));
        }
    }
    server.stop().await;
}

/// Fault: a client that sends its whole request before it reads gets a reset, and does not learn that it must log in.
#[tokio::test]
async fn connections_survive_a_request_that_is_rejected_early() {
    let server = Server::start().await;
    enable_auth(&server).await;
    let mut socket = post_in_part(&server, "/v3/kv/put", 2_000_000, &unfinished_object(2_000_000)).await;
    let next = b"GET /version HTTP/1.1\r\nhost: test\r\nconnection: close\r\n\r\n";
    socket.write_all(next).await.unwrap();
    let mut responses = String::new();
    within(socket.read_to_string(&mut responses)).await.unwrap();
    assert!(
        responses.contains("user name is empty") && responses.contains("etcdcluster"),
        "{responses}"
    );
    server.stop().await;
}
