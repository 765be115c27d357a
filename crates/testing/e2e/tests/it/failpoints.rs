//! Crashes at every failpoint. A single member crashes the first time that it reaches a failpoint, and at a later time.
//! In a cluster of three, the leader and a lagging follower crash while members are added and removed, leases expire
//! and history is compacted.
//!
//! Without `scripts/test --full`, the single member crashes only the first time, and the cluster at a sample of the points.
//!
//! Needs a server built with failpoints in `QUORATE_FAILPOINTS_BIN`.

use e2e::{Cluster, Setup, Writer, connect, put, reserve_port};
use etcd_client::{MemberAddOptions, PutOptions};
use prerequisites::needs;
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::time::Duration;
use tokio::task::JoinHandle;

fn binary() -> OsString {
    std::env::var_os("QUORATE_FAILPOINTS_BIN").expect("QUORATE_FAILPOINTS_BIN names a server with failpoints")
}

fn names() -> Vec<&'static str> {
    let names = include_str!("../../../../support/src/failpoint/points.rs").lines();
    let names: Vec<&str> = names
        .filter_map(|line| line.trim().strip_prefix('"')?.strip_suffix("\","))
        .collect();
    assert!(names.len() >= 90, "cannot parse the list of failpoints");
    names
}

/// Catches steps whose partial effects break the restart.
#[needs(failpoints)]
#[tokio::test(flavor = "multi_thread")]
async fn crash_of_single_member_loses_no_acknowledged_write() {
    let binary = binary();
    let (mut crashes, mut never) = (0, Vec::new());
    let rounds = support::repetitions(1, 2);
    for name in names() {
        let mut reached = false;
        for before in [0, 9].into_iter().take(rounds) {
            let setup = Setup::default().flag("--snapshot-count=20");
            let mut cluster = setup.prepare(1);
            let terms = format!("{name}={before}*off->panic");
            cluster.members[0].set_binary(binary.as_ref());
            cluster.members[0].set_env(&[("GOFAIL_FAILPOINTS", &terms)]);
            cluster.members[0].start();
            let writer = Writer::start(&cluster.endpoints(), "point", 4);
            // Counts writes, because a busy machine takes seconds to start a member. The limit is for a member that hangs.
            for _ in 0..3000 {
                if cluster.members[0].ended().is_some() {
                    crashes += 1;
                    reached = true;
                    break;
                }
                if writer.count() > 100 {
                    break;
                }
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
            cluster.members[0].kill();
            cluster.members[0].set_env(&[]);
            cluster.members[0].start();
            cluster.wait_serving(0).await;
            writer.finish_and_check(&cluster.endpoints(), "point").await;
            if !reached {
                break;
            }
        }
        if !reached {
            never.push(name);
        }
    }
    println!("{crashes} crashes; not reached by a single writing member: {never:?}");
    assert!(crashes >= 20 * rounds, "only {crashes} crashes");
}

/// Catches the same in steps that need a cluster: sending, receiving and installing snapshots, elections, and
/// membership changes.
#[needs(failpoints)]
#[tokio::test(flavor = "multi_thread")]
async fn crash_in_cluster_loses_no_acknowledged_write() {
    let binary = binary();
    let stride = support::repetitions(4, 1);
    let names: Vec<_> = names().into_iter().step_by(stride).collect();
    // Two clusters at once, because they mostly wait.
    let halves = [0, 1].map(|half| {
        let names: Vec<_> = names.iter().copied().skip(half).step_by(2).collect();
        tokio::spawn(crash_everywhere(binary.clone(), names))
    });
    let (mut crashes, mut reached) = (0, BTreeSet::new());
    for half in halves {
        let (more, names) = half.await.expect("no write is lost");
        crashes += more;
        reached.extend(names);
    }
    let never: Vec<_> = names.iter().filter(|name| !reached.contains(*name)).collect();
    println!(
        "{crashes} crashes; {} failpoints reached, not reached: {never:?}",
        reached.len()
    );
    assert!(
        reached.len() >= 60 / stride,
        "only {} failpoints reached; missing: {never:?}",
        reached.len()
    );
}

async fn crash_everywhere(binary: OsString, names: Vec<&'static str>) -> (usize, BTreeSet<&'static str>) {
    let setup = Setup::default()
        .flag("--snapshot-count=40")
        .flag("--snapshot-catchup-entries=5")
        .flag("--strict-reconfig-check=false")
        .flag("--compaction-batch-limit=10");
    let mut cluster = setup.prepare(3);
    // Ports on which running members accept failpoint commands.
    let reserved = [(); 3].map(|()| reserve_port());
    let control_ports = reserved.each_ref().map(|reserved| reserved.port());
    let set_failpoints = |cluster: &mut Cluster, member: usize, points: &str| {
        let address = format!("127.0.0.1:{}", control_ports[member]);
        let env = [("GOFAIL_HTTP", address.as_str()), ("GOFAIL_FAILPOINTS", points)];
        cluster.members[member].set_env(&env);
    };
    for member in 0..3 {
        cluster.members[member].set_binary(binary.as_ref());
        set_failpoints(&mut cluster, member, "");
    }
    cluster.start_all();
    cluster.wait_ready().await;
    let writer = Writer::start(&cluster.endpoints(), "points", 6);
    // At full speed, the store would grow to 200,000 keys, and each snapshot would take seconds.
    writer.set_pause(Duration::from_millis(20));
    let background_requests = background_requests(&cluster);
    let (mut crashes, mut reached) = (0, BTreeSet::new());
    for name in names {
        for at_leader in [false, true] {
            let leader = cluster.leader().await;
            let lagging = (leader + 1) % 3;
            cluster.members[lagging].kill();
            // More entries than the leader's log keeps.
            writer.progress(60).await;
            let crashing = if at_leader { leader } else { lagging };
            let mut unanswered = false;
            if at_leader {
                match put(control_ports[leader], &format!("/{name}"), "panic").await {
                    Ok((status, words)) => assert_eq!(status, 204, "{words}"),
                    // A failpoint that is reached constantly can crash the member before it responds.
                    Err(_) => unanswered = true,
                }
            } else {
                set_failpoints(&mut cluster, lagging, &format!("{name}=panic"));
            }
            cluster.members[lagging].start();
            for _ in 0..120 {
                if cluster.members[crashing].ended().is_some() {
                    crashes += 1;
                    reached.insert(name);
                    break;
                }
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
            assert!(
                !unanswered || reached.contains(name),
                "{name} was activated, but the member did not crash"
            );
            cluster.members[crashing].kill();
            set_failpoints(&mut cluster, crashing, "");
            cluster.members[crashing].start();
            cluster.wait_ready().await;
        }
    }
    background_requests.iter().for_each(JoinHandle::abort);
    writer.finish_and_check(&cluster.endpoints(), "points").await;
    cluster.assert_same_hash().await;
    (crashes, reached)
}

/// Sends requests of all kinds except plain writes through all members. Their results do not matter.
fn background_requests(cluster: &Cluster) -> Vec<JoinHandle<()>> {
    let endpoints = cluster.endpoints();
    let (ours, theirs, others) = (endpoints.clone(), endpoints.clone(), endpoints);
    vec![
        tokio::spawn(async move {
            let mut client = connect(&ours).await;
            loop {
                if let Ok(lease) = client.lease_grant(1, None).await {
                    let options = PutOptions::new().with_lease(lease.id());
                    let _ = client.put("leased", "", Some(options)).await;
                }
                if let Ok(response) = client.get("leased", None).await {
                    let revision = response.header().map_or(0, |header| header.revision());
                    let _ = client.compact(revision - 5, None).await;
                }
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }),
        tokio::spawn(async move {
            let mut client = connect(&theirs).await;
            loop {
                let options = MemberAddOptions::new().with_is_learner();
                let _ = client.member_add(["http://127.0.0.1:9"], Some(options)).await;
                if let Ok(list) = client.member_list().await {
                    for learner in list.members().iter().filter(|member| member.is_learner()) {
                        let _ = client.member_remove(learner.id()).await;
                    }
                }
                tokio::time::sleep(Duration::from_millis(300)).await;
            }
        }),
        tokio::spawn(async move {
            for endpoint in others.iter().cycle() {
                let mut client = connect(std::slice::from_ref(endpoint)).await;
                let _ = client.defragment().await;
                if let Ok(mut watch) = client
                    .watch("points/", Some(etcd_client::WatchOptions::new().with_prefix()))
                    .await
                {
                    for _ in 0..10 {
                        let message = watch.message();
                        if !matches!(
                            tokio::time::timeout(Duration::from_millis(200), message).await,
                            Ok(Ok(Some(_)))
                        ) {
                            break;
                        }
                    }
                }
            }
        }),
    ]
}
