//! The dashboard and the alerts during outages, with real members and a real Prometheus.

mod dashboard;
mod prometheus;
mod services;

use dashboard::Dashboard;
use dashboard::Expect::{Alert, AllGraphsHaveEnded, AllPanelsHaveData, NoAlert, NoProblem, Problem, Shows};
use e2e::{Authority, DiskFaults, Member, Network, Setup, eventually, inside};
use etcd_client::{AlarmAction, AlarmOptions, AlarmType};
use prerequisites::needs;
use prometheus::{Prometheus, config_file, target};
use std::process::Command;
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(60);
const NO_QUORUM: &str = "etcdInsufficientMembers";
const STORE_QUOTA: &str = "Store, share of the quota";

/// Catches values that outlive their members, replicas that count as voters, and values from another cluster.
#[needs("prometheus")]
#[tokio::test(flavor = "multi_thread")]
async fn members_fail_one_by_one_beside_a_healthy_cluster() {
    let (authority, backup) = (Authority::new(), tempfile::tempdir().unwrap());
    let mut cluster = Setup::default()
        .peer_tls(&authority)
        .flag(&format!("--backup-destination={}", backup.path().display()))
        .flag("--backup-interval=1s")
        .flag("--metrics-service-prefixes=/services/")
        .flag("--quota-prefixes=/a/=4keys,/b/=1MiB")
        .start(3)
        .await;
    let replica = cluster.start_replica().await;
    eventually(PATIENCE, async || {
        Ok(cluster.client().await.put("/a/1", "", None).await?)
    })
    .await;
    // The panel for errors shows only those that have occurred.
    assert!(cluster.client().await.lease_revoke(1).await.is_err());
    let neighbour = Setup::default().flag("--quota-backend-bytes=-1").start(1).await;
    // The jobs of the Compose file.
    let mut targets = Vec::from_iter(
        cluster.members[..3]
            .iter()
            .map(|member| target("quorate", member)),
    );
    targets.push(target("quorate/replicas", &cluster.members[replica]));
    targets.push(target("quorate/other", &neighbour.members[0]));
    let prometheus = Prometheus::start(&targets);
    let dashboard = Dashboard::open(&prometheus, "quorate");
    let other = Dashboard::open(&prometheus, "quorate/other");
    let unaffected = [
        Shows("Has a leader", "1"),
        Shows("Voters up", "1"),
        Shows("Replicas up", "0"),
        Shows("Unreachable", "0"),
        Shows("Keys", "0"),
        Shows(STORE_QUOTA, "No data"),
        Shows("Errors per second", "No errors recorded"),
        Shows("Replica lag", "No replicas reported"),
        NoProblem("unreachable"),
        NoAlert(NO_QUORUM),
        NoAlert("FilesNotVerified"),
        NoAlert("etcdExcessiveDatabaseGrowth"),
    ];
    dashboard
        .expect(&[
            Shows("Has a leader", "1"),
            Shows("Voters up", "3"),
            Shows("Replicas up", "1"),
            Shows("Unreachable", "0"),
            Shows("Keys", "1"),
            Shows("Prefix and user quotas", "0.25"),
            NoAlert(NO_QUORUM),
            AllPanelsHaveData,
        ])
        .await;
    other.expect(&unaffected).await;

    cluster.members[0].kill();
    dashboard
        .expect(&[
            Shows("Voters up", "2"),
            Shows("Has a leader", "1"),
            Shows("Unreachable", "1"),
            Problem("unreachable m0"),
            NoProblem("missing"),
            NoProblem("none"),
            Alert("etcdMembersDown"),
            NoAlert(NO_QUORUM),
        ])
        .await;

    cluster.members[1].pause();
    dashboard
        .expect(&[
            Shows("Voters up", "1"),
            Shows("Replicas up", "1"),
            Shows("Has a leader", "0"),
            Shows("Unreachable", "2"),
            Problem("no_leader m2"),
            Alert("etcdNoLeader"),
            Alert(NO_QUORUM),
        ])
        .await;

    cluster.members.iter_mut().for_each(Member::kill);
    dashboard
        .expect(&[
            Shows("Unreachable", "4"),
            Shows("Has a leader", "0"),
            Shows("Voters up", "0"),
            Shows("Replicas up", "0"),
            Shows("Keys", "Unknown"),
            Shows("Revision", "Unknown"),
            Shows("Leader changes, last hour", "Unknown"),
            Shows("Proposals failed, last hour", "Unknown"),
            Shows(
                "Problems",
                "unreachable m0, unreachable m1, unreachable m2, unreachable m3",
            ),
            Alert(NO_QUORUM),
            AllGraphsHaveEnded,
        ])
        .await;
    other.expect(&unaffected).await;
    assert_eq!(dashboard.clusters().await, ["quorate", "quorate/other"]);

    // Half of the members, but a majority of the voters.
    cluster.members[..2].iter_mut().for_each(Member::start);
    dashboard
        .expect(&[
            Shows("Has a leader", "1"),
            Shows("Voters up", "2"),
            Shows("Unreachable", "2"),
            NoProblem("no_leader"),
            NoAlert(NO_QUORUM),
        ])
        .await;
}

/// Catches queries that rely on `up == 0`. A deleted pod has no `up` at all.
#[needs("prometheus")]
#[tokio::test(flavor = "multi_thread")]
async fn pods_disappear_from_service_discovery() {
    // The chart puts voters and replicas in one job.
    let job = "quorate/default/kv-quorate";
    let mut cluster = Setup::default().flag("--max-learners=2").start(1).await;
    cluster.start_replica().await;
    cluster.start_replica().await;
    let pods = Vec::from_iter(cluster.members.iter().map(|member| {
        let mut pod = target(job, member);
        pod["labels"]["namespace"] = "default".into();
        pod["labels"]["pod"] = format!("kv-quorate-{}", &member.name[1..]).into();
        pod
    }));
    let prometheus = Prometheus::start(&pods);
    let dashboard = Dashboard::open(&prometheus, job);
    dashboard
        .expect(&[
            Shows("Voters up", "1"),
            Shows("Replicas up", "2"),
            Shows("Unreachable", "0"),
        ])
        .await;

    let missing = format!("missing {:x}", cluster.member_id(2).await);
    prometheus.set_targets(&pods[..2]);
    dashboard
        .expect(&[
            Problem(&missing),
            Shows("Unreachable", "1"),
            Shows("Has a leader", "1"),
            NoAlert(NO_QUORUM),
        ])
        .await;

    cluster.remove_member(2).await;
    dashboard
        .expect(&[
            Shows("Unreachable", "0"),
            NoProblem("missing"),
            NoAlert(NO_QUORUM),
        ])
        .await;

    let missing = format!("missing {:x}", cluster.member_id(0).await);
    cluster.members[0].kill();
    prometheus.set_targets(&pods[1..2]);
    dashboard
        .expect(&[
            Problem(&missing),
            Shows("Voters up", "0"),
            Shows("Replicas up", "1"),
            Shows("Has a leader", "0"),
            Alert(NO_QUORUM),
        ])
        .await;

    prometheus.set_targets(&[]);
    dashboard
        .expect(&[
            Shows("Problems", "no_targets"),
            Shows("Has a leader", "0"),
            Shows("Unreachable", "Unknown"),
            Alert(NO_QUORUM),
            AllGraphsHaveEnded,
        ])
        .await;
    assert_eq!(dashboard.clusters().await, [job]);
}

/// Catches a partitioned member that speaks for the cluster, and running members that pass for a quorum.
#[needs(namespaces, "prometheus")]
#[tokio::test(flavor = "multi_thread")]
async fn members_are_partitioned() {
    if !inside("monitoring::members_are_partitioned") {
        return;
    }
    let mut cluster = Setup::default().prepare(3);
    let network = Network::around(&mut cluster).expect("a network");
    cluster.start_all();
    let targets = Vec::from_iter(cluster.members.iter().map(|member| target("quorate", member)));
    let prometheus = Prometheus::start(&targets);
    let dashboard = Dashboard::open(&prometheus, "quorate");
    eventually(PATIENCE, async || {
        Ok(cluster.client_of(0).await.put("a", "", None).await?)
    })
    .await;
    dashboard
        .expect(&[Shows("Voters up", "3"), Shows("Keys", "1")])
        .await;

    network.isolate(0);
    eventually(PATIENCE, async || {
        Ok(cluster.client_of(1).await.delete("a", None).await?)
    })
    .await;
    dashboard
        .expect(&[
            Problem("no_leader m0"),
            Shows("Has a leader", "1"),
            Shows("Keys", "0"),
            NoAlert(NO_QUORUM),
        ])
        .await;

    network.isolate(1);
    dashboard
        .expect(&[
            Shows("Has a leader", "0"),
            Shows("Voters up", "3"),
            Problem("no_leader m2"),
            Alert("etcdNoLeader"),
        ])
        .await;
}

/// Catches a dashboard that looks healthy while a cluster has a leader, but cannot write.
#[needs("prometheus", "cc")]
#[tokio::test(flavor = "multi_thread")]
async fn the_store_is_full_and_the_disk_hangs() {
    let mut cluster = Setup::default().flag("--quota-alarm-clear-delay=0s").prepare(1);
    let disk = DiskFaults::build().unwrap();
    cluster.members[0].set_env(&Vec::from_iter(
        disk.env().iter().map(|(name, value)| (&**name, &**value)),
    ));
    cluster.start_all();
    cluster.wait_ready().await;
    let prometheus = Prometheus::start(&[target("any-name", &cluster.members[0])]);
    let dashboard = Dashboard::open(&prometheus, "any-name");
    dashboard
        .expect(&[Shows("Has a leader", "1"), NoProblem("store_full")])
        .await;
    assert_eq!(dashboard.clusters().await, ["any-name"]);
    eventually(PATIENCE, async || {
        let size = cluster.status(0).await?.db_size() as f64;
        let share: f64 = dashboard.read(STORE_QUOTA).await?[0].parse()?;
        let default_quota = 2f64.powi(31);
        anyhow::ensure!(
            (share * default_quota - size).abs() < 1.0,
            "{share} for {size} bytes"
        );
        Ok(())
    })
    .await;

    let mut client = cluster.client().await;
    let mut options = AlarmOptions::new();
    options.with_member(cluster.member_id(0).await);
    client
        .alarm(AlarmAction::Activate, AlarmType::Nospace, Some(options))
        .await
        .unwrap();
    dashboard
        .expect(&[Problem("store_full m0"), Alert("StoreFull")])
        .await;

    disk.delay_syncs([Duration::from_secs(600); 2]);
    tokio::spawn(async move { client.delete("a", None).await.is_ok() });
    dashboard
        .expect(&[Problem("stalled_log m0"), Alert("MemberLags")])
        .await;
}

/// Catches mistakes in the alerts that take minutes or days to show.
#[needs("promtool")]
#[test]
fn alerts_pass_their_unit_tests() {
    let output = Command::new("promtool")
        .args(["test", "rules"])
        .arg(config_file("prometheus/alerts.test.yml"))
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat())
    );
}
