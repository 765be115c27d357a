//! What clients see when users, roles and passwords change around them.

use crate::auth::{root, token, with_token};
use crate::paths::{Path, call, first_error, paths};
use crate::support::{Server, enable_auth, get, put, within};
use api::methods::Rpc;
use futures::StreamExt;
use model::pb::etcdserverpb as pb;
use model::{Rejection, Request};
use serde_json::json;

#[tokio::test(flavor = "multi_thread")]
async fn changes_to_other_roles_fail_no_call() {
    let server = Server::start().await;
    enable_auth(&server).await;
    let mut provisioning = tokio::task::JoinSet::new();
    for worker in 0..4 {
        let mut root = root(&server).await;
        provisioning.spawn(async move {
            loop {
                root.role_add(worker.to_string()).await.unwrap();
                root.role_delete(worker.to_string()).await.unwrap();
            }
        });
    }
    let mut kv = server.kv().await;
    for version in 1..=50 {
        let ada = token(&server, "ada").await;
        kv.put(with_token(put("a/1", "v"), "token", &ada)).await.unwrap();
        let read = kv.range(with_token(get("a/1"), "token", &ada)).await.unwrap();
        assert_eq!(crate::support::kv(&read.get_ref().kvs[0]).version, version);
    }
    assert!(provisioning.try_join_next().is_none());
    provisioning.shutdown().await;
    server.stop().await;
}

/// The caller stands for one that a lagging member has identified.
#[tokio::test]
async fn an_overtaken_write_needs_its_permission_and_its_password() {
    let server = Server::start().await;
    enable_auth(&server).await;
    let mut root = root(&server).await;
    let ada = server
        .node
        .logins()
        .identify(&token(&server, "ada").await)
        .await
        .unwrap();
    let write = async || {
        server
            .node
            .propose(Request::Put(put("a/1", "v")), &ada)
            .await
            .err()
    };
    root.user_revoke_role("ada", "writer").await.unwrap();
    assert_eq!(write().await, Some(Rejection::PermissionDenied.into()));
    root.user_grant_role("ada", "writer").await.unwrap();
    assert_eq!(write().await, None);
    root.user_change_password("ada", "another").await.unwrap();
    assert_eq!(write().await, Some(Rejection::AuthOldRevision.into()));
    server.stop().await;
}

#[tokio::test]
async fn a_paused_watch_does_not_pass_to_a_new_user_with_the_same_name() {
    let server = Server::start().await;
    enable_auth(&server).await;
    let mut root = root(&server).await;
    let ada = token(&server, "ada").await;
    // The key is a/1.
    let request = json!({ "create_request": { "key": "YS8x" } });
    let mut responses = call(&server, Path::Services, Rpc::Watch, &request, Some(&ada)).await;
    within(responses.next()).await.unwrap().unwrap();
    for _ in 0..8 {
        root.put("a/1", vec![0; 60_000], None).await.unwrap();
    }
    root.user_delete("ada").await.unwrap();
    root.user_add("ada", "another", None).await.unwrap();
    root.user_grant_role("ada", "root").await.unwrap();
    root.put("a/1", "secret", None).await.unwrap();
    let mut received = String::new();
    while !received.contains("permission denied") {
        received += &String::from_utf8_lossy(&within(responses.next()).await.unwrap().unwrap());
        assert!(!received.contains("secret"));
    }
    drop(responses);
    server.stop().await;
}

#[tokio::test]
async fn each_library_learns_of_a_dead_token_in_the_way_that_it_handles() {
    let server = Server::start().await;
    enable_auth(&server).await;
    for (agent, ends_stream) in [
        ("grpc-node-js/1", true),
        ("grpc-python/1", true),
        ("grpc-java-netty/1", false),
    ] {
        let endpoint = tonic::transport::Endpoint::new(server.url())
            .unwrap()
            .user_agent(agent)
            .unwrap();
        let mut client = api::etcdserverpb::watch_client::WatchClient::new(endpoint.connect().await.unwrap());
        let request_union = Some(pb::watch_request::RequestUnion::CreateRequest(Default::default()));
        let requests = futures::stream::iter([pb::WatchRequest { request_union }]);
        let mut responses = client
            .watch(with_token(requests, "token", "dead.1"))
            .await
            .unwrap()
            .into_inner();
        let first = within(responses.message()).await;
        assert_eq!(first.is_err(), ends_stream, "{agent}");
        assert!(format!("{first:?}").contains("invalid auth token"), "{first:?}");
    }
    server.stop().await;
}

#[tokio::test]
async fn only_root_sees_whose_logins_and_renewals_fail() {
    let server = Server::start().await;
    enable_auth(&server).await;
    let error = async |method, request, token| {
        first_error(call(&server, Path::Json, method, &request, token).await).await
    };
    let old = token(&server, "ada").await;
    assert!(
        error(Rpc::LeaseGrant, json!({ "ID": 7, "TTL": 600 }), Some(&old))
            .await
            .is_none()
    );
    root(&server)
        .await
        .user_change_password("ada", "ada's")
        .await
        .unwrap();
    for _ in 0..3 {
        error(Rpc::Authenticate, json!({ "name": "billing" }), None)
            .await
            .unwrap();
        error(Rpc::LeaseKeepAlive, json!({ "ID": 7 }), Some(&old))
            .await
            .unwrap();
    }
    for (user, sees_names) in [("root", true), ("ada", false)] {
        let request = with_token(
            console::pb::OverviewRequest::default(),
            "token",
            &token(&server, user).await,
        );
        let overview = format!("{:?}", server.console().await.overview(request).await.unwrap());
        assert!(overview.contains("rejecting the credentials"), "{overview}");
        for text in [
            "logins by user billing from 127.0.0.1",
            "lease renewals by user (unknown, for a lease of ada) from 127.0.0.1",
        ] {
            assert_eq!(overview.contains(text), sees_names, "{overview}");
        }
    }
    server.stop().await;
}

/// Fault: a rejection on some path leaves no trace, or names a key that the user may access.
#[tokio::test(flavor = "multi_thread")]
async fn root_sees_who_was_denied_which_keys_on_every_path() {
    let server = Server::start().await;
    enable_auth(&server).await;
    let mut client = root(&server).await;
    let mut expected = Vec::new();
    // The keys are a/1, b/1, and the prefix b/.
    let (key, prefix) = (
        json!({ "key": "Yi8x" }),
        json!({ "key": "Yi8=", "range_end": "YjA=" }),
    );
    let txn = json!({ "compare": [{ "key": "YS8x" }], "success": [{ "request_put": key }] });
    first_error(call(&server, Path::Json, Rpc::Range, &key, None).await)
        .await
        .unwrap();
    expected.push(
        "Rejected a read for the key 'b/1' by user (unknown) from 127.0.0.1: etcdserver: user name is empty."
            .into(),
    );
    for (method, request, text) in [
        (Rpc::Range, &key, "read for the key 'b/1'"),
        (Rpc::Range, &prefix, "read for the prefix 'b/'"),
        (Rpc::RangeStream, &prefix, "read for the prefix 'b/'"),
        (Rpc::Put, &key, "write for the key 'b/1'"),
        (Rpc::DeleteRange, &key, "deletion for the key 'b/1'"),
        (Rpc::Txn, &txn, "transaction for the key 'b/1'"),
        (
            Rpc::Watch,
            &json!({ "create_request": key }),
            "watch for the key 'b/1'",
        ),
        (
            Rpc::Lock,
            &json!({ "name": "Yg==" }),
            "call of Lock for the prefix 'b/'",
        ),
        (
            Rpc::Observe,
            &json!({ "name": "Yg==" }),
            "call of Observe for the prefix 'b/'",
        ),
        (Rpc::Snapshot, &json!({}), "call of Snapshot"),
        (Rpc::ConsoleValue, &key, "call of Value for the key 'b/1'"),
    ] {
        for path in paths(method) {
            let user = format!("user-{}", expected.len());
            client.user_add(&*user, format!("{user}'s"), None).await.unwrap();
            client.user_grant_role(&*user, "writer").await.unwrap();
            let responses = call(
                &server,
                *path,
                method,
                request,
                Some(&token(&server, &user).await),
            )
            .await;
            first_error(responses).await.unwrap();
            expected.push(format!(
                "Rejected a {text} by user {user} from 127.0.0.1: etcdserver: permission denied."
            ));
        }
    }
    for (user, expected) in [("root", expected), ("ada", Vec::new())] {
        let request = console::pb::OverviewRequest {
            with_timeline: true,
            ..Default::default()
        };
        let request = with_token(request, "token", &token(&server, user).await);
        let overview = format!("{:?}", server.console().await.overview(request).await.unwrap());
        let texts = overview.split('"').filter(|text| text.starts_with("Rejected"));
        assert_eq!(Vec::from_iter(texts), expected);
    }
    server.stop().await;
}

/// Fault: a leaked password keeps a stream, or receives what is written after its change.
#[tokio::test(flavor = "multi_thread")]
async fn a_changed_password_ends_its_streams_and_no_others() {
    let server = Server::start().await;
    enable_auth(&server).await;
    let mut client = root(&server).await;
    let lease = client.lease_grant(600, None).await.unwrap().id();
    // The key is a/1, in the election a.
    let request = json!({ "create_request": { "key": "YS8x" }, "name": "YQ==", "ID": lease });
    let open = async |user| {
        let (token, mut streams) = (token(&server, user).await, Vec::new());
        for method in [Rpc::Watch, Rpc::Observe, Rpc::LeaseKeepAlive] {
            for path in paths(method) {
                let mut responses = call(&server, *path, method, &request, Some(&token)).await;
                within(responses.next()).await.unwrap().unwrap();
                streams.push((method, responses));
            }
        }
        streams
    };
    for is_idle in [true, false] {
        client.put("a/1", "old", None).await.unwrap();
        let (leaked, others) = (open("ada").await, open("root").await);
        client.user_change_password("ada", "ada's").await.unwrap();
        if !is_idle {
            client.put("a/1", "secret", None).await.unwrap();
        }
        for (method, mut responses) in leaked {
            let failure = within(responses.next()).await.unwrap().unwrap_err();
            assert_eq!(
                failure.message,
                Rejection::InvalidAuthToken.message(),
                "{method:?}"
            );
        }
        let renewed = open("ada").await;
        client.put("a/1", "new", None).await.unwrap();
        for (method, mut responses) in others.into_iter().chain(renewed) {
            if method != Rpc::LeaseKeepAlive {
                within(responses.next()).await.unwrap().unwrap();
            }
        }
    }
    server.stop().await;
}

/// Fault: a leaked password gets a lock, or its key blocks the queue for as long as the lease lives.
#[tokio::test(flavor = "multi_thread")]
async fn a_changed_password_leaves_the_queue_of_a_lock() {
    let server = Server::start().await;
    enable_auth(&server).await;
    let mut client = root(&server).await;
    let queued = async |client: &mut etcd_client::Client| {
        let options = etcd_client::GetOptions::new().with_prefix();
        client.get("a/", Some(options)).await.unwrap().count()
    };
    for (method, is_released) in [
        (Rpc::Lock, false),
        (Rpc::Lock, true),
        (Rpc::Campaign, false),
        (Rpc::Campaign, true),
    ] {
        client.put("a/holder", "", None).await.unwrap();
        let (ada, request) = (token(&server, "ada").await, json!({ "name": "YQ==" }));
        let waiting =
            async { first_error(call(&server, Path::Json, method, &request, Some(&ada)).await).await };
        let change = async {
            while queued(&mut client).await < 2 {}
            client.user_change_password("ada", "ada's").await.unwrap();
            if is_released {
                client.delete("a/holder", None).await.unwrap();
            }
        };
        let (failure, ()) = within(futures::future::join(waiting, change)).await;
        assert_eq!(failure.unwrap().message, Rejection::InvalidAuthToken.message());
        assert_eq!(queued(&mut client).await, i64::from(!is_released));
    }
    server.stop().await;
}

/// Fault: a client that knows the new password gives up its watches.
#[tokio::test]
async fn a_library_that_resumes_its_watches_is_told_to() {
    let server = Server::start().await;
    enable_auth(&server).await;
    let mut root = root(&server).await;
    for is_idle in [true, false] {
        let mut client = api::etcdserverpb::watch_client::WatchClient::new(server.movable_channel().await);
        let create = pb::WatchCreateRequest {
            key: "a/1".into(),
            ..Default::default()
        };
        let request_union = Some(pb::watch_request::RequestUnion::CreateRequest(create));
        let requests = futures::stream::iter([pb::WatchRequest { request_union }]);
        let request = with_token(requests, "token", &token(&server, "ada").await);
        let mut responses = client.watch(request).await.unwrap().into_inner();
        assert!(!within(responses.message()).await.unwrap().unwrap().canceled);
        root.user_change_password("ada", "ada's").await.unwrap();
        if !is_idle {
            root.put("a/1", "secret", None).await.unwrap();
        }
        let error = within(responses.message()).await.unwrap_err();
        assert_eq!(error.code(), tonic::Code::Unavailable);
    }
    server.stop().await;
}
