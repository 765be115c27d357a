//! Requests of random shape, which must come back unchanged.

use crate::server::Server;
use bytes::Bytes;
use h2::client::{Builder, SendRequest};
use http::{HeaderName, HeaderValue, Request};
use http2::Options;
use proptest::collection::vec;
use proptest::prelude::*;
use std::time::Duration;

/// Settings of both sides.
#[derive(Clone, Debug)]
struct Settings {
    client_window: u32,
    header_table: u32,
    server_window: u32,
    /// Bytes that the network holds.
    network: usize,
}

#[derive(Clone, Debug)]
struct Call {
    path: String,
    headers: Vec<(String, String)>,
    body: Vec<u8>,
    /// The client sends the body in chunks of this length.
    chunk_len: usize,
}

fn settings() -> impl Strategy<Value = Settings> {
    let table = prop_oneof![Just(0), Just(100), Just(4096), Just(65_536)];
    (0..100_000u32, table, 65_535..200_000u32, 10..50_000usize).prop_map(
        |(client_window, header_table, server_window, network)| Settings {
            // Smaller ones are treated as an attack.
            client_window: client_window + 500,
            header_table,
            server_window,
            network,
        },
    )
}

fn call() -> impl Strategy<Value = Call> {
    let header = ("x-[a-e]{1,3}", "[ -~]{0,60}");
    let body = prop_oneof![vec(any::<u8>(), 0..100), vec(any::<u8>(), 0..60_000)];
    ("/[a-z]{0,20}", vec(header, 0..20), body, 1..30_000usize).prop_map(|(path, headers, body, chunk_len)| {
        Call {
            path,
            headers,
            body,
            chunk_len: chunk_len.max(100),
        }
    })
}

async fn send(client: SendRequest<Bytes>, call: Call) {
    let mut client = client.ready().await.unwrap();
    let mut request = Request::post(format!("http://host{}", call.path))
        .body(())
        .unwrap();
    for (name, value) in &call.headers {
        let name: HeaderName = name.parse().unwrap();
        // Leading and trailing spaces are not part of a value.
        let value: HeaderValue = value.trim().parse().unwrap();
        request.headers_mut().append(name, value);
    }
    let expected = request.headers().clone();
    let (response, mut stream) = client.send_request(request, false).unwrap();
    let body = call.body.clone();
    let sending = async move {
        for chunk in body.chunks(call.chunk_len) {
            stream.send_data(Bytes::copy_from_slice(chunk), false).unwrap();
            tokio::task::yield_now().await;
        }
        stream.send_data(Bytes::new(), true).unwrap();
    };
    let (response, ()) = tokio::join!(response, sending);
    let (parts, mut body) = response.unwrap().into_parts();
    assert_eq!(parts.status.as_u16(), 202);
    assert_eq!(parts.headers["path"], call.path[..]);
    for name in expected.keys() {
        let values =
            |headers: &http::HeaderMap| -> Vec<_> { headers.get_all(name).iter().cloned().collect() };
        assert_eq!(values(&parts.headers), values(&expected));
    }
    let mut received = Vec::new();
    while let Some(data) = body.data().await {
        let data = data.unwrap();
        received.extend_from_slice(&data);
        body.flow_control().release_capacity(data.len()).unwrap();
    }
    assert_eq!(received, call.body);
    assert_eq!(body.trailers().await.unwrap().unwrap()["grpc-status"], "0");
}

fn run(settings: Settings, calls: Vec<Call>) {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .build()
        .unwrap();
    let all = async move {
        let (client, server) = tokio::io::duplex(settings.network);
        let options = Options {
            stream_window: settings.server_window,
            ..Options::default()
        };
        let server = tokio::spawn(Server::run(options, server));
        let (client, connection) = Builder::new()
            .initial_window_size(settings.client_window)
            .header_table_size(settings.header_table)
            .handshake(client)
            .await
            .unwrap();
        let connection = tokio::spawn(connection);
        let calls: Vec<_> = calls
            .into_iter()
            .map(|call| tokio::spawn(send(client.clone(), call)))
            .collect();
        drop(client);
        for call in calls {
            call.await.unwrap();
        }
        connection.await.unwrap().unwrap();
        server.await.unwrap().unwrap();
    };
    // Catches a stream that is never asked for more data, or never told that it can send.
    let finished = runtime.block_on(async { tokio::time::timeout(Duration::from_secs(20), all).await });
    finished.expect("no progress");
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 60, failure_persistence: None, ..ProptestConfig::default() })]

    /// Catches errors in compression, framing and flow control that both halves of our own implementation share.
    #[test]
    fn requests_of_another_implementation_come_back_unchanged(
        settings in settings(),
        calls in vec(call(), 1..20),
    ) {
        run(settings, calls);
    }
}

#[test]
fn unary_calls_are_answered() {
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    runtime.block_on(async {
        let (client, server) = tokio::io::duplex(10_000);
        let options = Options {
            unary_methods: std::sync::Arc::new(["/kv/Range"].into_iter().collect()),
            ..Options::default()
        };
        tokio::spawn(Server::run(options, server));
        let (client, connection) = h2::client::handshake(client).await.unwrap();
        tokio::spawn(connection);
        for len in [0u8, 1, 200, 3] {
            let mut client = client.clone().ready().await.unwrap();
            let request = Request::post("http://host/kv/Range").body(()).unwrap();
            let (response, mut stream) = client.send_request(request, false).unwrap();
            let body = [&[0, 0, 0, 0, len][..], &vec![7; len.into()]].concat();
            stream.send_data(body.clone().into(), false).unwrap();
            stream.send_data(Bytes::new(), true).unwrap();
            let response = response.await.unwrap();
            assert_eq!(response.headers()["content-type"], "application/grpc");
            let mut received = response.into_body();
            assert_eq!(received.data().await.unwrap().unwrap(), body);
            assert_eq!(received.trailers().await.unwrap().unwrap()["grpc-status"], "0");
        }
    });
}
