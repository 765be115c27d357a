//! Limits per client, for requests that take different paths through the gateway.

use crate::direct::{Client, token};
use crate::http::send;
use crate::support::{Server, enable_auth, get, put, within};
use gateway::Options;
use gateway::client_limits::{self, Limits};
use http::{Request, StatusCode};
use model::pb::etcdserverpb as pb;
use prost::Message;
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

/// Sends requests until one is rejected, and returns the message.
async fn exceed(client: &mut Client) -> String {
    within(async {
        loop {
            if let Some((code, message)) = client.call("Range", &get("a/1").encode_to_vec()).await.error {
                assert_eq!(code, Code::ResourceExhausted);
                return message;
            }
        }
    })
    .await
}

/// Fault: a client chooses the path of its requests, and escapes the limit.
#[tokio::test]
async fn requests_are_limited_on_all_paths() {
    let expected = "quorate: too many requests: address 127.0.0.1 is limited to 1 requests per second \
                    (limits.requests-per-second)";
    for frames in [1, 2] {
        let server = Server::with(limited(FEW_REQUESTS)).await;
        let mut client = Client::connect(&server, frames).await;
        assert_eq!(exceed(&mut client).await, expected, "{frames} frames");
        server.stop().await;
    }
    let server = Server::with(limited(FEW_REQUESTS)).await;
    let rejected = within(async {
        loop {
            let (status, _, body) = send(&server, Request::post("/v3/kv/range"), r#"{"key":"YQ=="}"#).await;
            if status != StatusCode::OK {
                return (status, body);
            }
        }
    });
    let (status, body) = rejected.await;
    assert_eq!(status, StatusCode::TOO_MANY_REQUESTS);
    assert!(body.contains("limits.requests-per-second"), "{body}");
    let (_, _, metrics) = send(&server, Request::get("/metrics"), "").await;
    assert!(
        metrics.contains("quorate_client_limit_rejections_total{limit=\"requests\"} 1"),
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
        let mut ada = Client::connect(&server, frames).await;
        ada.token = Some(token(&server).await);
        assert!(exceed(&mut ada).await.contains("user \"ada\""));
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
