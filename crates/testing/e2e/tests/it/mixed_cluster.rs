//! Clusters of etcd and Quorate. They need an etcd 3.5 to 3.8, whose path is in the variable `ETCD_BIN`.

use e2e::{
    Authority, Cluster, RegisterWorkload, ResumingWatch, Setup, SteadyClient, Writer, binary, connect,
    etcd_binary, eventually, server_binary,
};
use etcd_client::{GetOptions, LeaseTimeToLiveOptions};
use prerequisites::needs;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;
use tokio::time::Instant;

const TIMEOUT: Duration = Duration::from_secs(60);

/// Lets a member run etcd or Quorate from its next start.
pub(crate) fn set_program(cluster: &mut Cluster, member: usize, etcd: Option<&PathBuf>) {
    let member = &mut cluster.members[member];
    let keep = ["--keep-cluster-version=true".to_owned()];
    member.replace_flag("keep-cluster-version", if etcd.is_some() { &[] } else { &keep });
    member.set_binary(&etcd.cloned().unwrap_or_else(server_binary));
}

/// Returns what `quoratectl migrate status` prints, including errors.
fn migration_status(cluster: &Cluster) -> String {
    let output = Command::new(binary("QUORATECTL_BIN", "quoratectl"))
        .args(["--endpoints", &cluster.endpoints().join(","), "migrate", "status"])
        .output()
        .expect("quoratectl runs");
    String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
}

/// Starts a cluster of etcds.
pub(crate) async fn start_etcds(etcd: &PathBuf, size: usize, setup: Setup) -> Cluster {
    let mut cluster = setup.prepare(size);
    for member in 0..size {
        set_program(&mut cluster, member, Some(etcd));
    }
    cluster.start_all();
    cluster.wait_ready().await;
    cluster
}

/// Makes a member the leader. Tries again if another election comes between.
pub(crate) async fn move_leader(cluster: &mut Cluster, to: usize) {
    let id = cluster.member_id(to).await;
    for _ in 0..20 {
        let leader = cluster.leader().await;
        if leader == to {
            return;
        }
        let mut client = cluster.client_of(leader).await;
        if let Err(error) = client.move_leader(id).await {
            println!("cannot move leadership from {leader} to {to}: {error}");
        }
    }
    panic!("member {to} does not become leader");
}

/// Writes, reads, and renews a lease through every member.
async fn use_every_member(cluster: &Cluster, round: &str) {
    for (number, member) in cluster.members.iter().enumerate() {
        let mut client = connect(&[member.endpoint()]).await;
        let key = format!("used/{round}/{number}");
        let lease = client.lease_grant(60, None).await.expect("a lease").id();
        let options = etcd_client::PutOptions::new().with_lease(lease);
        client
            .put(key.clone(), round, Some(options))
            .await
            .expect("a put");
        let (mut keeper, mut responses) = client.lease_keep_alive(lease).await.expect("a stream");
        keeper.keep_alive().await.expect("a request");
        let renewed = responses
            .message()
            .await
            .expect("a response")
            .expect("a response");
        assert_eq!(renewed.ttl(), 60, "through {}", member.name);
        let options = LeaseTimeToLiveOptions::new().with_keys();
        let found = client
            .lease_time_to_live(lease, Some(options))
            .await
            .expect("a lease");
        assert!(
            (50..=60).contains(&found.ttl()) && found.keys() == [key.as_bytes()],
            "{found:?}"
        );
        for other in &cluster.members {
            let mut client = connect(&[other.endpoint()]).await;
            let read = client.get(key.clone(), None).await.expect("a linearizable read");
            assert_eq!(
                read.kvs().len(),
                1,
                "{} reads what {} wrote",
                other.name,
                member.name
            );
        }
        client.lease_revoke(lease).await.expect("revoked");
    }
}

/// The careful way into a running cluster: a learner follows, is compared with the others, and is promoted.
#[needs(etcd)]
#[tokio::test(flavor = "multi_thread")]
async fn quorate_joins_etcds_as_a_learner_and_leads() {
    let etcd = etcd_binary();
    let mut cluster = start_etcds(&etcd, 2, Setup::default()).await;
    use_every_member(&cluster, "before").await;
    let learner = cluster.add_member(true).await;
    set_program(&mut cluster, learner, None);
    cluster.members[learner].start();
    // Other requests to a learner are rejected.
    let endpoint = cluster.members[learner].endpoint();
    eventually(TIMEOUT, || async {
        let mut client = connect(std::slice::from_ref(&endpoint)).await;
        let read = client
            .get("used/", Some(GetOptions::new().with_serializable()))
            .await;
        read.map(drop).map_err(Into::into)
    })
    .await;
    assert!(
        cluster.members[learner]
            .log()
            .contains("joining a cluster of 2 etcd 3."),
        "{}",
        cluster.members[learner].log_tail()
    );
    cluster.promote(learner).await;
    cluster.wait_ready().await;
    cluster.assert_same_hash().await;
    for leader in [learner, 0, learner] {
        move_leader(&mut cluster, leader).await;
        use_every_member(&cluster, &format!("led-by-{leader}")).await;
        cluster.assert_same_hash().await;
    }

    // An etcd joins while Quorate leads, and a follower is asked to promote it.
    let newcomer = cluster.add_member(true).await;
    set_program(&mut cluster, newcomer, Some(&etcd));
    cluster.members[newcomer].start();
    let id = cluster.member_id(newcomer).await;
    eventually(TIMEOUT, || async {
        let mut client = cluster.client_of(0).await;
        client.member_promote(id).await.map(drop).map_err(Into::into)
    })
    .await;
    cluster.wait_ready().await;
    use_every_member(&cluster, "four").await;
    cluster.assert_same_hash().await;
}

/// The whole migration and the way back, while a client writes.
#[needs(etcd)]
#[tokio::test(flavor = "multi_thread")]
async fn etcds_are_replaced_one_by_one_and_return() {
    let etcd = etcd_binary();
    let mut cluster = start_etcds(&etcd, 3, Setup::default()).await;
    let watch = ResumingWatch::start(cluster.endpoints(), "there/");
    let client = SteadyClient::start(cluster.endpoints(), "there").await;
    for member in 0..3 {
        cluster.members[member].stop().await;
        set_program(&mut cluster, member, None);
        cluster.members[member].start();
        cluster.wait_serving(member).await;
        client.progress().await;
        cluster.assert_same_hash().await;
        let status = migration_status(&cluster);
        assert!(
            status.contains(&format!("{} of 3 members run Quorate.", member + 1)),
            "{status}"
        );
    }
    let gaps = client.finish(cluster.members[0].endpoint(), "there").await;
    println!(
        "to Quorate: {} writes, longest gap {:?}, failures {:?}",
        gaps.acknowledged.len(),
        gaps.longest,
        gaps.failures
    );
    assert!(gaps.longest < Duration::from_secs(5), "{:?}", gaps.longest);
    watch.finish_and_check(&gaps.acknowledged).await;
    use_every_member(&cluster, "quorate").await;

    for round in 0..3 {
        // The newcomers are at the end of the list, so the first one always runs Quorate.
        let client = SteadyClient::start(cluster.endpoints()[1..].to_vec(), "back").await;
        let next = (cluster.leader().await == 0).then_some(1);
        if let Some(next) = next {
            move_leader(&mut cluster, next).await;
        }
        cluster.remove_member(0).await;
        let newcomer = cluster.add_member(true).await;
        set_program(&mut cluster, newcomer, Some(&etcd));
        cluster.members[newcomer].start();
        cluster.promote(newcomer).await;
        cluster.wait_serving(newcomer).await;
        client.progress().await;
        cluster.assert_same_hash().await;
        let gaps = client.finish(cluster.members[newcomer].endpoint(), "back").await;
        println!(
            "back to etcd, round {round}: {} writes, longest gap {:?}, failures {:?}",
            gaps.acknowledged.len(),
            gaps.longest,
            gaps.failures
        );
        assert!(gaps.longest < Duration::from_secs(5), "{:?}", gaps.longest);
    }
    use_every_member(&cluster, "etcd").await;
}

/// A member that is behind the log needs a snapshot of the other kind. Also covers TLS between members.
#[needs(etcd)]
#[tokio::test(flavor = "multi_thread")]
async fn snapshots_are_sent_in_both_directions() {
    let etcd = etcd_binary();
    let authority = Authority::new();
    let setup = Setup::default().peer_tls(&authority).flag("--snapshot-count=50");
    let mut cluster = start_etcds(&etcd, 1, setup).await;
    for (program, round) in [(None, "to-quorate"), (Some(&etcd), "to-etcd")] {
        // More than the 5,000 entries that are kept for followers. etcd 3.5 has no flag for that.
        let writer = Writer::start(&cluster.endpoints(), round, 32);
        writer.progress(6000).await;
        writer.finish_and_check(&cluster.endpoints(), round).await;
        let newcomer = cluster.add_member(true).await;
        set_program(&mut cluster, newcomer, program);
        cluster.members[newcomer].start();
        cluster.promote(newcomer).await;
        cluster.wait_serving(newcomer).await;
        cluster.assert_same_hash().await;
        let installed = match program {
            None => "received and converted database snapshot from etcd",
            Some(_) => "received and saved database snapshot",
        };
        let log = cluster.members[newcomer].log();
        assert!(
            log.contains(installed),
            "{}",
            cluster.members[newcomer].log_tail()
        );
        if program.is_none() {
            // The next snapshot comes from Quorate.
            move_leader(&mut cluster, newcomer).await;
        }
    }
    // etcd must be able to start from the snapshot, and to change the members that it names.
    cluster.members[2].kill();
    cluster.members[2].start();
    cluster.wait_ready().await;
    cluster.remove_member(0).await;
    use_every_member(&cluster, "all").await;
    cluster.assert_same_hash().await;
}

/// Catches lost writes, stale reads, missed events and different data after failures of either kind of member.
#[needs(etcd)]
#[tokio::test(flavor = "multi_thread")]
async fn mixed_members_survive_failures() {
    let etcd = etcd_binary();
    for quorates in [1, 2] {
        let mut cluster = Setup::default().prepare(3);
        for member in 0..3 {
            set_program(&mut cluster, member, (member >= quorates).then_some(&etcd));
        }
        cluster.start_all();
        cluster.wait_ready().await;
        let watch = ResumingWatch::start(cluster.endpoints(), "load/");
        let writer = Writer::start(&cluster.endpoints(), "load", 3);
        let registers = RegisterWorkload::start(&cluster.endpoints(), 3, 6);
        for round in 0..6 {
            let started = Instant::now();
            writer.progress(30).await;
            registers.progress(30).await;
            let leader = cluster.leader().await;
            let member = match round % 3 {
                // Each member once, whatever it runs.
                0 => round / 3,
                _ => leader,
            };
            match round % 3 {
                2 => {
                    cluster.members[member].pause();
                    tokio::time::sleep(Duration::from_millis(1500)).await;
                    cluster.members[member].resume();
                }
                _ => {
                    cluster.members[member].kill();
                    cluster.members[member].start();
                }
            }
            cluster.wait_serving(member).await;
            let served = started.elapsed();
            move_leader(&mut cluster, (leader + 1) % 3).await;
            println!(
                "round {round}: member {member} serves after {served:?}, another leader after {:?}",
                started.elapsed()
            );
        }
        let operations = registers.finish_and_check().await;
        let acknowledged = writer.finish_and_check(&cluster.endpoints(), "load").await;
        println!(
            "{quorates} of 3 run Quorate: {} writes, {operations} operations",
            acknowledged.len()
        );
        cluster.assert_same_hash().await;
        watch.finish_and_check(&acknowledged).await;
    }
}

/// Catches a removal that reaches the next leader so early that etcd drops it.
#[needs(etcd)]
#[tokio::test(flavor = "multi_thread")]
async fn a_leader_is_removed_under_load_at_the_first_attempt() {
    let etcd = etcd_binary();
    let mut cluster = Setup::default().flag("--strict-reconfig-check=false").prepare(3);
    (1..3).for_each(|member| set_program(&mut cluster, member, Some(&etcd)));
    cluster.start_all();
    cluster.wait_ready().await;
    move_leader(&mut cluster, 0).await;
    let etcds = cluster.endpoints()[1..].to_vec();
    let writer = Writer::start(&etcds, "load", 16);
    writer.progress(200).await;
    let id = cluster.member_id(0).await;
    cluster
        .client_of(1)
        .await
        .member_remove(id)
        .await
        .expect("removed");
    writer.finish_and_check(&etcds, "load").await;
}

/// Without the gate, nothing may be imported: etcd must be able to continue on its directory.
#[needs(etcd)]
#[tokio::test(flavor = "multi_thread")]
async fn quorate_beside_etcd_needs_the_gate() {
    let etcd = etcd_binary();
    let mut cluster = start_etcds(&etcd, 3, Setup::default()).await;
    cluster.members[0].stop().await;
    cluster.members[0].set_binary(&server_binary());
    cluster.members[0].replace_flag(
        "feature-gates",
        &["--feature-gates=MixedCluster=false".to_owned()],
    );
    cluster.members[0].start();
    let status = cluster.members[0].wait(TIMEOUT).await;
    let log = cluster.members[0].log();
    assert!(
        !status.success() && log.contains("2 etcd 3.") && log.contains("MixedCluster=true"),
        "{log}"
    );
    assert!(!cluster.members[0].data_dir().join("member/store").exists());
    cluster.members[0].replace_flag("feature-gates", &[]);
    set_program(&mut cluster, 0, Some(&etcd));
    cluster.members[0].start();
    cluster.wait_ready().await;
}
