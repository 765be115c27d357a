//! Limits for single clients.

use crate::hostile::{WATCH, WINDOW};
use e2e::wire::{RawHttp2Client, kind};
use e2e::{Setup, get};
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(20);
/// ENHANCE_YOUR_CALM in RFC 9113.
const CALM: u32 = 11;

/// Fault: the limits of the configuration file have no effect, or their violations cannot be seen.
#[tokio::test]
async fn clients_above_their_limit_are_told() {
    let mut cluster = Setup::default().prepare(1);
    cluster.members[0].use_config_file("limits:\n  requests-per-second: 1\n  burst: 50\n");
    cluster.start_all();
    cluster.wait_ready().await;
    let client = cluster.client().await;
    let requests = async {
        loop {
            // A single request would only wait.
            let puts = (0..20).map(|_| async { client.clone().put("key", "value", None).await });
            match futures::future::try_join_all(puts).await {
                Ok(_) => {}
                Err(etcd_client::Error::GRpcStatus(status)) => return status,
                Err(error) => panic!("{error}"),
            }
        }
    };
    let status = tokio::time::timeout(TIMEOUT, requests).await.unwrap();
    assert_eq!(format!("{:?}", status.code()), "ResourceExhausted");
    assert!(
        status.message().contains("limits.requests-per-second"),
        "{status}"
    );
    let (_, metrics) = get(cluster.members[0].client_port, "/metrics").await.unwrap();
    let rejections = "quorate_client_limit_rejections_total{limit=\"requests\"} ";
    assert!(metrics.contains(rejections) && !metrics.contains(&format!("{rejections}0")));
    assert!(cluster.members[0].log().contains("client exceeds its limit"));
}

/// Fault: thousands of clients with a short ping interval keep a member busy, or the first early ping ends a connection.
#[tokio::test]
async fn clients_that_ping_too_often_are_disconnected() {
    let mut cluster = Setup::default().prepare(1);
    cluster.members[0].replace_flag("grpc-keepalive-min-time", &[]);
    cluster.start_all();
    cluster.wait_ready().await;
    let mut wire = RawHttp2Client::open(cluster.members[0].client_port, WINDOW)
        .await
        .unwrap();
    wire.call(1, WATCH, &[]).await.unwrap();
    wire.flush().await.unwrap();
    assert!(wire.wait(TIMEOUT, |wire| wire.responses() > 0).await);
    // The response allows the first ping. Three more are one too many.
    for _ in 0..4 {
        wire.frame(kind::PING, 0, 0, &[0; 8]).await.unwrap();
    }
    wire.flush().await.unwrap();
    assert!(wire.wait(TIMEOUT, RawHttp2Client::is_closed).await);
    assert_eq!(wire.goaway(), Some(CALM));
}
