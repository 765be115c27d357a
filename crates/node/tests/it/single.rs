//! Tests of a single node.

use crate::cluster::{Cluster, eventually, get, get_local, grant, put, put_with_lease, within};
use model::pb::authpb::{Permission, permission::Type};
use model::pb::etcdserverpb as pb;
use model::{LeaseId, Rejection, Request, Response};
use node::{Caller, Error, Handle};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use storage::faulty::{FaultyBackend, Operation};

#[tokio::test(flavor = "multi_thread")]
async fn a_put_can_be_read() {
    let cluster = Cluster::start(1).await;
    let node = cluster.node(1);
    assert_eq!(put(node, "a", "1").await, Ok(2));
    assert_eq!(put(node, "a", "2").await, Ok(3));
    assert_eq!(get(node, "a").await, Ok(Some("2".into())));
    assert_eq!(get(node, "b").await, Ok(None));

    let header = node.header();
    assert_eq!((header.cluster_id, header.member_id, header.revision), (7, 1, 3));
    let members = node.members().list(true, &Caller::anonymous()).await.unwrap();
    assert_eq!(members.len(), 1);
    assert_eq!(
        (members[0].name.as_str(), members[0].client_urls.len()),
        ("m1", 1)
    );
    eventually("the cluster version", async || {
        node.cluster_version().as_deref() == Some("3.7.0")
    })
    .await;
    let status = node.maintenance().status(&Caller::anonymous()).unwrap();
    assert_eq!(
        (status.leader, status.errors.len(), status.version.as_str()),
        (1, 0, "3.7.1")
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restart_restores_all_data() {
    let mut cluster = Cluster::start(1).await;
    let lease = grant(cluster.node(1), 3600).await;
    put_with_lease(cluster.node(1), "a", "1", lease).await.unwrap();
    cluster.stop(1).await;

    let node = cluster.run(1, |_| {});
    within(node.ready()).await;
    assert_eq!(get(&node, "a").await, Ok(Some("1".into())));
    assert_eq!(put(&node, "a", "2").await, Ok(3));

    // A crash resets the store to its last flush; the log contains the rest.
    let applied_before = node.applied();
    cluster.crash(1).await;
    let node = cluster.run(1, |_| {});
    within(node.ready()).await;
    assert_eq!(get(&node, "a").await, Ok(Some("2".into())));
    assert!(node.applied() > applied_before);
    assert_eq!(node.leases().list(&Caller::anonymous()), Ok(vec![LeaseId(lease)]));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stopped_node_rejects_requests() {
    let mut cluster = Cluster::start(1).await;
    let node = cluster.node(1).clone();
    cluster.stop(1).await;
    assert_eq!(
        put(&node, "a", "1").await,
        Err(Error::Rejected(Rejection::Stopped))
    );
    assert_eq!(get(&node, "a").await, Err(Error::Rejected(Rejection::Stopped)));
    assert_eq!(within(node.stopped()).await, Ok(()));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_expired_lease_deletes_its_keys() {
    let cluster = Cluster::start(1).await;
    let node = cluster.node(1);
    let lease = grant(node, 1).await;
    put_with_lease(node, "mortal", "1", lease).await.unwrap();
    let kept = grant(node, 1).await;
    put_with_lease(node, "kept", "1", kept).await.unwrap();
    let caller = Caller::anonymous();
    eventually("the expiry", async || {
        assert_eq!(
            within(node.leases().renew_one(LeaseId(kept), &caller)).await,
            Ok(1)
        );
        get_local(node, "mortal").await.is_none()
    })
    .await;
    assert_eq!(get_local(node, "kept").await, Some("1".into()));
    assert_eq!(
        within(node.leases().renew_one(LeaseId(lease), &caller)).await,
        Ok(0)
    );

    let request = |id| pb::LeaseTimeToLiveRequest { id, keys: true };
    let expired = within(node.leases().time_to_live(request(lease), &caller))
        .await
        .unwrap();
    assert_eq!((expired.ttl, expired.granted_ttl), (-1, 0));
    let existing = within(node.leases().time_to_live(request(kept), &caller))
        .await
        .unwrap();
    assert_eq!(
        (existing.granted_ttl, &existing.keys[..]),
        (1, &[bytes::Bytes::from("kept")][..])
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn read_only_transactions_append_no_entry() {
    let cluster = Cluster::start(1).await;
    let node = cluster.node(1);
    put(node, "a", "1").await.unwrap();
    eventually("the cluster version", async || node.cluster_version().is_some()).await;
    let before = node.applied();
    let range = pb::RequestOp {
        request: Some(pb::request_op::Request::RequestRange(pb::RangeRequest {
            key: "a".into(),
            ..Default::default()
        })),
    };
    let request = pb::TxnRequest {
        success: vec![range],
        ..Default::default()
    };
    let response = within(node.keys().txn(request.clone(), &Caller::anonymous()))
        .await
        .unwrap();
    assert!(response.succeeded && response.responses.len() == 1);
    assert_eq!(node.applied(), before);

    let nested = pb::RequestOp {
        request: Some(pb::request_op::Request::RequestTxn(request)),
    };
    let request = pb::TxnRequest {
        success: vec![nested],
        ..Default::default()
    };
    within(node.keys().txn(request, &Caller::anonymous()))
        .await
        .unwrap();
    assert!(node.applied() > before);
}

#[tokio::test(flavor = "multi_thread")]
async fn watchers_receive_events() {
    let cluster = Cluster::start(1).await;
    let node = cluster.node(1);
    let (control, mut responses) = node.watch_hub().open(watch::StreamOptions::default());
    control.create(&pb::WatchCreateRequest {
        key: "a".into(),
        ..Default::default()
    });
    let mut next = async || {
        within(std::future::poll_fn(|cx| responses.poll_next(cx)))
            .await
            .unwrap()
    };
    assert!(next().await.created);
    put(node, "a", "1").await.unwrap();
    put(node, "b", "1").await.unwrap();
    put(node, "a", "2").await.unwrap();
    assert_eq!(next().await.header.unwrap().revision, 2);
    assert_eq!(next().await.header.unwrap().revision, 4);
    drop(control);
}

#[tokio::test(flavor = "multi_thread")]
async fn exceeding_the_quota_raises_the_alarm_and_rejects_writes() {
    let cluster = Cluster::start_with(1, |options| options.quota_bytes = Some(200_000)).await;
    let node = cluster.node(1);
    let value = "x".repeat(20_000);
    let mut rejection = None;
    for _ in 0..20 {
        if let Err(error) = put(node, "a", &value).await {
            rejection = Some(error);
            break;
        }
    }
    assert_eq!(rejection, Some(Error::Rejected(Rejection::NoSpace)));
    eventually("the alarm", async || node.alarms().no_space()).await;
    assert_eq!(
        put(node, "b", "1").await,
        Err(Error::Rejected(Rejection::NoSpace))
    );

    // Compaction and defragmentation free space, but the alarm stays until a client deactivates it.
    let caller = Caller::anonymous();
    let request = pb::CompactionRequest {
        revision: node.header().revision,
        physical: true,
    };
    within(node.keys().compact(request, &caller)).await.unwrap();
    within(node.maintenance().defragment(&caller)).await.unwrap();
    assert_eq!(
        put(node, "b", "1").await,
        Err(Error::Rejected(Rejection::NoSpace))
    );
    let request = pb::AlarmRequest {
        action: pb::alarm_request::AlarmAction::Deactivate as i32,
        member_id: 1,
        alarm: pb::AlarmType::Nospace as i32,
    };
    within(node.maintenance().alarm(request, &caller)).await.unwrap();
    put(node, "b", "1").await.unwrap();
}

/// Catches an alarm that keeps rejecting writes after a compaction has freed space, and one that is cleared without space.
#[tokio::test(flavor = "multi_thread")]
async fn the_alarm_is_cleared_once_compaction_has_freed_space() {
    let cluster = Cluster::start_with(1, |options| {
        options.quota_bytes = Some(200_000);
        options.space.alarm_clear_delay = Some(Duration::from_millis(1));
    })
    .await;
    let node = cluster.node(1);
    let value = "x".repeat(1000);
    eventually("the alarm", async || {
        _ = put(node, "a", &value).await;
        node.alarms().no_space()
    })
    .await;
    let size = |node: &Handle| node.maintenance().status(&Caller::anonymous()).unwrap().db_size;
    assert!(size(node) > 180_000);

    let request = pb::CompactionRequest {
        revision: node.header().revision,
        physical: true,
    };
    within(node.keys().compact(request, &Caller::anonymous()))
        .await
        .unwrap();
    eventually("the end of the alarm", async || !node.alarms().no_space()).await;
    assert!(size(node) < 40_000, "freed space is still charged");
    put(node, "b", "1").await.unwrap();

    // The alarm of a member that was removed meanwhile.
    let request = pb::AlarmRequest {
        action: pb::alarm_request::AlarmAction::Activate as i32,
        member_id: 99,
        alarm: pb::AlarmType::Nospace as i32,
    };
    within(node.maintenance().alarm(request, &Caller::anonymous()))
        .await
        .unwrap();
    eventually("the end of the alarm", async || !node.alarms().no_space()).await;
}

/// Catches a rejected write without an alarm, in a store that counts as having space.
#[tokio::test(flavor = "multi_thread")]
async fn a_large_write_raises_the_alarm() {
    let cluster = Cluster::start_with(1, |options| {
        options.quota_bytes = Some(13 * 4096);
        options.space.alarm_clear_delay = Some(Duration::from_secs(3600));
    })
    .await;
    let node = cluster.node(1);
    while put(node, "a", &"x".repeat(4096)).await.is_ok() {}
    eventually("the alarm", async || node.alarms().no_space()).await;
}

/// Catches a stop that waits for the pause between two compaction steps.
#[tokio::test(flavor = "multi_thread")]
async fn a_stop_ends_the_pause_of_a_compaction() {
    let mut cluster = Cluster::start_with(1, |options| {
        options.compaction_batch = 4;
        options.compaction_pause = Duration::from_secs(3600);
    })
    .await;
    let caller = Caller::anonymous();
    let node = cluster.node(1).clone();
    for _ in 0..10 {
        put(&node, "a", "x").await.unwrap();
    }
    let in_use = |node: &Handle| node.maintenance().status(&caller).unwrap().db_size_in_use;
    let before = in_use(&node);
    let request = pb::CompactionRequest {
        revision: 8,
        physical: false,
    };
    within(node.keys().compact(request, &caller)).await.unwrap();
    eventually("a first step", async || in_use(&node) < before).await;
    cluster.stop(1).await;
}

/// Catches a threshold that is ignored, or compared with the total size instead of the size that can be freed.
#[tokio::test(flavor = "multi_thread")]
async fn a_start_defragments_if_enough_space_is_free() {
    let mut cluster = Cluster::start(1).await;
    let caller = Caller::anonymous();
    let node = cluster.node(1).clone();
    for _ in 0..20 {
        put(&node, "a", &"x".repeat(1000)).await.unwrap();
    }
    let request = pb::CompactionRequest {
        revision: node.header().revision,
        physical: true,
    };
    within(node.keys().compact(request, &caller)).await.unwrap();
    let free = |node: &Handle| {
        let status = node.maintenance().status(&caller).unwrap();
        status.db_size - status.db_size_in_use
    };
    let freeable = free(&node);
    assert!(freeable > 15_000, "{freeable}");

    cluster.stop(1).await;
    let node = cluster.run(1, |options| {
        options.defrag_threshold = Some(freeable as u64 + 10_000)
    });
    within(node.ready()).await;
    assert!(free(&node) >= freeable, "too little was free");

    cluster.stop(1).await;
    let node = cluster.run(1, |options| options.defrag_threshold = Some(15_000));
    eventually("the space to be given back", async || free(&node) < 15_000).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_that_is_too_large_is_rejected() {
    let cluster = Cluster::start(1).await;
    let value = "x".repeat(1_572_864);
    let rejection = put(cluster.node(1), "a", &value).await;
    assert_eq!(rejection, Err(Error::Rejected(Rejection::RequestTooLarge)));
}

/// Enables authentication, with `ada` as a user without a role.
async fn enable_authentication(node: &Handle) {
    let anonymous = Caller::anonymous();
    for name in ["root", "ada"] {
        let request = pb::AuthUserAddRequest {
            name: name.to_owned(),
            hashed_password: within(node.logins().hash_password(format!("{name}'s")))
                .await
                .unwrap(),
            ..Default::default()
        };
        within(node.propose(Request::AuthUserAdd(request), &anonymous))
            .await
            .unwrap();
    }
    let grant = pb::AuthUserGrantRoleRequest {
        user: "root".into(),
        role: "root".into(),
    };
    within(node.propose(Request::AuthUserGrantRole(grant), &anonymous))
        .await
        .unwrap();
    within(node.propose(Request::AuthEnable(pb::AuthEnableRequest {}), &anonymous))
        .await
        .unwrap();
}

/// Catches a user without a role who stops all writes with the NOSPACE alarm, or fills the memory with leases.
#[tokio::test(flavor = "multi_thread")]
async fn a_user_without_a_role_exhausts_neither_the_quota_nor_the_memory() {
    let cluster = Cluster::start_on(1, |options, resources| {
        options.quota_bytes = Some(1 << 20);
        resources.memory_bytes = 1 << 20;
    })
    .await;
    let node = cluster.node(1);
    enable_authentication(node).await;
    let [root, ada] = ["root", "ada"].map(|name| Caller {
        username: name.to_owned(),
        auth_revision: node.auth().revision(),
        memory: None,
    });
    let put = |bytes: usize| {
        Request::Put(pb::PutRequest {
            key: "a".into(),
            value: vec![0; bytes].into(),
            ..Default::default()
        })
    };
    for caller in [&ada, &Caller::anonymous()] {
        let rejected = within(node.propose(put(1 << 20), caller)).await;
        assert_eq!(rejected, Err(Error::Rejected(Rejection::NoSpace)));
    }
    let lease = pb::LeaseGrantRequest { ttl: 3600, id: 0 };
    let mut granted = 0;
    while within(node.leases().grant(lease, &ada)).await.is_ok() {
        granted += 1;
        assert!(granted < 1000, "the leases have no limit");
    }
    assert!(granted > 100);
    within(node.leases().grant(lease, &root)).await.unwrap();
    within(node.propose(put(1), &root)).await.unwrap();
    assert!(!node.alarms().no_space());
    within(node.propose(put(1 << 20), &root)).await.unwrap_err();
    eventually("the alarm", async || node.alarms().no_space()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn authenticated_users_get_only_their_permissions() {
    let cluster = Cluster::start(1).await;
    let node = cluster.node(1);
    enable_authentication(node).await;
    assert_eq!(
        put(node, "a", "1").await,
        Err(Error::Rejected(Rejection::UserEmpty))
    );
    let log_in = async |name: &str, password: &str| {
        let request = pb::AuthenticateRequest {
            name: name.to_owned(),
            password: password.to_owned(),
        };
        within(node.logins().authenticate(request, None)).await
    };
    let failed = Err(Error::Rejected(Rejection::AuthFailed));
    assert_eq!(log_in("ada", "wrong").await.map(|_| ()), failed);
    assert_eq!(log_in("nobody", "wrong").await.map(|_| ()), failed);
    let token = log_in("root", "root's").await.unwrap().token;
    let root = within(node.logins().identify(&token)).await.unwrap();
    assert_eq!(root.username, "root");
    let request = Request::Put(pb::PutRequest {
        key: "a".into(),
        ..Default::default()
    });
    assert!(matches!(
        within(node.propose(request.clone(), &root)).await,
        Ok(Response::Put(_))
    ));
    let token = log_in("ada", "ada's").await.unwrap().token;
    let ada = within(node.logins().identify(&token)).await.unwrap();
    let denied = Err(Error::Rejected(Rejection::PermissionDenied));
    assert_eq!(within(node.propose(request, &ada)).await, denied);
    assert_eq!(
        node.logins().authorize_root(&ada),
        Err(Error::Rejected(Rejection::PermissionDenied))
    );
    assert_eq!(node.logins().authorize_user(&ada), Ok(()));
    let forged = within(node.logins().identify("abcdefghijklmnop.1")).await;
    assert_eq!(forged.unwrap_err(), Error::Rejected(Rejection::InvalidAuthToken));
}

/// Fault: an administrator reduces a permission, and the user keeps the old one. In etcd that happens if the role has
/// another range with the same key.
#[tokio::test(flavor = "multi_thread")]
async fn a_permission_can_be_reduced() {
    let cluster = Cluster::start(1).await;
    let node = cluster.node(1);
    let propose = async |request| within(node.propose(request, &Caller::anonymous())).await.unwrap();
    let name = "r".to_owned();
    propose(Request::AuthRoleAdd(pb::AuthRoleAddRequest {
        name: name.clone(),
    }))
    .await;
    let permission = |kind: Type, range_end: &'static str| Permission {
        perm_type: kind.into(),
        key: "a".into(),
        range_end: range_end.into(),
    };
    for perm in [
        permission(Type::Read, "c"),
        permission(Type::Readwrite, ""),
        permission(Type::Read, ""),
    ] {
        let name = name.clone();
        let perm = Some(perm);
        propose(Request::AuthRoleGrantPermission(
            pb::AuthRoleGrantPermissionRequest { name, perm },
        ))
        .await;
    }
    let role = propose(Request::AuthRoleGet(pb::AuthRoleGetRequest { role: name })).await;
    let Response::AuthRoleGet(role) = role else {
        panic!("{role:?}");
    };
    assert_eq!(
        role.perm,
        [permission(Type::Read, "c"), permission(Type::Read, "")]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn metrics_have_etcds_names() {
    let registry = prometheus::Registry::new();
    let shared_registry = registry.clone();
    let cluster = Cluster::start_on(1, move |_, resources| {
        resources.registry = shared_registry.clone()
    })
    .await;
    let node = cluster.node(1);
    put(node, "a", "1").await.unwrap();
    put(node, "a", "2").await.unwrap();
    eventually("the cluster version", async || node.cluster_version().is_some()).await;
    let text = prometheus::TextEncoder::new()
        .encode_to_string(&registry.gather())
        .unwrap();
    for line in [
        "etcd_mvcc_put_total 2",
        "etcd_debugging_mvcc_keys_total 1",
        "etcd_debugging_mvcc_current_revision 3",
        "etcd_server_has_leader 1",
        "etcd_server_is_leader 1",
        "etcd_server_is_learner 0",
        "etcd_server_version{server_version=\"3.7.1\"} 1",
        "etcd_cluster_version{cluster_version=\"3.7\"} 1",
        "etcd_server_id{server_id=\"1\"} 1",
    ] {
        assert!(
            text.lines().any(|found| found == line),
            "{line} is missing in\n{text}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_writes_get_distinct_revisions() {
    let cluster = Cluster::start(1).await;
    let node = cluster.node(1);
    let writers = (0..200).map(|writer| {
        let node = node.clone();
        tokio::spawn(async move { put(&node, &format!("k{writer}"), "v").await.unwrap() })
    });
    let mut revisions = Vec::new();
    for writer in writers.collect::<Vec<_>>() {
        revisions.push(within(writer).await.unwrap());
    }
    revisions.sort();
    assert_eq!(revisions, (2..202).collect::<Vec<_>>());
    tokio::time::timeout(Duration::from_secs(1), node.wait_applied(node.applied()))
        .await
        .unwrap()
        .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failing_store_stops_the_node_without_acknowledging_requests() {
    let faulty: Arc<OnceLock<Arc<FaultyBackend>>> = Arc::default();
    let slot = faulty.clone();
    let mut cluster = Cluster::start_on(1, move |_, resources| {
        let (open, slot) = (resources.open_store.clone(), slot.clone());
        resources.open_store = Arc::new(move |path| {
            let store = Arc::new(FaultyBackend::new(open(path)?));
            let _ = slot.set(store.clone());
            Ok(store)
        });
    })
    .await;
    let node = cluster.node(1).clone();
    put(&node, "a", "1").await.unwrap();
    // Wait for background writes, so that the put is the first write to fail.
    eventually("the cluster version", async || node.cluster_version().is_some()).await;
    faulty.get().unwrap().fail_from(Operation::Write, 1);
    let stopped = Err(Error::Rejected(Rejection::Stopped));
    assert_eq!(put(&node, "a", "2").await, stopped);
    assert!(within(node.stopped()).await.is_err());
    assert_eq!(put(&node, "a", "3").await, stopped);
    assert_eq!(
        get(&node, "a").await.map(|_| ()),
        Err(Error::Rejected(Rejection::Stopped))
    );

    // The log contains the committed entries; a working store gets them from there.
    cluster.stop(1).await;
    let node = cluster.run(1, |_| {});
    within(node.ready()).await;
    assert_eq!(get(&node, "a").await, Ok(Some("2".into())));
}
