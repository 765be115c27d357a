//! Data directories of a real etcd that are off the normal path: restored, forced, killed, and used by both programs.

use crate::mixed_cluster::{move_leader, set_program, start_etcds};
use crate::revert::revert;
use e2e::{Cluster, Member, Setup, etcd_binary, eventually};
use prerequisites::needs;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(60);

async fn put(cluster: &Cluster, member: usize, key: &str) {
    eventually(TIMEOUT, || async {
        Ok(cluster.client_of(member).await.put(key, "x", None).await?)
    })
    .await;
}

async fn assert_has(cluster: &Cluster, keys: &[&str]) {
    for (member, key) in
        (0..cluster.members.len()).flat_map(|member| keys.iter().map(move |key| (member, *key)))
    {
        let found = eventually(TIMEOUT, || async {
            Ok(cluster.client_of(member).await.get(key, None).await?)
        });
        assert_eq!(found.await.count(), 1, "member {member} lacks {key}");
    }
}

/// Replaces each etcd by Quorate, which must lead the others. All members must then have all writes.
async fn migrate(cluster: &mut Cluster, old_keys: &[&str]) {
    for member in 0..cluster.members.len() {
        cluster.members[member].kill();
        set_program(cluster, member, None);
        cluster.members[member].start();
        cluster.wait_ready().await;
        move_leader(cluster, member).await;
        let key = format!("migrated/{member}");
        put(cluster, member, &key).await;
        assert_has(cluster, &[old_keys, &[&key]].concat()).await;
    }
    cluster.assert_same_hash().await;
}

async fn assert_does_not_start(member: &mut Member, cause: &str) {
    member.start();
    assert!(!member.wait(TIMEOUT).await.success());
    assert!(member.log().contains(cause), "{}", member.log_tail());
}

/// Restores a snapshot of `from` members into `to` members with etcdutl, and starts etcd on them.
async fn restored(etcd: &PathBuf, from: usize, to: usize, setup: Setup) -> Cluster {
    let old = start_etcds(etcd, from, Setup::default()).await;
    put(&old, 0, "old").await;
    assert_has(&old, &["old"]).await;
    let mut cluster = setup.prepare(to);
    let snapshot = cluster.dir().join("snapshot.db");
    old.members[0].save_snapshot(&snapshot);
    drop(old);
    let initial = cluster.initial_cluster();
    for (number, entry) in initial.split(',').enumerate() {
        let (name, url) = entry.split_once('=').unwrap();
        let output = Command::new(etcd.with_file_name("etcdutl"))
            .args([
                "snapshot",
                "restore",
                "--name",
                name,
                "--initial-cluster",
                &initial,
            ])
            .args(["--initial-advertise-peer-urls", url, "--data-dir"])
            .args([cluster.members[number].data_dir(), snapshot.clone()])
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
        set_program(&mut cluster, number, Some(etcd));
    }
    cluster
}

/// Catches voters that are taken from the row `confState`, which still has those of the old cluster.
#[needs(etcd)]
#[tokio::test(flavor = "multi_thread")]
async fn restored_clusters_have_their_new_members() {
    let etcd = etcd_binary();
    let mut cluster = restored(&etcd, 1, 3, Setup::default()).await;
    cluster.start_all();
    cluster.wait_ready().await;
    // A member that joins gets a snapshot, whose database has that row too.
    let learner = cluster.add_member(true).await;
    set_program(&mut cluster, learner, None);
    cluster.members[learner].start();
    cluster.members[learner]
        .wait_for_log("converted etcd's database")
        .await;
    cluster.promote(learner).await;
    migrate(&mut cluster, &["old"]).await;
    drop(cluster);

    // Without a start of etcd after the restore.
    let mut cluster = restored(&etcd, 3, 1, Setup::default()).await;
    migrate(&mut cluster, &["old"]).await;
}

/// Catches members that are taken from the database of etcd 3.5, which up to 3.5.19 records no promotion.
#[needs(etcd)]
#[tokio::test(flavor = "multi_thread")]
async fn promoted_and_removed_members_keep_their_roles() {
    let etcd = etcd_binary();
    for snapshot_count in [5, 10_000] {
        let setup = Setup::default().flag(&format!("--snapshot-count={snapshot_count}"));
        let mut cluster = start_etcds(&etcd, 2, setup).await;
        let learner = cluster.add_member(true).await;
        set_program(&mut cluster, learner, Some(&etcd));
        cluster.members[learner].start();
        cluster.promote(learner).await;
        cluster.wait_ready().await;
        move_leader(&mut cluster, learner).await;
        cluster.remove_member(0).await;
        for _ in 0..8 {
            put(&cluster, 0, "old").await;
        }
        let list = async |cluster: &Cluster| {
            let list = cluster.client().await.member_list().await.unwrap();
            format!("{:?}", list.members())
        };
        let before = list(&cluster).await;
        migrate(&mut cluster, &["old"]).await;
        assert_eq!(list(&cluster).await, before);
    }
}

#[needs(etcd)]
#[tokio::test(flavor = "multi_thread")]
async fn a_forced_new_cluster_has_one_member() {
    let mut cluster = start_etcds(&etcd_binary(), 3, Setup::default()).await;
    put(&cluster, 0, "old").await;
    cluster.members[0].stop().await;
    cluster.members.truncate(1);
    cluster.members[0].replace_flag("force-new-cluster", &["--force-new-cluster=true".to_owned()]);
    cluster.members[0].start();
    put(&cluster, 0, "forced").await;
    cluster.members[0].replace_flag("force-new-cluster", &[]);
    migrate(&mut cluster, &["old", "forced"]).await;
}

/// Fault: the migration obeys a flag that etcd has used long ago, and removes the members that have joined since.
#[needs(etcd)]
#[tokio::test(flavor = "multi_thread")]
async fn a_force_flag_that_etcd_has_used_is_spent() {
    let etcd = etcd_binary();
    let mut cluster = start_etcds(&etcd, 1, Setup::default()).await;
    cluster.members[0].stop().await;
    cluster.members[0].replace_flag("force-new-cluster", &["--force-new-cluster=true".to_owned()]);
    cluster.members[0].start();
    put(&cluster, 0, "forced").await;
    for _ in 0..2 {
        let added = cluster.add_member(true).await;
        set_program(&mut cluster, added, Some(&etcd));
        cluster.members[added].start();
        cluster.promote(added).await;
    }
    migrate(&mut cluster, &["forced"]).await;
    cluster.members[0]
        .wait_for_log("ignoring --force-new-cluster")
        .await;
}

/// A voter that this member has never heard of could also be a sign of a wrong import.
#[needs(etcd)]
#[tokio::test(flavor = "multi_thread")]
async fn other_voters_than_those_of_the_peers_prevent_the_import() {
    let etcd = etcd_binary();
    let mut cluster = start_etcds(&etcd, 3, Setup::default().flag("--strict-reconfig-check=false")).await;
    move_leader(&mut cluster, 1).await;
    cluster.members[0].stop().await;
    let mut absent = cluster.members.remove(0);
    let added = cluster.add_member(false).await;
    cluster.members[added].set_binary(&e2e::server_binary());
    for member in 0..2 {
        eventually(TIMEOUT, || async {
            let list = cluster.client_of(member).await.member_list().await?;
            anyhow::ensure!(list.members().len() == 4);
            Ok(())
        })
        .await;
    }
    absent.set_binary(&e2e::server_binary());
    assert_does_not_start(&mut absent, "but the running members have").await;
    assert!(!absent.data_dir().join("member/store").exists());
}

fn files(dir: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let mut paths: Vec<_> = fs::read_dir(dir)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .collect();
    paths.sort();
    let read = |path: PathBuf| match path.is_dir() {
        true => files(&path),
        false => vec![(path.clone(), fs::read(path).unwrap())],
    };
    paths.into_iter().flat_map(read).collect()
}

#[needs(etcd)]
#[tokio::test(flavor = "multi_thread")]
async fn only_one_program_starts_on_a_directory() {
    let etcd = etcd_binary();
    let mut cluster = start_etcds(&etcd, 1, Setup::default()).await;
    put(&cluster, 0, "etcd").await;
    cluster.members[0].stop().await;
    let dir = cluster.members[0].data_dir();
    let before = files(&dir);
    set_program(&mut cluster, 0, None);
    for (flag, value) in [
        ("auth-token", "jwt,pub-key=/missing.pem,sign-method=RS256"),
        ("console-descriptors", "/missing.pb"),
    ] {
        cluster.members[0].replace_flag(flag, &[format!("--{flag}={value}")]);
        assert_does_not_start(&mut cluster.members[0], "missing").await;
        cluster.members[0].replace_flag(flag, &[]);
        assert!(
            files(&dir) == before,
            "a start with a wrong --{flag} has changed the directory"
        );
    }
    migrate(&mut cluster, &["etcd"]).await;
    cluster.members[0].stop().await;
    set_program(&mut cluster, 0, Some(&etcd));
    assert_does_not_start(&mut cluster.members[0], "member/snap/.touch: is a directory").await;
    assert!(!dir.join("member/snap/db").exists());

    // Versions without the placeholder leave etcd's database in place. etcd then starts, and continues their log.
    for (key, goes_back) in [("beside-store/1", false), ("beside-store/2", true)] {
        fs::rename(dir.join("member/snap/db.imported"), dir.join("member/snap/db")).unwrap();
        fs::remove_dir_all(dir.join("member/snap/.touch")).unwrap();
        set_program(&mut cluster, 0, Some(&etcd));
        cluster.members[0].start();
        put(&cluster, 0, key).await;
        if goes_back {
            cluster.members[0].kill();
            revert(&cluster.members[0]).unwrap();
            cluster.members[0].start();
            assert_has(&cluster, &[key]).await;
        }
        migrate(&mut cluster, &["etcd", "beside-store/1", key]).await;
        cluster.members[0].stop().await;
    }
}
