//! HTTP endpoints on the client port.

use e2e::{Cluster, get};

#[tokio::test(flavor = "multi_thread")]
async fn version_health_and_metrics_share_the_client_port() {
    let cluster = Cluster::start(1).await;
    let port = cluster.members[0].client_port;

    let (status, body) = get(port, "/version").await.unwrap();
    let version: serde_json::Value = serde_json::from_str(&body).expect("the version is JSON");
    assert_eq!((status, version["etcdserver"].as_str()), (200, Some("3.7.1")));

    let (status, body) = get(port, "/health").await.unwrap();
    assert_eq!((status, body.as_str()), (200, r#"{"health":"true","reason":""}"#));
    assert_eq!(get(port, "/livez").await.unwrap().0, 200);
    assert_eq!(get(port, "/readyz").await.unwrap(), (200, "ok\n".to_owned()));

    let mut client = cluster.client().await;
    client.put("key", "value", None).await.unwrap();
    let (_, metrics) = get(port, "/metrics").await.unwrap();
    for name in [
        "etcd_server_has_leader 1",
        "etcd_server_is_leader 1",
        "etcd_server_proposals_committed_total",
        "etcd_disk_wal_fsync_duration_seconds_bucket",
        "etcd_disk_backend_commit_duration_seconds_count",
        "etcd_mvcc_db_total_size_in_bytes",
        "etcd_debugging_mvcc_keys_total 1",
        "grpc_server_handled_total",
        "process_resident_memory_bytes",
    ] {
        assert!(metrics.contains(name), "/metrics lacks {name}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn member_without_quorum_is_alive_but_unhealthy() {
    let mut cluster = Cluster::start(3).await;
    cluster.members[1].kill();
    cluster.members[2].kill();
    let port = cluster.members[0].client_port;
    e2e::eventually(std::time::Duration::from_secs(20), || async {
        let (status, body) = get(port, "/health").await?;
        anyhow::ensure!(
            status == 503 && body.contains("RAFT NO LEADER"),
            "{status} {body}"
        );
        Ok(())
    })
    .await;
    assert_eq!(get(port, "/livez").await.unwrap().0, 200);
}

/// Catches a liveness probe that restarts a member again and again while it waits for the others.
#[tokio::test(flavor = "multi_thread")]
async fn metrics_port_responds_before_the_first_quorum() {
    let reserved = e2e::reserve_port();
    let port = reserved.port();
    let setup = e2e::Setup::default().own_flag(0, &format!("--listen-metrics-urls=http://127.0.0.1:{port}"));
    let mut cluster = setup.prepare(3);
    cluster.members[0].start();
    e2e::eventually(std::time::Duration::from_secs(20), || async {
        anyhow::ensure!(get(port, "/livez").await?.0 == 200);
        Ok(())
    })
    .await;
    assert_eq!(get(port, "/readyz").await.unwrap().0, 503);
    assert!(
        get(port, "/metrics")
            .await
            .unwrap()
            .1
            .contains("etcd_server_has_leader 0")
    );
    // The probes also work while a majority waits for the last initial member.
    cluster.members[1].start();
    let missing = format!("start {}, or", cluster.members[2].peer_url());
    cluster.members[0].wait_for_log(&missing).await;
    assert_eq!(get(port, "/livez").await.unwrap().0, 200);
    assert_eq!(get(port, "/readyz").await.unwrap().0, 503);
    cluster.members[2].start();
    cluster.wait_serving(0).await;
    assert_eq!(get(port, "/readyz").await.unwrap().0, 200);
}

/// Fault: a test that lets the kernel choose the ports can't find the member, or its client follows the member list to
/// port 0.
#[tokio::test(flavor = "multi_thread")]
async fn a_member_reports_the_ports_that_it_got_for_port_0() {
    let mut cluster = e2e::Setup::default().prepare(1);
    let member = &mut cluster.members[0];
    for kind in [
        "listen-client",
        "advertise-client",
        "listen-peer",
        "listen-metrics",
    ] {
        let flag = format!("{kind}-urls");
        member.replace_flag(&flag, &[format!("--{flag}=http://127.0.0.1:0")]);
    }
    // The second start gets other ports.
    for _ in 0..2 {
        member.start();
        member.wait_for_log("serving client traffic").await;
        let log = member.log();
        let address = |message: &str| {
            let line = log.lines().find(|line| line.contains(message));
            let line: serde_json::Value = serde_json::from_str(line.unwrap()).unwrap();
            line["address"].as_str().unwrap().to_owned()
        };
        for (message, path) in [
            ("serving client traffic", "/version"),
            ("listening for peer traffic", "/version"),
            ("listening for metrics traffic", "/metrics"),
        ] {
            let port = address(message).rsplit_once(':').unwrap().1.parse().unwrap();
            assert_eq!(get(port, path).await.unwrap().0, 200, "{message}");
        }
        let url = address("serving client traffic");
        let mut client = etcd_client::Client::connect([&url], None).await.unwrap();
        let list = client.member_list().await.unwrap();
        assert_eq!(list.members()[0].client_urls(), [url]);
        member.kill();
    }
}
