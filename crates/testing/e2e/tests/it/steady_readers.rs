//! Clients that keep reading stay connected while others use up the memory, whatever their protocol.

use crate::hostile::{Attack, put_eventually};
use crate::targets::{Target, for_each_target};
use e2e::eventually;
use e2e::wire::{self, RawHttp2Client};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};

const WATCH: &str = "/etcdserverpb.Watch/Watch";
const EVENTS: usize = 4;
const VALUE_BYTES: usize = 1 << 20;
/// A request for the key `big` from the first revision.
const JSON: &str = r#"{"create_request":{"key":"Ymln","start_revision":1}}"#;

/// Returns a connection whose small buffer makes the server wait for each read.
async fn connect(port: u16) -> TcpStream {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_recv_buffer_size(64 << 10).unwrap();
    socket.connect(([127, 0, 0, 1], port).into()).await.unwrap()
}

fn create_request() -> Vec<u8> {
    wire::field(1, &[wire::field(1, b"big"), wire::number(3, 1)].concat())
}

/// Returns the bytes with which a client starts its watch: by gRPC, by JSON over HTTP/1, and over a WebSocket.
fn openings() -> [Vec<u8>; 3] {
    let frame = |kind: u8, flags: u8, stream: u8, payload: &[u8]| {
        [
            &(payload.len() as u32).to_be_bytes()[1..],
            &[kind, flags, 0, 0, 0, stream],
            payload,
        ]
        .concat()
    };
    let grpc = [
        b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec(),
        frame(wire::kind::SETTINGS, 0, 0, &[0, 4, 0x40, 0, 0, 0]),
        frame(wire::kind::WINDOW_UPDATE, 0, 0, &[0x40, 0, 0, 0]),
        frame(wire::kind::HEADERS, wire::END_HEADERS, 1, &wire::call(WATCH, &[])),
        frame(wire::kind::DATA, 0, 1, &wire::with_prefix(&create_request())),
    ];
    let http = format!(
        "POST /v3/watch HTTP/1.1\r\nHost: localhost\r\nContent-Length: {}\r\n\r\n{JSON}",
        JSON.len()
    );
    let upgrade = "GET /v3/watch HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\
                   Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n";
    let socket = [
        upgrade.as_bytes(),
        &[0x81, 0x80 | JSON.len() as u8, 0, 0, 0, 0],
        JSON.as_bytes(),
    ];
    [grpc.concat(), http.into_bytes(), socket.concat()]
}

/// Reads at most 400 kB a second, until as much as all values has arrived.
async fn read_slowly(port: u16, opening: &[u8]) {
    let mut socket = connect(port).await;
    socket.write_all(opening).await.unwrap();
    let mut buffer = vec![0; 32 << 10];
    for _ in 0..EVENTS * VALUE_BYTES / buffer.len() {
        socket
            .read_exact(&mut buffer)
            .await
            .expect("the connection stays open");
        tokio::time::sleep(Duration::from_millis(80)).await;
    }
}

/// Catches a client that counts as stalled because one response takes it seconds, and a watch that ends for lack of memory.
async fn slow_readers_outlast_stalled_ones(target: Target) {
    let attack = Attack::begin(target, &["--client-memory-bytes=16777216"]).await;
    for _ in 0..EVENTS {
        put_eventually(attack.server(), "big", &vec![b'v'; VALUE_BYTES]).await;
    }
    let openings = openings();
    // The proxy has no JSON API.
    let protocols = if matches!(target, Target::Member) { 3 } else { 1 };
    let readers = openings[..protocols]
        .iter()
        .map(|opening| read_slowly(attack.port(), opening));
    let stall = async {
        let mut stalled = Vec::new();
        for _ in 0..20 {
            let mut wire = RawHttp2Client::open(attack.port(), 1000).await.unwrap();
            wire.request(1, WATCH, &create_request(), false).await.unwrap();
            stalled.push(wire);
        }
        eventually(Duration::from_secs(60), async || {
            // Connections are only closed when somebody needs their memory.
            let _ = attack
                .client()
                .await
                .put("other", vec![0; VALUE_BYTES], None)
                .await;
            anyhow::ensure!(
                stalled.iter().any(RawHttp2Client::is_closed),
                "none has given way"
            );
            Ok(())
        })
        .await;
        stalled
    };
    let both = async { tokio::join!(futures::future::join_all(readers), stall) };
    drop(
        tokio::time::timeout(Duration::from_secs(180), both)
            .await
            .expect("the readers get their events"),
    );
    attack.end(300).await;
}

for_each_target! {
    slow_readers_outlast_stalled_ones,
}
