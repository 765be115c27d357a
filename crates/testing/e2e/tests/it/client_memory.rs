//! Clients that make a server hold memory: other clients must be served all the time, and the server must survive.
//!
//! The servers may use 64 MiB for clients, so that a few seconds are enough to use it up.

use crate::hostile::{Attack, PUT, RANGE, TXN, WINDOW, put, range_of_all, store};
use crate::targets::{Target, for_each_target};
use e2e::eventually;
use e2e::wire::{self, RawHttp2Client, kind};
use std::time::Duration;
use tokio::sync::Mutex;

/// Largest window size in HTTP/2.
const WIDE: u32 = (1 << 31) - 1;
/// Reads and writes of a well-behaved client during an attack.
const ROUNDS: usize = 40;

const SMALL: &[&str] = &["--client-memory-bytes=67108864"];

async fn small_server(target: Target) -> Attack {
    Attack::begin(target, SMALL).await
}

/// Writes and reads values of 100 kB over new connections. Everything must succeed at once, while `attack` goes on.
async fn assert_others_are_served(attack: &Attack) {
    let value = vec![b'v'; 100_000];
    for round in 0..ROUNDS {
        let mut client = attack.client().await;
        let key = format!("other/{}", round % 5);
        client
            .put(key.as_str(), value.clone(), None)
            .await
            .expect("a put of 100 kB is served");
        let found = client
            .get(key.as_str(), None)
            .await
            .expect("a get of 100 kB is served");
        assert_eq!(found.kvs()[0].value().len(), value.len());
    }
}

/// Returns whether a connection has been closed to make room for others.
fn has_evicted(attack: &Attack) -> bool {
    attack
        .server()
        .log()
        .contains("it holds memory that other clients need")
}

/// Catches unread responses that use up the memory for good: every larger response then failed for all clients.
async fn unread_responses_do_not_lock_out_others(target: Target) {
    let attack = small_server(target).await;
    store(attack.server(), "large", 10).await;
    let mut held = Vec::new();
    for _ in 0..40 {
        let mut wire = RawHttp2Client::open(attack.port(), 0).await.unwrap();
        for call in 0..3 {
            // The server may close the connection at any time.
            let _ = wire.request(1 + 2 * call, RANGE, &range_of_all(), true).await;
        }
        held.push(wire);
    }
    // Connections without progress give way to a client that reads 10 MB.
    let reader = Mutex::new((
        RawHttp2Client::open(attack.port(), WIDE).await.unwrap(),
        (1..).step_by(2),
    ));
    eventually(Duration::from_secs(30), async || {
        let (wire, calls) = &mut *reader.lock().await;
        let call = calls.next().expect("there are more numbers");
        wire.request(call, RANGE, &range_of_all(), true).await?;
        anyhow::ensure!(has_evicted(&attack), "nothing evicted yet");
        Ok(())
    })
    .await;
    assert_others_are_served(&attack).await;
    attack.end(300).await;
}

/// Catches unfinished requests that use up the memory for good: every larger put then failed for all clients.
async fn unfinished_requests_do_not_lock_out_others(target: Target) {
    let attack = small_server(target).await;
    let mut held = Vec::new();
    for _ in 0..60 {
        let mut wire = attack.wire().await;
        let part = wire::with_length(1_400_000, &vec![0; 16_000]);
        for stream in 0..30u32 {
            let id = stream * 2 + 1;
            let sent = async {
                wire.call(id, PUT, &[]).await?;
                wire.frame(kind::DATA, 0, id, &part).await?;
                for _ in 0..2 {
                    wire.frame(kind::DATA, 0, id, &vec![0; 16_000]).await?;
                }
                wire.flush().await
            };
            if !matches!(
                tokio::time::timeout(Duration::from_millis(500), sent).await,
                Ok(Ok(()))
            ) {
                break;
            }
        }
        held.push(wire);
    }
    crate::hostile::put_eventually(attack.server(), "other", &vec![b'v'; 100_000]).await;
    assert_others_are_served(&attack).await;
    attack.end(300).await;
}

/// Catches responses that are collected before their memory is counted: 127 ranges over all keys in one small request
/// took as many times the memory of the data.
async fn ranges_that_multiply_the_data_are_rejected(target: Target) {
    let attack = Attack::with_flags(target, SMALL, SMALL).await;
    store(attack.server(), "large", 20).await;
    // `RequestOp.request_range`, in the branch for success.
    let range = wire::field(2, &wire::field(1, &range_of_all()));
    let read = range.repeat(127);
    let mut client = attack.wire().await;
    client.request(1, TXN, &read, true).await.unwrap();
    // The same with a write, which goes through the log.
    let write = [wire::field(2, &wire::field(2, &put(b"written", b"yes"))), read].concat();
    client.request(3, TXN, &write, true).await.unwrap();
    assert!(
        client
            .wait(Duration::from_secs(60), |wire| wire.responses() >= 2)
            .await,
        "both are answered"
    );
    let written = attack.client().await.get("written", None).await.unwrap();
    assert_eq!(
        written.kvs()[0].value(),
        b"yes",
        "the write counts, though its response was dropped"
    );
    assert_others_are_served(&attack).await;
    attack.end(300).await;
}

/// Catches responses that pile up in HTTP/2's buffers because the client opened its windows, but does not read.
async fn clients_that_never_read_their_socket_use_bounded_memory(target: Target) {
    let attack = small_server(target).await;
    crate::hostile::put_eventually(attack.server(), "small", &vec![b'v'; 3_000]).await;
    let ask = wire::field(1, b"small");
    let mut held = Vec::new();
    for _ in 0..20 {
        let mut wire = RawHttp2Client::open_without_reading(attack.port(), WIDE)
            .await
            .unwrap();
        let more = WIDE - WINDOW;
        wire.frame(kind::WINDOW_UPDATE, 0, 0, &more.to_be_bytes())
            .await
            .unwrap();
        for call in 0..9_000 {
            let sent = wire.request(1 + 2 * call, RANGE, &ask, true);
            if !matches!(
                tokio::time::timeout(Duration::from_millis(500), sent).await,
                Ok(Ok(()))
            ) {
                break;
            }
        }
        held.push(wire);
    }
    // 540 MB of responses were asked for.
    crate::hostile::put_eventually(attack.server(), "other", &vec![b'v'; 100_000]).await;
    assert_others_are_served(&attack).await;
    attack.end(300).await;
}

for_each_target! {
    unread_responses_do_not_lock_out_others,
    unfinished_requests_do_not_lock_out_others,
    ranges_that_multiply_the_data_are_rejected,
    clients_that_never_read_their_socket_use_bounded_memory,
}
