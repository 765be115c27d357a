//! Tests of clusters.

use crate::cluster::{Cluster, eventually, get, get_local, grant, member, put, put_with_lease, within};
use model::pb::etcdserverpb as pb;
use model::{LeaseId, MemberId, Rejection, Revision};
use node::{Caller, Error, Handle};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::Instant;

#[tokio::test(flavor = "multi_thread")]
async fn every_member_takes_writes_and_reads() {
    let cluster = Cluster::start(3).await;
    for (number, node) in cluster.nodes.values().enumerate() {
        let key = format!("k{number}");
        put(node, &key, "1").await.unwrap();
        for reader in cluster.nodes.values() {
            assert_eq!(get(reader, &key).await, Ok(Some("1".into())));
        }
    }
    let leader = cluster.leader().await;
    eventually("equal hashes", async || {
        let mut hashes = Vec::new();
        for node in cluster.nodes.values() {
            let hash = within(node.maintenance().hash_kv(Revision(4), &Caller::anonymous())).await;
            hashes.push(hash.map(|hash| hash.hash));
        }
        hashes.iter().all(|hash| hash.is_ok() && *hash == hashes[0])
    })
    .await;
    assert_eq!(
        leader
            .members()
            .list(true, &Caller::anonymous())
            .await
            .unwrap()
            .len(),
        3
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn the_cluster_elects_a_new_leader_when_the_leader_stops() {
    let mut cluster = Cluster::start(3).await;
    let old = cluster.leader().await.member_id();
    put(cluster.node(old.0), "a", "1").await.unwrap();
    cluster.stop(old.0).await;
    let new = cluster.leader().await;
    assert_ne!(new.member_id(), old);
    eventually("a write", async || put(&new, "a", "2").await.is_ok()).await;

    let back = cluster.run(old.0, |_| {});
    within(back.ready()).await;
    assert_eq!(get(&back, "a").await, Ok(Some("2".into())));
}

#[tokio::test(flavor = "multi_thread")]
async fn leadership_is_transferred() {
    let cluster = Cluster::start(3).await;
    let caller = Caller::anonymous();
    let old = cluster.leader().await;
    let target = cluster.followers().await[0].member_id();
    let unknown_member = within(old.members().move_leader(MemberId(99), &caller)).await;
    assert_eq!(
        unknown_member,
        Err(Error::Rejected(Rejection::BadLeaderTransferee))
    );
    within(old.members().move_leader(target, &caller)).await.unwrap();
    eventually("the new leader", async || {
        cluster.leader().await.member_id() == target
    })
    .await;
    let not_leader = within(old.members().move_leader(target, &caller)).await;
    assert_eq!(not_leader, Err(Error::Rejected(Rejection::NotLeader)));
}

/// Fault: writes in flight are lost with the removed leader, and their callers wait for the request timeout.
#[tokio::test(flavor = "multi_thread")]
async fn removing_the_leader_delays_no_write() {
    let cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    let followers = cluster.followers().await;
    let removed = AtomicBool::new(false);
    let write = async |node: &Handle| {
        let (mut slowest, mut after_removal) = (Duration::ZERO, 0);
        while after_removal < 20 {
            let started = Instant::now();
            put(node, "a", "1").await.unwrap();
            slowest = slowest.max(started.elapsed());
            after_removal += u32::from(removed.load(Ordering::Relaxed));
        }
        slowest
    };
    let remove = async {
        let caller = Caller::anonymous();
        within(leader.members().remove(leader.member_id(), &caller))
            .await
            .unwrap();
        removed.store(true, Ordering::Relaxed);
    };
    let (one, two, ()) = tokio::join!(write(&followers[0]), write(&followers[1]), remove);
    let slowest = one.max(two);
    assert!(slowest < leader.request_timeout() / 2, "a write took {slowest:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_partitioned_member_serves_stale_data_only_for_serializable_reads() {
    let cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    put(&leader, "a", "1").await.unwrap();
    let isolated = cluster.followers().await[0].clone();
    eventually("replication", async || get_local(&isolated, "a").await.is_some()).await;
    cluster.net.partition(isolated.member_id());
    put(&leader, "a", "2").await.unwrap();
    assert_eq!(get_local(&isolated, "a").await, Some("1".into()));

    let read = tokio::spawn({
        let isolated = isolated.clone();
        async move { get(&isolated, "a").await }
    });
    tokio::time::sleep(Duration::from_millis(200)).await;
    cluster.net.heal();
    let read = within(read).await.unwrap();
    let changed = Err(Error::Rejected(Rejection::LeaderChanged));
    assert!(read == Ok(Some("2".into())) || read == changed, "{read:?}");
    eventually("catching up", async || {
        get_local(&isolated, "a").await.as_deref() == Some("2")
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn leases_can_be_renewed_through_any_member_and_survive_a_leader_change() {
    let mut cluster = Cluster::start(3).await;
    let caller = Caller::anonymous();
    let follower = cluster.followers().await[0].clone();
    let lease = grant(&follower, 2).await;
    put_with_lease(&follower, "a", "1", lease).await.unwrap();
    assert_eq!(
        within(follower.leases().renew_one(LeaseId(lease), &caller)).await,
        Ok(2)
    );
    // With one request to the leader. One that has not applied all entries yet would stop before the unknown lease.
    let leader = cluster.leader().await;
    within(leader.read_barrier()).await.unwrap();
    let leases = [lease, 404, lease].map(LeaseId);
    let renewed = within(follower.leases().renew(&leases, &caller)).await;
    assert_eq!(renewed, Ok(vec![2, 0, 2]));
    let request = pb::LeaseTimeToLiveRequest {
        id: lease,
        keys: true,
    };
    let time_to_live = within(follower.leases().time_to_live(request, &caller))
        .await
        .unwrap();
    assert_eq!((time_to_live.granted_ttl, time_to_live.keys.len()), (2, 1));
    assert!(time_to_live.ttl >= 0);

    let old = cluster.leader().await.member_id();
    cluster.stop(old.0).await;
    let new = cluster.leader().await;
    assert_eq!(get_local(&new, "a").await, Some("1".into()));
    eventually("the expiry", async || get(&new, "a").await == Ok(None)).await;
    assert_eq!(
        within(new.leases().renew_one(LeaseId(lease), &caller)).await,
        Ok(0)
    );
}

/// Catches leases that never end because each restart gives them their full TTL.
#[tokio::test(flavor = "multi_thread")]
async fn leases_keep_their_remaining_time_when_the_leader_stops_in_order() {
    let patient = |options: &mut node::Options| options.election_timeout = Duration::from_secs(1);
    for size in [1, 3] {
        let mut cluster = Cluster::start_with(size, patient).await;
        let id = grant(&cluster.leader().await, 1000).await;
        let remaining = async |node: &Handle| {
            let request = pb::LeaseTimeToLiveRequest { id, keys: false };
            within(node.leases().time_to_live(request, &Caller::anonymous()))
                .await
                .unwrap()
                .ttl
        };
        eventually("a shorter TTL", async || {
            remaining(&cluster.leader().await).await < 999
        })
        .await;
        // A busy machine can lose a handover, but not each one.
        let mut was_kept = false;
        for _ in 0..5 {
            let leader = cluster.leader().await;
            let (before, member) = (remaining(&leader).await, leader.member_id().0);
            drop(leader);
            cluster.stop(member).await;
            let restarted = cluster.run(member, patient);
            within(restarted.ready()).await;
            was_kept = remaining(&restarted).await <= before && before < 999;
            if was_kept {
                break;
            }
            eventually("a shorter TTL", async || remaining(&restarted).await < 999).await;
        }
        assert!(was_kept, "{size} members");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_grows_by_a_learner_that_is_promoted() {
    let mut cluster = Cluster::start(1).await;
    let caller = Caller::anonymous();
    let first = cluster.node(1).clone();
    put(&first, "a", "1").await.unwrap();

    let added = within(first.members().add(member(2).peer_urls, true, &caller))
        .await
        .unwrap();
    let id = added.member.unwrap().id;
    assert_eq!(added.members.len(), 2);
    let too_many = within(first.members().add(member(3).peer_urls, true, &caller)).await;
    assert_eq!(
        too_many.map(|_| ()),
        Err(Error::Rejected(Rejection::TooManyLearners))
    );
    let early = within(first.members().promote(MemberId(id), &caller, None)).await;
    assert_eq!(
        early.map(|_| ()),
        Err(Error::Rejected(Rejection::LearnerNotReady))
    );

    let learner = cluster.run_joining(id, added.members);
    within(learner.ready()).await;
    assert!(learner.is_learner());
    assert_eq!(get_local(&learner, "a").await, Some("1".into()));
    let result = put(&learner, "a", "2").await;
    assert_eq!(result, Err(Error::Rejected(Rejection::NotSupportedForLearner)));

    eventually("the promotion", async || {
        within(first.members().promote(MemberId(id), &caller, None))
            .await
            .is_ok()
    })
    .await;
    eventually("a voter", async || !learner.is_learner()).await;
    put(&learner, "a", "2").await.unwrap();
    assert_eq!(get(&first, "a").await, Ok(Some("2".into())));
    let voter = within(first.members().promote(MemberId(id), &caller, None)).await;
    assert_eq!(
        voter.map(|_| ()),
        Err(Error::Rejected(Rejection::MemberNotLearner))
    );

    let urls = vec!["http://elsewhere:2380".to_owned()];
    let updated = within(first.members().update(MemberId(id), urls.clone(), &caller))
        .await
        .unwrap();
    assert_eq!(updated.member.unwrap().peer_urls, urls);

    within(first.members().remove(MemberId(id), &caller))
        .await
        .unwrap();
    assert_eq!(within(learner.stopped()).await, Ok(()));
    assert!(learner.is_removed());
    put(&first, "a", "3").await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lagging_member_gets_a_snapshot() {
    let small = |options: &mut node::Options| {
        options.raft.snapshot_count = 10;
        options.raft.log_retain_entries = 5;
    };
    let mut cluster = Cluster::start_with(3, small).await;
    let leader = cluster.leader().await;
    let late = cluster.followers().await[0].clone();
    let id = late.member_id();
    let (control, mut responses) = late.watch_hub().open(watch::StreamOptions::default());
    control.create(&pb::WatchCreateRequest {
        key: "k".into(),
        range_end: "l".into(),
        ..Default::default()
    });
    let mut next = async || {
        within(std::future::poll_fn(|cx| responses.poll_next(cx)))
            .await
            .unwrap()
    };
    assert!(next().await.created);

    cluster.net.partition(id);
    let lease = grant(&leader, 3600).await;
    for number in 0..100 {
        put_with_lease(&leader, &format!("k{number}"), "1", lease)
            .await
            .unwrap();
    }
    cluster.net.heal();
    eventually("the snapshot", async || get_local(&late, "k99").await.is_some()).await;
    // The leases of a snapshot follow its keys.
    eventually("the lease", async || {
        late.leases().list(&Caller::anonymous()) == Ok(vec![LeaseId(lease)])
    })
    .await;

    // Watchers received all events.
    let mut seen = 0;
    while seen < 100 {
        seen += next().await.events.len();
    }
    assert_eq!(seen, 100);

    // The installed store is still active after a restart.
    eventually("a write", async || put(&late, "after", "1").await.is_ok()).await;
    cluster.crash(id.0).await;
    let back = cluster.run(id.0, small);
    within(back.ready()).await;
    assert_eq!(get(&back, "k99").await, Ok(Some("1".into())));
    assert_eq!(get(&back, "after").await, Ok(Some("1".into())));
}

#[tokio::test(flavor = "multi_thread")]
async fn force_new_cluster_keeps_only_the_survivor() {
    let mut cluster = Cluster::start(3).await;
    let caller = Caller::anonymous();
    put(cluster.node(2), "a", "1").await.unwrap();
    assert_eq!(get(cluster.node(1), "a").await, Ok(Some("1".into())));
    for id in 1..=3 {
        cluster.stop(id).await;
    }
    let alone = cluster.run_on(1, |_, resources| resources.force_new_cluster = true);
    within(alone.ready()).await;
    let members = within(alone.members().list(true, &caller)).await.unwrap();
    assert_eq!(members.iter().map(|member| member.id).collect::<Vec<_>>(), [1]);
    assert_eq!(get(&alone, "a").await, Ok(Some("1".into())));
    put(&alone, "a", "2").await.unwrap();

    // The member stays alone without being forced again.
    cluster.stop(1).await;
    let alone = cluster.run(1, |_| {});
    within(alone.ready()).await;
    assert_eq!(get(&alone, "a").await, Ok(Some("2".into())));
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_quorum_requests_time_out() {
    let mut cluster = Cluster::start(3).await;
    let survivor = cluster.leader().await;
    let others: Vec<u64> = (1..=3).filter(|id| *id != survivor.member_id().0).collect();
    put(&survivor, "a", "1").await.unwrap();
    let (lease, caller) = (LeaseId(grant(&survivor, 60).await), Caller::anonymous());
    for id in others {
        cluster.stop(id).await;
    }
    let leaderless = async {
        eventually("the end of leadership", async || survivor.leader().is_none()).await;
        put(&survivor, "a", "3").await
    };
    // Renewals succeed until another leader could have been elected.
    let renewals = async {
        loop {
            if let Err(error) = survivor.leases().renew_one(lease, &caller).await {
                return error;
            }
        }
    };
    let (write, read, renewal, late_write) = tokio::join!(
        put(&survivor, "a", "2"),
        get(&survivor, "a"),
        renewals,
        leaderless
    );
    let rejected = |rejection| Error::Rejected(rejection);
    let lost = rejected(Rejection::TimeoutConnectionLost);
    let late = rejected(Rejection::Timeout);
    let write = write.unwrap_err();
    assert!(
        write == lost || write == late || write == Error::DeadlineExceeded,
        "{write:?}"
    );
    assert_eq!(read, Err(late));
    assert_eq!(renewal, rejected(Rejection::NoLeader));
    assert_eq!(late_write, Err(Error::DeadlineExceeded));
    assert_eq!(get_local(&survivor, "a").await, Some("1".into()));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_corrupt_member_raises_the_alarm() {
    let checked =
        |options: &mut node::Options| options.corruption_checks.periodic = Some(Duration::from_millis(50));
    let mut cluster = Cluster::start_with(3, checked).await;
    let leader = cluster.leader().await;
    for number in 0..10 {
        put(&leader, "a", &number.to_string()).await.unwrap();
    }
    let bad = cluster.followers().await[0].member_id();
    eventually("replication", async || {
        get_local(cluster.node(bad.0), "a").await.as_deref() == Some("9")
    })
    .await;
    within(cluster.node(bad.0).maintenance().check_initial_corruption())
        .await
        .unwrap();
    cluster.stop(bad.0).await;
    cluster.corrupt(bad.0, b'9');
    let node = cluster.run(bad.0, checked);
    within(node.ready()).await;
    assert!(matches!(
        within(node.maintenance().check_initial_corruption()).await,
        Err(Error::Fault(_))
    ));

    let leader = cluster.leader().await;
    leader.maintenance().start_corruption_checks();
    eventually("the alarm", async || leader.alarms().corrupt()).await;
    let alarms = leader.alarms().list(pb::AlarmType::Corrupt as i32);
    assert_eq!(
        alarms.iter().map(|alarm| alarm.member_id).collect::<Vec<_>>(),
        [bad.0]
    );
    assert_eq!(
        put(&leader, "a", "1").await,
        Err(Error::Rejected(Rejection::Corrupt))
    );
}
