//! Limits per client, for requests that take different paths through the gateway.

use crate::direct::{Client, token};
use crate::http::send;
use crate::support::{Server, enable_auth, get, put, within};
use futures::future::{join_all, try_join_all};
use gateway::Options;
use gateway::client_limits::{self, Limits};
use http::{Request, StatusCode};
use model::pb::etcdserverpb as pb;
use prost::Message;
use std::time::Duration;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Code;

fn limited(default: Limits) -> Options {
    Options {
        client_limits: client_limits::Options {
            default,
            ..Default::default()
        },
        ..Default::default()
    }
}

const FEW_REQUESTS: Limits = Limits {
    requests_per_second: 1,
    burst: 3,
    bytes_per_second: 0,
    watches: 0,
};

/// Sends requests over several connections at once until one is rejected, and returns the message.
async fn exceed(server: &Server, frames: usize, token: Option<String>) -> String {
    let call = async || {
        let mut client = Client::connect(server, frames).await;
        client.token.clone_from(&token);
        let error = client.call("Range", &get("a/1").encode_to_vec()).await.error;
        error.map_or(Ok(()), Err)
    };
    within(async {
        loop {
            if let Err((code, message)) = try_join_all((0..10).map(|_| call())).await {
                assert_eq!(code, Code::ResourceExhausted);
                return message;
            }
        }
    })
    .await
}

/// Fault: a client that is slightly too fast gets errors.
#[tokio::test]
async fn requests_wait_before_they_are_rejected() {
    let limits = Limits {
        requests_per_second: 2,
        burst: 1,
        ..Limits::default()
    };
    for frames in [1, 2] {
        let server = Server::with(limited(limits)).await;
        let mut client = Client::connect(&server, frames).await;
        within(async {
            while send(&server, Request::get("/metrics"), "")
                .await
                .2
                .contains("quorate_client_limit_delays_total 0")
            {
                for _ in 0..2 {
                    assert_eq!(
                        client.call("Put", &put("a/1", "1").encode_to_vec()).await.error,
                        None
                    );
                }
            }
        })
        .await;
        let (_, _, metrics) = send(&server, Request::get("/metrics"), "").await;
        assert!(
            metrics.contains("\nquorate_client_limit_delays_total "),
            "{metrics}"
        );
        server.stop().await;
    }
}

/// Fault: a client chooses the path of its requests, and escapes the limit.
#[tokio::test]
async fn requests_are_limited_on_all_paths() {
    let expected = "quorate: too many requests: address 127.0.0.1 is limited to 1 requests per second \
                    (limits.requests-per-second)";
    for frames in [1, 2] {
        let server = Server::with(limited(FEW_REQUESTS)).await;
        assert_eq!(exceed(&server, frames, None).await, expected, "{frames} frames");
        server.stop().await;
    }
    let server = Server::with(limited(FEW_REQUESTS)).await;
    let rejected = within(async {
        loop {
            let calls = (0..10).map(|_| send(&server, Request::post("/v3/kv/range"), r#"{"key":"YQ=="}"#));
            let mut responses = join_all(calls).await.into_iter();
            if let Some((status, _, body)) = responses.find(|(status, ..)| *status != StatusCode::OK) {
                return (status, body);
            }
        }
    });
    let (status, body) = rejected.await;
    assert_eq!(status, StatusCode::TOO_MANY_REQUESTS);
    assert!(body.contains("limits.requests-per-second"), "{body}");
    let (_, _, metrics) = send(&server, Request::get("/metrics"), "").await;
    let rejections = "quorate_client_limit_rejections_total{limit=\"requests\"} ";
    assert!(
        metrics.contains(rejections) && !metrics.contains(&format!("{rejections}0")),
        "{metrics}"
    );
    server.stop().await;
}

/// Fault: one user uses up the allowance of others who come from the same machine.
#[tokio::test]
async fn users_have_their_own_limits() {
    let mut options = limited(Limits::default());
    options.client_limits.users.insert("ada".into(), FEW_REQUESTS);
    for frames in [1, 2] {
        let server = Server::with(options.clone()).await;
        enable_auth(&server).await;
        let ada = Some(token(&server).await);
        assert!(exceed(&server, frames, ada).await.contains("user \"ada\""));
        let options = etcd_client::ConnectOptions::new().with_user("root", "root's");
        let mut root = etcd_client::Client::connect([server.url()], Some(options))
            .await
            .unwrap();
        for _ in 0..10 {
            root.get("a/1", None).await.unwrap();
        }
        server.stop().await;
    }
}

#[tokio::test]
async fn large_responses_use_up_the_bytes() {
    let server = Server::with(limited(Limits {
        bytes_per_second: 10_000,
        ..Limits::default()
    }))
    .await;
    let mut kv = server.kv().await;
    let large = pb::PutRequest {
        value: vec![b'x'; 100_000].into(),
        ..put("a/1", "")
    };
    kv.put(large).await.unwrap();
    let status = kv.range(get("a/1")).await.unwrap_err();
    assert_eq!(status.code(), Code::ResourceExhausted);
    assert!(status.message().contains("limits.bytes-per-second"), "{status}");
    server.stop().await;
}

/// Fault: canceled watches still count, and the client can never watch again.
#[tokio::test]
async fn open_watches_are_limited() {
    use pb::watch_request::RequestUnion;
    let server = Server::with(limited(Limits {
        watches: 2,
        ..Limits::default()
    }))
    .await;
    let (requests, received) = tokio::sync::mpsc::channel(1);
    let mut watch = server.watch().await;
    let mut responses = watch
        .watch(ReceiverStream::new(received))
        .await
        .unwrap()
        .into_inner();
    let create = || {
        RequestUnion::CreateRequest(pb::WatchCreateRequest {
            key: "a".into(),
            ..Default::default()
        })
    };
    let cancel = |watch_id| RequestUnion::CancelRequest(pb::WatchCancelRequest { watch_id });
    for (request, is_canceled) in [
        (create(), false),
        (create(), false),
        (create(), true),
        (cancel(0), true),
        (create(), false),
        (create(), true),
    ] {
        let request = pb::WatchRequest {
            request_union: Some(request),
        };
        requests.send(request).await.unwrap();
        let response = within(responses.message()).await.unwrap().unwrap();
        assert_eq!(response.canceled, is_canceled, "{response:?}");
        if response.created && is_canceled {
            let reason = "rpc error: code = ResourceExhausted desc = quorate: too many watches";
            assert!(response.cancel_reason.starts_with(reason), "{response:?}");
        }
    }
    drop((requests, responses, watch));
    server.stop().await;
}

/// Catches: with limits or an audit log, a client with a token from before a restore cannot log in again.
#[tokio::test]
async fn a_login_does_not_wait_for_the_old_token() {
    // The wait for a token ends only after two election timeouts.
    let server = Server::with_node(limited(FEW_REQUESTS), |node, _| {
        node.election_timeout = Duration::from_secs(60)
    })
    .await;
    enable_auth(&server).await;
    let mut login = tonic::Request::new(pb::AuthenticateRequest {
        name: "ada".into(),
        password: "ada's".into(),
    });
    login.metadata_mut().insert("token", "old.1000".parse().unwrap());
    let response = within(server.auth().await.authenticate(login)).await;
    assert_ne!(response.unwrap().into_inner().token, "");
    server.stop().await;
}
