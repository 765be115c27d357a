//! `quorate grpc-proxy` with many calls that stay open, and with bursts of honest clients.

use crate::targets::started;
use e2e::wire::{self, RawHttp2Client, kind};
use e2e::{Cluster, Member, Setup, connect, eventually};
use etcd_client::{Client, GetOptions, LockOptions};
use prerequisites::needs;
use std::process::Command;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(60);

/// Starts a member that allows five calls on a connection, and a proxy in front of it.
async fn narrow_cluster() -> (Cluster, Member) {
    let cluster = Setup::default().flag("--max-concurrent-streams=5").start(1).await;
    let proxy = started(cluster.members[0].grpc_proxy(&[])).await;
    (cluster, proxy)
}

async fn wait_for_keys(client: &Client, prefix: &str, count: i64) {
    eventually(TIMEOUT, async || {
        let options = GetOptions::new().with_prefix().with_count_only();
        let found = client.clone().get(prefix, Some(options)).await?.count();
        anyhow::ensure!(found == count, "{found} keys begin with {prefix}");
        Ok(())
    })
    .await;
}

/// Fault: calls that stay open use up the streams of the proxy's connection, and all further calls wait for ever.
#[tokio::test(flavor = "multi_thread")]
async fn open_calls_beyond_the_limit_of_a_member_block_no_others() {
    let (mut cluster, proxy) = narrow_cluster().await;
    // Without a time limit, which would end the waits for the lock.
    let mut client = Client::connect([proxy.endpoint()], None).await.unwrap();
    let (mut watches, mut others, mut waiters) = (Vec::new(), Vec::new(), Vec::new());
    for number in 0..30 {
        let mut watch = client.watch(format!("key/{number}"), None).await.unwrap();
        assert!(watch.message().await.unwrap().unwrap().created());
        watches.push(watch);
        let lease = client.lease_grant(600, None).await.unwrap().id();
        let keep_alive = client.lease_keep_alive(lease).await.unwrap();
        others.push((keep_alive, client.observe("election").await.unwrap()));
        let (mut client, options) = (client.clone(), LockOptions::new().with_lease(lease));
        waiters.push(tokio::spawn(
            async move { client.lock("lock", Some(options)).await },
        ));
    }
    wait_for_keys(&client, "lock/", 30).await;
    // Canceled calls leave the queue, and only the owner stays.
    waiters.iter().for_each(|waiter| waiter.abort());
    wait_for_keys(&client, "lock/", 1).await;

    // All watches look for a new connection at the same time.
    cluster.members[0].kill();
    cluster.members[0].start();
    wait_for_keys(&client, "key/", 0).await;
    for (number, watch) in watches.iter_mut().enumerate() {
        let key = format!("key/{number}");
        client.put(key.as_str(), "value", None).await.unwrap();
        let response = tokio::time::timeout(TIMEOUT, watch.message()).await;
        let response = response.expect("the watch was resumed").unwrap().unwrap();
        assert_eq!(response.events()[0].kv().unwrap().key(), key.as_bytes());
    }
}

/// Fault: streams whose client does not read use up the window of a connection that other clients share.
#[tokio::test(flavor = "multi_thread")]
async fn unread_streams_block_no_others() {
    let cluster = Cluster::start(1).await;
    let proxy = started(cluster.members[0].grpc_proxy(&[])).await;
    let mut client = connect(&[proxy.endpoint()]).await;
    let lease = client.lease_grant(600, None).await.unwrap().id();
    let (mut keeper, mut renewals) = client.lease_keep_alive(lease).await.unwrap();
    client.put("election/1", vec![b'v'; 1 << 20], None).await.unwrap();

    let mut unread = RawHttp2Client::open(proxy.client_port, 0).await.unwrap();
    for stream in (1..40).step_by(2) {
        let request = wire::field(1, b"election");
        unread
            .request(stream, "/v3electionpb.Election/Observe", &request, true)
            .await
            .unwrap();
    }
    assert!(unread.wait(TIMEOUT, |wire| wire.responses() == 20).await);
    for _ in 0..20 {
        client.get("election/1", None).await.unwrap();
        keeper.keep_alive().await.unwrap();
        let renewal = tokio::time::timeout(TIMEOUT, renewals.message()).await;
        assert_eq!(renewal.expect("a renewal").unwrap().unwrap().ttl(), 600);
    }
}

/// Fault: a client creates watches until the proxy runs out of memory.
#[tokio::test(flavor = "multi_thread")]
async fn watches_beyond_the_memory_are_rejected() {
    let cluster = Cluster::start(1).await;
    let proxy = started(cluster.members[0].grpc_proxy(&["--client-memory-bytes=1000000"])).await;
    let mut client = connect(&[proxy.endpoint()]).await;
    let mut stream = client.watch("first", None).await.unwrap();
    let mut created = 0;
    let rejection = loop {
        let response = stream.message().await.unwrap().unwrap();
        if response.canceled() {
            break response;
        }
        created += 1;
        assert!(created < 1000, "1,000 watches fit into a megabyte");
        stream.watch(format!("key/{created}"), None).await.unwrap();
    };
    assert_eq!(rejection.cancel_reason(), "etcdserver: too many requests");
    assert!(created > 50, "only {created} watches were created");
    let mut other = connect(&[proxy.endpoint()]).await;
    other.put("first", "value", None).await.unwrap();
    assert_eq!(stream.message().await.unwrap().unwrap().events().len(), 1);
}

/// Fault: the proxy passes on the resets of its clients, and the member closes the connection that they all share.
#[tokio::test(flavor = "multi_thread")]
async fn canceled_calls_do_not_end_the_calls_of_others() {
    let cluster = Cluster::start(1).await;
    let proxy = started(cluster.members[0].grpc_proxy(&[])).await;
    let healthy_client = e2e::HealthyClient::start(proxy.endpoint()).await;
    let put = crate::hostile::put(b"key", b"value");
    for _ in 0..40 {
        let mut wire = RawHttp2Client::open(proxy.client_port, 65_535).await.unwrap();
        for stream in (1..200).step_by(2) {
            wire.request(stream, crate::hostile::PUT, &put, true)
                .await
                .unwrap();
        }
        for stream in (1..200).step_by(2) {
            wire.frame(kind::RST_STREAM, 0, stream, &8u32.to_be_bytes())
                .await
                .unwrap();
        }
        wire.flush().await.unwrap();
    }
    healthy_client.assert_served().await;
}

/// Fault: Go's client loses leases, watches or its connection in a burst. `QUORATE_BURST` sets the size of the bursts.
#[needs("go")]
#[tokio::test(flavor = "multi_thread")]
async fn the_go_client_survives_bursts() {
    let directory = concat!(env!("CARGO_MANIFEST_DIR"), "/programs/go");
    let program = concat!(env!("CARGO_TARGET_TMPDIR"), "/proxy-bursts");
    let built = Command::new("go")
        .args(["build", "-mod=mod", "-o", program, "./proxybursts"])
        .current_dir(directory)
        .env("GOFLAGS", "-modcacherw")
        .status();
    assert!(built.unwrap().success(), "the program does not compile");
    let cluster = Setup::default()
        .flag("--max-concurrent-streams=200")
        .start(1)
        .await;
    let proxy = started(cluster.members[0].grpc_proxy(&[])).await;
    let size = std::env::var("QUORATE_BURST").unwrap_or_else(|_| "3000".to_owned());
    let output = Command::new(program)
        .args([proxy.endpoint(), size])
        .output()
        .unwrap();
    println!("{}", String::from_utf8_lossy(&output.stdout));
    println!(
        "memory of the proxy in MiB, now and at most: {:?}",
        proxy.memory()
    );
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
}
