//! Clients that send requests but do not read the responses: buffered data must be bounded, and other clients served.

use crate::hostile::{Attack, RANGE, WATCH, WINDOW, put_eventually, store};
use crate::targets::{Target, for_each_target};
use e2e::eventually;
use e2e::wire::{self, END_HEADERS, RawHttp2Client, kind};
use std::time::Duration;

/// Largest window size in HTTP/2.
const WIDE: u32 = (1 << 31) - 1;

/// Catches unlimited queues of watch responses for clients that never read.
async fn unread_watch_responses_use_bounded_memory(target: Target) {
    let attack = Attack::begin(target, &[]).await;
    let create = wire::field(
        1,
        &[wire::field(1, b"w"), wire::field(2, b"x"), wire::number(3, 1)].concat(),
    );
    let mut held = Vec::new();
    for n in 0..100 {
        // Half of them never open a window, the others do not read from their socket.
        let wire = if n % 2 == 0 {
            RawHttp2Client::open(attack.port(), 0).await
        } else {
            RawHttp2Client::open_without_reading(attack.port(), WINDOW).await
        };
        let mut wire = wire.unwrap();
        for id in [1, 3, 5] {
            wire.request(id, WATCH, &create, false).await.unwrap();
        }
        held.push(wire);
    }
    // The store and the event history need part of this memory.
    store(attack.server(), "w", 150).await;
    attack.end(700).await;
}

/// Catches responses in connection buffers that are no longer counted after their call has ended.
async fn unread_responses_use_bounded_memory(target: Target) {
    let attack = Attack::begin(target, &["--client-memory-bytes=536870912"]).await;
    put_eventually(attack.server(), "large", &vec![b'v'; 900_000]).await;
    let ask = wire::field(1, b"large");
    let mut held = Vec::new();
    for _ in 0..4 {
        let mut wire = RawHttp2Client::open_without_reading(attack.port(), WIDE)
            .await
            .unwrap();
        let more = WIDE - WINDOW;
        wire.frame(kind::WINDOW_UPDATE, 0, 0, &more.to_be_bytes())
            .await
            .unwrap();
        for call in 0..1000 {
            wire.request(1 + 2 * call, RANGE, &ask, true).await.unwrap();
        }
        held.push(wire);
    }
    // The requests ask for 4 GB, and 512 MiB may be held. Clients that read are served nevertheless.
    for _ in 0..5 {
        eventually(Duration::from_secs(30), async || {
            attack.client().await.get("large", None).await?;
            Ok(())
        })
        .await;
    }
    drop(held);
    eventually(Duration::from_secs(30), async || {
        attack.client().await.get("large", None).await?;
        let [now, _] = attack.server().memory();
        anyhow::ensure!(now < 400, "{now} MiB are still in use");
        Ok(())
    })
    .await;
    attack.end(1200).await;
}

/// Catches connections that open more streams than the server allows.
async fn excess_streams_are_rejected(target: Target) {
    let attack = Attack::begin(target, &[]).await;
    let mut wire = attack.wire().await;
    let block = wire::call(WATCH, &[]);
    for call in 0..50_000u32 {
        let sent = wire.frame(kind::HEADERS, END_HEADERS, 1 + 2 * call, &block).await;
        if sent.is_err() || wire.is_closed() {
            break;
        }
    }
    let _ = wire.flush().await;
    let refused = wire
        .wait(Duration::from_secs(20), |wire| {
            wire.is_closed() || wire.resets() >= 40_000
        })
        .await;
    println!("{} streams rejected, GOAWAY {:?}", wire.resets(), wire.goaway());
    assert!(
        refused,
        "only {} calls were rejected, expected 40,000",
        wire.resets()
    );
    attack.end(300).await;
}

for_each_target! {
    unread_watch_responses_use_bounded_memory,
    unread_responses_use_bounded_memory,
    excess_streams_are_rejected,
}
