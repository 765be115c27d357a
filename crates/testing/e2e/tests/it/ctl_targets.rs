//! Our client against all servers of etcd's API: Quorate, etcd, and etcd's gRPC proxy.

use crate::replicas::{TIMEOUT, ctl};
use anyhow::ensure;
use e2e::{Cluster, Process, Setup, binary, etcd_binary, eventually, reserve_port};
use prerequisites::needs;
use std::process::Command;

/// Each kind of call that the client has, and a part of its output.
const SCRIPTS: &[(&str, &str)] = &[
    ("ctl put a 1; ctl get a", "a\n1\n"),
    (
        r#"printf 'value("a") = "1"\n\nput a 2\n\n\n' | ctl txn"#,
        "SUCCESS",
    ),
    ("ctl watch a --rev 2 -- false || true", "PUT\na\n1\n"),
    (
        "set $(ctl lease grant 60); ctl lease keep-alive --once $2; ctl lease timetolive $2; ctl lease revoke $2",
        "TTL(60)",
    ),
    (
        "ctl lock --ttl 5 job -- sh -c 'sleep 6; echo finished'",
        "finished",
    ),
    ("echo 'echo ran' | ctl lock --stdin job sh", "ran"),
    ("echo 'exit 1' | ctl lock job sh 2>&1", "--stdin"),
    ("ctl del a; ctl compaction 3", "compacted revision 3"),
    (
        "for key in b b/1 b/2 b/3 b0; do ctl put $key v; done; ctl del --prefix --batch 2 b/; ctl get --prefix --keys-only b",
        "OK\n3\nb\n\nb0\n",
    ),
    (
        "ctl member list; ctl alarm list; ctl endpoint status; ctl endpoint hashkv; ctl endpoint health 2>&1",
        "is healthy",
    ),
    ("ctl defrag; ctl snapshot save saved.db", "saved.db"),
    (
        "ctl user add root:word; ctl auth enable; ctl --user root:word lock job true; ctl --user root:word auth disable",
        "Disabled",
    ),
];

fn run_scripts(endpoint: &str) {
    let (dir, program) = (
        tempfile::tempdir().expect("a directory"),
        binary("QUORATECTL_BIN", "quoratectl"),
    );
    for (script, expected) in SCRIPTS {
        let script = format!(
            "ctl() {{ timeout 60 {} --endpoints={endpoint} \"$@\"; }}; {script}",
            program.display()
        );
        let output = Command::new("sh")
            .args(["-ec", &script])
            .current_dir(&dir)
            .output()
            .expect("sh runs");
        assert!(
            output.status.success() && String::from_utf8_lossy(&output.stdout).contains(expected),
            "{script}: {output:?}"
        );
    }
}

async fn start_etcd() -> Cluster {
    let mut cluster = Setup::default().prepare(1);
    cluster.members[0].set_binary(&etcd_binary());
    cluster.start_all();
    cluster.wait_ready().await;
    cluster
}

#[tokio::test(flavor = "multi_thread")]
async fn all_calls_work_with_quorate() {
    run_scripts(&Cluster::start(1).await.members[0].endpoint());
}

#[needs(etcd)]
#[tokio::test(flavor = "multi_thread")]
async fn all_calls_work_with_etcd() {
    run_scripts(&start_etcd().await.members[0].endpoint());
}

#[needs(etcd)]
#[tokio::test(flavor = "multi_thread")]
async fn all_calls_work_through_the_proxy_of_etcd() {
    let (cluster, port) = (start_etcd().await, reserve_port());
    let addresses = [port.address().to_string()];
    let mut command = Command::new(etcd_binary());
    command.args([
        "grpc-proxy",
        "start",
        "--endpoints",
        &cluster.members[0].endpoint(),
    ]);
    command
        .args([
            "--listen-addr",
            &addresses[0],
            "--advertise-client-url",
            &addresses[0],
        ])
        .current_dir(cluster.dir());
    let _proxy = Process::start(&mut command, cluster.dir().join("proxy.log")).expect("the proxy starts");
    eventually(TIMEOUT, async || {
        ensure!(ctl(&addresses, &["get", "a"]).0);
        Ok(())
    })
    .await;
    run_scripts(&addresses[0]);
}
