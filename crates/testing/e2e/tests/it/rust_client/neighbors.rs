//! What the client does to the other clients of a server.

use crate::rust_client::relay::Relay;
use crate::rust_client::world::{Store, soon, until};
use etcd_client::WatchOptions;
use futures::FutureExt;
use quorate_client::Client;
use rpc_client::pb::etcdserverpb::WatchCreateRequest;
use std::time::Duration;

on_each_store!(the_probe_of_a_silent_stream_costs_other_watches_no_event);

/// Fault: the probe is a watch from a negative revision. Before 3.5.24, etcd then skips the history of all watchers that
/// are catching up. It serves those every 100 ms, so this test always keeps some of them waiting.
async fn the_probe_of_a_silent_stream_costs_other_watches_no_event(store: Store) {
    const SILENCE: &str = "no response follows this one";
    let (cluster, direct) = store.start().await;
    let relay = Relay::start(&cluster, SILENCE).await;
    let client = Client::connect([relay.endpoint()]).await.unwrap();
    let mut silent = client.raw().watch(WatchCreateRequest {
        key: "quiet".into(),
        ..Default::default()
    });
    assert!(silent.next().await.unwrap().created);
    let old = direct.put("order", "old").await.unwrap();
    direct.put("quiet", SILENCE).await.unwrap();
    until(async || relay.is_clogged()).await;

    // The client probes the stream before it gives it up.
    let (mut neighbor, mut resumed) = (cluster.client().await, Vec::new());
    until(async || {
        let from_old = WatchOptions::new().with_start_revision(old);
        resumed.push(neighbor.watch("order", Some(from_old)).await.unwrap());
        tokio::time::sleep(Duration::from_millis(10)).await;
        matches!(silent.next_or_interruption().now_or_never(), Some(Ok(None)))
    })
    .await;

    direct.put("order", "new").await.unwrap();
    for mut watch in resumed {
        let first = loop {
            let response = soon(watch.message()).await.unwrap().unwrap();
            if let Some(event) = response.events().first() {
                break event.kv().unwrap().mod_revision();
            }
        };
        assert_eq!(first, old);
    }
}
