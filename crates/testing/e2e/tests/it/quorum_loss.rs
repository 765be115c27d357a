//! Clients of a member that is cut off from the others.

use anyhow::ensure;
use e2e::{Network, Setup, binary, eventually, inside};
use prerequisites::needs;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

/// Timeout of every wait.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Runs `quoratectl put`, which tries the endpoints in order.
fn put(endpoints: &[String], key: &str) -> anyhow::Result<()> {
    let output = Command::new(binary("QUORATECTL_BIN", "quoratectl"))
        .args(["--endpoints", &endpoints.join(","), "put", key, "value"])
        .output()?;
    let error = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "put {key}: {error}");
    Ok(())
}

/// Builds the Go program `isolation`, and returns its path.
fn go_program() -> PathBuf {
    let directory = concat!(env!("CARGO_MANIFEST_DIR"), "/programs/go");
    let binary = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("isolation");
    let built = Command::new("go")
        .args(["build", "-mod=mod", "-o"])
        .arg(&binary)
        .arg("./isolation")
        .current_dir(directory)
        .env("GOFLAGS", "-modcacherw")
        .status();
    assert!(
        built.expect("Go is installed").success(),
        "the program does not compile"
    );
    binary
}

/// Catches: writes through a member that is cut off time out, although the other members have a quorum, or are executed
/// twice because a client repeats them.
#[needs(namespaces, "go")]
#[tokio::test(flavor = "multi_thread")]
async fn clients_of_an_isolated_member_use_the_others() {
    // Also outside the namespace, which cannot reach Go's module proxy.
    let program = go_program();
    if !inside("quorum_loss::clients_of_an_isolated_member_use_the_others") {
        return;
    }
    let mut cluster = Setup::default().prepare(3);
    let network = Network::around(&mut cluster).expect("a network");
    cluster.start_all();
    cluster.wait_ready().await;
    // The harder case: the isolated member was the leader.
    let isolated = cluster.leader().await;
    network.isolate(isolated);
    eventually(TIMEOUT, async || {
        let log = cluster.members[isolated].log();
        ensure!(
            log.contains("refusing requests"),
            "requests still wait for a leader"
        );
        Ok(())
    })
    .await;

    let mut endpoints = cluster.endpoints();
    endpoints.swap(0, isolated);
    // Each command sends its first request to the isolated member.
    for number in 0..10 {
        put(&endpoints, &format!("isolated/{number}")).expect("the other members have a quorum");
    }
    let status = Command::new(program)
        .env("ENDPOINTS", endpoints.join(","))
        .env("SECONDS", "5")
        .env("STRICT", "1")
        .status();
    assert!(status.expect("it was built").success(), "writes have failed");
    // The first connection after that of a refused client can be closed.
    let status = eventually(TIMEOUT, async || cluster.status(isolated).await).await;
    assert_eq!(status.leader(), 0);

    network.heal();
    let own = cluster.members[isolated].endpoint();
    eventually(TIMEOUT, async || put(std::slice::from_ref(&own), "healed")).await;
}
