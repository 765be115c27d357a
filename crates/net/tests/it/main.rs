//! Listeners that fail, and HTTP/1 servers that follow a script.

mod tls;
use bytes::Bytes;
use http::{Request, Response};
use net::http1::{self, Error};
use std::io;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::task::JoinHandle;

/// Starts a server that sends `response` after the head of a request. Its task returns all later bytes of the client.
fn server(response: &'static str, closes: bool) -> (DuplexStream, JoinHandle<Vec<u8>>) {
    let (client, mut server) = tokio::io::duplex(4096);
    let task = tokio::spawn(async move {
        let mut received = Vec::new();
        while !received.ends_with(b"\r\n\r\n") {
            received.push(server.read_u8().await.unwrap());
        }
        server.write_all(response.as_bytes()).await.unwrap();
        received.clear();
        if !closes {
            server.read_to_end(&mut received).await.unwrap();
        }
        received
    });
    (client, task)
}

fn request() -> Request<()> {
    Request::get("/").header("host", "test").body(()).unwrap()
}

async fn get(socket: DuplexStream, bytes_max: usize) -> Result<Response<Bytes>, Error> {
    http1::exchange(socket, request().map(|()| Bytes::new()), bytes_max).await
}

#[tokio::test]
async fn an_exchange_returns_the_body_and_closes_the_socket() {
    let chunked =
        "HTTP/1.1 404 Not Found\r\ntransfer-encoding: chunked\r\n\r\n2\r\nab\r\n1\r\nc\r\n0\r\n\r\n";
    let (socket, closed) = server(chunked, false);
    let response = get(socket, 3).await.unwrap();
    assert_eq!(
        (response.status().as_u16(), &response.body()[..]),
        (404, &b"abc"[..])
    );
    closed.await.unwrap();
}

/// Fault: a part of a response is taken for all of it.
#[tokio::test]
async fn large_and_incomplete_bodies_are_errors() {
    let response = "HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\nabcd";
    assert!(matches!(
        get(server(response, true).0, 3).await,
        Err(Error::TooLarge(3))
    ));
    assert!(matches!(
        get(server(response, true).0, 9).await,
        Err(Error::Body(_))
    ));
    assert!(matches!(
        get(server("SSH-2.0\r\n", true).0, 9).await,
        Err(Error::Connection(_))
    ));
}

/// Fault: each request that times out leaves a socket and a task behind.
#[tokio::test(start_paused = true)]
async fn an_abandoned_request_closes_the_socket() {
    for response in ["", "HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\nabcd"] {
        let (socket, closed) = server(response, false);
        let timeout = Duration::from_secs(1);
        assert!(tokio::time::timeout(timeout, get(socket, 9)).await.is_err());
        tokio::time::timeout(timeout, closed).await.unwrap().unwrap();
    }
}

/// Fault: bytes that arrive together with the response to an upgrade are lost.
#[tokio::test]
async fn an_upgrade_hands_over_the_socket() {
    let (socket, received) = server("HTTP/1.1 101 Switching Protocols\r\n\r\nx", false);
    let mut socket = http1::upgrade(socket, request()).await.unwrap();
    assert_eq!(socket.read_u8().await.unwrap(), b'x');
    socket.write_all(b"y").await.unwrap();
    drop(socket);
    assert_eq!(received.await.unwrap(), b"y");

    let (socket, _) = server("HTTP/1.1 404 Not Found\r\ncontent-length: 0\r\n\r\n", true);
    let error = http1::upgrade(socket, request()).await.err().unwrap();
    assert_eq!(error.to_string(), "status 404 Not Found");
}

/// Fault: a listener stops, or spins, when file descriptors run out.
#[tokio::test(start_paused = true)]
async fn accepting_pauses_and_continues_after_failures() {
    let mut attempts = Vec::new();
    let connection = net::accept("client", || {
        attempts.push(tokio::time::Instant::now());
        std::future::ready(match attempts.len() {
            3 => Ok("connection"),
            _ => Err(io::Error::other("too many open files")),
        })
    });
    assert_eq!(connection.await, "connection");
    assert!(attempts[0] < attempts[1] && attempts[1] < attempts[2]);
}
