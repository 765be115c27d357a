//! The quota of the store, and those of prefixes and users.

use anyhow::ensure;
use e2e::{Setup, eventually, get};
use etcd_client::{
    AlarmAction, AlarmType, Client, CompactionOptions, Compare, CompareOp, ConnectOptions, Error, Permission,
    PermissionType, Txn, TxnOp,
};
use std::cell::Cell;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(30);

/// Returns whether a write was rejected with gRPC code ResourceExhausted and this text.
fn is_exhausted<T>(result: &Result<T, Error>, text: &str) -> bool {
    let Err(Error::GRpcStatus(status)) = result else {
        return false;
    };
    status.code() as i32 == 8 && status.message().contains(text)
}

/// Catches a cluster that rejects writes for ever after its history was compacted, a warning that comes too late, and one
/// that does not name the cause.
#[tokio::test(flavor = "multi_thread")]
async fn a_full_store_warns_early_and_recovers_after_a_compaction() {
    let cluster = Setup::default()
        .flag("--quota-backend-bytes=1000000")
        .flag("--quota-alarm-clear-delay=1s")
        .start(3)
        .await;
    let mut client = cluster.client().await;
    client.put("/config/a", "1", None).await.unwrap();
    let value = "x".repeat(10_000);
    // Up to 80 to 90 % of the quota.
    for number in 0..85 {
        client
            .put(format!("/events/{}", number % 7), value.clone(), None)
            .await
            .unwrap();
    }
    eventually(TIMEOUT, async || {
        for member in &cluster.members {
            let log = member.log();
            ensure!(log.contains("database size is near its quota") && log.contains("/events/ (99%)"));
            ensure!(log.contains("set compact-when-full"));
        }
        Ok(())
    })
    .await;

    eventually(TIMEOUT, async || {
        let result = client.clone().put("/events/1", value.clone(), None).await;
        ensure!(is_exhausted(&result, "etcdserver: mvcc: database space exceeded"));
        let alarms = client
            .clone()
            .alarm(AlarmAction::Get, AlarmType::Nospace, None)
            .await?;
        ensure!(!alarms.alarms().is_empty());
        Ok(())
    })
    .await;
    let revision = client
        .get("/events/1", None)
        .await
        .unwrap()
        .header()
        .unwrap()
        .revision();
    let options = CompactionOptions::new().with_physical();
    client.compact(revision, Some(options)).await.unwrap();
    eventually(TIMEOUT, async || {
        Ok(client.clone().put("/events/1", value.clone(), None).await?)
    })
    .await;
    assert!(
        cluster
            .members
            .iter()
            .any(|member| member.log().contains("clearing NOSPACE alarm"))
    );
}

/// Catches writes that history stops, be it through the quota of the store or that of a prefix, and live keys without a limit.
#[tokio::test(flavor = "multi_thread")]
async fn with_compact_when_full_only_live_keys_stop_writes() {
    let cluster = Setup::default()
        .flag("--quota-backend-bytes=1000000")
        .flag("--quota-prefixes=/a/=100KiB")
        .flag("--compact-when-full")
        .start(1)
        .await;
    let (mut client, member) = (cluster.client().await, &cluster.members[0]);
    let value = "x".repeat(20_000);
    for _ in 0..150 {
        client.put("/a/x", value.clone(), None).await.unwrap();
    }
    eventually(TIMEOUT, async || {
        let size = client.clone().status().await?.db_size();
        ensure!((750_000..950_000).contains(&size), "{size}");
        let (_, metrics) = get(member.client_port, "/metrics").await?;
        ensure!(metrics.contains("quorate_store_live_bytes 36"));
        ensure!(member.log().contains("compacting the oldest history"));
        Ok(())
    })
    .await;
    assert!(!member.log().contains("near its quota"));

    for number in 0..45 {
        client
            .put(format!("/b/{number}"), value.clone(), None)
            .await
            .unwrap();
    }
    let result = client.put("/b/large", value.repeat(5), None).await;
    assert!(is_exhausted(&result, "database space exceeded"));
}

/// Catches a control plane that stays down, because its API server compacts only after a write.
#[tokio::test(flavor = "multi_thread")]
async fn a_full_store_is_compacted_for_kubernetes() {
    let cluster = Setup::default()
        .flag("--quota-backend-bytes=1000000")
        .flag("--quota-alarm-clear-delay=1s")
        .start(3)
        .await;
    let client = cluster.client_of(0).await;
    let put = async || {
        client
            .clone()
            .put("/registry/pods/a", "x".repeat(50_000), None)
            .await
    };
    while !is_exhausted(&put().await, "database space exceeded") {}
    let key = "compact_rev_key";
    let announcement = Txn::new()
        .when([Compare::version(key, CompareOp::Equal, 0)])
        .and_then([TxnOp::put(key, "0", None)])
        .or_else([TxnOp::get(key, None)]);
    // The member that gets the announcement need not be the one with the alarm.
    let other = cluster.client_of(1).await;
    eventually(TIMEOUT, async || {
        other.clone().txn(announcement.clone()).await?;
        Ok(put().await?)
    })
    .await;
    let compacts = |member: &e2e::Member| member.log().contains("compacting the history for the Kubernetes");
    assert!(cluster.members.iter().any(compacts));
}

/// Catches a tenant that stops the others with its history, and one that stays stopped after a compaction.
#[tokio::test(flavor = "multi_thread")]
async fn the_history_of_a_prefix_is_limited() {
    let cluster = Setup::default()
        .flag("--quota-backend-bytes=4000000")
        .flag("--quota-prefixes=/a/=100KiB,/b/=100KiB")
        .start(1)
        .await;
    let mut client = cluster.client().await;
    let has_metric = async |text: &str| {
        let (_, metrics) = get(cluster.members[0].client_port, "/metrics").await?;
        ensure!(metrics.contains(text));
        Ok(())
    };
    let no_history = r#"quorate_quota_history_bytes{kind="prefix",name="/a/"} 0"#;
    eventually(TIMEOUT, async || has_metric(no_history).await).await;
    let value = "x".repeat(50_000);
    let rejection = loop {
        if let error @ Err(_) = client.put("/a/x", value.clone(), None).await {
            break error;
        }
    };
    assert!(
        is_exhausted(&rejection, "of 2000000 bytes of history"),
        "{rejection:?}"
    );
    let revision = client
        .put("/b/x", "1", None)
        .await
        .unwrap()
        .header()
        .unwrap()
        .revision();
    client
        .compact(revision, Some(CompactionOptions::new().with_physical()))
        .await
        .unwrap();
    has_metric(no_history).await.unwrap();
    client.put("/a/x", value, None).await.unwrap();
}

/// Catches quotas that only some members or methods enforce, and errors without a remedy.
#[tokio::test(flavor = "multi_thread")]
async fn prefixes_and_users_have_quotas_on_every_member() {
    let cluster = Setup::default()
        .flag("--quota-prefixes=/a/=20keys,/b/=100KiB")
        .flag("--quota-users=ada=5keys")
        .start(3)
        .await;
    for member in 0..3 {
        let client = cluster.client_of(member).await;
        // A large value takes another way through the server than a small one.
        for (prefix, size, limit) in [
            ("/a", 1, "of 20 keys"),
            ("/a", 100_000, "of 20 keys"),
            ("/b", 30_000, "of 102400 bytes"),
        ] {
            let number = Cell::new(0);
            eventually(TIMEOUT, async || {
                number.set(number.get() + 1);
                let key = format!("{prefix}/{member}/{size}/{}", number.get());
                let result = client.clone().put(key, "x".repeat(size), None).await;
                ensure!(is_exhausted(&result, limit), "{result:?}");
                ensure!(
                    is_exhausted(&result, "delete keys, or raise quota-prefixes"),
                    "{result:?}"
                );
                Ok(())
            })
            .await;
        }
    }
    let mut client = cluster.client().await;
    let all = etcd_client::DeleteOptions::new().with_prefix();
    let deleted = client.delete("/a/", Some(all)).await.unwrap().deleted();
    assert!(deleted >= 20, "{deleted} keys");
    eventually(TIMEOUT, async || {
        for member in &cluster.members {
            let port = member.endpoint().rsplit_once(':').unwrap().1.parse()?;
            let (_, metrics) = get(port, "/metrics").await?;
            ensure!(metrics.contains(r#"quorate_quota_keys{kind="prefix",name="/a/"} 0"#));
            ensure!(metrics.contains(r#"quorate_quota_bytes_limit{kind="prefix",name="/b/"} 102400"#));
        }
        Ok(())
    })
    .await;

    for (user, role) in [("root", "root"), ("ada", "r")] {
        client.user_add(user, "secret", None).await.unwrap();
        client.role_add(role).await.unwrap();
        client.user_grant_role(user, role).await.unwrap();
    }
    let permission = Permission::new(PermissionType::Readwrite, "/ada/").with_prefix();
    client.role_grant_permission("r", permission).await.unwrap();
    client.auth_enable().await.unwrap();
    let options = ConnectOptions::new().with_user("ada", "secret");
    let ada = Client::connect(cluster.endpoints(), Some(options)).await.unwrap();
    let number = Cell::new(0);
    eventually(TIMEOUT, async || {
        number.set(number.get() + 1);
        let result = ada.clone().put(format!("/ada/{}", number.get()), "1", None).await;
        ensure!(is_exhausted(&result, "user ada uses"), "{result:?}");
        Ok(())
    })
    .await;
    assert!(number.get() > 5, "{} keys were too many", number.get());
}
