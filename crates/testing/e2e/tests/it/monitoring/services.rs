//! Services and leases, from their keys to the dashboard and the alert.

use super::PATIENCE;
use super::dashboard::Dashboard;
use super::dashboard::Expect::{Alert, NoAlert, NoProblem, Problem};
use super::prometheus::{Prometheus, target};
use anyhow::ensure;
use e2e::{Cluster, Setup, eventually, get};
use etcd_client::{Client, LockOptions, PutOptions};
use prerequisites::needs;

const EXPIRED_LEASES: &str = "etcd_debugging_server_lease_expired_total";
const EXPIRED_INSTANCES: &str = "quorate_service_expired_instances_total";

async fn register(client: &mut Client, ttl: i64, key: impl FnOnce(i64) -> String) -> i64 {
    let lease = client.lease_grant(ttl, None).await.unwrap().id();
    let options = PutOptions::new().with_lease(lease);
    client
        .put(key(lease), "secret-value", Some(options))
        .await
        .unwrap();
    lease
}

async fn scrape(cluster: &Cluster, member: usize) -> String {
    get(cluster.members[member].client_port, "/metrics")
        .await
        .unwrap()
        .1
}

/// Waits until each member reports exactly these services.
async fn expect_instances(cluster: &Cluster, expected: &[(&str, u32)]) {
    let line = |(prefix, count): &(&str, u32)| format!("{{prefix=\"{prefix}\"}} {count}");
    let expected = Vec::from_iter(expected.iter().map(line));
    for member in 0..cluster.members.len() {
        eventually(PATIENCE, async || {
            let text = scrape(cluster, member).await;
            let found = text
                .lines()
                .filter_map(|line| line.strip_prefix("quorate_service_instances"));
            let found = Vec::from_iter(found);
            ensure!(found == expected, "{found:?}");
            assert!(!text.contains("secret"), "{text}");
            Ok(())
        })
        .await;
    }
}

/// Waits until the series that begin with a text add up to `expected` over all members.
async fn expect_total(cluster: &Cluster, series: &str, expected: u64) {
    eventually(PATIENCE, async || {
        let mut total = 0;
        for member in 0..cluster.members.len() {
            let text = scrape(cluster, member).await;
            for line in text.lines().filter(|line| line.starts_with(series)) {
                total += line.rsplit_once(' ').unwrap().1.parse::<u64>()?;
            }
        }
        ensure!(total == expected, "{series}: {total}");
        Ok(())
    })
    .await;
}

/// Catches wrong counts, keys that leak, a clean shutdown that counts as an expiry, and a lost service without an alert.
#[needs("prometheus")]
#[tokio::test(flavor = "multi_thread")]
async fn instances_come_and_go() {
    let setup = Setup::default().flag("--metrics-service-prefixes=shop/,/microservices/");
    let cluster = setup.start(3).await;
    let mut client = cluster.client().await;
    expect_instances(&cluster, &[("/microservices/", 0), ("shop/", 0)]).await;

    let orders = register(&mut client, 600, |lease| format!("shop/orders/{lease}")).await;
    register(&mut client, 600, |lease| format!("shop/orders/{lease}")).await;
    register(&mut client, 600, |_| "shop/stock/10.0.0.1:9090".into()).await;
    register(&mut client, 600, |lease| format!("shop/web/{lease:x}")).await;
    register(&mut client, 600, |_| "secret/web/1".into()).await;
    let hello = register(&mut client, 600, |_| "/microservices/hello/secret-host".into()).await;
    client
        .put("shop/secret-settings/limit", "10", None)
        .await
        .unwrap();
    client.campaign("shop/secret-leader", "a", orders).await.unwrap();
    let options = LockOptions::new().with_lease(orders);
    client.lock("shop/secret-lock", Some(options)).await.unwrap();
    let mut expected = [
        ("/microservices/hello/", 1),
        ("shop/orders/", 2),
        ("shop/stock/", 1),
        ("shop/web/", 1),
    ];
    expect_instances(&cluster, &expected).await;
    let targets = Vec::from_iter(cluster.members.iter().map(|member| target("quorate", member)));
    let prometheus = Prometheus::start(&targets);
    let dashboard = Dashboard::open(&prometheus, "quorate");
    eventually(PATIENCE, async || {
        let mut shown = dashboard.read("Instances of each service").await?;
        shown.sort();
        ensure!(shown == ["1", "1", "1", "2"], "{shown:?}");
        Ok(())
    })
    .await;
    dashboard
        .expect(&[NoAlert("ServiceDown"), NoProblem("service_down")])
        .await;

    client.lease_revoke(orders).await.unwrap();
    client.lease_revoke(hello).await.unwrap();
    register(&mut client, 5, |_| "shop/stock/10.0.0.2:9090".into()).await;
    expect_total(
        &cluster,
        &format!("{EXPIRED_INSTANCES}{{prefix=\"shop/stock/\"}}"),
        1,
    )
    .await;
    expect_total(&cluster, EXPIRED_INSTANCES, 1).await;
    (expected[0].1, expected[1].1) = (0, 1);
    expect_instances(&cluster, &expected).await;
    expect_total(&cluster, EXPIRED_LEASES, 1).await;
    dashboard
        .expect(&[Alert("ServiceDown"), Problem("service_down m0")])
        .await;
    let top = crate::ctl::quoratectl(&cluster.endpoints()).ok(&["top"]);
    assert_eq!(
        top.matches("The service /microservices/hello/ has no instances.")
            .count(),
        1,
        "{top}"
    );
}
