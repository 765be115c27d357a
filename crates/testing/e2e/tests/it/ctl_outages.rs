//! Commands of quoratectl that run for long, while tokens expire, members restart and the network fails.

use crate::ctl::{Ctl, quoratectl};
use anyhow::ensure;
use e2e::{Cluster, Setup, TcpProxy, eventually};
use std::path::Path;
use std::process::{Child, Stdio};
use std::time::Duration;
use tempfile::NamedTempFile;

const TIMEOUT: Duration = Duration::from_secs(60);

/// A command in the background. Its input stays open.
struct Tool(Child, NamedTempFile);

impl Tool {
    fn start(ctl: &Ctl, args: &[&str]) -> Tool {
        let output = NamedTempFile::new().unwrap();
        let file = || output.as_file().try_clone().unwrap();
        let mut command = ctl.command(args);
        let child = command
            .stdin(Stdio::piped())
            .stdout(file())
            .stderr(file())
            .spawn();
        Tool(child.unwrap(), output)
    }

    /// Waits until the output contains `part`, and returns it.
    async fn prints(&self, part: &str) -> String {
        eventually(TIMEOUT, || async {
            let text = std::fs::read_to_string(self.1.path())?;
            ensure!(text.contains(part), "no {part:?} in {text:?}");
            Ok(text)
        })
        .await
    }

    async fn fails_with(mut self, code: i32, part: &str) {
        self.prints(part).await;
        assert_eq!(self.0.wait().unwrap().code(), Some(code));
    }
}

impl Drop for Tool {
    fn drop(&mut self) {
        _ = self.0.kill();
        _ = self.0.wait();
    }
}

/// Reads its input to the end, and prints its token and three processes that ignore SIGTERM: itself, a child, and an orphan.
const STUBBORN: &str = r#"trap '' TERM; cat; orphan=$(sleep 300 >/dev/null & echo $!); sleep 300 &
                          echo $ETCD_LOCK_FENCING_TOKEN $$ $! $orphan running; wait"#;

/// Fault: a command or one of its children runs on without the lock, or the tool does not fail.
#[tokio::test(flavor = "multi_thread")]
async fn a_lost_lock_stops_the_command_and_its_children() {
    let cluster = Cluster::start(1).await;
    let ctl = quoratectl(&cluster.endpoints());
    let network = TcpProxy::start(cluster.members[0].client_port).await;
    let remote = quoratectl(&[format!("127.0.0.1:{}", network.port)]);
    let mut last_token = 0;
    for is_cut_off in [false, true] {
        let ttl = if is_cut_off { "--ttl=6" } else { "--ttl=600" };
        let tool = Tool::start(&remote, &["lock", ttl, "job", "--", "sh", "-c", STUBBORN]);
        let text = tool.prints("running").await;
        let numbers: Vec<u64> = text.split(' ').map_while(|word| word.parse().ok()).collect();
        assert!(numbers.len() == 4 && numbers[0] > last_token, "{text}");
        last_token = numbers[0];
        match is_cut_off {
            true => network.stall(true),
            false => drop(ctl.ok(&["del", "--prefix", "job/"])),
        }
        tool.fails_with(1, "the lock is lost, and the command was stopped")
            .await;
        for pid in &numbers[1..] {
            assert!(!Path::new(&format!("/proc/{pid}")).exists(), "{pid} of {text}");
        }
    }
    let leader = Tool::start(&ctl, &["elect", "boss", "candidate"]);
    leader.prints("candidate").await;
    ctl.ok(&["del", "--prefix", "boss/"]);
    leader.fails_with(1, "the leadership is lost").await;
}

/// Fault: a command ends or stalls when its member restarts, which also makes its token invalid.
#[tokio::test(flavor = "multi_thread")]
async fn long_commands_survive_a_restart_and_log_in_again() {
    const ROOT: &str = "--user=root:word";
    let mut cluster = Setup::default().flag("--bcrypt-cost=4").start(1).await;
    let endpoint = cluster.members[0].endpoint();
    let ctl = quoratectl(&cluster.endpoints());
    for command in [
        "user add root:word",
        "role add root",
        "user grant-role root root",
        "auth enable",
    ] {
        ctl.ok(&command.split(' ').collect::<Vec<_>>());
    }
    let mut proxy = cluster.members[0].grpc_proxy(&[]);
    proxy.start();
    let proxied = quoratectl(&[proxy.endpoint()]);
    eventually(TIMEOUT, || async {
        let (success, text) = proxied.run(&[ROOT, "put", "a/key", "before"], "");
        ensure!(success, "{text}");
        Ok(())
    })
    .await;
    let holder = Tool::start(&ctl, &[ROOT, "lock", "--ttl=600", "job"]);
    holder.prints("job/").await;
    let waiter = Tool::start(&ctl, &[ROOT, "lock", "--ttl=600", "job", "echo", "acquired"]);
    let observer = Tool::start(&ctl, &[ROOT, "elect", "--listen", "a"]);
    let mirror = [
        ROOT,
        "make-mirror",
        "--prefix=a/",
        "--dest-prefix=b/",
        "--dest-user=root:word",
        &endpoint,
    ];
    let _mirror = Tool::start(&ctl, &mirror);
    let of_mirror = Tool::start(&proxied, &[ROOT, "watch", "--rev=1", "b/key"]);
    of_mirror.prints("before").await;
    observer.prints("before").await;
    eventually(TIMEOUT, || async {
        let queue = ctl.ok(&[ROOT, "get", "--prefix", "job/"]);
        ensure!(queue.matches("job/").count() == 2, "{queue}");
        Ok(())
    })
    .await;

    cluster.members[0].stop().await;
    cluster.members[0].start();
    eventually(TIMEOUT, || async {
        let (success, text) = ctl.run(&[ROOT, "put", "a/key", "after"], "");
        ensure!(success, "{text}");
        Ok(())
    })
    .await;
    of_mirror.prints("after").await;
    observer.prints("after").await;
    let key = holder.prints("job/").await;
    ctl.ok(&[ROOT, "del", key.trim()]);
    waiter.prints("acquired").await;
    holder.fails_with(1, "the lock is lost").await;
}

/// Fault: keys that were deleted while the tool did not run stay unnoticed, or keys are deleted without `--prune`.
#[tokio::test(flavor = "multi_thread")]
async fn a_mirror_refuses_keeps_or_deletes_stale_keys() {
    let cluster = Cluster::start(1).await;
    let ctl = quoratectl(&cluster.endpoints());
    for key in ["a/2", "b/1", "b/3", "c"] {
        ctl.ok(&["put", key, "value"]);
    }
    let endpoint = cluster.members[0].endpoint();
    let mirror = |flags: &[&str]| {
        Tool::start(
            &ctl,
            &[&["make-mirror", "--prefix=a/", &endpoint], flags].concat(),
        )
    };
    let keys = || {
        ctl.ok(&["get", "--prefix", "--keys-only", ""])
            .replace("\n\n", " ")
    };
    mirror(&["--dest-prefix=b/"])
        .fails_with(1, r#"only in the destination: 2 ("b/1", "b/3")"#)
        .await;
    mirror(&["--dest-prefix=b/", "--prune"])
        .fails_with(1, "--replace-all")
        .await;
    assert_eq!(keys(), "a/2 b/1 b/3 c ");
    let keeping = mirror(&["--dest-prefix=b/", "--prune=false"]);
    eventually(TIMEOUT, || async {
        ensure!(keys() == "a/2 b/1 b/2 b/3 c ");
        Ok(())
    })
    .await;
    drop(keeping);
    let text = mirror(&["--dest-prefix=b/", "--prune"])
        .prints("deleted in the destination: 2")
        .await;
    let revisions = text.split("--change ").nth(1).unwrap();
    let first = revisions.split(['-', ',']).next().unwrap();
    let undo = ctl.ok(&["rollback", "--change", first, "--dry-run"]);
    assert!(undo.contains("2 to create"), "{undo}");
    assert_eq!(keys(), "a/2 b/2 c ");
    // The exit code of etcdctl for flags that contradict each other.
    mirror(&["--no-dest-prefix", "--prune"])
        .fails_with(128, "would delete original keys")
        .await;
    assert_eq!(keys(), "a/2 b/2 c ");
    ctl.ok(&["put", "d/1", "value"]);
    mirror(&["--dest-prefix=d/", "--prune", "--replace-all"])
        .prints("deleted in the destination: 1")
        .await;
    assert_eq!(keys(), "a/2 b/2 c d/2 ");
}

/// Fault: the undo of a mirror's first copy leaves the keys that it has created or overwritten.
#[tokio::test(flavor = "multi_thread")]
async fn the_first_copy_of_a_mirror_is_one_change() {
    let cluster = Cluster::start(1).await;
    let ctl = quoratectl(&cluster.endpoints());
    for (key, value) in [("a/x", "new"), ("a/y", "new"), ("b/x", "old"), ("b/z", "old")] {
        ctl.ok(&["put", key, value]);
    }
    let endpoint = cluster.members[0].endpoint();
    let mirror = [
        "make-mirror",
        "--prefix=a/",
        "--dest-prefix=b/",
        "--prune",
        &endpoint,
    ];
    Tool::start(&ctl, &mirror).prints("rollback --change 6-8").await;
    ctl.ok(&["rollback", "--change=7", "--yes"]);
    assert_eq!(ctl.ok(&["get", "--prefix", "b/"]), "b/x\nold\nb/z\nold\n");
}

/// Fault: `set -e` and `Restart=on-failure` don't notice a lost lease.
#[tokio::test(flavor = "multi_thread")]
async fn keep_alive_fails_when_its_lease_is_lost() {
    let cluster = Cluster::start(1).await;
    let ctl = quoratectl(&cluster.endpoints());
    let granted = ctl.ok(&["lease", "grant", "10"]);
    let id = granted.split(' ').nth(1).unwrap();
    let keeper = Tool::start(&ctl, &["lease", "keep-alive", id]);
    keeper.prints("keepalived").await;
    ctl.ok(&["lease", "revoke", id]);
    keeper.fails_with(1, "the lease is lost").await;
}

/// Fault: a write that has timed out is reported as a plain failure, although it is executed later.
#[tokio::test(flavor = "multi_thread")]
async fn a_failed_write_tells_its_outcome() {
    let mut cluster = Cluster::start(1).await;
    let ctl = quoratectl(&cluster.endpoints());
    cluster.members[0].pause();
    let (success, text) = ctl.run(&["put", "--command-timeout=300ms", "a", "1"], "");
    assert!(!success && text.contains("The outcome is unknown"), "{text}");
    cluster.members[0].kill();
    let (success, text) = ctl.run(&["put", "a", "1"], "");
    assert!(!success && text.contains("The write was not applied"), "{text}");
}

/// Fault: one endpoint that hangs ends a command, or a user with a password cannot examine a cluster without a quorum.
#[tokio::test(flavor = "multi_thread")]
async fn an_outage_is_diagnosed_with_a_password() {
    const ROOT: &str = "--user=root:word";
    let mut cluster = Setup::default().flag("--bcrypt-cost=4").start(3).await;
    let leader = cluster.leader().await;
    let (frozen, other) = ((leader + 1) % 3, (leader + 2) % 3);
    let target = format!("{:x}", cluster.member_id(other).await);
    let endpoints = [frozen, leader, other].map(|member| cluster.members[member].endpoint());
    let ctl = quoratectl(&endpoints);
    for command in ["user add root:word", "user grant-role root root", "auth enable"] {
        ctl.ok(&command.split(' ').collect::<Vec<_>>());
    }
    let prints = async |command: &str, part: &str| {
        let args: Vec<&str> = [ROOT].into_iter().chain(command.split(' ')).collect();
        eventually(TIMEOUT, async || {
            let (_, text) = ctl.run(&args, "");
            ensure!(text.contains(part), "no {part:?} in {text}");
            Ok(text)
        })
        .await
    };
    cluster.members[frozen].pause();
    prints("endpoint status", &format!("{}, {target}", endpoints[2])).await;
    prints(&format!("move-leader {target}"), "Leadership transferred").await;

    // A member that loses all others at once names none of them.
    prints("events", &format!("m{frozen}  Does not respond")).await;
    cluster.members[frozen].kill();
    cluster.members[leader].kill();
    let top = prints("top --interval=100ms", "There is no leader: 1 of 3").await;
    assert!(
        top.contains("docs/recover/outage.md#no-quorum") && !top.contains("member remove"),
        "{top}"
    );
    let lost = format!("m{leader}  Does not respond: there is no connection to it.");
    prints("events", &lost).await;
    prints(
        "endpoint status --cluster",
        &format!("{}, {target}", endpoints[2]),
    )
    .await;
    prints("get --consistency=s key", "Error: etcdserver: no leader").await;
    let (success, text) = ctl.run(&["--user=root:wrong", "top"], "");
    assert!(!success && text.contains("authentication failed"), "{text}");
}

/// Fault: the commands of a start script give up before the member listens.
#[tokio::test(flavor = "multi_thread")]
async fn a_command_waits_for_a_member_that_is_starting() {
    let mut cluster = Setup::default().prepare(1);
    let ctl = quoratectl(&cluster.endpoints());
    let (succeeded, error) = ctl.run(&["put", "early", "bird", "--command-timeout=200ms"], "");
    assert!(!succeeded && error.contains("connection refused"), "{error}");
    let tool = Tool::start(&ctl, &["put", "early", "bird", "--command-timeout=60s"]);
    tokio::time::sleep(Duration::from_secs(1)).await;
    cluster.start_all();
    tool.prints("OK").await;
}

/// Faults: a job runs although its lock is taken, a waiter stays in the queue, or an outage passes for a taken lock.
#[tokio::test(flavor = "multi_thread")]
async fn a_lock_with_a_timeout_gives_up_with_a_status_of_its_own() {
    let cluster = Cluster::start(1).await;
    let ctl = quoratectl(&cluster.endpoints());
    let job = |timeout| Tool::start(&ctl, &["lock", "--timeout", timeout, "job", "echo", "ran"]);
    for timeout in ["0", "1ns"] {
        assert_eq!(
            ctl.ok(&["lock", "--timeout", timeout, "job", "echo", "ran"]),
            "ran\n"
        );
    }
    assert_eq!(ctl.ok(&["lease", "list"]), "found 0 leases\n");
    let holder = Tool::start(&ctl, &["lock", "--ttl=600", "job"]);
    holder.prints("job/").await;
    for timeout in ["0", "1", "300ms"] {
        job(timeout).fails_with(75, r#"the lock "job" is taken"#).await;
        assert_eq!(
            ctl.ok(&["get", "--prefix", "job/", "--keys-only"])
                .matches("job/")
                .count(),
            1
        );
    }
    let patient = job("10m");
    ctl.ok(&[
        "del",
        ctl.ok(&[
            "get",
            "--prefix",
            "job/",
            "--keys-only",
            "--sort-by=CREATE",
            "--limit=1",
        ])
        .trim(),
    ]);
    patient.prints("ran").await;
    cluster.members[0].pause();
    job("0").fails_with(1, "deadline exceeded").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_with_a_ttl_expires() {
    let cluster = Cluster::start(1).await;
    let ctl = quoratectl(&cluster.endpoints());
    for wrong in [
        &["--ttl=0"][..],
        &["--ttl=5", "--lease=1f"],
        &["--ttl=5", "--ignore-lease"],
    ] {
        assert!(
            !ctl.run(&[&["put", "wrong", "v"], wrong].concat(), "").0,
            "{wrong:?}"
        );
    }
    assert!(!ctl.run(&["txn"], "\nput wrong v --ttl=5\n\n\n").0);
    assert!(!ctl.run(&["put", "absent", "--ignore-value", "--ttl=1h"], "").0);
    assert_eq!(ctl.ok(&["lease", "list"]), "found 0 leases\n");
    ctl.ok(&["put", "long", "v", "--ttl=1h"]);
    ctl.ok(&["put", "short", "v", "--ttl=2"]);
    eventually(TIMEOUT, || async {
        ensure!(ctl.ok(&["get", "", "--from-key"]) == "long\nv\n");
        Ok(())
    })
    .await;
}
