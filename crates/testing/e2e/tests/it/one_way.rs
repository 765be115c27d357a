//! Members between which connections can be opened in one direction only.

use crate::ctl::quoratectl;
use crate::mixed_cluster::{move_leader, set_program};
use anyhow::ensure;
use e2e::{Cluster, Network, Setup, etcd_binary, eventually, inside};
use prerequisites::needs;
use std::process::Command;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(60);
const UNREADY: &str = "member cannot connect to the leader";

fn block(network: &Network, cluster: &Cluster, from: usize, to: usize) {
    network.block_connections(from, to, cluster.members[to].peer_port);
}

/// Runs a command at one member until its output contains `expected`.
async fn expect_output(cluster: &Cluster, member: usize, args: &[&str], expected: &str) -> String {
    let ctl = quoratectl(&[cluster.members[member].endpoint()]);
    eventually(TIMEOUT, async || {
        let (_, output) = ctl.run(args, "");
        ensure!(output.contains(expected), "{args:?} at m{member}: {output}");
        Ok(output)
    })
    .await
}

async fn expect_readiness(cluster: &Cluster, member: usize, expected: &str) {
    let url = format!("{}/readyz?verbose", cluster.members[member].endpoint());
    eventually(TIMEOUT, async || {
        let output = Command::new("curl")
            .args(["--silent", "--noproxy", "*", &url])
            .output()?;
        let report = String::from_utf8(output.stdout)?;
        ensure!(report.contains(expected), "{report}");
        Ok(())
    })
    .await;
}

/// Catches: a member that follows its leader over the leader's connection stays ready, but renews no leases.
#[needs(namespaces, "curl")]
#[tokio::test(flavor = "multi_thread")]
async fn a_member_is_ready_only_if_it_can_call_the_leader() {
    if !inside("one_way::a_member_is_ready_only_if_it_can_call_the_leader") {
        return;
    }
    let mut cluster = Setup::default().prepare(3);
    let network = Network::around(&mut cluster).expect("a network");
    cluster.start_all();
    cluster.wait_ready().await;
    move_leader(&mut cluster, 0).await;
    let lease = cluster
        .client()
        .await
        .lease_grant(600, None)
        .await
        .expect("a lease");
    let lease = format!("{:x}", lease.id());
    let forwards_calls = async |cluster: &Cluster, member| {
        for (args, expected) in [
            (
                &["lease", "keep-alive", "--once", &lease][..],
                "keepalived with TTL(600)",
            ),
            (&["lease", "timetolive", &lease], "granted with TTL(600s)"),
            (&["member", "promote", "1234"], "member not found"),
        ] {
            expect_output(cluster, member, args, expected).await;
        }
        expect_readiness(cluster, member, "[+]linearizable_read ok").await;
    };

    block(&network, &cluster, 1, 0);
    block(&network, &cluster, 1, 2);
    expect_readiness(&cluster, 1, UNREADY).await;
    expect_output(&cluster, 1, &["endpoint", "health"], "is unhealthy").await;
    cluster.members[1].kill();
    cluster.members[1].start();
    expect_readiness(&cluster, 1, UNREADY).await;
    for member in [0, 2] {
        forwards_calls(&cluster, member).await;
    }
    network.heal();
    forwards_calls(&cluster, 1).await;

    // As the leader, this member would be the only one that is ready.
    move_leader(&mut cluster, 1).await;
    block(&network, &cluster, 1, 0);
    block(&network, &cluster, 2, 0);
    let first = cluster.member_id(0).await;
    eventually(TIMEOUT, async || {
        let id = format!("{first:x}");
        let (is_moved, output) = quoratectl(&cluster.endpoints()).run(&["move-leader", &id], "");
        ensure!(is_moved, "{output}");
        Ok(())
    })
    .await;
    cluster.members[0]
        .wait_for_log("no voter can connect to this member")
        .await;
    for member in 0..3 {
        forwards_calls(&cluster, member).await;
    }
}

/// Catches the same with a leader that gets each call on a new connection.
#[needs(namespaces, etcd, "curl")]
#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_cannot_call_etcd_is_not_ready() {
    if !inside("one_way::a_member_that_cannot_call_etcd_is_not_ready") {
        return;
    }
    let mut cluster = Setup::default().prepare(3);
    let network = Network::around(&mut cluster).expect("a network");
    for member in 0..3 {
        set_program(&mut cluster, member, Some(&etcd_binary()));
    }
    cluster.start_all();
    cluster.wait_ready().await;
    move_leader(&mut cluster, 0).await;
    cluster.members[1].stop().await;
    set_program(&mut cluster, 1, None);
    cluster.members[1].start();
    cluster.wait_ready().await;
    let lease = cluster
        .client()
        .await
        .lease_grant(600, None)
        .await
        .expect("a lease");
    let renew = ["lease", "keep-alive", "--once", &format!("{:x}", lease.id())];
    expect_output(&cluster, 1, &renew, "keepalived").await;

    network.refuse_new();
    let limited = [&renew[..], &["--command-timeout=10s"]].concat();
    assert!(!quoratectl(&[cluster.members[1].endpoint()]).run(&limited, "").0);
    expect_readiness(&cluster, 1, UNREADY).await;
    cluster.members[1]
        .wait_for_log("cannot connect to the leader; refusing requests")
        .await;

    network.heal();
    expect_readiness(&cluster, 1, "[+]linearizable_read ok").await;
    expect_output(&cluster, 1, &renew, "keepalived").await;
}
