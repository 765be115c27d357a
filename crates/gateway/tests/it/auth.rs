//! Users, roles and tokens.

use crate::support::{Server, enable_auth, get, put, rejection, within};
use etcd_client::ConnectOptions;
use model::pb::etcdserverpb as pb;
use model::pb::etcdserverpb::watch_request::RequestUnion;
use tonic::{Code, Request};

pub(crate) async fn token(server: &Server, user: &str) -> String {
    let request = pb::AuthenticateRequest {
        name: user.into(),
        password: format!("{user}'s"),
    };
    server
        .auth()
        .await
        .authenticate(request)
        .await
        .unwrap()
        .into_inner()
        .token
}

pub(crate) fn with_token<T>(message: T, name: &'static str, token: &str) -> Request<T> {
    let mut request = Request::new(message);
    request.metadata_mut().insert(name, token.parse().unwrap());
    request
}

/// As in etcd, the URLs are checked before the token.
#[tokio::test]
async fn invalid_peer_urls_are_rejected_before_the_token_is_checked() {
    let server = Server::start().await;
    enable_auth(&server).await;
    let mut cluster = server.cluster().await;
    for (url, rejected) in [
        ("http://%zz:1", "etcdserver: given member URLs are invalid"),
        ("http://127.0.0.1:9", "etcdserver: invalid auth token"),
    ] {
        let request = pb::MemberAddRequest {
            peer_urls: vec![url.to_owned()],
            is_learner: true,
        };
        let (_, message) = rejection(cluster.member_add(with_token(request, "token", "made.up")).await);
        assert_eq!(message, rejected, "{url}");
    }
}

#[tokio::test]
async fn tokens_grant_the_permissions_of_their_user() {
    let server = Server::start().await;
    enable_auth(&server).await;
    let mut kv = server.kv().await;
    assert_eq!(
        rejection(kv.put(put("a/1", "1")).await),
        (Code::InvalidArgument, "etcdserver: user name is empty".into())
    );
    assert_eq!(
        rejection(kv.put(with_token(put("a/1", "1"), "token", "made.up")).await),
        (Code::Unauthenticated, "etcdserver: invalid auth token".into())
    );
    let ada = token(&server, "ada").await;
    kv.put(with_token(put("a/1", "1"), "token", &ada)).await.unwrap();
    kv.range(with_token(get("a/1"), "authorization", &format!("Bearer {ada}")))
        .await
        .unwrap();
    for rejected in [
        rejection(kv.put(with_token(put("b", "1"), "token", &ada)).await),
        rejection(kv.range(with_token(get("b"), "token", &ada)).await),
        rejection(
            kv.compact(with_token(
                pb::CompactionRequest {
                    revision: 2,
                    physical: false,
                },
                "token",
                &ada,
            ))
            .await,
        ),
    ] {
        assert_eq!(
            rejected,
            (Code::PermissionDenied, "etcdserver: permission denied".into())
        );
    }
    server.stop().await;
}

#[tokio::test]
async fn the_etcd_client_authenticates_automatically() {
    let server = Server::start().await;
    enable_auth(&server).await;
    let options = ConnectOptions::new().with_user("ada", "ada's");
    let mut client = etcd_client::Client::connect([server.url()], Some(options))
        .await
        .unwrap();
    client.put("a/2", "x", None).await.unwrap();
    assert!(client.put("b", "x", None).await.is_err());
    let options = ConnectOptions::new().with_user("root", "root's");
    let mut root = etcd_client::Client::connect([server.url()], Some(options))
        .await
        .unwrap();
    assert_eq!(root.user_list().await.unwrap().users(), ["ada", "root"]);
    assert_eq!(root.user_get("ada").await.unwrap().roles(), ["writer"]);
    root.auth_disable().await.unwrap();
    server.kv().await.put(put("b", "1")).await.unwrap();
    server.stop().await;
}

#[tokio::test]
async fn creating_a_watcher_needs_permission() {
    let server = Server::start().await;
    enable_auth(&server).await;
    let ada = token(&server, "ada").await;
    let create = |key: &'static str| pb::WatchRequest {
        request_union: Some(RequestUnion::CreateRequest(pb::WatchCreateRequest {
            key: key.into(),
            ..Default::default()
        })),
    };
    let requests = tokio_stream::iter([create("b"), create("a/1")]);
    let request = with_token(requests, "token", &ada);
    let mut responses = server.watch().await.watch(request).await.unwrap().into_inner();
    let rejected = within(responses.message()).await.unwrap().unwrap();
    assert!(rejected.created && rejected.canceled);
    assert_eq!(
        (rejected.watch_id, &rejected.cancel_reason[..]),
        (
            -1,
            "rpc error: code = PermissionDenied desc = etcdserver: permission denied"
        )
    );
    assert!(!within(responses.message()).await.unwrap().unwrap().canceled);

    let anonymous = tokio_stream::iter([create("a/1")]);
    let mut responses = server.watch().await.watch(anonymous).await.unwrap().into_inner();
    let rejected = within(responses.message()).await.unwrap().unwrap();
    assert_eq!(
        rejected.cancel_reason,
        "rpc error: code = InvalidArgument desc = etcdserver: user name is empty"
    );
    server.stop().await;
}

/// Opens a watch of `a/1` and waits until it is created.
async fn watch_as(server: &Server, token: Option<&str>) -> WatchOf {
    let (requests, receiver) = tokio::sync::mpsc::channel(1);
    let create = RequestUnion::CreateRequest(pb::WatchCreateRequest {
        key: "a/1".into(),
        ..Default::default()
    });
    let create = pb::WatchRequest {
        request_union: Some(create),
    };
    requests.send(create).await.unwrap();
    let receiver = tokio_stream::wrappers::ReceiverStream::new(receiver);
    let request = match token {
        Some(token) => with_token(receiver, "token", token),
        None => Request::new(receiver),
    };
    let mut responses = server.watch().await.watch(request).await.unwrap().into_inner();
    let created = within(responses.message()).await.unwrap().unwrap();
    assert!(created.created && !created.canceled);
    (requests, responses)
}

type WatchOf = (
    tokio::sync::mpsc::Sender<pb::WatchRequest>,
    tonic::Streaming<pb::WatchResponse>,
);

pub(crate) async fn root(server: &Server) -> etcd_client::Client {
    let options = ConnectOptions::new().with_user("root", "root's");
    let client = etcd_client::Client::connect([server.url()], Some(options)).await;
    client.unwrap()
}

#[tokio::test]
async fn watchers_are_canceled_when_their_user_loses_the_permission() {
    let server = Server::start().await;
    enable_auth(&server).await;
    let mut client = root(&server).await;
    let (mut ada, mut other) = (Vec::new(), Vec::new());
    for _ in 0..2 {
        ada.push(watch_as(&server, Some(&token(&server, "ada").await)).await);
        other.push(watch_as(&server, Some(&token(&server, "root").await)).await);
    }
    // Changes that leave the permission do not end a watch.
    client.user_add("other", "other's", None).await.unwrap();
    client.user_change_password("other", "new").await.unwrap();
    client.role_add("unrelated").await.unwrap();
    client.put("a/1", "1", None).await.unwrap();
    for (_, responses) in ada.iter_mut().chain(&mut other) {
        assert_eq!(
            within(responses.message()).await.unwrap().unwrap().events.len(),
            1
        );
    }
    client.user_revoke_role("ada", "writer").await.unwrap();
    client.put("a/1", "2", None).await.unwrap();
    for (_, responses) in &mut ada {
        let canceled = within(responses.message()).await.unwrap().unwrap();
        assert!(canceled.canceled && canceled.events.is_empty(), "{canceled:?}");
        // Any later revision could pass events that were dropped.
        assert_eq!(canceled.header.unwrap().revision, 0);
        assert_eq!(
            canceled.cancel_reason,
            "rpc error: code = PermissionDenied desc = etcdserver: permission denied"
        );
    }
    for (_, responses) in &mut other {
        assert_eq!(
            within(responses.message()).await.unwrap().unwrap().events.len(),
            1
        );
    }
    server.stop().await;
}

#[tokio::test]
async fn idle_watchers_of_deleted_and_anonymous_users_are_canceled() {
    let server = Server::start().await;
    let mut anonymous = watch_as(&server, None).await;
    enable_auth(&server).await;
    let canceled = within(anonymous.1.message()).await.unwrap().unwrap();
    assert_eq!(
        canceled.cancel_reason,
        "rpc error: code = InvalidArgument desc = etcdserver: user name is empty"
    );
    let mut ada = watch_as(&server, Some(&token(&server, "ada").await)).await;
    root(&server).await.user_delete("ada").await.unwrap();
    let canceled = within(ada.1.message()).await.unwrap().unwrap();
    assert!(canceled.canceled, "{canceled:?}");
    server.stop().await;
}

#[tokio::test]
async fn errors_have_etcds_codes_and_messages() {
    let server = Server::start().await;
    let mut client = server.auth().await;
    assert_eq!(
        rejection(client.auth_enable(pb::AuthEnableRequest {}).await),
        (
            Code::FailedPrecondition,
            "etcdserver: root user does not exist".into()
        )
    );
    let login = pb::AuthenticateRequest {
        name: "ada".into(),
        password: "wrong".into(),
    };
    assert_eq!(
        rejection(client.authenticate(login.clone()).await),
        (
            Code::FailedPrecondition,
            "etcdserver: authentication is not enabled".into()
        )
    );
    let nameless = pb::AuthUserAddRequest {
        password: "x".into(),
        ..Default::default()
    };
    assert_eq!(
        rejection(client.user_add(nameless).await),
        (Code::InvalidArgument, "etcdserver: user name is empty".into())
    );
    let open = pb::AuthUserAddRequest {
        name: "open".into(),
        ..Default::default()
    };
    let (code, message) = rejection(client.user_add(open).await);
    assert!(
        code == Code::InvalidArgument && message.contains("no_password"),
        "{message}"
    );
    let long = pb::AuthUserAddRequest {
        name: "u".into(),
        password: "x".repeat(73),
        ..Default::default()
    };
    assert_eq!(
        rejection(client.user_add(long).await),
        (Code::Unknown, "bcrypt: password length exceeds 72 bytes".into())
    );
    enable_auth(&server).await;
    assert_eq!(
        rejection(client.authenticate(login).await),
        (
            Code::InvalidArgument,
            "etcdserver: authentication failed, invalid user ID or password".into()
        )
    );
    let status = client
        .auth_status(pb::AuthStatusRequest {})
        .await
        .unwrap()
        .into_inner();
    assert!(status.enabled && status.auth_revision > 1 && status.header.is_some());
    server.stop().await;
}

/// Fault: an unset variable replaces a password with one that never works.
#[tokio::test]
async fn an_empty_new_password_is_refused() {
    let server = Server::start().await;
    let mut client = server.etcd().await;
    client.user_add("ada", "old", None).await.unwrap();
    let error = client.user_change_password("ada", "").await.unwrap_err();
    assert!(error.to_string().contains("password is empty"), "{error}");
    client.user_change_password("ada", "new").await.unwrap();
    server.stop().await;
}

/// Fault: only the first thousand watchers of a stream are checked, or the others get events until they are checked.
#[tokio::test]
async fn all_watchers_of_a_large_stream_are_canceled_before_the_next_event() {
    const WATCHERS: usize = 2100;
    let server = Server::start().await;
    enable_auth(&server).await;
    let mut client = root(&server).await;
    let (requests, mut responses) = watch_as(&server, Some(&token(&server, "ada").await)).await;
    let request_union = Some(RequestUnion::CreateRequest(pb::WatchCreateRequest {
        key: "a/1".into(),
        ..Default::default()
    }));
    let create = pb::WatchRequest { request_union };
    for _ in 1..WATCHERS {
        requests.send(create.clone()).await.unwrap();
        assert!(within(responses.message()).await.unwrap().unwrap().created);
    }
    client.user_revoke_role("ada", "writer").await.unwrap();
    client.put("a/1", "secret", None).await.unwrap();
    for _ in 0..WATCHERS {
        let response = within(responses.message()).await.unwrap().unwrap();
        assert!(response.canceled && response.events.is_empty(), "{response:?}");
    }
    server.stop().await;
}

/// Fault: a caller without valid credentials makes the member hold a large request, or a long password cannot be sent.
#[tokio::test]
async fn only_short_logins_are_received_without_credentials() {
    let server = Server::start().await;
    enable_auth(&server).await;
    for (path, token, len, expected) in [
        ("authenticate", None, 60_000, "authentication failed"),
        ("authenticate", None, 70_000, "user name is empty"),
        ("status", None, 20_000, "user name is empty"),
        ("status", Some("made.up"), 20_000, "invalid auth token"),
    ] {
        let mut request = http::Request::post(format!("/v3/auth/{path}"));
        if let Some(token) = token {
            request = request.header("authorization", token);
        }
        let body = format!(r#"{{"name":"ada",{}"password":"wrong"}}"#, " ".repeat(len));
        let (_, _, error) = crate::http::send(&server, request, &body).await;
        assert!(error.contains(expected), "{path} with {len} bytes: {error}");
    }
    server.stop().await;
}
