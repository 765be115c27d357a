//! The procedures of `docs/recover/outage.md` with stale flags. The simulator covers their order and combinations; these tests
//! cover the sockets, the tools and etcd.

use crate::backup::{setup, wait_uploaded};
use crate::mixed_cluster::{set_program, start_etcds};
use crate::restore::ok;
use e2e::{Cluster, Member, Setup, etcd_binary, eventually};
use prerequisites::needs;
use std::time::Duration;
use tempfile::TempDir;

const TIMEOUT: Duration = Duration::from_secs(60);

/// Grows a cluster as kubeadm does, so that its first member lists only itself.
async fn grow(setup: Setup) -> Cluster {
    let mut cluster = setup.start(1).await;
    for _ in 0..2 {
        let added = cluster.add_member(true).await;
        cluster.members[added].start();
        cluster.promote(added).await;
    }
    cluster.wait_ready().await;
    cluster
}

fn lose_disk(member: &mut Member) {
    member.kill();
    std::fs::remove_dir_all(member.data_dir()).unwrap();
}

async fn put(cluster: &Cluster, member: usize, key: &str) -> i64 {
    let put = async || Ok(cluster.client_of(member).await.put(key, "v", None).await?);
    eventually(TIMEOUT, put).await.header().unwrap().revision()
}

async fn has(cluster: &Cluster, member: usize, key: &str) -> bool {
    let get = async || Ok(cluster.client_of(member).await.get(key, None).await?);
    eventually(TIMEOUT, get).await.count() == 1
}

/// Fault: the first member serves an empty store, at once or after the operator has removed it.
#[tokio::test(flavor = "multi_thread")]
async fn the_first_member_of_a_grown_cluster_is_replaced_with_its_old_flags() {
    let mut cluster = grow(Setup::default()).await;
    put(&cluster, 1, "key").await;
    let old = cluster.member_id(0).await;
    lose_disk(&mut cluster.members[0]);
    cluster.members[0].start();
    assert!(!cluster.members[0].wait(TIMEOUT).await.success());
    let log = cluster.members[0].log();
    assert!(
        log.contains(&format!("quoratectl member remove {old:x}")),
        "{log}"
    );

    eventually(TIMEOUT, async || {
        Ok(cluster.client_of(1).await.member_remove(old).await?)
    })
    .await;
    cluster.members[0].start();
    cluster.members[0].wait_for_log("does not list this member").await;
    let url = cluster.members[0].peer_url();
    eventually(TIMEOUT, async || {
        Ok(cluster.client_of(1).await.member_add([url.clone()], None).await?)
    })
    .await;
    assert!(has(&cluster, 0, "key").await);
    assert_ne!(cluster.member_id(0).await, old);
}

fn split_brain(command: &str, member: &Member) -> String {
    ok(&[
        "split-brain",
        command,
        "--data-dir",
        member.data_dir().to_str().unwrap(),
    ])
}

/// Fault: a cluster that was founded while the old one was down stops, stops that one, or serves beside it without a report.
#[tokio::test(flavor = "multi_thread")]
async fn both_sides_report_a_split_brain_until_one_is_kept() {
    let mut cluster = grow(Setup::default()).await;
    put(&cluster, 1, "real").await;
    cluster.members.iter_mut().for_each(Member::kill);
    lose_disk(&mut cluster.members[0]);
    cluster.members[0].start();
    put(&cluster, 0, "empty").await;
    cluster.members[1..].iter_mut().for_each(Member::start);
    for member in &cluster.members {
        member.wait_for_log("split brain").await;
        crate::repair::wait_for_metric(member, "quorate_split_brain 1").await;
        eventually(TIMEOUT, async || {
            let health = std::process::Command::new(e2e::binary("QUORATECTL_BIN", "quoratectl"))
                .args(["--endpoints", &member.endpoint(), "endpoint", "health"])
                .output()?;
            let (said, shown) = (String::from_utf8(health.stderr)?, split_brain("show", member));
            let has_all = cluster
                .members
                .iter()
                .all(|member| shown.contains(&member.peer_url()));
            match !health.status.success() && said.contains("is unhealthy: split brain") && has_all {
                true => Ok(()),
                false => Err(std::io::Error::other(said + &shown).into()),
            }
        })
        .await;
    }
    assert!(has(&cluster, 1, "real").await && !has(&cluster, 1, "empty").await);

    split_brain("keep", &cluster.members[1]);
    assert!(!cluster.members[0].wait(TIMEOUT).await.success());
    assert!(
        cluster.members[0]
            .log()
            .contains("an operator has kept the other side")
    );
    crate::repair::wait_for_metric(&cluster.members[2], "quorate_diverged_peers 0").await;

    split_brain("keep", &cluster.members[0]);
    cluster.members[0].start();
    for member in &mut cluster.members[1..] {
        assert!(!member.wait(TIMEOUT).await.success());
    }
    assert!(has(&cluster, 0, "empty").await);
}

/// Fault: a snapshot that was restored with the tool's default names serves beside the majority, or stops it.
#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_is_restored_beside_its_quorum_yields() {
    let mut cluster = Cluster::start(3).await;
    put(&cluster, 0, "early").await;
    let (snapshot, data_dir) = (cluster.dir().join("backup.db"), cluster.members[0].data_dir());
    cluster.members[0].save_snapshot(&snapshot);
    lose_disk(&mut cluster.members[0]);
    put(&cluster, 1, "late").await;
    ok(&[
        "snapshot",
        "restore",
        snapshot.to_str().unwrap(),
        "--data-dir",
        data_dir.to_str().unwrap(),
    ]);
    cluster.members[0].start();
    assert!(!cluster.members[0].wait(TIMEOUT).await.success());
    assert!(cluster.members[0].log().contains("belongs to a separate cluster"));
    assert!(has(&cluster, 2, "late").await);
}

/// Fault: the first member restores the backup alone, and the others never find their cluster.
#[tokio::test(flavor = "multi_thread")]
async fn a_grown_cluster_returns_from_its_backup() {
    let destination = TempDir::new().unwrap();
    ok(&[
        "backup",
        "init",
        "--destination",
        destination.path().to_str().unwrap(),
    ]);
    let mut cluster = grow(setup(destination.path()).flag("--backup-restore-on-start")).await;
    wait_uploaded(destination.path(), put(&cluster, 0, "key").await).await;
    cluster.members.iter_mut().for_each(Member::kill);
    cluster.members.iter_mut().for_each(lose_disk);
    cluster.members[0].start();
    cluster.members[0]
        .wait_for_log("waiting for all initial members")
        .await;
    cluster.members[1..].iter_mut().for_each(Member::start);
    cluster.wait_ready().await;
    assert!(has(&cluster, 2, "key").await);
    assert_eq!(
        cluster
            .client_of(0)
            .await
            .member_list()
            .await
            .unwrap()
            .members()
            .len(),
        3
    );
}

/// Fault: two snapshots with one revision count as the same data.
#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_was_restored_from_another_snapshot_stops() {
    let mut cluster = Setup::default().prepare(3);
    let (dir, initial) = (cluster.dir().to_owned(), cluster.initial_cluster());
    for key in ["one", "other"] {
        let source = Cluster::start(1).await;
        put(&source, 0, key).await;
        source.members[0].save_snapshot(&dir.join(key));
    }
    for (member, key) in cluster.members.iter().zip(["one", "one", "other"]) {
        let (snapshot, data_dir) = (dir.join(key), member.data_dir());
        let flags = [
            format!("--name={}", member.name),
            format!("--data-dir={}", data_dir.display()),
            format!("--initial-advertise-peer-urls={}", member.peer_url()),
            format!("--initial-cluster={initial}"),
        ];
        let command = ["snapshot", "restore", snapshot.to_str().unwrap()];
        ok(&command
            .into_iter()
            .chain(flags.iter().map(String::as_str))
            .collect::<Vec<_>>());
    }
    cluster.start_all();
    assert!(!cluster.members[2].wait(TIMEOUT).await.success());
    assert!(cluster.members[2].log().contains("belongs to another bootstrap"));
    assert!(has(&cluster, 0, "one").await);
}

/// Fault: members that run etcd continue beside a forced member that does not speak their protocol.
#[needs(etcd)]
#[tokio::test(flavor = "multi_thread")]
async fn members_that_run_etcd_stop_beside_a_forced_one() {
    let mut cluster = start_etcds(&etcd_binary(), 3, Setup::default()).await;
    put(&cluster, 0, "key").await;
    for member in &mut cluster.members {
        member.stop().await;
    }
    set_program(&mut cluster, 0, None);
    cluster.members[0].replace_flag("force-new-cluster", &["--force-new-cluster=true".to_owned()]);
    cluster.members[0].start();
    assert!(has(&cluster, 0, "key").await);
    cluster.members[1..].iter_mut().for_each(Member::start);
    for member in &mut cluster.members[1..] {
        member.wait(TIMEOUT).await;
        assert!(member.log().contains("permanently removed from the cluster"));
    }
}
