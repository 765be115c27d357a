//! HTTP/2 connections of unusual clients. The other tests use the common ones.

use crate::support::{Server, get, kv, within};
use bytes::Bytes;
use http::{Method, Request};
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo};
use model::pb::etcdserverpb as pb;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

pub(crate) const HEADERS: u8 = 1;
pub(crate) const RST_STREAM: u8 = 3;
pub(crate) const GOAWAY: u8 = 7;

async fn connect(server: &Server) -> SendRequest<Full<Bytes>> {
    let stream = TcpStream::connect(server.address).await.unwrap();
    let (client, connection) = Builder::new(TokioExecutor::new())
        .handshake(TokioIo::new(stream))
        .await
        .unwrap();
    tokio::spawn(connection);
    client
}

#[tokio::test]
async fn http_requests_are_answered_over_http2() {
    let server = Server::start().await;
    let mut client = connect(&server).await;
    let put = r#"{"key":"YQ==","value":"Yg=="}"#;
    for (method, path, body, status, expected) in [
        (Method::GET, "/health", "", 200, r#""health":"true""#),
        (Method::HEAD, "/health", "", 405, ""),
        (Method::POST, "/v3/kv/put", put, 200, r#""revision":"2""#),
        (Method::GET, "/v3/kv/put", "", 501, "Method Not Allowed"),
        (Method::GET, "/none", "", 404, "404 page not found"),
    ] {
        let request = Request::builder()
            .method(&method)
            .uri(format!("{}{path}", server.url()))
            .body(Full::from(body))
            .unwrap();
        let response = within(client.send_request(request)).await.unwrap();
        let name = format!("{method} {path}");
        assert_eq!(response.status().as_u16(), status, "{name}");
        let body = within(response.collect()).await.unwrap().to_bytes();
        let text = String::from_utf8_lossy(&body);
        assert!(text.contains(expected), "{name}: {text}");
        assert!(method != Method::HEAD || body.is_empty());
    }
    server.stop().await;
}

/// A frame that the server has sent.
pub(crate) struct Frame {
    pub kind: u8,
    pub stream: u32,
    pub payload: Vec<u8>,
}

/// Connection on which any bytes can be sent.
pub(crate) struct RawClient(TcpStream);

impl RawClient {
    pub(crate) async fn connect(server: &Server) -> RawClient {
        let mut stream = TcpStream::connect(server.address).await.unwrap();
        stream.set_nodelay(true).unwrap();
        let preface = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
        stream.write_all(preface).await.unwrap();
        RawClient(stream)
    }

    pub(crate) async fn send(&mut self, kind: u8, flags: u8, stream: u32, payload: &[u8]) {
        let [_, len @ ..] = (payload.len() as u32).to_be_bytes();
        let frame = [&len[..], &[kind, flags], &stream.to_be_bytes(), payload].concat();
        self.0.write_all(&frame).await.unwrap();
    }

    /// Sends the first requests of the connection in one write, all with these headers and without a body.
    pub(crate) async fn send_requests(&mut self, block: &[u8], count: u32) {
        const END_STREAM_AND_HEADERS: u8 = 5;
        let [_, len @ ..] = (block.len() as u32).to_be_bytes();
        let frame = |number: u32| {
            [
                &len[..],
                &[HEADERS, END_STREAM_AND_HEADERS],
                &(2 * number + 1).to_be_bytes(),
                block,
            ]
            .concat()
        };
        self.0
            .write_all(&Vec::from_iter((0..count).flat_map(frame)))
            .await
            .unwrap();
    }

    /// Receives up to a frame of one of these kinds.
    pub(crate) async fn receive(&mut self, kinds: &[u8]) -> Frame {
        within(async {
            loop {
                let mut header = [0; 9];
                self.0.read_exact(&mut header).await.unwrap();
                let [a, b, c, kind, _, stream @ ..] = header;
                let mut payload = vec![0; u32::from_be_bytes([0, a, b, c]) as usize];
                self.0.read_exact(&mut payload).await.unwrap();
                if kinds.contains(&kind) {
                    return Frame {
                        kind,
                        stream: u32::from_be_bytes(stream),
                        payload,
                    };
                }
            }
        })
        .await
    }
}

/// Returns a header block without compression.
pub(crate) fn block(fields: &[(&str, &str)]) -> Vec<u8> {
    let mut block = Vec::new();
    for (name, value) in fields {
        block.push(0);
        for text in [name, value] {
            block.push(text.len() as u8);
            block.extend_from_slice(text.as_bytes());
        }
    }
    block
}

/// Clients with an old grpc-go send their endpoint URL (etcdctl 3.4) or an internal name (etcd's client 3.5.0) as
/// `:authority`. etcd ignores it.
#[tokio::test]
async fn old_clients_with_an_invalid_authority_are_served() {
    let server = Server::start().await;
    let mut client = RawClient::connect(&server).await;
    let authorities = ["http://127.0.0.1:2379", "#initially=[https://a:2379]", "a b", ""];
    for (number, authority) in authorities.into_iter().enumerate() {
        let stream = 2 * number as u32 + 1;
        let fields = [
            (":method", "POST"),
            (":scheme", "http"),
            (":path", "/etcdserverpb.Maintenance/Status"),
            (":authority", authority),
            ("content-type", "application/grpc"),
        ];
        client.send(HEADERS, 4, stream, &block(&fields)).await;
        client.send(0, 1, stream, &[0; 5]).await;
        let response = client.receive(&[HEADERS, RST_STREAM, GOAWAY]).await;
        assert_eq!((response.kind, response.stream), (HEADERS, stream), "{authority}");
        // `:status: 200`
        assert_eq!(response.payload[0], 0x88, "{authority}");
        client.receive(&[HEADERS]).await;
    }
    drop(client);
    server.stop().await;
}

/// Catches: a client cannot tell why it was disconnected, because the reason is lost when the socket is closed.
#[tokio::test]
async fn errors_of_a_client_are_explained() {
    let server = Server::start().await;
    let mut client = RawClient::connect(&server).await;
    // More frames follow the invalid one.
    for _ in 0..100 {
        client.send(HEADERS, 4, 2, &[0; 1000]).await;
    }
    let goaway = client.receive(&[GOAWAY]).await;
    assert!(String::from_utf8_lossy(&goaway.payload).contains("HEADERS on a stream"));
    let end = within(client.0.read(&mut [0; 1])).await;
    assert!(matches!(end, Ok(0) | Err(_)));
    server.stop().await;
}

#[tokio::test]
async fn requests_that_http_cannot_represent_are_rejected() {
    let server = Server::start().await;
    let mut client = RawClient::connect(&server).await;
    let fields = [(":method", "GET"), (":scheme", "http"), (":path", "no slash")];
    client.send(HEADERS, 5, 1, &block(&fields)).await;
    let response = client.receive(&[HEADERS, RST_STREAM]).await;
    // `:status: 400`
    assert_eq!((response.kind, &response.payload[..]), (HEADERS, &[0x8c][..]));
    drop(client);
    server.stop().await;
}

/// Values that need many frames in both directions, through windows of different sizes.
#[tokio::test]
async fn large_values_pass_any_window() {
    let server = Server::start().await;
    let value = Bytes::from(vec![b'v'; 1_400_000]);
    for window in [1, 1000, 65_535, 10 << 20] {
        // Few bytes at a time would take too long.
        let len = if window == 1 { 100 } else { value.len() };
        let channel = tonic::transport::Endpoint::from_shared(server.url())
            .unwrap()
            .initial_stream_window_size(window)
            .initial_connection_window_size(65_535.max(window));
        let mut client = api::etcdserverpb::kv_client::KvClient::new(channel.connect().await.unwrap());
        let put = pb::PutRequest {
            key: "large".into(),
            value: value.slice(..len),
            ..Default::default()
        };
        within(client.put(put)).await.unwrap();
        let response = within(client.range(get("large"))).await.unwrap().into_inner();
        assert!(
            kv(&response.kvs[0]).value == value.slice(..len),
            "window {window}"
        );
    }
    server.stop().await;
}

/// Returns the status and its text for a call with one compressed message.
async fn call_with_gzip(server: &Server, path: &str, message: impl prost::Message) -> (String, String) {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    std::io::Write::write_all(&mut encoder, &message.encode_to_vec()).unwrap();
    let compressed = encoder.finish().unwrap();
    let body = [&[1][..], &(compressed.len() as u32).to_be_bytes(), &compressed].concat();
    let request = Request::post(format!("{}{path}", server.url()))
        .header("content-type", "application/grpc")
        .header("grpc-encoding", "gzip");
    let mut client = connect(server).await;
    let response = within(client.send_request(request.body(body.into()).unwrap())).await;
    let (head, body) = response.unwrap().into_parts();
    let body = within(body.collect()).await.unwrap();
    let status = tonic::Status::from_header_map(body.trailers().unwrap_or(&head.headers)).unwrap();
    (format!("{:?}", status.code()), status.message().to_owned())
}

/// Fault: compressed requests are refused, or let a caller without a login make the server hold megabytes.
#[tokio::test]
async fn compressed_requests_have_the_limits_of_plain_ones() {
    let server = Server::start().await;
    let put = |len| pb::PutRequest {
        key: "a".into(),
        value: vec![7; len].into(),
        ..Default::default()
    };
    let call = async |len| call_with_gzip(&server, "/etcdserverpb.KV/Put", put(len)).await;
    assert_eq!(call(1 << 20).await.0, "Ok");
    let stored = server.kv().await.range(get("a")).await.unwrap().into_inner();
    assert_eq!(kv(&stored.kvs[0]).value, put(1 << 20).value);
    assert_eq!(call(3 << 20).await.0, "ResourceExhausted");
    let renewal = pb::LeaseKeepAliveRequest { id: 5 };
    let renewed = call_with_gzip(&server, "/etcdserverpb.Lease/LeaseKeepAlive", renewal).await;
    assert_eq!(renewed.0, "Ok");

    crate::support::enable_auth(&server).await;
    assert_eq!(call(3 << 20).await.1, "etcdserver: user name is empty");
    let login = pb::AuthenticateRequest {
        name: "ada".into(),
        password: "ada's".into(),
    };
    let logged_in = call_with_gzip(&server, "/etcdserverpb.Auth/Authenticate", login).await;
    assert_eq!(logged_in.0, "Ok");
    server.stop().await;
}
