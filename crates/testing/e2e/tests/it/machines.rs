//! Members on old processors, and as the first process of a container.

use anyhow::Context;
use e2e::{Member, Setup, eventually};
use prerequisites::needs;
use rustix::process::{Pid, Signal, kill_process};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(60);

/// Fault: a member dies with SIGILL in a virtual machine, or cannot read its checksums after a move to another one.
#[cfg(target_arch = "x86_64")]
#[needs("qemu-x86_64")]
#[tokio::test(flavor = "multi_thread")]
async fn data_moves_between_old_and_new_processors() {
    // The first x86-64, and Proxmox's x86-64-v2-AES, which lacks PCLMULQDQ.
    let oldest = ["qemu-x86_64", "-cpu", "Opteron_G1"];
    let proxmox = [
        "qemu-x86_64",
        "-cpu",
        "qemu64,+aes,+popcnt,+pni,+sse4.1,+sse4.2,+ssse3",
    ];
    let mut cluster = Setup::default().prepare(1);
    // Checksums of long records take another path than those of short ones.
    let key = |number: usize| format!("{number}/{}", "k".repeat(300));
    let value = "v".repeat(10_000);
    for (number, prefix) in [&[][..], &oldest, &proxmox, &[]].into_iter().enumerate() {
        cluster.members[0].set_prefix(prefix);
        cluster.start_all();
        cluster.members[0]
            .wait_for_log("ready to serve client requests")
            .await;
        let mut client = cluster.client().await;
        eventually(TIMEOUT, async || {
            Ok(client.clone().put(key(number), value.clone(), None).await?)
        })
        .await;
        client.defragment().await.unwrap();
        for earlier in 0..=number {
            let response = client.get(key(earlier), None).await.unwrap();
            assert_eq!(response.kvs()[0].value(), value.as_bytes(), "{prefix:?}");
        }
        cluster.members[0].kill();
    }
}

/// Starts a member as process 1 of a namespace, and returns its ID outside of it.
async fn start_as_init(member: &mut Member, pid_file: &Path) -> Pid {
    // The shell keeps the /proc of the test, where it finds its outer ID.
    let script = r#"read -r pid _ </proc/self/stat; echo "$pid" >"$0"; exec "$@""#;
    let file = pid_file.to_str().unwrap();
    member.set_prefix(&[
        "unshare",
        "--pid",
        "--fork",
        "--kill-child",
        "sh",
        "-c",
        script,
        file,
    ]);
    member.start();
    eventually(TIMEOUT, async || {
        let pid = std::fs::read_to_string(pid_file)?.trim().parse()?;
        std::fs::remove_file(pid_file)?;
        Pid::from_raw(pid).context("no process")
    })
    .await
}

/// Fault: Docker and Kubernetes must wait and kill a member that is not ready yet.
#[needs(namespaces, "unshare", "mkfifo")]
#[tokio::test(flavor = "multi_thread")]
async fn process_1_ends_on_signals_at_every_stage() {
    let mut cluster = Setup::default().prepare(2);
    let (pid_file, fifo) = (cluster.dir().join("pid"), cluster.dir().join("config.yaml"));
    let end = async |member: &mut Member, pid, signal| {
        kill_process(pid, signal).unwrap();
        assert!(member.wait(TIMEOUT).await.success(), "{}", member.log_tail());
    };

    // Before the cluster is founded.
    let pid = start_as_init(&mut cluster.members[0], &pid_file).await;
    cluster.members[0].wait_for_log("etcd-version").await;
    end(&mut cluster.members[0], pid, Signal::TERM).await;

    // A member that is ready shuts down in order.
    let pid = start_as_init(&mut cluster.members[0], &pid_file).await;
    cluster.members[1].start();
    cluster.members[0]
        .wait_for_log("ready to serve client requests")
        .await;
    end(&mut cluster.members[0], pid, Signal::TERM).await;
    assert!(cluster.members[0].log().contains("closing etcd server"));
    cluster.members[1].kill();

    // With data, but without a quorum.
    let member = &mut cluster.members[0];
    let pid = start_as_init(member, &pid_file).await;
    member.wait_for_log("election").await;
    end(member, pid, Signal::INT).await;

    // Blocked in a system call: the configuration file is a pipe.
    assert!(Command::new("mkfifo").arg(&fifo).status().unwrap().success());
    member.replace_flag("config-file", &[format!("--config-file={}", fifo.display())]);
    let pid = start_as_init(member, &pid_file).await;
    let _writer = tokio::fs::OpenOptions::new()
        .write(true)
        .open(&fifo)
        .await
        .unwrap();
    end(member, pid, Signal::TERM).await;
}
