//! Sends long and deeply nested input to every method. A new method or field is tried without a change here.

use crate::audit::{Output, rule};
use crate::http2::{HEADERS, RST_STREAM, RawClient, block};
use crate::paths::{Path, call, paths};
use crate::support::{Server, enable_auth, within};
use api::methods::{Kind, Rpc};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use futures::StreamExt;
use gateway::Options;
use gateway::audit::{Level, request_descriptor};
use http::Request;
use http_body_util::{BodyExt, Full};
use hyper_util::rt::{TokioExecutor, TokioIo};
use model::pb::etcdserverpb as pb;
use prost_reflect::{Kind as Type, MessageDescriptor};
use serde_json::{Value, json};
use tokio::net::TcpStream;
use tonic::{Code, Status};

const ERROR_BYTES_MAX: usize = 2048;
const OMITTED: &str = "bytes omitted";

/// Fits into one frame, so that it can take the direct path.
fn long_text() -> String {
    "é\u{1}".repeat(4000)
}

/// Returns a request for each field, in which only that field has a long text, and whether its type allows that.
fn long_fields(message: &MessageDescriptor, depth: usize) -> Vec<(Value, bool)> {
    let mut requests = Vec::new();
    for field in message.fields() {
        let values = match field.kind() {
            Type::Message(nested) if depth < 2 => long_fields(&nested, depth + 1),
            Type::Bytes => vec![(json!(BASE64_STANDARD.encode(long_text())), true)],
            kind => vec![(json!(long_text()), kind == Type::String)],
        };
        for (value, is_valid) in values {
            let value = if field.is_list() { json!([value]) } else { value };
            requests.push((json!({ field.name(): value }), is_valid));
        }
    }
    requests
}

/// Fault: an error quotes a whole field of its request.
#[tokio::test(flavor = "multi_thread")]
async fn no_error_quotes_a_field_in_full() {
    let server = Server::start().await;
    // No call may wait: both elections have a leader, and the lease for locks does not exist.
    for name in [String::new(), long_text()] {
        server
            .etcd()
            .await
            .put(format!("{name}/leader"), "", None)
            .await
            .unwrap();
    }
    let mut shortened = 0;
    for method in Rpc::ALL.iter().copied() {
        let fields = request_descriptor(method).map(|message| long_fields(&message, 0));
        for (mut request, is_valid) in fields.unwrap_or_default() {
            if matches!(method, Rpc::Lock | Rpc::Campaign) && is_valid {
                request["lease"] = json!(1);
            }
            let is_possible = |path: &&Path| is_valid || matches!(path, Path::Json | Path::WebSocket);
            for path in paths(method).iter().filter(is_possible) {
                let mut responses = call(&server, *path, method, &request, None).await;
                match within(responses.next()).await.unwrap() {
                    Err(error) => {
                        assert!(error.message.len() <= ERROR_BYTES_MAX, "{method:?} {path:?}");
                        shortened += usize::from(error.message.contains(OMITTED));
                    }
                    // An error in several frames is not recognized as one.
                    Ok(data) => assert!(
                        !data.starts_with(br#"{"code""#) && !data.starts_with(br#"{"error""#),
                        "{method:?} {path:?}"
                    ),
                }
            }
        }
    }
    assert!(shortened > 50, "{shortened}");
    server.stop().await;
}

/// Sends a request over HTTP/2. Returns its gRPC status, if it has one, and its body.
async fn send(server: &Server, request: http::request::Builder, body: Vec<u8>) -> (Option<Status>, Bytes) {
    let socket = TokioIo::new(TcpStream::connect(server.address).await.unwrap());
    let handshake = hyper::client::conn::http2::handshake(TokioExecutor::new(), socket);
    let (mut sender, connection) = handshake.await.unwrap();
    tokio::spawn(connection);
    let request = request.body(Full::new(Bytes::from(body))).unwrap();
    let (parts, body) = within(sender.send_request(request)).await.unwrap().into_parts();
    let body = within(body.collect()).await.unwrap();
    (
        Status::from_header_map(body.trailers().unwrap_or(&parts.headers)),
        body.to_bytes(),
    )
}

fn grpc(path: &str) -> http::request::Builder {
    Request::post(format!("http://localhost{path}")).header("content-type", "application/grpc")
}

fn framed(message: &[u8]) -> Vec<u8> {
    [&[0][..], &(message.len() as u32).to_be_bytes(), message].concat()
}

/// Fault: an error that no handler of ours has built, or one that is not gRPC, escapes the limit.
#[tokio::test]
async fn paths_headers_and_libraries_are_not_quoted_in_full() {
    let server = Server::with(Options {
        hosts: vec!["localhost".into()],
        discovery_service: true,
        ..Options::default()
    })
    .await;
    let long = "x".repeat(30_000);
    let mut symbol = Vec::new();
    prost::encoding::string::encode(4, &long, &mut symbol);
    let root = || Request::post("http://localhost/v3/kv/put");
    for (request, body, end) in [
        (grpc(&format!("/{long}/Put")), Vec::new(), "x"),
        (
            grpc(&format!("/etcdserverpb.KV/{long}")),
            Vec::new(),
            "for service etcdserverpb.KV",
        ),
        (grpc(&Rpc::Reflect.path()), framed(&symbol), "not found"),
        (root().header("host", &long), Vec::new(), "(CVE-2018-5702)."),
        (root().header("origin", format!("http://{long}")), Vec::new(), "x"),
        (
            Request::get(format!("http://localhost/discovery/{long}")),
            Vec::new(),
            "}",
        ),
    ] {
        let (status, body) = send(&server, request, body).await;
        let text = status.map_or(String::from_utf8_lossy(&body).into(), |status| {
            status.message().to_owned()
        });
        assert!(
            text.len() < ERROR_BYTES_MAX + 100 && text.contains(OMITTED),
            "{text:.200}"
        );
        assert!(text.trim_end().ends_with(end), "{text}");
    }
    server.stop().await;
}

/// Fault: a client that reads nothing makes the member keep any number of errors.
#[tokio::test]
async fn unread_errors_count_as_client_memory() {
    const SETTINGS: u8 = 4;

    const CLOSED_WINDOW: [u8; 6] = [0, 4, 0, 0, 0, 0];
    let server = Server::with(Options {
        client_memory_max: 1 << 20,
        ..Options::default()
    })
    .await;
    let mut client = RawClient::connect(&server).await;
    client.send(SETTINGS, 0, 0, &CLOSED_WINDOW).await;
    let request = block(&[(":method", "GET"), (":scheme", "http"), (":path", "/v3/none")]);
    client.send_requests(&request, 1000).await;
    let refused = client.receive(&[RST_STREAM]).await;
    assert!(refused.stream > 100, "{}", refused.stream);
    // The memory returns with the connection.
    drop(client);
    let mut etcd = server.etcd().await;
    within(async { while etcd.put("a", vec![0; 200_000], None).await.is_err() {} }).await;
    server.stop().await;
}

/// Fault: a call is charged for the few bytes of its request, and not for what they become while it waits.
#[tokio::test(flavor = "multi_thread")]
async fn a_call_is_charged_for_its_decoded_request() {
    let server = Server::with(Options {
        client_memory_max: 64 << 10,
        ..Options::default()
    })
    .await;
    let nest = |txn, _| pb::TxnRequest {
        success: vec![pb::RequestOp {
            request: Some(pb::request_op::Request::RequestTxn(txn)),
        }],
        ..Default::default()
    };
    let chain = (0..30).fold(pb::TxnRequest::default(), nest);
    let chains = |count| pb::TxnRequest {
        success: vec![chain.success[0].clone(); count],
        ..Default::default()
    };
    let mut kv = server.kv().await;
    let refused = kv.txn(chains(12)).await.unwrap_err();
    assert_eq!(refused.message(), "etcdserver: too many requests");
    kv.txn(chains(1)).await.unwrap();
    server.stop().await;
}

/// Fault: a burst of scrapes keeps the thread from all other clients until the last one is done.
#[tokio::test]
async fn other_clients_are_served_between_the_pages_of_one() {
    let server = Server::with(Options {
        rpc_threads: 1,
        ..Options::default()
    })
    .await;
    let mut client = RawClient::connect(&server).await;
    let request = block(&[(":method", "HEAD"), (":scheme", "http"), (":path", "/metrics")]);
    client.send_requests(&request, 1000).await;
    client.receive(&[HEADERS]).await;
    let (_, metrics) = crate::http::get(&server, "/metrics").await;
    let count = |line: &str| {
        line.strip_prefix(r#"promhttp_metric_handler_requests_total{code="200"} "#)?
            .parse()
            .ok()
    };
    let earlier: u32 = metrics.lines().find_map(count).unwrap();
    assert!(earlier < 1000, "{earlier}");
    drop(client);
    server.stop().await;
}

async fn token_without_role(server: &Server) -> String {
    server.etcd().await.user_add("tim", "tim's", None).await.unwrap();
    enable_auth(server).await;
    let request = pb::AuthenticateRequest {
        name: "tim".into(),
        password: "tim's".into(),
    };
    server
        .auth()
        .await
        .authenticate(request)
        .await
        .unwrap()
        .into_inner()
        .token
}

fn nested_txn(depth: usize) -> Vec<u8> {
    let wrap = |field: u32, inner: Vec<u8>| {
        let mut outer = Vec::new();
        prost::encoding::bytes::encode(field, &inner, &mut outer);
        outer
    };
    (0..depth).fold(Vec::new(), |txn, _| wrap(2, wrap(4, txn)))
}

/// Fault: a decoder overflows its stack, which aborts the member. The audit log has a decoder of its own.
#[tokio::test(flavor = "multi_thread")]
async fn deep_nesting_is_rejected() {
    let output = Output::default();
    let server = Server::with(output.options(vec![rule(Level::Values)])).await;
    let token = token_without_role(&server).await;
    let post =
        |path: &str| Request::post(format!("http://localhost/v3/{path}")).header("authorization", &token);
    for method in Rpc::ALL.iter().filter(|method| method.kind() != Kind::BidiStream) {
        // Each pair of bytes opens a group in field 100.
        let groups = framed(&[0xa3, 0x06].repeat(100_000));
        let (status, _) = send(&server, grpc(&method.path()).header("token", &token), groups).await;
        assert_ne!(status.unwrap().code(), Code::Ok, "{method:?}");
    }
    for path in Rpc::ALL.iter().filter_map(|method| method.json_paths().first()) {
        let lists = format!(r#"{{"unknown":{}"#, "[".repeat(100_000));
        let (_, body) = send(&server, post(path), lists.into()).await;
        assert!(String::from_utf8_lossy(&body).contains(r#""code":"#), "{path}");
    }
    for (depth, is_accepted) in [(40, true), (5000, false)] {
        let request = grpc(&Rpc::Txn.path()).header("token", &token);
        let (status, _) = send(&server, request, framed(&nested_txn(depth))).await;
        assert_eq!(status.unwrap().code() == Code::Ok, is_accepted);
        let json = r#"{"success":[{"request_txn":"#.repeat(depth) + "{}" + &"}]}".repeat(depth);
        let (_, body) = send(&server, post("kv/txn"), json.into()).await;
        assert_eq!(body.starts_with(br#"{"header""#), is_accepted);
    }
    server.stop().await;
}

/// Fault: a user without a role keeps a core busy with patterns. Only compiling finds that this one is invalid.
#[tokio::test]
async fn a_search_is_authorized_before_its_pattern_is_compiled() {
    let server = Server::start().await;
    let request = json!({ "query": "(".repeat(400) + &")".repeat(400), "regex": true });
    let error = async |token: Option<&str>| {
        let responses = call(&server, Path::Json, Rpc::ConsoleSearch, &request, token).await;
        crate::paths::first_error(responses).await.unwrap().message
    };
    assert!(error(None).await.starts_with("invalid pattern"));
    let token = token_without_role(&server).await;
    assert_eq!(error(Some(&token)).await, "etcdserver: permission denied");
    server.stop().await;
}

/// Fault: a user without a role makes the member count the rows of many ranges. Such a write would then reach the log.
#[tokio::test]
async fn a_transaction_is_authorized_before_its_rows_are_counted() {
    let server = Server::start().await;
    let token = token_without_role(&server).await;
    let delete = json!({ "request_delete_range": { "key": "YQ==", "range_end": "AA==" } });
    let (request, applied) = (json!({ "success": vec![delete; 100] }), server.node.applied());
    let responses = call(&server, Path::Services, Rpc::Txn, &request, Some(&token)).await;
    let error = crate::paths::first_error(responses).await.unwrap();
    assert_eq!(error.message, "etcdserver: permission denied");
    assert_eq!(server.node.applied(), applied);
    server.stop().await;
}
