//! A follower that lags behind its leader, or cannot call it.

use crate::support::{MEMBER, Server, within};
use api::etcdserverpb::watch_client::WatchClient;
use gateway::Options;
use http::{Request, StatusCode};
use model::Revision;
use model::pb::etcdserverpb as pb;
use node::{AppliedEntry, LogArchive};
use parking_lot::Mutex;
use raft_engine::wire::{put_bytes, put_number};
use std::sync::Arc;
use std::time::Duration;
use tonic::Streaming;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;

/// Blocks the apply thread while it is locked.
#[derive(Default)]
struct Brake(Mutex<()>);

impl LogArchive for Brake {
    fn append(&self, _: &[AppliedEntry], _: Revision, _: Duration) {
        drop(self.0.lock());
    }

    fn problem(&self, _: Duration) -> Option<String> {
        None
    }
}

pub(crate) fn encode(fields: &[(u32, u64)]) -> Vec<u8> {
    let mut out = Vec::new();
    fields
        .iter()
        .for_each(|(field, value)| put_number(&mut out, *field, *value));
    out
}

/// Plays a healthy leader of the next term: commits one entry, and sends heartbeats for ever.
async fn lead(engine: raft_engine::Handle) {
    let raft_engine::Status { term, last_index, .. } = engine.status();
    let header = |kind| encode(&[(1, kind), (2, MEMBER), (3, 2), (4, term + 1)]);
    let mut append = [
        header(3),
        encode(&[(5, term), (6, last_index), (8, last_index + 1)]),
    ]
    .concat();
    put_bytes(&mut append, 7, &encode(&[(2, term + 1), (3, last_index + 1)]));
    engine.step(append.into()).unwrap();
    // The flags of a leader that reports, and serves in time.
    let heartbeat = [header(8), encode(&[(11, 0b110)])].concat();
    while engine.step(heartbeat.clone().into()).is_ok() {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

/// Opens a watch that requires a leader, as Kubernetes does.
pub(crate) async fn watch(server: &Server) -> tonic::Result<Streaming<pb::WatchResponse>> {
    let mut request = tonic::Request::new(futures::stream::pending::<pb::WatchRequest>());
    request
        .metadata_mut()
        .insert("hasleader", "true".parse().unwrap());
    Ok(WatchClient::new(server.movable_channel().await)
        .watch(request)
        .await?
        .into_inner())
}

/// Catches: clients wait for timeouts at a member whose store has stalled, or are refused after its recovery.
#[tokio::test]
#[expect(
    clippy::await_holding_lock,
    reason = "only the apply thread waits for the lock"
)]
async fn clients_are_sent_away_until_the_member_has_caught_up() {
    let brake = Arc::new(Brake::default());
    let options = Options {
        leader_loss_timeout: Some(Duration::from_secs(600)),
        ..Default::default()
    };
    let server = Server::with_node(options, |_, node| {
        node.archive = Some(brake.clone());
        node.peers = Arc::new(crate::support::NoPeers { can_call: true });
    })
    .await;
    let second = pb::MemberAddRequest {
        peer_urls: vec!["http://127.0.0.1:1".into()],
        is_learner: false,
    };
    server.cluster().await.member_add(second).await.unwrap();
    within(server.node.leader_watch().wait_for(Option::is_none))
        .await
        .unwrap();

    let stalled = brake.0.lock();
    tokio::spawn(lead(server.node.raft().clone()));
    within(server.node.lag_watch().wait_for(|lags| *lags))
        .await
        .unwrap();
    // An open watch ends, and new ones are refused.
    while let Ok(mut open) = watch(&server).await {
        let error = within(open.message()).await.unwrap_err();
        assert!(error.message().contains("lags"), "{error}");
    }
    let json = Request::post("/v3/kv/put").header("grpc-timeout", "300m");
    let (status, _, _) = crate::http::send(&server, json, r#"{"key":"YQ=="}"#).await;
    assert_eq!(status, StatusCode::GATEWAY_TIMEOUT);
    for path in ["/readyz", "/health"] {
        let (status, reason) = crate::http::get(&server, path).await;
        assert_eq!(status, StatusCode::SERVICE_UNAVAILABLE);
        assert!(reason.contains("member lags behind the others"), "{reason}");
    }
    assert_eq!(crate::http::get(&server, "/livez").await.0, StatusCode::OK);

    drop(stalled);
    within(async {
        while watch(&server).await.is_err() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    })
    .await;
    server.stop().await;
}

/// Catches: a proxy or a load balancer keeps its clients at a member that cannot renew their leases.
#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_cannot_call_its_leader_is_not_serving() {
    let server = Server::with_node(Options::default(), |_, _| {}).await;
    let mut health = HealthClient::new(server.channel().await);
    let changes = health.watch(HealthCheckRequest::default()).await;
    let mut changes = changes.unwrap().into_inner();
    let mut next = async || within(changes.message()).await.unwrap().unwrap().status();
    assert_eq!(next().await, ServingStatus::Serving);
    let second = pb::MemberAddRequest {
        peer_urls: vec!["http://127.0.0.1:1".into()],
        is_learner: false,
    };
    server.cluster().await.member_add(second).await.unwrap();
    within(server.node.leader_watch().wait_for(Option::is_none))
        .await
        .unwrap();

    let leader = tokio::spawn(lead(server.node.raft().clone()));
    assert_eq!(next().await, ServingStatus::NotServing);
    let checked = health.check(HealthCheckRequest::default()).await.unwrap();
    assert_eq!(checked.get_ref().status(), ServingStatus::NotServing);
    leader.abort();
    assert_eq!(next().await, ServingStatus::Serving);
    drop(changes);
    server.stop().await;
}
