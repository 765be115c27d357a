//! The data that each release stores: at least one of each kind of row.

use anyhow::{Context, Result, ensure};
use e2e::Cluster;
use etcd_client::{
    Client, CompactionOptions, DeleteOptions, GetOptions, LeaseGrantOptions, Permission, PutOptions, Txn,
    TxnOp, UserAddOptions,
};

pub(super) const ROOT_LOGIN: &str = "root:root-password";

/// Fifty years, so that no lease ends in a test.
const TTL: i64 = 50 * 365 * 24 * 3600;
/// IDs of leases: with keys from both halves, without keys, and revoked.
const LEASES: [i64; 3] = [0x11, 0x22, 0x33];

/// Returns a client with the token of a user.
async fn login(cluster: &Cluster, user: &str) -> Result<Client> {
    let mut client = cluster.client().await;
    client
        .update_user(Some((user.to_owned(), format!("{user}-password"))))
        .await?;
    Ok(client)
}

/// Returns a client that may do everything, whether authentication is enabled or not.
pub(super) async fn root(cluster: &Cluster) -> Result<Client> {
    let mut client = cluster.client().await;
    match client.get("0", None).await {
        Ok(_) => Ok(client),
        Err(_) => login(cluster, "root").await,
    }
}

/// Returns bytes that compress well, and differ for each `seed`.
fn value(seed: usize, len: usize) -> Vec<u8> {
    (0..len).map(|at| (seed + at % 251 + at / 50_000) as u8).collect()
}

fn leased(id: i64) -> Option<PutOptions> {
    Some(PutOptions::new().with_lease(id))
}

pub(super) async fn write_first_half(client: &mut Client) -> Result<()> {
    for (offset, id) in LEASES.into_iter().enumerate() {
        client
            .lease_grant(TTL + offset as i64, Some(LeaseGrantOptions::new().with_id(id)))
            .await?;
    }
    // Sizes on both sides of the limits at which a value is stored only once.
    for (n, len) in [0, 1, 63, 64, 300, 2047, 2048, 70_000].into_iter().enumerate() {
        client.put(format!("size/{len}"), value(n, len), None).await?;
    }
    client
        .put(&b"binary/\x00\xff\x00\x01"[..], &b"\x00\xff"[..], None)
        .await?;
    client.put("deleted/early", "gone", None).await?;
    client.delete("deleted/early", None).await?;
    client.put("history", "compacted", None).await?;
    let compacted = client.put("history", "oldest", None).await?;
    // More than 127 changes in one revision need a longer trailer.
    let puts = |numbers: std::ops::Range<usize>| -> Vec<TxnOp> {
        numbers
            .map(|n| TxnOp::put(format!("many/{n:03}"), n.to_string(), None))
            .collect()
    };
    client.txn(Txn::new().and_then(puts(0..70))).await?;
    client.txn(Txn::new().and_then(puts(70..140))).await?;
    client.put("history", value(9, 5000), None).await?;
    client.put("leased/first", "1", leased(LEASES[0])).await?;
    client.put("leased/revoked", "3", leased(LEASES[2])).await?;
    let revision = compacted.header().context("a header")?.revision();
    client
        .compact(revision, Some(CompactionOptions::new().with_physical()))
        .await?;

    client.role_add("reader").await?;
    client
        .role_grant_permission("reader", Permission::read("size/").with_prefix())
        .await?;
    for (user, role) in [("root", "root"), ("ada", "reader")] {
        client.user_add(user, format!("{user}-password"), None).await?;
        client.user_grant_role(user, role).await?;
    }
    Ok(())
}

pub(super) async fn write_second_half(client: &mut Client) -> Result<()> {
    client.put("large", value(10, 300_000), None).await?;
    client.put("history", "newest", None).await?;
    client.put("size/2048", "small again", None).await?;
    client
        .delete("many/", Some(DeleteOptions::new().with_range("many/135")))
        .await?;
    client.put("many/000", "created again", None).await?;
    client
        .put("leased/second", value(11, 3000), leased(LEASES[0]))
        .await?;
    client.lease_revoke(LEASES[2]).await?;

    client.role_add("writer").await?;
    client
        .role_grant_permission("writer", Permission::read_write("history"))
        .await?;
    client
        .role_grant_permission("writer", Permission::write("x").with_from_key())
        .await?;
    client.user_grant_role("ada", "writer").await?;
    client
        .user_add("certificate", "", Some(UserAddOptions::new().with_no_pwd()))
        .await?;
    client.auth_enable().await?;
    // A backup that has the last revision then has everything.
    client
        .update_user(Some(("root".to_owned(), "root-password".to_owned())))
        .await?;
    client.put("last", "write", None).await?;
    Ok(())
}

/// Checks the stored passwords, permissions and attachments by using them, and adds new data to the old.
pub(super) async fn continue_using(cluster: &Cluster) -> Result<()> {
    ensure!(
        cluster.client().await.get("last", None).await.is_err(),
        "authentication is disabled"
    );
    let mut ada = login(cluster, "ada").await?;
    ensure!(ada.get("size/1", None).await?.count() == 1, "a key is missing");
    ensure!(
        ada.put("size/1", "", None).await.is_err(),
        "a read permission allows a write"
    );
    let revision = ada
        .put("history", value(12, 100), None)
        .await?
        .header()
        .context("a header")?
        .revision();

    let mut root = login(cluster, "root").await?;
    root.lease_revoke(LEASES[0]).await?;
    let leased = root.get("leased/", Some(GetOptions::new().with_prefix())).await?;
    ensure!(leased.count() == 0, "keys remain after their lease was revoked");
    root.compact(revision, Some(CompactionOptions::new().with_physical()))
        .await?;
    Ok(())
}
