//! Network partitions between members in network namespaces, and frozen or full disks.

use e2e::{Cluster, Network, RegisterWorkload, Setup, Writer, eventually, inside};
use prerequisites::needs;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;
use tokio::time::Instant;

/// Factor for time limits, which are meant for an idle machine.
const BUSY: u32 = 4;

/// Waits until the members other than `without` accept a write. Returns the time that it took. Panics if it exceeds
/// `BUSY` times the bound.
async fn time_until_writable(cluster: &Cluster, without: usize, fault: &str, bound: Duration) -> Duration {
    let began = Instant::now();
    let others = (0..cluster.members.len()).filter(|member| *member != without);
    let mut clients = Vec::new();
    for member in others {
        clients.push(cluster.client_of(member).await);
    }
    eventually(Duration::from_secs(30), async || {
        for client in &clients {
            // A member that still expects the old leader delays the write.
            let mut client = client.clone();
            let attempt = client.put("replaced", fault, None);
            if let Ok(Ok(_)) = tokio::time::timeout(Duration::from_millis(200), attempt).await {
                return Ok(());
            }
        }
        anyhow::bail!("no member accepts writes")
    })
    .await;
    let took = began.elapsed();
    println!("{fault}: first successful write after {took:?}");
    assert!(
        took < bound * BUSY,
        "{fault}: first successful write only after {took:?}"
    );
    took
}

/// Catches an isolated leader that serves stale reads, a majority that elects no leader, and leases that expire early.
#[needs(namespaces, exclusive_machine)]
#[tokio::test(flavor = "multi_thread")]
async fn partitions_keep_history_linearizable() {
    if !inside("network::partitions_keep_history_linearizable") {
        return;
    }
    let mut cluster = Setup::default().prepare(3);
    let network = Network::around(&mut cluster).expect("a network");
    cluster.start_all();
    cluster.wait_ready().await;
    let registers = RegisterWorkload::start(&cluster.endpoints(), 5, 6);
    registers.progress(300).await;
    let bound = Duration::from_millis(2500);

    let leader = cluster.leader().await;
    network.isolate(leader);
    time_until_writable(&cluster, leader, "leader isolated", bound).await;
    // It cannot know whether its data is current.
    let mut alone = cluster.client_of(leader).await;
    let read = tokio::time::timeout(Duration::from_secs(3), alone.get("replaced", None)).await;
    assert!(
        !matches!(read, Ok(Ok(_))),
        "the isolated leader served a linearizable read: {read:?}"
    );
    network.heal();
    cluster.wait_ready().await;

    let leader = cluster.leader().await;
    let others = || (0..3).filter(|member| *member != leader);
    others().for_each(|other| network.cut(other, leader));
    time_until_writable(&cluster, leader, "leader receives nothing", bound).await;
    network.heal();
    cluster.wait_ready().await;

    let leader = cluster.leader().await;
    let others = || (0..3).filter(|member| *member != leader);
    others().for_each(|other| network.cut(leader, other));
    time_until_writable(&cluster, leader, "leader's messages are lost", bound).await;
    network.heal();
    cluster.wait_ready().await;

    // With PreVote, a rejoining follower must not depose the leader.
    for attempt in 1.. {
        let leader = cluster.leader().await;
        let term = cluster.status(leader).await.expect("a status").raft_term();
        let logged = cluster.members[leader].log().len();
        network.isolate((leader + 1) % 3);
        tokio::time::sleep(Duration::from_secs(4)).await;
        registers.progress(50).await;
        network.heal();
        cluster.wait_ready().await;
        if cluster.status(leader).await.expect("a status").raft_term() == term {
            break;
        }
        // A leader whose machine has stood still is replaced for that reason, and the attempt shows nothing.
        let has_stalled = cluster.members[leader].log()[logged..].contains("failed to send out heartbeat");
        assert!(
            has_stalled && attempt < 3,
            "the isolated follower has forced an election"
        );
    }

    for flap in 0..20 {
        network.isolate(flap % 3);
        tokio::time::sleep(Duration::from_millis(200)).await;
        network.heal();
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    cluster.wait_ready().await;
    network.lose(20);
    registers.progress(50).await;
    network.heal();
    cluster.wait_ready().await;
    registers.progress(300).await;
    println!("6 faults");

    let operations = registers.finish_and_check().await;
    println!("{operations} operations are linearizable");
    cluster.assert_same_hash().await;
}

/// Ext4 file system in a file, mounted as the data directory of a member.
pub(crate) struct Disk {
    mount: PathBuf,
}

impl Disk {
    pub(crate) fn mount(cluster: &Cluster, member: usize, megabytes: u64) -> Result<Disk, String> {
        let image = cluster.dir().join(format!("disk{member}"));
        let file = std::fs::File::create(&image).map_err(|error| error.to_string())?;
        file.set_len(megabytes << 20).map_err(|error| error.to_string())?;
        let mount = cluster.members[member].data_dir();
        std::fs::create_dir_all(&mount).map_err(|error| error.to_string())?;
        let run = |command: &mut Command| match command.output() {
            Ok(output) if output.status.success() => Ok(()),
            Ok(output) => Err(String::from_utf8_lossy(&output.stderr).trim().to_owned()),
            Err(error) => Err(error.to_string()),
        };
        run(Command::new("mkfs.ext4")
            .args(["-q", "-F", "-m", "0"])
            .arg(&image))?;
        run(Command::new("mount").args(["-o", "loop"]).arg(&image).arg(&mount))?;
        let disk = Disk { mount };
        let _ = std::fs::remove_dir(disk.mount.join("lost+found"));
        Ok(disk)
    }

    fn freeze(&self, frozen: bool) {
        let flag = if frozen { "-f" } else { "-u" };
        let status = Command::new("fsfreeze").arg(flag).arg(&self.mount).status();
        assert!(status.is_ok_and(|status| status.success()), "fsfreeze {flag}");
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        let _ = Command::new("fsfreeze").arg("-u").arg(&self.mount).output();
        let _ = Command::new("umount").arg("-l").arg(&self.mount).output();
    }
}

/// Catches a leader that keeps its leadership although its disk is frozen (etcd#15247).
#[needs(mounts, exclusive_machine)]
#[tokio::test(flavor = "multi_thread")]
async fn leader_with_frozen_disk_is_replaced() {
    let mut cluster = Setup::default().prepare(3);
    let disks: Result<Vec<Disk>, String> = (0..3).map(|member| Disk::mount(&cluster, member, 400)).collect();
    let disks = disks.expect("file systems");
    cluster.start_all();
    cluster.wait_ready().await;
    let registers = RegisterWorkload::start(&cluster.endpoints(), 5, 6);
    registers.progress(100).await;
    let mut times = Vec::new();
    for _ in 0..3 {
        let leader = cluster.leader().await;
        let id = cluster.member_id(leader).await;
        let began = Instant::now();
        disks[leader].freeze(true);
        // The other two disks are a quorum.
        time_until_writable(&cluster, leader, "disk frozen", Duration::from_secs(3)).await;
        eventually(Duration::from_secs(30), async || {
            let now = cluster.status((leader + 1) % 3).await?.leader();
            anyhow::ensure!(now != id && now != 0, "it is still the leader");
            Ok(())
        })
        .await;
        times.push(began.elapsed());
        disks[leader].freeze(false);
        cluster.wait_ready().await;
        registers.progress(100).await;
    }
    times.sort();
    assert!(
        times[1] <= Duration::from_secs(3),
        "new leader only after {times:?}"
    );
    println!("new leader after {times:?}");
    println!(
        "{} operations are linearizable",
        registers.finish_and_check().await
    );
    cluster.assert_same_hash().await;
    cluster.members.iter_mut().for_each(|member| member.kill());
}

/// Catches data loss on a full disk. Writes must be rejected, or the member must stop. Reads must work while it is
/// running, and it must recover once there is space.
#[needs(mounts, exclusive_machine)]
#[tokio::test(flavor = "multi_thread")]
async fn full_disk_loses_no_acknowledged_write() {
    let mut cluster = Setup::default().prepare(1);
    let _disk = Disk::mount(&cluster, 0, 200).expect("a file system");
    cluster.start_all();
    cluster.wait_ready().await;
    let endpoints = cluster.endpoints();
    for round in 0..3 {
        let prefix = format!("full{round}");
        let writer = Writer::start(&endpoints, &prefix, 4);
        writer.progress(20).await;
        let ballast = cluster.members[0].data_dir().join("ballast");
        fill(&ballast);
        let began = Instant::now();
        let mut client = cluster.client_of(0).await;
        let value = vec![b'x'; 1 << 20];
        let mut refused = None;
        for n in 0..200 {
            if cluster.members[0].ended().is_some() {
                break;
            }
            if let Err(error) = client.put(format!("large{}", n % 4), value.clone(), None).await {
                refused = Some(error.to_string());
                if began.elapsed() > Duration::from_secs(3) {
                    break;
                }
            }
        }
        // The member must either serve reads or stop.
        let read = client.get("large0", None).await;
        if read.is_err() && cluster.members[0].is_running() {
            cluster.members[0].wait(Duration::from_secs(20)).await;
        }
        println!(
            "disk full: reads succeed: {}, last rejection: {refused:?}",
            read.is_ok()
        );
        std::fs::remove_file(&ballast).expect("the ballast can be deleted");
        if !cluster.members[0].is_running() {
            cluster.members[0].start();
        }
        cluster.wait_ready().await;
        let client = cluster.client_of(0).await;
        eventually(Duration::from_secs(20), async || {
            let mut client = client.clone();
            for alarm in client
                .alarm(etcd_client::AlarmAction::Get, etcd_client::AlarmType::None, None)
                .await?
                .alarms()
            {
                let mut options = etcd_client::AlarmOptions::new();
                options.with_member(alarm.member_id());
                client
                    .alarm(etcd_client::AlarmAction::Deactivate, alarm.alarm(), Some(options))
                    .await?;
            }
            client.put("after", "space", None).await?;
            Ok(())
        })
        .await;
        writer.finish_and_check(&endpoints, &prefix).await;
    }
    cluster.members[0].kill();
}

/// Fills the file system.
pub(crate) fn fill(path: &std::path::Path) {
    use std::io::Write;
    let mut file = std::fs::File::create(path).expect("ballast");
    let zeros = vec![0; 1 << 16];
    while file.write_all(&zeros).is_ok() {}
    let mut file = std::fs::OpenOptions::new()
        .append(true)
        .open(path)
        .expect("ballast");
    while file.write_all(&[0; 512]).is_ok() {}
}
