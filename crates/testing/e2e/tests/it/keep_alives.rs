//! Keep-alives that a member forwards to the leader.

use crate::targets::{Target, for_each_target};
use e2e::wire::{self, RawHttp2Client, kind};
use e2e::{Cluster, Setup, connect};
use std::time::Duration;

/// Leases that a client may hold, all renewed at the same moment.
const BURST: usize = 40_000;
/// Largest window size in HTTP/2.
const WIDE: u32 = (1 << 31) - 1;

/// Catches keep-alives that are forwarded one at a time. They piled up, and the connection was closed with all its
/// watches and leases.
async fn a_burst_through_a_follower_does_not_end_the_connection(target: Target) {
    let mut cluster = Cluster::start(3).await;
    let follower = (cluster.leader().await + 1) % 3;
    let mut client = cluster.client_of(follower).await;
    let lease = client.lease_grant(600, None).await.unwrap().id();

    let proxy = target.proxy(&cluster.members[follower], &[]).await;
    let port = proxy.as_ref().unwrap_or(&cluster.members[follower]).client_port;
    let mut raw = RawHttp2Client::open(port, WIDE).await.unwrap();
    let window = (1u32 << 30).to_be_bytes();
    raw.frame(kind::WINDOW_UPDATE, 0, 0, &window).await.unwrap();
    raw.call(1, "/etcdserverpb.Lease/LeaseKeepAlive", &[])
        .await
        .unwrap();
    let message = wire::with_prefix(&wire::number(1, lease as u64));
    for number in 1..=BURST {
        raw.data(1, &message, number == BURST).await.unwrap();
    }
    raw.flush().await.unwrap();

    // Headers and trailers.
    let ended = raw
        .wait(Duration::from_secs(60), |raw| {
            raw.responses() == 2 || raw.is_closed()
        })
        .await;
    assert!(
        ended && !raw.is_closed() && raw.goaway().is_none(),
        "the connection was closed: {:?}",
        raw.goaway()
    );
}

/// Catches a follower that ends the stream with "request timed out" as soon as it has no connection to the leader.
async fn a_keep_alive_waits_for_the_next_leader(target: Target) {
    // After a split vote, the follower would otherwise send its clients away.
    let mut cluster = Setup::default().flag("--leader-loss-timeout=0").start(3).await;
    let leader = cluster.leader().await;
    let follower = &cluster.members[(leader + 1) % 3];
    let proxy = target.proxy(follower, &[]).await;
    let mut client = connect(&[proxy.as_ref().unwrap_or(follower).endpoint()]).await;
    let lease = client.lease_grant(600, None).await.unwrap().id();
    let (mut keeper, mut responses) = client.lease_keep_alive(lease).await.unwrap();

    cluster.members[leader].kill();
    keeper.keep_alive().await.unwrap();
    assert_eq!(responses.message().await.unwrap().expect("a response").ttl(), 600);
}

for_each_target! {
    a_burst_through_a_follower_does_not_end_the_connection,
    a_keep_alive_waits_for_the_next_leader,
}
