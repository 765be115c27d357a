//! Calls that require a leader, at a member that has just lost it.

use crate::lagging::{encode, watch};
use crate::support::{MEMBER, Server, rejection, within};
use gateway::Options;
use http::{Request, StatusCode};
use model::MemberId;
use model::pb::etcdserverpb as pb;
use std::time::Duration;
use tonic::Code;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_client::HealthClient;

const HEARTBEAT: u64 = 8;
const FOR_EVER: Duration = Duration::from_secs(600);

/// Plays another member, which sends one heartbeat as the leader of the next term.
fn lead(server: &Server) {
    let raft = server.node.raft();
    let message = encode(&[(1, HEARTBEAT), (2, MEMBER), (3, 2), (4, raft.status().term + 1)]);
    raft.step(message.into()).unwrap();
}

/// Starts a member, and adds a second one that does not exist.
async fn one_of_two(election_timeout: Duration) -> Server {
    let options = Options {
        leader_loss_timeout: None,
        ..Default::default()
    };
    let server = Server::with_node(options, |node, _| node.election_timeout = election_timeout).await;
    let second = pb::MemberAddRequest {
        peer_urls: vec!["http://127.0.0.1:1".into()],
        is_learner: false,
    };
    server.cluster().await.member_add(second).await.unwrap();
    within(async {
        while server.node.cluster().voters().count() < 2 {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    })
    .await;
    server
}

/// Catches: a Go client gives up its watch, because it has reconnected before the next leader was elected.
#[tokio::test]
async fn a_watch_waits_for_the_next_leader() {
    let server = one_of_two(FOR_EVER).await;
    lead(&server);
    let mut leader = server.node.leader_watch();
    within(leader.wait_for(|leader| *leader == Some(MemberId(2))))
        .await
        .unwrap();
    server.node.raft().report_down(2);
    within(leader.wait_for(Option::is_none)).await.unwrap();
    let election = async {
        // Neither a health check nor a call with a deadline waits that long.
        let mut check = tonic::Request::new(HealthCheckRequest::default());
        check.metadata_mut().insert("hasleader", "true".parse().unwrap());
        let health = HealthClient::new(server.channel().await).check(check).await;
        assert_eq!(
            rejection(health),
            (Code::Unavailable, "etcdserver: no leader".into())
        );
        let put = Request::post("/v3/kv/put")
            .header("grpc-timeout", "2S")
            .header("grpc-metadata-hasleader", "true");
        let (status, _, error) = crate::http::send(&server, put, r#"{"key":"YQ=="}"#).await;
        assert_eq!(status, StatusCode::SERVICE_UNAVAILABLE);
        assert!(error.contains("no leader"), "{error}");
        lead(&server);
    };
    let (opened, ()) = within(async { tokio::join!(watch(&server), election) }).await;
    drop(opened.unwrap());
    server.stop().await;
}

/// Catches: a watch waits for ever at a member that is cut off.
#[tokio::test]
async fn a_watch_fails_if_no_leader_is_elected() {
    let server = one_of_two(Duration::from_millis(200)).await;
    within(server.node.leader_watch().wait_for(Option::is_none))
        .await
        .unwrap();
    // The first one waits for the election, and the second one comes after it.
    for _ in 0..2 {
        let error = rejection(within(watch(&server)).await);
        assert_eq!(error, (Code::Unavailable, "etcdserver: no leader".into()));
    }
    server.stop().await;
}
