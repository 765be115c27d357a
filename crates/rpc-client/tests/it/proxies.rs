//! What an HTTP/2 proxy such as nginx sends, and a member doesn't.

use crate::late_frames::{DATA, END_STREAM_AND_HEADERS, HEADERS, SETTINGS, STATUS_200, frame};
use rpc_client::pb::etcdserverpb::{PutRequest, RangeRequest};
use rpc_client::{Client, Options};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

const PING: u8 = 6;
const GOAWAY: u8 = 7;
const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;

async fn start() -> (TcpListener, Client) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let options = Options {
        endpoints: vec![listener.local_addr().unwrap().to_string()],
        timeout: None,
        ..Default::default()
    };
    (listener, Client::connect(options).await.unwrap())
}

async fn accept(listener: &TcpListener) -> TcpStream {
    let (mut socket, _) = listener.accept().await.unwrap();
    socket.read_exact(&mut [0; 24]).await.unwrap();
    socket.write_all(&frame(SETTINGS, 0, 0, &[])).await.unwrap();
    socket
}

/// Returns the stream of the next frame of a kind.
async fn next(socket: &mut TcpStream, wanted: u8) -> u32 {
    loop {
        let [a, b, c, kind] = socket.read_u32().await.unwrap().to_be_bytes();
        let (_flags, stream) = (socket.read_u8().await.unwrap(), socket.read_u32().await.unwrap());
        let mut payload = vec![0; u32::from_be_bytes([0, a, b, c]) as usize];
        socket.read_exact(&mut payload).await.unwrap();
        if kind == wanted {
            return stream;
        }
    }
}

/// Encodes a header without compression.
fn header(name: &str, value: &str) -> Vec<u8> {
    let (name, value) = (name.as_bytes(), value.as_bytes());
    [&[0, name.len() as u8], name, &[value.len() as u8], value].concat()
}

/// Fault: the page is decoded as a message, and the error is one that nobody retries.
#[tokio::test]
async fn a_bad_gateway_is_an_outage() {
    let (listener, client) = start().await;
    let proxy = async {
        let mut socket = accept(&listener).await;
        let stream = next(&mut socket, DATA).await;
        let response = [
            frame(HEADERS, END_HEADERS, stream, &header(":status", "502")),
            frame(DATA, END_STREAM, stream, b"<html>502 Bad Gateway</html>"),
        ];
        socket.write_all(&response.concat()).await.unwrap();
        socket
    };
    let (result, _socket) = tokio::join!(client.put(PutRequest::default()), proxy);
    let error = result.unwrap_err();
    assert!(error.is_unavailable(), "{error}");
    assert_eq!(client.last_write(), Some(rpc_client::Outcome::Unknown));
}

/// Fault: a write is dropped unsent by the old connection, and fails with an unknown outcome.
#[tokio::test]
async fn a_write_after_a_goaway_takes_a_new_connection() {
    let (listener, client) = start().await;
    let reader = client.clone();
    let _open_call = tokio::spawn(async move { reader.range(RangeRequest::default()).await });
    let mut old = accept(&listener).await;
    let stream = next(&mut old, DATA).await;
    let goaway = frame(GOAWAY, 0, 0, &[stream.to_be_bytes(), [0; 4]].concat());
    let frames = [goaway, frame(PING, 0, 0, &[0; 8])];
    old.write_all(&frames.concat()).await.unwrap();
    next(&mut old, PING).await;

    let _proxy = tokio::spawn(async move {
        let mut new = accept(&listener).await;
        let stream = next(&mut new, DATA).await;
        let trailers = header("grpc-status", "0");
        let response = [
            frame(HEADERS, END_HEADERS, stream, &[STATUS_200]),
            frame(DATA, 0, stream, &[0; 5]),
            frame(HEADERS, END_STREAM_AND_HEADERS, stream, &trailers),
        ];
        new.write_all(&response.concat()).await.unwrap();
        new
    });
    client.put(PutRequest::default()).await.unwrap();
}
