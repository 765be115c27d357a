//! A member whose memory for clients, or whose connections, are used up.

use e2e::{Cluster, Setup, eventually};
use etcd_client::{DeleteOptions, GetOptions, Txn, TxnOp, WatchOptions};
use futures::future::join_all;
use std::time::Duration;
use tokio::net::TcpStream;

const VALUE: [u8; 10_000] = [7; 10_000];

async fn start(client_mib: usize, keys: usize) -> Cluster {
    let cluster = Setup::default()
        .flag(&format!("--client-memory-bytes={}", client_mib << 20))
        .start(1)
        .await;
    let mut client = cluster.client().await;
    for first in (0..keys).step_by(10) {
        let puts = (first..first + 10).map(|number| TxnOp::put(format!("k{number:05}"), VALUE, None));
        client
            .txn(Txn::new().and_then(Vec::from_iter(puts)))
            .await
            .unwrap();
    }
    cluster
}

#[tokio::test(flavor = "multi_thread")]
async fn reads_that_fit_wait_for_their_turn() {
    let cluster = start(16, 2000).await;
    let read = async |key: &str, limit| {
        let mut kv = cluster
            .client()
            .await
            .kv_client()
            .max_decoding_message_size(usize::MAX);
        let options = (key == "k").then(|| GetOptions::new().with_prefix().with_limit(limit));
        kv.get(key, options).await.map(|response| response.kvs().len())
    };
    for list in join_all((0..10).map(|_| read("k", 1400))).await {
        assert_eq!(list.unwrap(), 1400);
    }
    assert!(
        read("k", 0)
            .await
            .unwrap_err()
            .to_string()
            .contains("response is too large")
    );
    cluster
        .client()
        .await
        .put("large", vec![7; 1 << 20], None)
        .await
        .unwrap();
    let client = cluster.client().await;
    for get in join_all((0..100).map(async |_| client.kv_client().get("large", None).await)).await {
        assert_eq!(get.unwrap().kvs()[0].value().len(), 1 << 20);
    }
}

/// The deleted values are twice the memory for clients, and a compaction follows at once.
#[tokio::test(flavor = "multi_thread")]
async fn watchers_get_a_large_revision_whole_or_in_fragments() {
    let cluster = start(16, 3200).await;
    let all = WatchOptions::new().with_prefix().with_prev_key();
    let mut watches = Vec::new();
    for (key, options, keys) in [
        ("k", all.clone(), 3200),
        ("k", all.clone().with_fragment(), 3200),
        ("k017", all, 100),
    ] {
        let mut client = cluster
            .client()
            .await
            .watch_client()
            .max_decoding_message_size(usize::MAX);
        let mut stream = client.watch(key, Some(options)).await.unwrap();
        assert!(stream.message().await.unwrap().unwrap().created());
        watches.push((stream, keys));
    }
    let mut client = cluster.client().await;
    client
        .delete("k", Some(DeleteOptions::new().with_prefix()))
        .await
        .unwrap();
    let last = client
        .put("k017", "", None)
        .await
        .unwrap()
        .header()
        .unwrap()
        .revision();
    client.compact(last, None).await.unwrap();
    for (number, (mut stream, keys)) in watches.into_iter().enumerate() {
        let (mut deleted, mut responses) = (Vec::new(), 0);
        while deleted.len() < keys {
            responses += 1;
            for event in stream.message().await.unwrap().unwrap().events() {
                assert_eq!(event.prev_kv().unwrap().value(), VALUE);
                deleted.push(event.kv().unwrap().key().to_vec());
            }
        }
        assert!(deleted.len() == keys && deleted.is_sorted_by(|one, next| one < next));
        assert_eq!(responses > 1, number == 1);
        assert_eq!(
            stream.message().await.unwrap().unwrap().events()[0]
                .kv()
                .unwrap()
                .mod_revision(),
            last
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn stalled_watches_lose_nothing() {
    let cluster = start(32, 800).await;
    let mut streams = Vec::new();
    for _ in 0..30 {
        let options = WatchOptions::new().with_prefix().with_start_revision(1);
        streams.push(cluster.client().await.watch("k", Some(options)).await.unwrap());
    }
    tokio::time::sleep(Duration::from_secs(5)).await;
    for mut stream in streams {
        let mut next = 0;
        while next < 800 {
            for event in stream.message().await.unwrap().unwrap().events() {
                assert_eq!(event.kv().unwrap().key_str().unwrap(), format!("k{next:05}"));
                next += 1;
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn probes_and_the_status_get_through_at_the_limit_of_connections() {
    let cluster = start(8, 0).await;
    let (port, mut clients) = (cluster.members[0].client_port, Vec::new());
    for _ in 0..700 {
        clients.push(TcpStream::connect(("127.0.0.1", port)).await.unwrap());
    }
    assert_eq!(e2e::get(port, "/livez").await.unwrap().0, 200);
    cluster.status(0).await.unwrap();
    assert!(cluster.client().await.put("a", "", None).await.is_err());
    cluster.members[0]
        .wait_for_log("client connection limit reached")
        .await;
    eventually(Duration::from_secs(40), async || {
        let (_, metrics) = e2e::get(port, "/metrics").await?;
        anyhow::ensure!(
            metrics.contains(r#"quorate_problem{kind="clients_limited"} 1"#),
            "no problem"
        );
        Ok(())
    })
    .await;
    drop(clients);
    eventually(Duration::from_secs(40), async || {
        Ok(cluster.client().await.put("a", "", None).await?)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_crowded_member_renews_a_lease_once_more_before_it_stops() {
    let mut cluster = Cluster::start(1).await;
    let mut crowd = Vec::new();
    let lease = cluster.client().await.lease_grant(60, None).await.unwrap().id();
    for _ in 0..900 {
        crowd.push(cluster.client().await.lease_keep_alive(lease).await.unwrap());
    }
    let port = cluster.members[0].client_port;
    let renew = async {
        while TcpStream::connect(("127.0.0.1", port)).await.is_ok() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
        let (keeper, responses) = &mut crowd[0];
        keeper.keep_alive().await.unwrap();
        assert_eq!(responses.message().await.unwrap().unwrap().ttl(), 60);
        assert!(
            responses
                .message()
                .await
                .unwrap_err()
                .to_string()
                .contains("server stopped")
        );
    };
    tokio::join!(cluster.members[0].stop(), renew);
}
