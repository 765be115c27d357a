//! Work that members do in the background, in clusters of etcd and Quorate. Needs `ETCD_BIN`.

use crate::mixed_cluster::{move_leader, set_program};
use anyhow::ensure;
use e2e::{Setup, etcd_binary, eventually};
use etcd_client::{
    AlarmAction, AlarmType, Client, CompactionOptions, ConnectOptions, GetOptions, PutOptions,
};
use prerequisites::needs;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(30);

/// Catches an entry that etcd members never receive, which stops their replication, or that they apply differently.
#[needs(etcd)]
#[tokio::test(flavor = "multi_thread")]
async fn expiry_compaction_and_alarms_reach_every_member() {
    let etcd = etcd_binary();
    for (leader, has_users) in [(0, false), (0, true), (1, false), (1, true)] {
        let setup = Setup::default()
            .flag("--bcrypt-cost=4")
            .flag("--auto-compaction-retention=1s");
        let setup = setup
            .own_flag(0, "--quota-backend-bytes=100000")
            .own_flag(0, "--quota-alarm-clear-delay=2s");
        let mut cluster = setup.prepare(3);
        for member in 0..3 {
            set_program(&mut cluster, member, (member != 0).then_some(&etcd));
        }
        cluster.start_all();
        cluster.wait_ready().await;
        move_leader(&mut cluster, leader).await;
        if has_users {
            let mut admin = cluster.client().await;
            admin.user_add("root", "root", None).await.unwrap();
            admin.user_grant_role("root", "root").await.unwrap();
            admin.auth_enable().await.unwrap();
        }
        let mut clients = Vec::new();
        for endpoint in cluster.endpoints() {
            let options = has_users.then(|| ConnectOptions::new().with_user("root", "root"));
            clients.push(Client::connect([endpoint], options).await.unwrap());
        }

        let lease = clients[0].lease_grant(2, None).await.unwrap().id();
        let put = clients[0]
            .put("key", "", Some(PutOptions::new().with_lease(lease)))
            .await
            .unwrap();
        let written = GetOptions::new().with_revision(put.header().unwrap().revision());
        for client in &clients {
            eventually(TIMEOUT, || async {
                ensure!(client.clone().get("key", None).await?.count() == 0, "not expired");
                let old = client.clone().get("key", Some(written.clone())).await;
                ensure!(
                    old.is_err_and(|error| error.to_string().contains("compacted")),
                    "not compacted"
                );
                Ok(())
            })
            .await;
        }

        clients[0]
            .put("key", vec![0; 100_000], None)
            .await
            .expect_err("no space");
        for expected in [1, 0] {
            eventually(TIMEOUT, || async {
                let alarms = clients[2]
                    .clone()
                    .alarm(AlarmAction::Get, AlarmType::None, None)
                    .await?;
                ensure!(alarms.alarms().len() == expected, "{alarms:?}");
                Ok(())
            })
            .await;
        }
        for client in &mut clients {
            client.put("key", "", None).await.unwrap();
        }
    }
}

/// Catches hashes that differ between healthy members, which an operator would take for corruption.
#[needs(etcd)]
#[tokio::test(flavor = "multi_thread")]
async fn hashes_at_the_compacted_revision_are_equal() {
    let etcd = etcd_binary();
    let mut cluster = Setup::default().prepare(2);
    set_program(&mut cluster, 0, None);
    set_program(&mut cluster, 1, Some(&etcd));
    cluster.start_all();
    cluster.wait_ready().await;
    let mut client = cluster.client().await;
    let mut previous = -1;
    for empties_store in [false, false, true] {
        client.put("key", "old", None).await.unwrap();
        let put = client.put("key", "new", None).await.unwrap();
        let mut revision = put.header().unwrap().revision();
        if empties_store {
            client.delete("key", None).await.unwrap();
            revision += 1;
        }
        let physical = CompactionOptions::new().with_physical();
        client.compact(revision, Some(physical)).await.unwrap();
        eventually(TIMEOUT, || async {
            let mut hashes = Vec::new();
            for endpoint in cluster.endpoints() {
                let mut member = Client::connect([endpoint], None).await?;
                // A linearizable read waits until the member has applied the compaction.
                member.get("key", None).await?;
                let hash = member.hash_kv(revision).await?;
                ensure!(hash.compact_version() == previous, "{hash:?}");
                hashes.push(hash.hash());
            }
            ensure!(hashes[0] == hashes[1], "{hashes:?}");
            Ok(())
        })
        .await;
        previous = revision;
    }
}

/// Catches advice to wait for `compact-when-full`, which does nothing while a member runs etcd.
#[needs(etcd)]
#[tokio::test(flavor = "multi_thread")]
async fn top_advises_a_compaction_while_a_member_runs_etcd() {
    let mut cluster = Setup::default()
        .flag("--quota-backend-bytes=1000000")
        .own_flag(0, "--compact-when-full")
        .own_flag(1, "--compact-when-full")
        .prepare(3);
    let etcd = etcd_binary();
    for member in 0..3 {
        set_program(&mut cluster, member, (member == 2).then_some(&etcd));
    }
    cluster.start_all();
    cluster.wait_ready().await;
    let client = Client::connect([cluster.members[2].endpoint()], None)
        .await
        .unwrap();
    eventually(TIMEOUT, || async {
        let put = client.clone().put("key", vec![0; 100_000], None).await;
        ensure!(put.is_err_and(|error| error.to_string().contains("database space exceeded")));
        Ok(())
    })
    .await;
    eventually(TIMEOUT, || async {
        let top = crate::ctl::quoratectl(&[cluster.members[0].endpoint()]).ok(&["top"]);
        ensure!(
            top.contains("The store is full") && top.contains("defrag"),
            "{top}"
        );
        Ok(())
    })
    .await;
}
