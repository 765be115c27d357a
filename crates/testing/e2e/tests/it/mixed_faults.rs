//! Partitions and full disks during a migration. Needs `ETCD_BIN` and root.

use crate::mixed_cluster::{move_leader, set_program};
use crate::network::{Disk, fill};
use crate::revert::revert;
use e2e::{Network, RegisterWorkload, ResumingWatch, Setup, SteadyClient, etcd_binary, eventually, inside};
use prerequisites::needs;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(60);

/// Catches stale reads and lost writes when a leader of either kind is cut off, also in one direction only.
#[needs(etcd, namespaces)]
#[tokio::test(flavor = "multi_thread")]
async fn partitions_during_a_migration_lose_nothing() {
    let etcd = etcd_binary();
    if !inside("mixed_faults::partitions_during_a_migration_lose_nothing") {
        return;
    }
    let mut cluster = Setup::default().prepare(3);
    let network = Network::around(&mut cluster).expect("a network");
    (0..3).for_each(|member| set_program(&mut cluster, member, Some(&etcd)));
    cluster.start_all();
    cluster.wait_ready().await;
    let watch = ResumingWatch::start(cluster.endpoints(), "load/");
    let client = SteadyClient::start(cluster.endpoints(), "load").await;
    let registers = RegisterWorkload::start(&cluster.endpoints(), 3, 6);
    for replaced in 0..2 {
        cluster.members[replaced].kill();
        set_program(&mut cluster, replaced, None);
        cluster.members[replaced].start();
        cluster.wait_ready().await;
        for leader in [0, 2] {
            move_leader(&mut cluster, leader).await;
            let id = cluster.member_id(leader).await;
            match replaced {
                0 => network.isolate(leader),
                _ => [1, 2 - leader]
                    .into_iter()
                    .for_each(|other| network.cut(other, leader)),
            }
            eventually(TIMEOUT, async || {
                anyhow::ensure!(
                    ![0, id].contains(&cluster.status(1).await?.leader()),
                    "no new leader"
                );
                Ok(())
            })
            .await;
            client.progress().await;
            network.heal();
            cluster.wait_ready().await;
            registers.progress(50).await;
        }
    }
    registers.finish_and_check().await;
    let gaps = client.finish(cluster.members[0].endpoint(), "load").await;
    watch.finish_and_check(&gaps.acknowledged).await;
    cluster.assert_same_hash().await;
}

/// Catches a conversion that fails half way, and leaves a directory that its previous program cannot use.
#[needs(etcd, mounts)]
#[tokio::test(flavor = "multi_thread")]
async fn a_full_disk_leaves_the_directory_to_its_program() {
    let etcd = etcd_binary();
    let mut cluster = Setup::default().prepare(3);
    let _disk = Disk::mount(&cluster, 0, 400).expect("a file system");
    (0..3).for_each(|member| set_program(&mut cluster, member, Some(&etcd)));
    cluster.start_all();
    cluster.wait_ready().await;
    let client = SteadyClient::start(cluster.endpoints(), "load").await;
    let ballast = cluster.members[0].data_dir().join("ballast");

    cluster.members[0].stop().await;
    fill(&ballast);
    set_program(&mut cluster, 0, None);
    cluster.members[0].start();
    assert!(!cluster.members[0].wait(TIMEOUT).await.success());
    cluster.members[0].wait_for_log("the disk is full").await;
    std::fs::remove_file(&ballast).unwrap();
    for program in [Some(&etcd), None] {
        set_program(&mut cluster, 0, program);
        cluster.members[0].start();
        cluster.wait_ready().await;
        client.progress().await;
        cluster.members[0].stop().await;
    }

    fill(&ballast);
    assert!(revert(&cluster.members[0]).is_err());
    std::fs::remove_file(&ballast).unwrap();
    cluster.members[0].start();
    cluster.wait_ready().await;
    client.finish(cluster.members[0].endpoint(), "load").await;
    cluster.assert_same_hash().await;
    cluster.members[0].kill();
}
