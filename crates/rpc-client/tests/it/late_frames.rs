//! A server goes on sending until it learns that a call was canceled, which takes long on a slow link.

use rpc_client::Options;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tonic::body::Body;
use tower::ServiceExt;

pub(crate) const DATA: u8 = 0;
pub(crate) const HEADERS: u8 = 1;
pub(crate) const SETTINGS: u8 = 4;
pub(crate) const END_STREAM_AND_HEADERS: u8 = 5;
pub(crate) const STATUS_200: u8 = 0x88;

pub(crate) fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let length = u32::try_from(payload.len()).unwrap().to_be_bytes();
    [&length[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}

/// Serves one connection. Before each response, it sends data for all earlier calls, which the client has forgotten.
async fn serve(listener: TcpListener) -> std::io::Result<()> {
    let (mut socket, _) = listener.accept().await?;
    drop(listener);
    socket.read_exact(&mut [0; 24]).await?;
    socket.write_all(&frame(SETTINGS, 0, 0, &[])).await?;
    loop {
        let [a, b, c, kind] = socket.read_u32().await?.to_be_bytes();
        let (_flags, stream) = (socket.read_u8().await?, socket.read_u32().await?);
        let length = u32::from_be_bytes([0, a, b, c]);
        socket.read_exact(&mut vec![0; length as usize]).await?;
        if kind == HEADERS {
            let late = (1..stream).step_by(2).map(|old| frame(DATA, 0, old, &[0; 1000]));
            let mut output = Vec::from_iter(late.flatten());
            output.extend(frame(HEADERS, END_STREAM_AND_HEADERS, stream, &[STATUS_200]));
            socket.write_all(&output).await?;
        }
    }
}

/// Catches a connection that fails, with all its calls, once it has seen about a thousand such frames.
#[tokio::test]
async fn late_frames_of_ended_calls_do_not_close_the_connection() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = listener.local_addr().unwrap().to_string();
    tokio::spawn(serve(listener));
    let channel = rpc_client::open_channel(&endpoint, &Options::default()).unwrap();
    for call in 0..200 {
        let response = channel.clone().oneshot(http::Request::new(Body::empty())).await;
        assert!(response.is_ok(), "call {call}: {response:?}");
    }
}
