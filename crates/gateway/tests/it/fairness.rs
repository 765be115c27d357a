//! The streams of a connection share its flow-control window: a small response must not wait for all of a large one.

use crate::support::{Server, get, put, range, within};
use bytes::Bytes;
use http::{Request, Response};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo};
use model::pb::etcdserverpb as pb;
use prost::Message;
use tokio::net::TcpStream;

/// HTTP/2's default connection window, with which grpc-go's clients start.
const WINDOW: u32 = 65_535;
const KEYS: usize = 4;
const VALUE: usize = 1_000_000;

#[tokio::test]
async fn small_responses_overtake_large_ones() {
    let server = Server::start().await;
    let mut client = server.kv().await;
    for number in 0..KEYS {
        let request = pb::PutRequest {
            key: format!("large/{number}").into(),
            value: vec![b'x'; VALUE].into(),
            ..put("", "")
        };
        client.put(request).await.unwrap();
    }
    client.put(put("small", "1")).await.unwrap();

    let mut connection = connect(&server.url()).await;
    // Not read at first, so it fills the connection window.
    let mut large = call(&mut connection, &range("large/", "large0")).await;
    let mut small = call(&mut connection, &get("small")).await;
    let (mut response, mut large_bytes) = (Vec::new(), 0);
    within(async {
        loop {
            // Reading a frame of the large response frees window space for whichever stream is next.
            tokio::select! {
                biased;
                frame = small.frame() => match frame.unwrap().unwrap().into_data() {
                    Ok(data) => response.extend_from_slice(&data),
                    Err(_trailers) => break,
                },
                frame = large.frame() => {
                    large_bytes += frame.unwrap().unwrap().into_data().unwrap().len();
                }
            }
        }
    })
    .await;
    let response = pb::RangeResponse::decode(&response[5..]).unwrap();
    assert_eq!(response.count, 1);
    assert!(
        large_bytes < KEYS * VALUE / 4,
        "{large_bytes} bytes were sent before the small response"
    );
    server.stop().await;
}

async fn connect(url: &str) -> SendRequest<Full<Bytes>> {
    let address = url.strip_prefix("http://").unwrap();
    let stream = TcpStream::connect(address).await.unwrap();
    let (sender, connection) = Builder::new(TokioExecutor::new())
        .initial_connection_window_size(WINDOW)
        .initial_stream_window_size(8 << 20)
        .handshake(TokioIo::new(stream))
        .await
        .unwrap();
    tokio::spawn(connection);
    sender
}

/// Requests a range and waits for the response headers, which are not subject to flow control.
async fn call(connection: &mut SendRequest<Full<Bytes>>, request: &pb::RangeRequest) -> Incoming {
    let mut body = vec![0];
    body.extend_from_slice(&(request.encoded_len() as u32).to_be_bytes());
    body.extend_from_slice(&request.encode_to_vec());
    let request = Request::post("http://localhost/etcdserverpb.KV/Range")
        .header("content-type", "application/grpc")
        .header("te", "trailers")
        .body(Full::from(body))
        .unwrap();
    within(connection.send_request(request))
        .await
        .map(Response::into_body)
        .unwrap()
}
