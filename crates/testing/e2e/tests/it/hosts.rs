//! Members on real hosts: other users, file systems without links, signals, and recipes that copy files.

use crate::replicas::{TIMEOUT, ctl};
use anyhow::ensure;
use e2e::{Cluster, Member, Setup, binary, eventually};
use prerequisites::needs;
use std::process::Command;

fn shell(member: &Member, script: &str) -> String {
    let output = Command::new("sh")
        .args(["-ec", script])
        .current_dir(member.data_dir())
        .output()
        .expect("sh runs");
    assert!(output.status.success(), "{script}: {output:?}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// Runs the members with the program through which the twin test changes their user, and removes links.
fn set_host(cluster: &mut Cluster, user: &str, links: &str) {
    let (source, program) = (
        concat!(env!("CARGO_MANIFEST_DIR"), "/../chaos/src/twin/host.c"),
        cluster.dir().join("host"),
    );
    assert!(
        Command::new("cc")
            .args([source, "-o"])
            .arg(&program)
            .status()
            .expect("cc runs")
            .success()
    );
    for member in &mut cluster.members {
        member.set_prefix(&[&program.to_string_lossy(), "", user, links]);
    }
}

#[needs(namespaces)]
#[tokio::test(flavor = "multi_thread")]
async fn members_serve_and_repair_each_other_without_links() {
    let mut cluster = Setup::default().prepare(3);
    set_host(&mut cluster, "0", "no-links");
    cluster.start_all();
    cluster.wait_ready().await;
    cluster
        .client_of(2)
        .await
        .put("key", "1", None)
        .await
        .expect("a put");
    cluster.members[2].stop().await;
    shell(
        &cluster.members[2],
        "cd member/$(cat member/store); truncate -s 100 *.sst",
    );
    cluster.members[2].start();
    cluster.members[2].wait_for_log("repaired this member").await;
    cluster.wait_serving(2).await;
    cluster.assert_same_hash().await;
    assert_eq!(
        shell(&cluster.members[2], "find . -type l -o -type f -links +1"),
        ""
    );
}

#[needs(namespaces)]
#[tokio::test(flavor = "multi_thread")]
async fn a_tool_of_root_keeps_the_owner_and_a_start_names_foreign_files() {
    let mut cluster = Cluster::start(1).await;
    cluster.client().await.put("key", "1", None).await.expect("a put");
    set_host(&mut cluster, "4321", "links");
    let dir = cluster.dir().to_owned();
    let member = &mut cluster.members[0];
    member.stop().await;
    shell(
        member,
        &format!(
            "chown -R 4321:4321 {}; touch ../other; ln -s ../../other member/link",
            dir.display()
        ),
    );
    let (succeeded, output) = ctl(
        &[member.endpoint()],
        &["defrag", "--data-dir", &member.data_dir().to_string_lossy()],
    );
    assert!(succeeded, "{output}");
    assert_eq!(shell(member, "find . ../other -user 0"), "../other\n");
    shell(
        member,
        "chown 0 member/store/CURRENT; chmod 600 member/store/CURRENT",
    );
    member.start();
    assert!(!member.wait(TIMEOUT).await.success());
    assert!(
        member.log().contains("CURRENT; run `chown -R 4321"),
        "{}",
        member.log_tail()
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn signals_reopen_the_log() {
    let dir = tempfile::tempdir().expect("a directory");
    let log = dir.path().join("log");
    let cluster = Setup::default()
        .flag(&format!("--log-outputs=stderr,{}", log.display()))
        .start(1)
        .await;
    let member = &cluster.members[0];
    for signal in ["HUP", "USR1", "USR2"] {
        std::fs::rename(&log, dir.path().join(signal)).expect("the log exists");
        shell(
            member,
            &format!("kill -{signal} {}", member.pid().expect("it runs")),
        );
        eventually(TIMEOUT, async || {
            ensure!(ctl(&cluster.endpoints(), &["defrag"]).0 && log.metadata()?.len() > 0);
            Ok(())
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_in_place_of_the_database_stops_the_start() {
    let mut cluster = Cluster::start(1).await;
    let member = &mut cluster.members[0];
    member.save_snapshot(&member.data_dir().join("backup.db"));
    member.stop().await;
    shell(member, "cp backup.db member/snap/db");
    member.start();
    assert!(!member.wait(TIMEOUT).await.success());
    assert!(
        member.log().contains("quorateutl snapshot restore"),
        "{}",
        member.log_tail()
    );
    shell(member, "rm member/snap/db");
    member.start();
    cluster.wait_ready().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_without_its_first_quorum_serves_only_operators() {
    let setup = e2e::Setup::default().flag("--unsafe-allow=snapshot-without-quorum");
    let mut cluster = setup.start(3).await;
    cluster
        .client_of(0)
        .await
        .put("key", "1", None)
        .await
        .expect("a put");
    for member in &mut cluster.members {
        member.stop().await;
    }
    cluster.members[0].start();
    cluster.members[0]
        .wait_for_log("serving only the status and snapshots")
        .await;
    let mut client = cluster.client_of(0).await;
    let options = etcd_client::GetOptions::new().with_serializable();
    let mut reader = client.clone();
    let read = tokio::spawn(async move { reader.get("key", Some(options)).await });
    assert_eq!(
        client.status().await.expect("a status").errors(),
        ["etcdserver: no leader"]
    );
    let file = cluster.dir().join("last.db");
    cluster.members[0].save_snapshot(&file);
    let (_, status) = ctl(
        &cluster.endpoints(),
        &["snapshot", "status", "-w=json", &file.to_string_lossy()],
    );
    assert!(status.contains(r#""revision":2"#), "{status}");
    assert!(!read.is_finished());
    cluster.members[1].start();
    assert_eq!(read.await.expect("it ends").expect("a read").count(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_root_password_is_replaced_on_all_members() {
    let mut cluster = Cluster::start(3).await;
    for command in [&["user", "add", "root:lost"][..], &["auth", "enable"]] {
        let (succeeded, output) = ctl(&cluster.endpoints(), command);
        assert!(succeeded, "{output}");
    }
    let member = &mut cluster.members[1];
    member.stop().await;
    shell(
        member,
        &format!(
            "echo new | {} passwd --data-dir .",
            binary("QUORATEUTL_BIN", "quorateutl").display()
        ),
    );
    member.start();
    member.wait_for_log("as `quorateutl passwd` has requested").await;
    for endpoint in cluster.endpoints() {
        let endpoints = [endpoint];
        let logins =
            ["--user=root:new", "--user=root:lost"].map(|user| ctl(&endpoints, &[user, "user", "list"]).0);
        assert_eq!(logins, [true, false]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn hashing_a_directory_changes_no_file() {
    for engine in ["rocksdb", "fjall"] {
        let mut cluster = Setup::default()
            .flag(&format!("--storage-backend={engine}"))
            .start(1)
            .await;
        let mut client = cluster.client().await;
        client.put("key", "1", None).await.expect("a put");
        client.defragment().await.expect("tables");
        let hash = client.hash_kv(0).await.expect("a hash").hash();
        let member = &mut cluster.members[0];
        member.stop().await;
        let files = || shell(member, "find member -printf '%p %s %C@\\n'");
        let before = files();
        let output = shell(
            member,
            &format!("{} hashkv .", binary("QUORATEUTL_BIN", "quorateutl").display()),
        );
        assert!(output.contains(&hash.to_string()), "{engine}: {output}");
        assert_eq!(files(), before);
    }
}
