//! Tries each row of the table of methods on each path. A new row is tried without a change here.

use crate::audit::{Output, rule};
use crate::http2::{GOAWAY, HEADERS, RST_STREAM, RawClient, block};
use crate::paths::{Path, call, first_error, last_error, paths};
use crate::support::{Server, enable_auth, within};
use api::methods::{Effect, Keys, Kind, Memory, Permission, Quota, Recheck, RequestType, Rpc, RpcService};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use futures::StreamExt;
use gateway::audit::Level;
use gateway::{Backup, Options, client_limits};
use model::pb::etcdserverpb as pb;
use model::{Rejection, Request};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::sync::Arc;

fn rows(filter: impl Fn(Rpc) -> bool) -> Vec<(Rpc, Path)> {
    let methods = Rpc::ALL.iter().copied().filter(|method| filter(*method));
    let rows = methods.flat_map(|method| paths(method).iter().map(move |path| (method, *path)));
    let rows: Vec<_> = rows.collect();
    assert!(!rows.is_empty());
    rows
}

fn base64(text: &str) -> String {
    BASE64_STANDARD.encode(text)
}

/// Returns a request that is valid for every method. Its keys are below `b/`.
fn any_request() -> Value {
    let (name, key) = (base64("b"), base64("b/1"));
    json!({
        "key": key,
        "changes": [{ "key": key, "revision": 1 }],
        "perm": { "key": key },
        "name": name,
        "leader": { "name": name, "key": key, "rev": 1 },
        "create_request": { "key": key },
        "success": [{ "request_put": { "key": key } }],
        "peerURLs": ["http://127.0.0.1:9"],
        "from_revision": 1,
    })
}

async fn login(server: &Server, user: &str) -> String {
    let request = pb::AuthenticateRequest {
        name: user.into(),
        password: format!("{user}'s"),
    };
    let response = server.auth().await.authenticate(request).await;
    response.unwrap().into_inner().token
}

/// Applies a request without the gateway and its limits.
async fn apply(server: &Server, request: Request) -> node::Result<model::Response> {
    server.node.propose(request, &server.node.root()).await
}

fn put(key: &str, value_len: usize) -> Request {
    Request::Put(pb::PutRequest {
        key: key.to_owned().into(),
        value: vec![b'v'; value_len].into(),
        ..Default::default()
    })
}

/// Fault: a method that clients can call escapes the rules, and the tests in this file.
#[test]
fn every_method_for_clients_has_a_row() {
    let mut pool = prost_reflect::DescriptorPool::new();
    for descriptors in [
        api::DESCRIPTORS,
        tonic_health::pb::FILE_DESCRIPTOR_SET,
        tonic_reflection::pb::v1::FILE_DESCRIPTOR_SET,
        tonic_reflection::pb::v1alpha::FILE_DESCRIPTOR_SET,
    ] {
        pool.decode_file_descriptor_set(descriptors).unwrap();
    }
    // tonic-health has this method, but not in its descriptors.
    let mut declared = BTreeSet::from(["/grpc.health.v1.Health/List".to_owned()]);
    for service in pool
        .services()
        .filter(|service| service.parent_file().name() != "peer.proto")
    {
        let methods = service.methods();
        declared.extend(methods.map(|method| format!("/{}/{}", service.full_name(), method.name())));
    }
    assert_eq!(declared, Rpc::ALL.iter().map(|method| method.path()).collect());
}

/// Fault: the calls of a method appear in the metrics of another method.
#[tokio::test(flavor = "multi_thread")]
async fn every_method_is_counted_under_its_own_name() {
    let server = Server::start().await;
    // No call may wait: the election without a name has a leader, and the lease for locks does not exist.
    apply(&server, put("/leader", 0)).await.unwrap();
    let request = json!({ "create_request": { "key": base64("a") }, "lease": 1 });
    for (method, path) in rows(|_| true) {
        first_error(call(&server, path, method, &request, None).await).await;
    }
    let (_, _, metrics) = crate::http::send_as(&server, http::Request::get("/metrics"), "", false).await;
    for method in Rpc::ALL {
        let started = format!(
            r#"grpc_server_started_total{{grpc_method="{}",grpc_service="{}",grpc_type="{}"}} {}"#,
            method.name(),
            method.service().name(),
            method.kind().label(),
            paths(*method).len()
        );
        assert!(metrics.lines().any(|line| line == started), "{started}");
    }
    server.stop().await;
}

/// Fault: a method names its keys in a field that the audit log does not look at.
#[tokio::test(flavor = "multi_thread")]
async fn audit_rules_for_a_prefix_match_every_method_with_keys() {
    let output = Output::default();
    let mut rule = rule(Level::Metadata);
    rule.prefixes = vec![b"b/".to_vec()];
    let server = Server::with(output.options(vec![rule])).await;
    server.etcd().await.user_add("tim", "tim's", None).await.unwrap();
    enable_auth(&server).await;
    let tim = login(&server, "tim").await;
    let rows = rows(|method| method.rules().keys != Keys::None);
    let mut request = any_request();
    request["keys"] = json!([base64("b/1")]);
    for (method, path) in &rows {
        first_error(call(&server, *path, *method, &request, Some(&tim)).await).await;
    }
    server.stop().await;

    let records = output.records();
    let of = |method: Rpc| {
        let is_of_call = move |record: &&Value| record["user"] == "tim" && record["method"] == method.name();
        records.iter().filter(is_of_call)
    };
    for (method, _) in rows {
        assert_eq!(of(method).count(), paths(method).len(), "{method:?}");
    }
    let parameters = |method| of(method).next().unwrap()["parameters"].clone();
    assert_eq!(parameters(Rpc::Owners), json!({ "keys": [{ "key": "b/1" }] }));
    assert_eq!(
        parameters(Rpc::Authors),
        json!({ "changes": [{ "key": "b/1", "revision": 1 }] })
    );
}

/// Fault: a method or a path lets a caller in, or leaves no record of the attempt.
#[tokio::test(flavor = "multi_thread")]
async fn callers_need_the_permission_and_are_recorded() {
    let output = Output::default();
    let server = Server::with(output.options(vec![rule(Level::Metadata)])).await;
    server.etcd().await.user_add("tim", "tim's", None).await.unwrap();
    enable_auth(&server).await;
    let tim = login(&server, "tim").await;
    let mut denied = Vec::new();
    for (method, path) in rows(|_| true) {
        let rules = method.rules();
        let error = first_error(call(&server, path, method, &any_request(), None).await).await;
        let is_rejected = error.is_some_and(|error| error.message == Rejection::UserEmpty.message());
        assert_eq!(
            is_rejected,
            rules.permission != Permission::Anyone,
            "{method:?} {path:?}"
        );
        if matches!(rules.permission, Permission::Anyone | Permission::User) {
            continue;
        }
        let error = first_error(call(&server, path, method, &any_request(), Some(&tim)).await).await;
        let error = error.unwrap_or_else(|| panic!("{method:?} {path:?} was accepted"));
        assert_eq!(
            error.message,
            Rejection::PermissionDenied.message(),
            "{method:?} {path:?}"
        );
        if path != Path::WebSocket {
            assert_eq!(
                error.outcome.is_some(),
                rules.effect != Effect::None,
                "{method:?} {path:?}"
            );
        }
        denied.push((method, error.outcome));
    }
    server.stop().await;

    let records = output.records();
    for (method, outcome) in &denied {
        let is_of_call = |record: &&Value| {
            record["user"] == "tim"
                && record["service"] == method.service().name()
                && record["method"] == method.name()
        };
        let records: Vec<&Value> = records.iter().filter(is_of_call).collect();
        assert_eq!(records.len(), paths(*method).len(), "{method:?}");
        for record in &records {
            assert_eq!(record["type"], method.rules().audit.name(), "{record}");
            assert_eq!(record["parameters"], records[0]["parameters"], "{record}");
            assert!(
                outcome
                    .as_ref()
                    .is_none_or(|outcome| record["outcome"] == **outcome),
                "{record}"
            );
            if method.rules().effect == Effect::Atomic {
                assert_eq!(record["outcome"], "not-applied", "{record}");
            }
        }
    }
}

/// Fault: a password that no quorum has confirmed opens more than the state of the cluster, or is not checked or recorded.
#[tokio::test(flavor = "multi_thread")]
async fn status_tokens_show_only_the_state_of_the_cluster() {
    let output = Output::default();
    let server = Server::with(Options {
        // Otherwise most calls would be refused before their token is looked at.
        leader_loss_timeout: None,
        ..output.options(vec![rule(Level::Metadata)])
    })
    .await;
    enable_auth(&server).await;
    let login = async |password: &str| {
        let request = pb::AuthenticateRequest {
            name: "root".into(),
            password: password.into(),
        };
        let request = crate::auth::with_token(request, api::status_login::HEADER, "true");
        server
            .auth()
            .await
            .authenticate(request)
            .await
            .map(|response| response.into_inner().token)
    };
    // A busy machine can miss the time for an ordinary login.
    within(async { while login("root's").await.unwrap().starts_with("status-") {} }).await;
    let absent = vec!["http://127.0.0.1:1".into()];
    server
        .node
        .members()
        .add(absent, false, &server.node.root())
        .await
        .unwrap();
    within(server.node.leader_watch().wait_for(Option::is_none))
        .await
        .unwrap();

    assert_eq!(
        login("wrong").await.unwrap_err().message(),
        Rejection::AuthFailed.message()
    );
    let token = login("root's").await.unwrap();
    let allowed = [Rpc::Status, Rpc::MemberList, Rpc::ConsoleOverview, Rpc::SiteState];
    for (method, path) in rows(|method| method.rules().permission != Permission::Anyone) {
        for (token, is_valid) in [(&*token, allowed.contains(&method)), ("status-00", false)] {
            let error = first_error(call(&server, path, method, &any_request(), Some(token)).await).await;
            let expected = (!is_valid).then(|| Rejection::InvalidAuthToken.message().to_owned());
            assert_eq!(error.map(|error| error.message), expected, "{method:?} {path:?}");
        }
    }
    server.stop().await;
    let is_failed_login =
        |record: &Value| record["type"] == "login" && record["user"] == "root" && record["code"] != "OK";
    assert_eq!(output.records().into_iter().filter(is_failed_login).count(), 1);
}

/// Fault: a client escapes its limit with another method, or loses its watches and leases to it.
#[tokio::test(flavor = "multi_thread")]
async fn calls_count_for_the_limits_of_their_client() {
    let mut options = Options::default();
    options.client_limits.default = client_limits::Limits {
        bytes_per_second: 1,
        ..Default::default()
    };
    let server = Server::with(options).await;
    let debt = json!({ "create_request": { "key": base64(&"k".repeat(100)) } });
    for (method, path) in rows(|_| true) {
        let mut attempts = 0..3;
        let is_limited = loop {
            first_error(call(&server, Path::Direct, Rpc::Watch, &debt, None).await).await;
            let error = first_error(call(&server, path, method, &any_request(), None).await).await;
            let is_limited = error.is_some_and(|error| error.message.contains("limits.bytes-per-second"));
            // A debt lasts for ten seconds, which can pass on a busy machine.
            if is_limited || attempts.next().is_none() {
                break is_limited;
            }
        };
        assert_eq!(
            is_limited,
            method.rules().quota >= Quota::Requests,
            "{method:?} {path:?}"
        );
    }
    server.stop().await;
}

/// Fault: a lock or an election adds keys to a prefix that is full.
#[tokio::test(flavor = "multi_thread")]
async fn writes_count_for_the_quota_of_their_prefix() {
    let quota = node::Quota {
        scope: node::QuotaScope::Prefix("b/".into()),
        keys_max: Some(1),
        bytes_max: None,
    };
    let server = Server::with_node(Options::default(), |node, _| node.space.quotas = vec![quota]).await;
    within(async {
        let mut number = 0;
        while apply(&server, put(&format!("b/fill{number}"), 0)).await.is_ok() {
            tokio::time::sleep(std::time::Duration::from_millis(50)).await;
            number += 1;
        }
    })
    .await;
    for (method, path) in rows(|method| method.rules().audit == RequestType::Write) {
        let error = first_error(call(&server, path, method, &any_request(), None).await).await;
        let is_full = error.is_some_and(|error| error.message.contains("quota exceeded"));
        assert_eq!(
            is_full,
            method.rules().quota == Quota::Space,
            "{method:?} {path:?}"
        );
    }
    server.stop().await;
}

/// Fault: a stream keeps delivering values after its user has lost the permission, or got a new password.
#[tokio::test(flavor = "multi_thread")]
async fn streams_end_when_their_user_loses_the_permission() {
    let endless = |out: &mut dyn std::io::Write| loop {
        out.write_all(&[0; 512])?;
    };
    let server = Server::with(Options {
        resources: gateway::Resources {
            snapshot_writer: Some(Arc::new(move |_| {
                let write = Box::new(endless);
                Ok(Backup {
                    bytes: 1 << 40,
                    write,
                })
            })),
            ..Default::default()
        },
        ..Options::default()
    })
    .await;
    // More responses than the window of a client that does not read.
    for number in 0..100 {
        apply(&server, put(&format!("b/keys/{number}"), 20_000))
            .await
            .unwrap();
    }
    apply(&server, put("b/election/1", 0)).await.unwrap();
    enable_auth(&server).await;
    let mut root = crate::auth::root(&server).await;
    let request =
        json!({ "key": base64("b/keys/"), "range_end": base64("b/keys0"), "name": base64("b/election") });
    // The console's queries can end before a client could hold them up.
    let is_tried =
        |method: Rpc| method.rules().recheck == Recheck::Responses && method.service() != RpcService::Console;
    for (method, path) in rows(is_tried) {
        let (name, role) = ("ada".to_owned(), "root".to_owned());
        let grant = pb::AuthUserGrantRoleRequest {
            user: name.clone(),
            role: role.clone(),
        };
        apply(&server, Request::AuthUserGrantRole(grant)).await.unwrap();
        let ada = login(&server, "ada").await;
        let mut responses = call(&server, path, method, &request, Some(&ada)).await;
        within(responses.next()).await.unwrap().unwrap();

        let of_old_password = responses;
        root.user_change_password("ada", "ada's").await.unwrap();
        let ada = login(&server, "ada").await;
        let mut responses = call(&server, path, method, &request, Some(&ada)).await;
        within(responses.next()).await.unwrap().unwrap();
        let error = within(last_error(of_old_password)).await.unwrap().message;
        assert_eq!(
            error,
            Rejection::InvalidAuthToken.message(),
            "{method:?} {path:?}"
        );

        let revoke = pb::AuthUserRevokeRoleRequest { name, role };
        apply(&server, Request::AuthUserRevokeRole(revoke)).await.unwrap();
        apply(&server, put("b/election/1", 2)).await.unwrap();
        let error = within(last_error(responses)).await.map(|error| error.message);
        assert_eq!(
            error.as_deref(),
            Some(Rejection::PermissionDenied.message()),
            "{method:?} {path:?}"
        );
    }
    server.stop().await;
}

/// Fault: values escape the memory account, or an applied write gets an error that asks for a repetition.
#[tokio::test(flavor = "multi_thread")]
async fn values_are_charged_and_errors_say_whether_a_write_was_applied() {
    let output = Output::default();
    let mut options = output.options(vec![rule(Level::Metadata)]);
    options.client_memory_max = 256 << 10;
    let server = Server::with(options).await;
    let key = base64("b/1");
    let get = json!({ "request_range": { "key": key } });
    let write = json!({ "request_put": { "key": base64("b/2") } });
    let request = json!({ "key": key, "prev_kv": true, "success": [write, get] });
    let has_values = |method: Rpc| method.rules().memory == Memory::Collected || method == Rpc::RangeStream;
    let mut writes = 0;
    for (method, path) in rows(has_values) {
        apply(&server, put("b/1", 500_000)).await.unwrap();
        let before = server.node.header().revision;
        let error = last_error(call(&server, path, method, &request, None).await).await;
        let error = error.unwrap_or_else(|| panic!("{method:?} {path:?} was not charged"));
        let is_applied = server.node.header().revision > before;
        assert_eq!(
            is_applied,
            method.rules().effect != Effect::None,
            "{method:?} {path:?}"
        );
        let says_applied = error.message == Rejection::ResponseDropped.message();
        assert_eq!(says_applied, is_applied, "{method:?} {path:?}: {error:?}");
        if path != Path::WebSocket {
            assert_eq!(
                error.outcome.as_deref(),
                is_applied.then_some("applied"),
                "{method:?} {path:?}"
            );
        }
        writes += usize::from(is_applied);
    }

    // Only the charges during the read can find that the whole response would be too large.
    apply(&server, put("b/1", 3000)).await.unwrap();
    let reads = json!({ "success": vec![get; 100] });
    for path in paths(Rpc::Txn) {
        let error = last_error(call(&server, *path, Rpc::Txn, &reads, None).await).await;
        assert_eq!(
            error.unwrap().message,
            Rejection::ResponseTooLarge.message(),
            "{path:?}"
        );
    }
    // The response fits, and its conversion to JSON does not. But the write is applied, so it gets its response.
    for path in [Path::Json, Path::WebSocket] {
        apply(&server, put("b/1", 150_000)).await.unwrap();
        let error = last_error(call(&server, path, Rpc::Put, &request, None).await).await;
        assert!(error.is_none(), "{path:?}: {error:?}");
    }
    server.stop().await;

    let records = output.records();
    let applied: Vec<&Value> = records
        .iter()
        .filter(|record| record["type"] == "write")
        .collect();
    assert!(
        applied.iter().all(|record| record["outcome"] == "applied"),
        "{applied:?}"
    );
    assert_eq!(applied.len(), writes + 2);
    // A response that was given up while its values were collected has no header.
    let collected = applied.iter().filter(|record| record["revision"].is_null());
    assert_eq!(collected.count(), writes);
}

/// Fault: an early error comes with a reset, and a reverse proxy passes on only the reset.
#[tokio::test]
async fn errors_wait_for_the_end_of_their_request() {
    const DATA: u8 = 0;
    const END_STREAM: u8 = 1;
    const END_HEADERS: u8 = 4;
    let server = Server::start().await;
    enable_auth(&server).await;
    let mut client = RawClient::connect(&server).await;
    let head = |path: &str| {
        block(&[
            (":method", "POST"),
            (":scheme", "http"),
            (":path", path),
            ("content-type", "application/grpc"),
            ("token", "expired.1"),
        ])
    };
    let methods = Rpc::ALL.iter().filter(|method| method.kind() != Kind::BidiStream);
    for (method, stream) in methods.zip((1..).step_by(4)) {
        client
            .send(HEADERS, END_HEADERS, stream, &head(&method.path()))
            .await;
        client.send(DATA, 0, stream, &[0, 0, 0, 0, 100]).await;
        // Calls run in order, so an early error would precede the response to this one.
        client
            .send(HEADERS, END_HEADERS | END_STREAM, stream + 2, &head("/no/Method"))
            .await;
        let first = client.receive(&[HEADERS, RST_STREAM, GOAWAY]).await;
        assert_eq!((first.kind, first.stream), (HEADERS, stream + 2), "{method:?}");
        client.send(DATA, END_STREAM, stream, &[0; 100]).await;
        let error = client.receive(&[HEADERS, RST_STREAM, GOAWAY]).await;
        assert_eq!((error.kind, error.stream), (HEADERS, stream), "{method:?}");
    }
    drop(client);
    server.stop().await;
}

/// Fault: only the handlers check the permission. No handler checks the caller of a request that it cannot decode.
#[tokio::test]
async fn the_permission_is_checked_before_the_handler_runs() {
    let server = Server::start().await;
    enable_auth(&server).await;
    let (ada, root) = (login(&server, "ada").await, login(&server, "root").await);
    let is_checked = |method: &&Rpc| {
        !matches!(method.rules().permission, Permission::Anyone | Permission::Keys)
            && method.kind() != Kind::BidiStream
            && **method != Rpc::MemberAdd
    };
    for method in Rpc::ALL.iter().filter(is_checked) {
        let for_ada = match method.rules().permission {
            Permission::Root => "permission denied",
            _ => "decode",
        };
        for (token, expected) in [
            (None, "user name is empty"),
            (Some(&ada), for_ada),
            (Some(&root), "decode"),
        ] {
            let mut request = http::Request::post(method.path()).header("content-type", "application/grpc");
            if let Some(token) = token {
                request = request.header("token", token);
            }
            let (_, headers, _) = crate::http::send_as(&server, request, "\0\0\0\0\x01\x07", true).await;
            let status = tonic::Status::from_header_map(&headers).unwrap();
            assert!(status.message().contains(expected), "{method:?}: {status}");
        }
    }
    server.stop().await;
}

/// Fault: a client that has paused reading gets the events that were queued after it lost the permission.
#[tokio::test]
async fn a_paused_watch_gets_no_events_from_after_the_loss_of_its_permission() {
    let server = Server::start().await;
    enable_auth(&server).await;
    let ada = login(&server, "ada").await;
    let request = json!({ "create_request": { "key": base64("a/"), "range_end": base64("a0") } });
    let mut responses = call(&server, Path::Services, Rpc::Watch, &request, Some(&ada)).await;
    within(responses.next()).await.unwrap().unwrap();
    // More than the window of the client.
    for _ in 0..4 {
        apply(&server, put("a/public", 60_000)).await.unwrap();
    }
    let (name, role) = ("ada".to_owned(), "writer".to_owned());
    let revoke = pb::AuthUserRevokeRoleRequest { name, role };
    apply(&server, Request::AuthUserRevokeRole(revoke)).await.unwrap();
    apply(&server, put("a/secret", 0)).await.unwrap();
    let mut received = String::new();
    while !received.contains("permission denied") {
        received += &String::from_utf8_lossy(&within(responses.next()).await.unwrap().unwrap());
    }
    assert!(!received.contains("secret"));
    drop(responses);
    server.stop().await;
}
