//! Fault: after a recovery with etcd's commands, a revision has two meanings. The simulator covers the order of events;
//! these tests cover the tools, the sockets and etcd.

use crate::mixed_cluster::set_program;
use crate::restore::ok;
use e2e::{Cluster, Member, Setup, etcd_binary, eventually};
use etcd_client::{GetOptions, WatchOptions};
use prerequisites::needs;
use std::path::Path;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(60);

async fn put(cluster: &Cluster, member: usize, value: &str) -> i64 {
    let put = async || Ok(cluster.client_of(member).await.put("key", value, None).await?);
    eventually(TIMEOUT, put).await.header().unwrap().revision()
}

/// Returns the value at a revision, or `None` if that is compacted.
async fn value_at(cluster: &Cluster, revision: i64) -> Option<String> {
    let options = GetOptions::new().with_revision(revision);
    match cluster.client_of(0).await.get("key", Some(options)).await {
        Ok(found) => Some(found.kvs()[0].value_str().unwrap().to_owned()),
        Err(error) => {
            assert!(error.to_string().contains("compacted"), "{error}");
            None
        }
    }
}

/// Returns whether a watcher that has seen a revision is told to reload. Otherwise it gets the next event.
async fn must_reload(cluster: &Cluster, seen: i64) -> bool {
    let options = WatchOptions::new().with_start_revision(seen + 1);
    let mut stream = cluster
        .client_of(0)
        .await
        .watch("key", Some(options))
        .await
        .unwrap();
    loop {
        let response = stream.message().await.unwrap().unwrap();
        if response.canceled() || !response.events().is_empty() {
            return response.compact_revision() > seen;
        }
    }
}

/// Saves a snapshot, writes more, and kills all members. Returns the revisions of the snapshot and of the last write.
async fn lose_cluster(cluster: &mut Cluster, snapshot: &Path) -> (i64, i64) {
    let saved = put(cluster, 0, "saved").await;
    cluster.members[0].save_snapshot(snapshot);
    put(cluster, 0, "lost").await;
    let lost = put(cluster, 0, "lost too").await;
    cluster.members.iter_mut().for_each(Member::kill);
    (saved, lost)
}

/// Empties a member's data directory, and returns the arguments that restore it.
fn restore_arguments(cluster: &Cluster, member: &Member, snapshot: &Path) -> Vec<String> {
    std::fs::remove_dir_all(member.data_dir()).unwrap();
    vec![
        "snapshot".to_owned(),
        "restore".to_owned(),
        snapshot.display().to_string(),
        format!("--name={}", member.name),
        format!("--data-dir={}", member.data_dir().display()),
        format!("--initial-advertise-peer-urls={}", member.peer_url()),
        format!("--initial-cluster={}", cluster.initial_cluster()),
    ]
}

fn restore(cluster: &Cluster, snapshot: &Path, flags: &[&str]) {
    for member in &cluster.members {
        let arguments = restore_arguments(cluster, member, snapshot);
        ok(&[&Vec::from_iter(arguments.iter().map(String::as_str)), flags].concat());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_restore_continues_above_the_last_and_a_restart_raises_nothing() {
    let mut cluster = Cluster::start(3).await;
    for flags in [&[][..], &["--bump-revision=1", "--mark-compacted"]] {
        let snapshot = cluster.dir().join(format!("{}.db", flags.len()));
        let (saved, lost) = lose_cluster(&mut cluster, &snapshot).await;
        restore(&cluster, &snapshot, flags);
        cluster.start_all();
        assert!(put(&cluster, 0, "new").await > lost);
        for seen in saved..=lost {
            assert!(must_reload(&cluster, seen).await, "{seen}");
        }
        assert_eq!(value_at(&cluster, lost).await, None);
        assert_eq!(value_at(&cluster, saved).await.is_some(), flags.is_empty());
    }
    let revision = cluster.assert_same_hash().await;
    cluster.members.iter_mut().for_each(Member::kill);
    cluster.start_all();
    cluster.wait_ready().await;
    assert_eq!(cluster.assert_same_hash().await, revision);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_tool_or_the_server_can_keep_the_revision() {
    for in_tool in [true, false] {
        let mut cluster = Cluster::start(1).await;
        let snapshot = cluster.dir().join("snapshot.db");
        let (saved, _) = lose_cluster(&mut cluster, &snapshot).await;
        if in_tool {
            restore(&cluster, &snapshot, &["--unsafe-allow=keep-revision"]);
        } else {
            restore(&cluster, &snapshot, &[]);
            cluster.members[0].set_env(&[("QUORATE_UNSAFE_ALLOW", "keep-revision")]);
        }
        cluster.start_all();
        assert_eq!(put(&cluster, 0, "new").await, saved + 1);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_forced_member_keeps_its_history_and_cancels_only_watchers_of_lost_writes() {
    let mut cluster = Cluster::start(3).await;
    let first = put(&cluster, 0, "first").await;
    put(&cluster, 0, "second").await;
    cluster.members[0].stop().await;
    let lost = put(&cluster, 1, "lost").await;
    cluster.members.truncate(1);
    cluster.members[0].replace_flag("force-new-cluster", &["--force-new-cluster".to_owned()]);
    cluster.start_all();
    assert!(put(&cluster, 0, "new").await > lost);
    assert!(must_reload(&cluster, lost).await);
    assert!(!must_reload(&cluster, first).await);
    assert_eq!(value_at(&cluster, first).await.unwrap(), "first");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_only_voter_serves_only_after_its_loss_is_accepted() {
    let mut cluster = Cluster::start(1).await;
    let wal = cluster.members[0].data_dir().join("member/wal");
    let files = std::fs::read_dir(wal).unwrap().map(|file| file.unwrap().path());
    let segment = files
        .filter(|path| path.extension().is_some_and(|it| it == "wal"))
        .max()
        .unwrap();
    // The flag of the first round stays for the second.
    for _ in 0..2 {
        put(&cluster, 0, "kept").await;
        let earlier = std::fs::read(&segment).unwrap();
        let lost = put(&cluster, 0, "lost").await;
        let member = &mut cluster.members[0];
        member.kill();
        std::fs::write(&segment, earlier).unwrap();
        member.start();
        assert!(!member.wait(TIMEOUT).await.success());
        let log = member.log();
        let (_, advice) = log.rsplit_once("start this member once with ").unwrap();
        let flag = advice.split('"').next().unwrap().to_owned();
        member.replace_flag("unsafe-accept-log-loss", &[flag]);
        member.start();
        assert!(put(&cluster, 0, "new").await > lost);
        assert!(must_reload(&cluster, lost).await);
    }
}

/// etcd stops at the entry that raises the revision, so it must never get that.
#[needs(etcd)]
#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_runs_etcd_survives_a_restore_whenever_it_starts() {
    for is_late in [false, true] {
        let mut cluster = crate::mixed_cluster::start_etcds(&etcd_binary(), 3, Setup::default()).await;
        let snapshot = cluster.dir().join("snapshot.db");
        let (saved, lost) = lose_cluster(&mut cluster, &snapshot).await;
        for member in &cluster.members {
            let mut etcdutl = std::process::Command::new(etcd_binary().with_file_name("etcdutl"));
            let restored = etcdutl.args(restore_arguments(&cluster, member, &snapshot));
            assert!(restored.output().unwrap().status.success());
        }
        (0..2).for_each(|member| set_program(&mut cluster, member, None));
        if is_late {
            cluster.members[..2].iter_mut().for_each(Member::start);
            cluster.wait_serving(0).await;
            // It gets a snapshot that ends with the raise.
            cluster.members[2].start();
            assert!(put(&cluster, 2, "new").await > lost);
            cluster.assert_same_hash().await;
        } else {
            for member in [2, 0] {
                cluster.members[member].start();
            }
            assert_eq!(put(&cluster, 0, "new").await, saved + 1);
            assert!(cluster.members[0].log().contains("cannot raise the revision"));
        }
    }
}
