//! `quorateutl revert`: back to etcd on the same data directory.

use crate::mixed_cluster::{move_leader, set_program, start_etcds};
use e2e::{Authority, Cluster, Member, ResumingWatch, Setup, SteadyClient, binary, etcd_binary};
use etcd_client::LockOptions;
use prerequisites::needs;
use std::process::Command;

/// Converts the data directory of a member. Returns the message of a failure.
pub(crate) fn revert(member: &Member) -> Result<(), String> {
    let mut command = Command::new(binary("QUORATEUTL_BIN", "quorateutl"));
    command
        .args(["revert", "--timeout=1s", "--data-dir"])
        .arg(member.data_dir());
    let output = command.output().expect("quorateutl runs");
    match output.status.success() {
        true => Ok(()),
        false => Err(String::from_utf8_lossy(&output.stderr).into_owned()),
    }
}

/// Catches the loss of writes that are only in the log. Quorate imports the result, so this needs no etcd.
#[tokio::test(flavor = "multi_thread")]
async fn a_killed_member_keeps_every_write() {
    let mut cluster = Cluster::start(1).await;
    let id = cluster.member_id(0).await;
    let client = SteadyClient::start(cluster.endpoints(), "load").await;
    let error = revert(&cluster.members[0]).unwrap_err();
    assert!(error.contains("stop the server"), "{error}");
    for is_killed in [false, true] {
        match is_killed {
            true => cluster.members[0].kill(),
            false => drop(cluster.members[0].stop().await),
        }
        revert(&cluster.members[0]).unwrap();
        revert(&cluster.members[0]).expect("a second run changes nothing");
        cluster.members[0].start();
        cluster.members[0]
            .wait_for_log("imported etcd's data directory")
            .await;
        client.progress().await;
    }
    assert_eq!(cluster.member_id(0).await, id);
    client.finish(cluster.members[0].endpoint(), "load").await;
}

/// Migrates there and back twice, the second time with `kill -9`, while clients write, watch and hold a lock. Each
/// member leads when it is stopped. The first pass only restarts etcd, for a comparison of the gaps.
#[needs(etcd)]
#[tokio::test(flavor = "multi_thread")]
async fn members_change_their_program_in_place() {
    let etcd = etcd_binary();
    let authority = Authority::new();
    let mut cluster = start_etcds(&etcd, 3, Setup::default().peer_tls(&authority)).await;
    let mut holder = cluster.client().await;
    let lease = holder.lease_grant(60, None).await.unwrap().id();
    let lock = holder
        .lock("lock", Some(LockOptions::new().with_lease(lease)))
        .await
        .unwrap();
    for (prefix, program, is_killed) in [
        ("restart/", Some(&etcd), false),
        ("there/", None, false),
        ("back/", Some(&etcd), false),
        ("killed-there/", None, true),
        ("killed-back/", Some(&etcd), true),
    ] {
        let pass = prefix.trim_end_matches('/');
        let watch = ResumingWatch::start(cluster.endpoints(), prefix);
        let client = SteadyClient::start(cluster.endpoints(), pass).await;
        for member in 0..3 {
            move_leader(&mut cluster, member).await;
            match is_killed {
                true => cluster.members[member].kill(),
                false => drop(cluster.members[member].stop().await),
            }
            revert(&cluster.members[member]).unwrap();
            set_program(&mut cluster, member, program);
            cluster.members[member].start();
            cluster.wait_ready().await;
            client.progress().await;
            cluster.assert_same_hash().await;
            let mut holder = cluster.client_of(member).await;
            holder.lease_keep_alive(lease).await.expect("the lease is alive");
            assert_eq!(holder.get(lock.key(), None).await.unwrap().count(), 1);
        }
        let gaps = client.finish(cluster.members[0].endpoint(), pass).await;
        watch.finish_and_check(&gaps.acknowledged).await;
        println!(
            "{pass}: {} writes, longest gap {:?}",
            gaps.acknowledged.len(),
            gaps.longest
        );
    }
}
