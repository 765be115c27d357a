//! Replicas whose settings differ from those of their voters.

use crate::mixed_cluster::start_etcds;
use crate::replicas::{TIMEOUT, ctl};
use anyhow::ensure;
use e2e::{Cluster, Setup, etcd_binary, eventually, get};
use prerequisites::needs;

/// Waits until the output of a command at a member contains a text.
async fn prints(cluster: &Cluster, member: usize, command: &str, text: &str) {
    eventually(TIMEOUT, async || {
        let (_, output) = ctl(
            &[cluster.members[member].endpoint()],
            &Vec::from_iter(command.split(' ')),
        );
        ensure!(output.contains(text), "{output}");
        Ok(())
    })
    .await;
}

async fn is_ready(cluster: &Cluster, member: usize) -> bool {
    get(cluster.members[member].client_port, "/readyz")
        .await
        .expect("a response")
        .0
        == 200
}

fn set_flag(cluster: &mut Cluster, member: usize, name: &str, value: &str) {
    cluster.members[member].replace_flag(name, &[format!("--{name}={value}")]);
}

/// Catches: the quota of a replica stops etcd, or a promoted replica falls back to the default quota.
#[needs(etcd)]
#[tokio::test(flavor = "multi_thread")]
async fn a_replica_keeps_its_quota_to_itself_or_takes_that_of_etcd() {
    let setup = Setup::default().flag("--quota-backend-bytes=8589934592");
    let mut cluster = start_etcds(&etcd_binary(), 1, setup).await;
    let replica = cluster.prepare_replica();
    set_flag(&mut cluster, replica, "quota-backend-bytes", "200000");
    cluster.members[replica].start();
    cluster.wait_serving(replica).await;
    let mut etcd = cluster.client_of(0).await;
    for _ in 0..5 {
        etcd.put("compact_rev_key", vec![0; 100_000], None)
            .await
            .expect("a put");
    }
    prints(&cluster, replica, "endpoint status", "exceeds this learner's").await;
    assert!(!is_ready(&cluster, replica).await);
    etcd.put("later", "1", None).await.expect("no alarm");

    cluster.members[replica].stop().await;
    set_flag(&mut cluster, replica, "quota-backend-bytes", "0");
    cluster.members[replica].start();
    prints(&cluster, replica, "endpoint status -w json", "8589934592").await;
    cluster.members[0].kill();
    prints(&cluster, replica, "site promote", "accepts writes").await;
    prints(&cluster, replica, "endpoint status -w json", "8589934592").await;
}

/// Catches: a full cluster raises no alarm if all writes arrive at a replica, and so never compacts for Kubernetes.
#[tokio::test(flavor = "multi_thread")]
async fn writes_at_a_replica_make_a_full_voter_raise_the_alarm() {
    let mut cluster = Setup::default()
        .flag("--quota-backend-bytes=200000")
        .start(1)
        .await;
    let replica = cluster.start_replica().await;
    let mut client = cluster.client_of(replica).await;
    while client.put("key", vec![0; 5000], None).await.is_ok() {}
    let alarm = format!("memberID:{} alarm:NOSPACE", cluster.member_id(0).await);
    prints(&cluster, replica, "alarm list", &alarm).await;
}

/// Catches: a replica that cannot join keeps etcd's only place for a learner, or `quorate check` does not foresee that.
#[needs(etcd)]
#[tokio::test(flavor = "multi_thread")]
async fn a_failed_join_leaves_no_member_behind() {
    let mut cluster = start_etcds(&etcd_binary(), 2, Setup::default()).await;
    let (mut etcd, seeds) = (cluster.client_of(0).await, cluster.initial_cluster());
    let replica = cluster.prepare_replica();
    let [voter_url, own_url] = [0, replica].map(|member| cluster.members[member].peer_url());
    let (seeds, dir) = (
        format!("--initial-cluster={seeds}"),
        cluster.members[replica].data_dir(),
    );
    let check = |flag: &str| {
        let dir = format!("--data-dir={}", dir.display());
        e2e::Member::run_to_end(&["check", "--replica", "--name=m2", &dir, &seeds, flag])
    };
    let passed = check("--max-learners=1");
    assert!(
        passed.status.success() && passed.output.contains("permission to add"),
        "{}",
        passed.output
    );
    for [flag, wrong, right, text] in [
        [
            "feature-gates",
            "MixedCluster=false",
            "MixedCluster=true",
            "to run Quorate beside etcd",
        ],
        ["quota-backend-bytes", "1000", "0", "bytes of data"],
        [
            "initial-advertise-peer-urls",
            &voter_url,
            &own_url,
            "the address of the voter",
        ],
    ] {
        let failed = check(&format!("--{flag}={wrong}"));
        assert!(
            !failed.status.success() && failed.output.contains(text),
            "{}",
            failed.output
        );
        set_flag(&mut cluster, replica, flag, wrong);
        let member = &mut cluster.members[replica];
        member.start();
        assert!(!member.wait(TIMEOUT).await.success());
        assert!(
            member.log().contains(text) && !member.log().contains("added this replica"),
            "{}",
            member.log()
        );
        set_flag(&mut cluster, replica, flag, right);
    }

    // The node needs a directory of this name.
    let obstacle = dir.join("member/received");
    std::fs::create_dir_all(dir.join("member")).expect("a directory");
    std::fs::write(&obstacle, "").expect("a file");
    let member = &mut cluster.members[replica];
    member.start();
    assert!(!member.wait(TIMEOUT).await.success());
    assert!(member.log().contains("added this replica"), "{}", member.log());
    assert_eq!(etcd.member_list().await.expect("a list").members().len(), 2);
    std::fs::remove_file(obstacle).expect("a file");
    member.start();
    cluster.wait_serving(replica).await;
}

/// Starts a replica with a limit of its own, and asks the first member to add a learner. Returns the index of the replica.
async fn add_learner_beside_replica(cluster: &mut Cluster, limit: &str, response: &str) -> usize {
    let replica = cluster.prepare_replica();
    set_flag(cluster, replica, "max-learners", limit);
    cluster.members[replica].start();
    cluster.wait_serving(replica).await;
    let unused = cluster.prepare_replica();
    let add = format!(
        "member add m2 --learner --peer-urls={}",
        cluster.members[unused].peer_url()
    );
    prints(cluster, 0, &add, response).await;
    replica
}

/// Returns the number of members that a member lists once it has applied all entries so far.
async fn listed(cluster: &Cluster, member: usize) -> usize {
    let mut client = cluster.client_of(member).await;
    client.put("barrier", "", None).await.expect("a put");
    client.member_list().await.expect("a list").members().len()
}

/// Catches: a replica lists a learner that etcd has rejected.
#[needs(etcd)]
#[tokio::test(flavor = "multi_thread")]
async fn a_replica_rejects_the_learner_that_etcd_has_rejected() {
    let mut cluster = start_etcds(&etcd_binary(), 1, Setup::default()).await;
    let replica = add_learner_beside_replica(&mut cluster, "2", "too many learner").await;
    assert_eq!(listed(&cluster, replica).await, 2);
}

/// Catches: a replica rejects a learner by its own limit, or a member with other members than its voters stays ready.
#[tokio::test(flavor = "multi_thread")]
async fn a_replica_accepts_the_learner_that_its_voters_have_accepted() {
    let setup = Setup::default()
        .flag("--max-learners=2")
        .flag("--strict-reconfig-check=false");
    let mut cluster = setup.start(3).await;
    cluster.members[2].stop().await;
    set_flag(&mut cluster, 2, "max-learners", "1");
    cluster.members[2].start();
    cluster.wait_ready().await;
    let replica = add_learner_beside_replica(&mut cluster, "1", "added as learner").await;
    assert_eq!(listed(&cluster, replica).await, 5);
    prints(&cluster, 2, "endpoint status", "--max-learners of 1").await;
    assert!(!is_ready(&cluster, 2).await);
}

/// Catches: the leader removes a voter that has lost its disk, and cannot add it again because of a replica.
#[tokio::test(flavor = "multi_thread")]
async fn a_voter_is_replaced_although_a_replica_has_the_only_place() {
    let mut cluster = Setup::default().flag("--target-voters=3").start(3).await;
    let replica = cluster.start_replica().await;
    let old = cluster.member_id(2).await;
    let member = &mut cluster.members[2];
    member.kill();
    std::fs::remove_dir_all(member.data_dir()).expect("a data directory");
    member.start();
    cluster.wait_serving(2).await;
    assert_ne!(cluster.member_id(2).await, old);
    assert!(!cluster.status(2).await.expect("a status").is_learner());
    assert!(cluster.status(replica).await.expect("a status").is_learner());
}

/// Catches: `member list` is silent about a lost replica, or a promoted one keeps leading etcd.
#[needs(etcd)]
#[tokio::test(flavor = "multi_thread")]
async fn a_promoted_replica_hands_leadership_back_to_etcd() {
    let mut cluster = start_etcds(&etcd_binary(), 3, Setup::default().flag("--unsafe-no-fsync")).await;
    let replica = cluster.start_replica().await;
    cluster.members[replica].stop().await;
    prints(&cluster, 0, "member list", "Learner m3 does not respond").await;
    cluster.members[replica].start();
    cluster.wait_serving(replica).await;
    cluster.promote(replica).await;
    cluster.members[replica]
        .wait_for_log("this replica was promoted")
        .await;
    // An etcd that shuts down hands over in the same way.
    let previous = cluster.leader().await;
    crate::mixed_cluster::move_leader(&mut cluster, replica).await;
    cluster.members[previous % replica].kill();
    cluster.members[replica]
        .wait_for_log("handing over leadership")
        .await;
}

/// Catches: a member that could not see the mark of a promotion looks healthy.
#[tokio::test(flavor = "multi_thread")]
async fn an_unreadable_mark_is_a_problem_in_the_status() {
    let destination = tempfile::NamedTempFile::new().expect("a file");
    let flag = format!("--backup-destination={}/backup", destination.path().display());
    let cluster = Setup::default().flag(&flag).start(1).await;
    prints(
        &cluster,
        0,
        "endpoint status -w json",
        "cannot read the mark of a promotion",
    )
    .await;
}
