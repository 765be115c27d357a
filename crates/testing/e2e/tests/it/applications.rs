//! What applications with several endpoints and long-lived streams rely on.

use e2e::{Cluster, Setup};
use etcd_client::{Client, ConnectOptions, GetOptions, Txn, TxnOp, WatchOptions};
use std::time::Duration;
use tokio::time::{sleep, timeout};

const PATIENCE: Duration = Duration::from_secs(60);

pub(crate) async fn enable_auth(cluster: &Cluster) {
    let mut client = cluster.client().await;
    client.user_add("root", "first", None).await.unwrap();
    client.user_grant_role("root", "root").await.unwrap();
    client.auth_enable().await.unwrap();
}

pub(crate) async fn log_in(cluster: &Cluster, member: usize, password: &str) -> anyhow::Result<Client> {
    let options = ConnectOptions::new().with_user("root", password);
    Ok(Client::connect([cluster.members[member].endpoint()], Some(options)).await?)
}

/// Lets a paused member continue when the requests are waiting in its sockets.
async fn on_resume<T>(cluster: &Cluster, member: usize, requests: impl Future<Output = T>) -> T {
    let resume = async {
        sleep(Duration::from_millis(20)).await;
        cluster.members[member].resume();
    };
    tokio::join!(requests, resume).0
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_catches_up_before_it_reports_a_future_revision() {
    let mut cluster = Setup::default().flag("--election-timeout=2000").start(3).await;
    let leader = cluster.leader().await;
    let follower = (leader + 1) % 3;
    let (mut writer, reader) = (cluster.client_of(leader).await, cluster.client_of(follower).await);
    let at = |revision| GetOptions::new().with_serializable().with_revision(revision);
    let error = reader.kv_client().get("a", Some(at(1000))).await.unwrap_err();
    assert!(error.to_string().contains("future revision"), "{error}");
    for round in 0..15 {
        cluster.members[follower].pause();
        let options = at(writer
            .put("a", "", None)
            .await
            .unwrap()
            .header()
            .unwrap()
            .revision());
        let read = async {
            match round % 3 {
                0 => reader.kv_client().get("a", Some(options)).await.map(drop),
                1 => reader
                    .kv_client()
                    .get("a", Some(options.with_prefix()))
                    .await
                    .map(drop),
                _ => reader
                    .kv_client()
                    .txn(Txn::new().and_then([TxnOp::get("a", Some(options))]))
                    .await
                    .map(drop),
            }
        };
        on_resume(&cluster, follower, read).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_is_behind_accepts_only_the_new_password() {
    let mut cluster = Setup::default()
        .flag("--bcrypt-cost=4")
        .flag("--election-timeout=2000")
        .start(3)
        .await;
    let leader = cluster.leader().await;
    let follower = (leader + 1) % 3;
    enable_auth(&cluster).await;
    for passwords in ["first", "second", "first", "third", "fourth"].windows(2) {
        let (old, new) = (passwords[0], passwords[1]);
        log_in(&cluster, follower, old).await.unwrap();
        cluster.members[follower].pause();
        log_in(&cluster, leader, old)
            .await
            .unwrap()
            .user_change_password("root", new)
            .await
            .unwrap();
        let logins = async { tokio::join!(log_in(&cluster, follower, old), log_in(&cluster, follower, new)) };
        let (with_old, with_new) = on_resume(&cluster, follower, logins).await;
        assert!(
            with_old
                .err()
                .unwrap()
                .to_string()
                .contains("authentication failed")
        );
        with_new.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_first_login_runs_bcrypt_unless_the_cache_is_off() {
    for (size, checks) in [(10, 1), (0, 5)] {
        let cluster = Setup::default()
            .flag("--bcrypt-cost=4")
            .flag(&format!("--password-cache-size={size}"))
            .start(1)
            .await;
        enable_auth(&cluster).await;
        for _ in 0..5 {
            log_in(&cluster, 0, "first").await.unwrap();
        }
        let (_, metrics) = e2e::get(cluster.members[0].client_port, "/metrics")
            .await
            .unwrap();
        assert!(metrics.contains(&format!("\nquorate_password_checks_total {checks}\n")));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_open_stream_keeps_its_token_until_the_password_changes() {
    let cluster = Setup::default()
        .flag("--bcrypt-cost=4")
        .flag("--auth-token-ttl=2")
        .start(1)
        .await;
    enable_auth(&cluster).await;
    let mut client = log_in(&cluster, 0, "first").await.unwrap();
    let mut stream = client.watch("a", None).await.unwrap();
    assert!(stream.message().await.unwrap().unwrap().created());
    sleep(Duration::from_secs(4)).await;
    stream.watch("b", None).await.unwrap();
    assert_eq!(stream.message().await.unwrap().unwrap().cancel_reason(), "");
    client.user_change_password("root", "second").await.unwrap();
    let error = stream.message().await.unwrap_err().to_string();
    assert!(error.contains("invalid auth token"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_idle_watch_learns_of_each_compacted_revision() {
    let cluster = Cluster::start(1).await;
    let mut client = cluster.client().await;
    let mut stream = client
        .watch("idle", Some(WatchOptions::new().with_progress_notify()))
        .await
        .unwrap();
    assert!(stream.message().await.unwrap().unwrap().created());
    for _ in 0..2 {
        let revision = client
            .put("other", "", None)
            .await
            .unwrap()
            .header()
            .unwrap()
            .revision();
        client.compact(revision, None).await.unwrap();
        let progress = timeout(PATIENCE, stream.message())
            .await
            .unwrap()
            .unwrap()
            .unwrap();
        assert_eq!(progress.header().unwrap().revision(), revision);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn on_request_any_library_is_sent_away_without_a_leader() {
    let mut cluster = Setup::default().flag("--leader-loss-all-clients").start(3).await;
    let mut stream = cluster.client_of(0).await.watch("a", None).await.unwrap();
    assert!(stream.message().await.unwrap().unwrap().created());
    cluster.members[1..].iter_mut().for_each(e2e::Member::kill);
    let error = timeout(PATIENCE, stream.message()).await.unwrap().unwrap_err();
    assert!(error.to_string().contains("lost its leader"), "{error}");
}
