//! Clusters with equal cluster and member IDs, but different histories.

use e2e::{Cluster, Member, Setup};
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(60);

fn files(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        match path.is_dir() {
            true => found.extend(files(&path)),
            false => drop(found.insert(path.clone(), fs::read(path).unwrap())),
        }
    }
    found
}

/// Stops a member, and exchanges its data directory with the one that was put aside, if there is one.
fn swap_directory(member: &mut Member) {
    member.kill();
    let dir = member.data_dir();
    let (aside, moving) = (dir.with_extension("aside"), dir.with_extension("moving"));
    fs::rename(&dir, &moving).unwrap();
    if aside.exists() {
        fs::rename(&aside, &dir).unwrap();
    }
    fs::rename(moving, aside).unwrap();
}

async fn put(cluster: &Cluster, member: usize, key: &str) {
    let put = async || Ok(cluster.client_of(member).await.put(key, "v", None).await?);
    e2e::eventually(PATIENCE, put).await;
}

async fn has(cluster: &Cluster, member: usize, key: &str) -> bool {
    let get = async || Ok(cluster.client_of(member).await.get(key, None).await?);
    e2e::eventually(PATIENCE, get).await.count() == 1
}

/// Catches a directory that the empty cluster overwrites or changes, and a force that stops a cluster it never was in.
#[tokio::test(flavor = "multi_thread")]
async fn a_directory_of_the_previous_founding_is_refused_unchanged() {
    let mut cluster = Cluster::start(3).await;
    put(&cluster, 0, "real").await;
    cluster.members.iter_mut().for_each(swap_directory);
    cluster.start_all();
    cluster.wait_ready().await;
    put(&cluster, 1, "empty").await;

    swap_directory(&mut cluster.members[0]);
    let before = files(&cluster.members[0].data_dir());
    cluster.members[0].start();
    assert!(!cluster.members[0].wait(PATIENCE).await.success());
    let log = cluster.members[0].log();
    assert!(
        log.contains("belongs to another bootstrap of this cluster"),
        "{log}"
    );
    // A slow peer leaves the decision to the running member, which has opened its files.
    if !log.contains("exchanging nothing with it") {
        assert!(before == files(&cluster.members[0].data_dir()));
    }

    cluster.members[0].replace_flag("force-new-cluster", &["--force-new-cluster=true".to_owned()]);
    cluster.members[0].start();
    assert!(has(&cluster, 0, "real").await && !has(&cluster, 0, "empty").await);
    for member in &cluster.members[1..] {
        member.wait_for_log("split brain").await;
    }
    assert!(has(&cluster, 2, "empty").await && !has(&cluster, 2, "real").await);
}

/// Catches members that continue beside a forced one, and the released way back by deleting a file.
#[tokio::test(flavor = "multi_thread")]
async fn members_yield_to_a_forced_one_until_their_record_is_deleted() {
    let mut cluster = Cluster::start(3).await;
    put(&cluster, 0, "before").await;
    cluster.members[0].kill();
    cluster.members[0].replace_flag("force-new-cluster", &["--force-new-cluster=true".to_owned()]);
    cluster.members[0].start();
    put(&cluster, 0, "forced").await;
    for member in &mut cluster.members[1..] {
        assert!(!member.wait(PATIENCE).await.success());
        assert!(member.log().contains("permanently removed from the cluster"));
    }

    // They stay stopped while the forced member is down, and return with their data once the operator says so.
    cluster.members[0].kill();
    for member in &mut cluster.members[1..] {
        member.start();
        member.wait_for_log("this member has shut down in favor of").await;
        fs::remove_file(member.data_dir().join("member/superseded")).unwrap();
    }
    put(&cluster, 1, "later").await;
    assert!(has(&cluster, 2, "before").await && !has(&cluster, 2, "forced").await);
}

/// Catches a copy that joins its original's cluster, and a moved member that a forgotten flag takes out of its own.
#[tokio::test(flavor = "multi_thread")]
async fn a_spent_force_flag_at_another_address_is_refused() {
    let mut cluster = Setup::default().flag("--force-new-cluster=true").start(2).await;
    put(&cluster, 0, "key").await;
    cluster.members.iter_mut().for_each(Member::kill);
    cluster.start_all();
    assert!(has(&cluster, 1, "key").await);
    let list = cluster.client().await.member_list().await.unwrap();
    assert_eq!(list.members().len(), 2);

    let member = &mut cluster.members[0];
    member.kill();
    let moved = member.peer_url().replace("127.0.0.1", "127.0.0.2");
    for flag in ["listen-peer-urls", "initial-advertise-peer-urls"] {
        member.replace_flag(flag, &[format!("--{flag}={moved}")]);
    }
    let before = files(&member.data_dir());
    member.start();
    assert!(!member.wait(PATIENCE).await.success());
    assert!(
        member.log().contains("a moved member or a copy"),
        "{}",
        member.log_tail()
    );
    assert!(before == files(&member.data_dir()));
}

/// Catches a cluster that gets no ID after an upgrade, or a different one on each member.
#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_without_an_id_gets_one() {
    let mut cluster = Cluster::start(3).await;
    put(&cluster, 0, "key").await;
    for member in &mut cluster.members {
        member.kill();
        // With the second file, the member would rebuild the first.
        for file in ["member/founding", "member/history"] {
            fs::remove_file(member.data_dir().join(file)).unwrap();
        }
    }
    cluster.members[..2].iter_mut().for_each(Member::start);
    assert!(has(&cluster, 0, "key").await);
    cluster.members[2].start();
    for member in &cluster.members {
        member.wait_for_log("the cluster is bootstrapped").await;
    }
    // A restarted member connects only if the IDs are equal.
    cluster.members[0].kill();
    cluster.members[0].start();
    cluster.wait_ready().await;
    cluster.assert_same_hash().await;
}

/// Catches empty members that found a cluster beside the last copy of the data.
#[tokio::test(flavor = "multi_thread")]
async fn empty_members_wait_while_a_standby_calls() {
    let mut cluster = Setup::default().flag("--target-voters=3").start(3).await;
    let initial = cluster.initial_cluster();
    let standby = cluster.prepare_member(|_| initial.clone());
    cluster.members[standby].start();
    cluster.members[standby]
        .wait_for_log("the cluster has enough voters")
        .await;
    cluster.members[..3].iter_mut().for_each(swap_directory);
    for member in &mut cluster.members[..3] {
        member.start();
        member
            .wait_for_log("a member with data of this cluster has called")
            .await;
    }
    assert!(cluster.members[standby].is_running());
    cluster.members[..3].iter_mut().for_each(swap_directory);
    cluster.members[..3].iter_mut().for_each(Member::start);
    put(&cluster, 0, "key").await;
}

/// Catches a member that follows one wrong URL into another cluster, whose members have the same names.
#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_url_joins_no_cluster() {
    let setup = || Setup::default().flag("--target-voters=3");
    let running = setup().start(3).await;
    let mut new = setup().prepare(3);
    let wrong = new
        .initial_cluster()
        .replace(&new.members[2].peer_url(), &running.members[2].peer_url());
    new.members[0].replace_flag("initial-cluster", &[format!("--initial-cluster={wrong}")]);
    new.members[0].start();
    new.members[0]
        .wait_for_log("the initial members do not match the cluster")
        .await;
    let list = running.client().await.member_list().await.unwrap();
    assert_eq!(list.members().len(), 3);
}
