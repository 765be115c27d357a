//! Uses whose result depends on what happened before the upgrade.

use crate::compatibility::{Build, TIMEOUT};
use anyhow::{Context, Result, ensure};
use e2e::{Cluster, Setup, eventually};
use etcd_client::{Client, CompactionOptions, ConnectOptions};

/// Prepares each use with `old`, and continues it with `new`.
pub async fn upgrade_applications(old: &Build, new: &Build) -> Result<()> {
    small_tenant(old, new)
        .await
        .context("a tenant far below its quota")?;
    empty_token_type(old, new)
        .await
        .context("a file with an empty auth-token")?;
    kept_format(old, new).await.context("--keep-cluster-version")
}

async fn restart(cluster: &mut Cluster, member: usize, build: &Build) {
    if cluster.members[member].is_running() {
        cluster.members[member].stop().await;
    }
    cluster.members[member].set_binary(&build.server);
    cluster.members[member].start();
    let port = cluster.members[member].client_port;
    eventually(TIMEOUT, async || {
        ensure!(e2e::get(port, "/readyz").await?.0 == 200, "not ready");
        Ok(())
    })
    .await;
}

async fn wait_for_metric(cluster: &Cluster, member: usize, line: &str) {
    eventually(TIMEOUT, async || {
        let (_, metrics) = e2e::get(cluster.members[member].client_port, "/metrics").await?;
        ensure!(metrics.contains(&format!("\n{line}")), "no metric {line}");
        Ok(())
    })
    .await;
}

async fn small_tenant(old: &Build, new: &Build) -> Result<()> {
    let mut cluster = old.prepare(
        Setup::default().flag("--quota-prefixes=/large/=2GiB,/small/=1MiB"),
        1,
    );
    let value = "x".repeat(100_000);
    restart(&mut cluster, 0, old).await;
    let mut client = cluster.client().await;
    for _ in 0..20 {
        // Release 0115238 rejects the later ones.
        let _ = client.put("/small/key", &*value, None).await;
    }
    restart(&mut cluster, 0, new).await;
    wait_for_metric(&cluster, 0, "quorate_quota_history_bytes{").await;
    let mut client = cluster.client().await;
    for _ in 0..20 {
        client.put("/small/key", &*value, None).await?;
    }
    Ok(())
}

async fn empty_token_type(old: &Build, new: &Build) -> Result<()> {
    let mut cluster = old.prepare(Setup::default(), 1);
    cluster.members[0].use_config_file("auth-token: ''\nbcrypt-cost: 4\n");
    restart(&mut cluster, 0, old).await;
    let mut client = cluster.client().await;
    client.put("key", "value", None).await?;
    client.user_add("root", "secret", None).await?;
    client.role_add("root").await?;
    client.user_grant_role("root", "root").await?;
    client.auth_enable().await?;
    restart(&mut cluster, 0, new).await;
    let options = ConnectOptions::new().with_user("root", "secret");
    let mut root = Client::connect(cluster.endpoints(), Some(options)).await?;
    ensure!(root.get("key", None).await?.count() == 1, "the key is missing");
    Ok(())
}

/// With the flag, 0.6 keeps its store in format 2. Such a store is upgraded and rolled back, and such a member gets a
/// snapshot in format 3.
async fn kept_format(old: &Build, new: &Build) -> Result<()> {
    let setup = Setup::default()
        .flag("--keep-cluster-version=true")
        .flag("--snapshot-count=5")
        .flag("--snapshot-catchup-entries=1");
    let mut cluster = old.prepare(setup, 1);
    restart(&mut cluster, 0, old).await;
    let mut client = cluster.client().await;
    for _ in 0..20 {
        client.put("key", "value", None).await?;
    }
    restart(&mut cluster, 0, new).await;
    let mut client = cluster.client().await;
    client
        .compact(10, Some(CompactionOptions::new().with_physical()))
        .await?;
    // A defragmentation flushes the store, and the log is released with later entries.
    let released = |cluster: &Cluster| cluster.members[0].log().matches("saved snapshot").count();
    let before = released(&cluster);
    eventually(TIMEOUT, async || {
        for _ in 0..10 {
            client.clone().put("key", "value", None).await?;
        }
        client.clone().defragment().await?;
        ensure!(released(&cluster) > before, "the log is not released");
        Ok(())
    })
    .await;
    let added = cluster.add_member(true).await;
    cluster.members[added].set_binary(&old.server);
    cluster.members[added].start();
    cluster.members[added].wait_for_log("applied snapshot").await;
    cluster.promote(added).await;
    cluster.assert_same_hash().await;
    restart(&mut cluster, 0, old).await;
    cluster.assert_same_hash().await;
    Ok(())
}
