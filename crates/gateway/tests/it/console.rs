//! Console service.

use crate::auth::{token, with_token};
use crate::http::send;
use crate::support::{Server, enable_auth, put, rejection, within};
use api::quorate::console::v1::console_client::ConsoleClient;
use futures::TryStreamExt;
use gateway::Options;
use http::{Request, StatusCode};
use model::pb::etcdserverpb as etcd;
use model::pb::quorate::console::v1::*;
use std::time::Duration;
use tonic::Code;
use tonic::transport::Channel;

async fn store(server: &Server, pairs: &[(&'static str, &'static str)]) {
    let mut kv = server.kv().await;
    for (key, value) in pairs {
        kv.put(put(key, value)).await.unwrap();
    }
}

fn search(query: &str) -> SearchRequest {
    SearchRequest {
        query: query.into(),
        ..Default::default()
    }
}

/// Runs a search to its end. Returns the keys, and whether some were left out.
async fn found(
    console: &mut ConsoleClient<Channel>,
    request: tonic::Request<SearchRequest>,
) -> (Vec<String>, bool) {
    let responses = within(console.search(request)).await.unwrap().into_inner();
    let responses: Vec<SearchResponse> = within(responses.try_collect()).await.unwrap();
    let matches = responses.iter().flat_map(|response| &response.matches);
    let key = |found: &SearchMatch| {
        let key = crate::support::kv(&found.kv).key;
        String::from_utf8(key.to_vec()).unwrap()
    };
    (
        matches.map(key).collect(),
        responses.iter().any(|response| response.restricted),
    )
}

#[tokio::test]
async fn searches_continue_at_their_revision() {
    let server = Server::start().await;
    store(
        &server,
        &[("a", "apple"), ("b", "APPLE"), ("c", "pear"), ("d", "apple")],
    )
    .await;
    let mut console = server.console().await;
    let all = found(&mut console, tonic::Request::new(search("apple"))).await;
    assert_eq!(all, (vec!["a".into(), "b".into(), "d".into()], false));

    let first = SearchRequest {
        limit: 1,
        ..search("apple")
    };
    let responses = console.search(first.clone()).await.unwrap().into_inner();
    let responses: Vec<_> = responses.try_collect().await.unwrap();
    let [response] = &responses[..] else {
        panic!("{responses:?}");
    };
    assert_eq!((response.matches.len(), response.keys), (1, 4));
    store(&server, &[("b", "gone"), ("bb", "apple")]).await;
    let rest = SearchRequest {
        limit: 0,
        cursor: response.cursor.clone(),
        ..first
    };
    let rest = found(&mut console, tonic::Request::new(rest)).await;
    assert_eq!(rest.0, ["b", "d"]);
    server.stop().await;
}

/// Fault: the console shows keys or values that the user may not read.
#[tokio::test]
async fn users_see_only_what_they_may_read() {
    let server = Server::start().await;
    store(&server, &[("a/1", "secret"), ("a/2", "x"), ("b/1", "secret")]).await;
    enable_auth(&server).await;
    let ada = token(&server, "ada").await;
    let root = token(&server, "root").await;
    let mut console = server.console().await;

    let request = |token: &str| with_token(search("secret"), "token", token);
    assert_eq!(
        found(&mut console, request(&ada)).await,
        (vec!["a/1".into()], true)
    );
    let all = found(&mut console, request(&root)).await;
    assert_eq!(all, (vec!["a/1".into(), "b/1".into()], false));
    let (code, _) = rejection(console.search(search("secret")).await);
    assert_eq!(code, Code::InvalidArgument, "a caller without credentials");
    let other = SearchRequest {
        prefix: "b".into(),
        ..search("")
    };
    let (code, _) = rejection(console.search(with_token(other, "token", &ada)).await);
    assert_eq!(code, Code::PermissionDenied);

    let tree = console
        .tree(with_token(TreeRequest::default(), "token", &ada))
        .await;
    let tree = tree.unwrap().into_inner();
    let nodes: Vec<_> = tree
        .nodes
        .iter()
        .map(|node| (&node.name[..], node.keys))
        .collect();
    assert_eq!(
        (nodes, tree.keys, tree.restricted),
        (vec![(&b"a/"[..], 2)], 2, true)
    );

    let history = HistoryRequest {
        prefix: true,
        ..Default::default()
    };
    let history = console.history(with_token(history, "token", &ada)).await.unwrap();
    let history: Vec<_> = history.into_inner().try_collect().await.unwrap();
    let changes = history.iter().map(|response| response.changes.len());
    assert_eq!(changes.sum::<usize>(), 2);

    let diff = DiffRequest {
        from_revision: 1,
        ..Default::default()
    };
    let diff = console.diff(with_token(diff, "token", &ada)).await.unwrap();
    let diff: Vec<_> = diff.into_inner().try_collect().await.unwrap();
    let changes = diff.iter().map(|response| response.changes.len());
    assert_eq!(changes.sum::<usize>(), 2);

    let value = |key: &'static str| ValueRequest {
        key: key.into(),
        ..Default::default()
    };
    let own = console
        .value(with_token(value("a/1"), "token", &ada))
        .await
        .unwrap();
    assert_eq!(own.into_inner().decoded.unwrap().text, "secret");
    let (code, _) = rejection(console.value(with_token(value("b/1"), "token", &ada)).await);
    assert_eq!(code, Code::PermissionDenied);
    let (code, _) = rejection(console.overview(OverviewRequest::default()).await);
    assert_eq!(code, Code::InvalidArgument);
    server.stop().await;
}

#[tokio::test]
async fn invalid_requests_are_explained() {
    let server = Server::start().await;
    let mut console = server.console().await;
    let pattern = SearchRequest {
        regex: true,
        ..search("a(")
    };
    assert_eq!(
        rejection(console.search(pattern).await),
        (Code::InvalidArgument, "invalid pattern: unclosed group".into())
    );
    let cursor = SearchRequest {
        cursor: "made up".into(),
        ..search("")
    };
    let (code, message) = rejection(console.search(cursor).await);
    assert_eq!(code, Code::InvalidArgument);
    assert!(message.starts_with("invalid cursor"), "{message}");
    let future = SearchRequest {
        revision: 1000,
        ..search("")
    };
    assert_eq!(rejection(console.search(future).await).0, Code::OutOfRange);
    let (_, message) = rejection(console.diff(DiffRequest::default()).await);
    assert_eq!(message, "from_revision is missing");
    let (_, message) = rejection(console.value(ValueRequest::default()).await);
    assert_eq!(message, "etcdserver: key is not provided");
    server.stop().await;
}

#[tokio::test]
async fn locks_are_listed_with_holders_and_waiters() {
    let server = Server::start().await;
    let mut leases = server.lease().await;
    let mut kv = server.kv().await;
    let mut keys = Vec::new();
    for (name, value) in [("job", ""), ("job", ""), ("leader", "m1")] {
        let lease = leases
            .lease_grant(etcd::LeaseGrantRequest { ttl: 60, id: 0 })
            .await
            .unwrap();
        let lease = lease.into_inner().id;
        let key = format!("{name}/{lease:x}");
        // With a value, an ordinary put registers an instance of a service.
        let service = etcd::PutRequest {
            key: format!("service/{lease:x}").into(),
            value: "10.0.0.1".into(),
            lease,
            ..Default::default()
        };
        kv.put(service).await.unwrap();
        let queue = lease::lock::Queue::new(name.as_bytes());
        kv.txn(queue.join(model::LeaseId(lease), value.into()))
            .await
            .unwrap();
        keys.push((key, lease));
    }
    let mut console = server.console().await;
    let all = console.locks(LocksRequest::default()).await.unwrap().into_inner();
    let claims = |lock: &LockQueue| -> Vec<_> {
        let claims = lock.claims.iter();
        claims
            .map(|claim| (String::from_utf8(claim.key.to_vec()).unwrap(), claim.lease))
            .collect()
    };
    assert_eq!(all.locks.len(), 2);
    assert_eq!((&all.locks[0].name[..], all.locks[0].count), (&b"job"[..], 2));
    assert_eq!(claims(&all.locks[0]), keys[..2]);
    assert_eq!(all.locks[1].claims[0].value, "m1");
    assert_eq!([0, 1].map(|at| all.locks[at].is_election), [false, true]);

    let first = LocksRequest {
        limit: 1,
        ..Default::default()
    };
    let first = console.locks(first).await.unwrap().into_inner();
    let rest = LocksRequest {
        cursor: first.cursor,
        ..Default::default()
    };
    let rest = console.locks(rest).await.unwrap().into_inner();
    assert_eq!((first.locks.len(), &rest.locks[..]), (1, &all.locks[1..]));
    server.stop().await;
}

/// Fault: a client that waits for a setting or for another lock is listed as the holder.
#[tokio::test]
async fn other_keys_below_a_lock_have_their_place_in_its_queue() {
    let server = Server::start().await;
    let (mut leases, mut kv) = (server.lease().await, server.kv().await);
    for id in 1..=2 {
        let grant = etcd::LeaseGrantRequest { ttl: 600, id };
        leases.lease_grant(grant).await.unwrap();
    }
    let keys = "a/z a/y a/1  b/eu/1 b/2  c/1 c/x c/2  d/1 d/later  e e0 e/1";
    for key in keys.split_whitespace() {
        let put = etcd::PutRequest {
            key: key.into(),
            value: "value".into(),
            lease: key.rsplit('/').next().unwrap().parse().unwrap_or(0),
            ..Default::default()
        };
        // As a campaign does it, because an ordinary put would register an instance.
        let txn = etcd::TxnRequest {
            compare: vec![etcd::Compare {
                target: etcd::compare::CompareTarget::Create as i32,
                key: key.into(),
                target_union: Some(etcd::compare::TargetUnion::CreateRevision(0)),
                ..Default::default()
            }],
            success: vec![etcd::RequestOp {
                request: Some(etcd::request_op::Request::RequestPut(put)),
            }],
            failure: vec![etcd::RequestOp {
                request: Some(etcd::request_op::Request::RequestRange(etcd::RangeRequest {
                    key: key.into(),
                    ..Default::default()
                })),
            }],
        };
        kv.txn(txn).await.unwrap();
    }
    let all = server.console().await.locks(LocksRequest::default()).await;
    let describe = |lock: &LockQueue| {
        assert_eq!(lock.count, lock.claims.len() as i64);
        let entries = lock.claims.iter();
        let entries = entries.map(|entry| format!("{}={}", entry.key.escape_ascii(), entry.value.len()));
        Vec::from_iter(entries).join(" ")
    };
    assert_eq!(
        Vec::from_iter(all.unwrap().into_inner().locks.iter().map(describe)),
        [
            "a/z=0 a/1=5",
            "b/eu/1=0 b/2=5",
            "b/eu/1=5",
            "c/1=5 c/x=0 c/2=5",
            "d/1=5",
            "e/1=5"
        ]
    );
    server.stop().await;
}

/// Fault: an operator sees that a request was slow, but not which keys it read or what it waited for.
#[tokio::test]
async fn slow_requests_are_kept_with_their_stages() {
    let server = Server::with(Options {
        slow_call: Duration::ZERO,
        ..Options::default()
    })
    .await;
    store(&server, &[("a/1", "12345")]).await;
    let range = crate::support::range("a/", "b");
    server.kv().await.range(range).await.unwrap();
    let mut console = server.console().await;
    let request = |method: &'static str| {
        let mut console = console.clone();
        async move {
            loop {
                // A request is reported when its response has been sent, which can be after the client has it.
                let list = console.slow_requests(SlowRequestsRequest::default()).await;
                let mut requests = list.unwrap().into_inner().requests.into_iter();
                if let Some(found) = requests.find(|request| request.method == method) {
                    return found;
                }
            }
        }
    };
    let stages = |request: &SlowRequest| -> Vec<String> {
        let stages = request.stages.iter();
        stages.map(|stage| stage.name.clone()).collect()
    };
    let put = within(request("/etcdserverpb.KV/Put")).await;
    assert_eq!(
        (&put.key[..], &*put.code, &*put.client),
        (&b"a/1"[..], "OK", "127.0.0.1")
    );
    assert!(put.request_bytes > 10 && put.response_bytes > 10, "{put:?}");
    assert_eq!(stages(&put), ["queue", "log", "apply", "send"]);
    let sum: i64 = put.stages.iter().map(|stage| stage.us).sum();
    assert!(sum <= put.total_us + 10, "{put:?}");
    let range = within(request("/etcdserverpb.KV/Range")).await;
    assert_eq!((&range.range_end[..], range.response_keys), (&b"b"[..], 1));
    assert_eq!(stages(&range), ["queue", "read", "send"]);

    enable_auth(&server).await;
    let ada = token(&server, "ada").await;
    let list = SlowRequestsRequest::default();
    let list = console
        .slow_requests(with_token(list, "token", &ada))
        .await
        .unwrap();
    let visible = list.into_inner().requests;
    assert!(!visible.is_empty() && visible.iter().all(|request| request.key.starts_with(b"a/")));
    server.stop().await;
}

/// Fault: gets of one key have a path of their own, which reports no sizes, or not even the key.
#[tokio::test]
async fn slow_gets_are_kept_with_their_key_and_sizes() {
    let server = Server::with(Options {
        slow_call: Duration::ZERO,
        ..Options::default()
    })
    .await;
    store(&server, &[("a", "1"), ("b", "2")]).await;
    let mut console = server.console().await;
    for (key, keys_only, request_bytes, keys) in [("a", false, 3, 1), ("b", true, 5, 1), ("c", false, 3, 0)] {
        let mut get = crate::support::range(key, "");
        get.keys_only = keys_only;
        server.kv().await.range(get).await.unwrap();
        let report = within(async {
            loop {
                let list = console.slow_requests(SlowRequestsRequest::default()).await;
                let mut requests = list.unwrap().into_inner().requests.into_iter();
                let found = requests.find(|found| found.method.ends_with("/Range") && found.key == key);
                if let Some(found) = found {
                    return found;
                }
            }
        })
        .await;
        assert_eq!(
            (report.request_bytes, report.response_keys),
            (request_bytes, keys),
            "{key}"
        );
    }
    server.stop().await;
}

#[tokio::test]
async fn the_overview_has_the_state_of_this_member() {
    let server = Server::start().await;
    store(&server, &[("a", "1"), ("b", "2")]).await;
    let overview = server.console().await.overview(OverviewRequest::default()).await;
    let overview = overview.unwrap().into_inner();
    assert_eq!((overview.members.len(), overview.keys), (1, 2));
    assert_eq!(overview.leader, overview.members[0].id);
    let status = overview.members[0].status.as_ref().unwrap();
    assert_eq!((&*status.version, status.lag, status.revision), ("3.7.1", 0, 3));
    assert!(status.memory_bytes > 0 && status.disk_total_bytes > 0 && status.connections > 0);
    let puts = status.calls.iter().find(|calls| calls.method == "Put").unwrap();
    assert_eq!((puts.succeeded, puts.failed), (2, 0));
    assert_eq!(puts.latencies.iter().sum::<i64>(), 2);
    server.stop().await;
}

#[tokio::test]
async fn all_methods_are_available_as_json() {
    let server = Server::start().await;
    store(&server, &[("a/b", "{\"x\":1}")]).await;
    for (path, body, expected) in [
        ("overview", "{}", r#""keys":"1""#),
        (
            "tree",
            "{}",
            r#""nodes":[{"name":"YS8=","is_prefix":true,"keys":"1"}]"#,
        ),
        (
            "value",
            r#"{"key":"YS9i"}"#,
            r#""format":"JSON","text":"{\n  \"x\": 1\n}""#,
        ),
        ("search", r#"{"query":"X"}"#, r#"{"result":{"header""#),
        ("history", r#"{"key":"YS9i"}"#, r#""event":{"kv":{"key":"YS9i""#),
        (
            "diff",
            r#"{"from_revision":"1"}"#,
            r#""event":{"kv":{"key":"YS9i""#,
        ),
        ("locks", "{}", "{\"header\""),
        ("slow-requests", "{}", r#""threshold_us":"300000""#),
    ] {
        let (status, _, text) = send(&server, Request::post(format!("/v3/console/{path}")), body).await;
        assert_eq!(status, StatusCode::OK, "{path}: {text}");
        assert!(text.contains(expected), "{path}: {text}");
    }
    server.stop().await;
}

#[tokio::test]
async fn the_service_can_be_turned_off() {
    let server = Server::with(Options {
        console: false,
        ..Options::default()
    })
    .await;
    let result = server.console().await.tree(TreeRequest::default()).await;
    let message = "unknown service quorate.console.v1.Console";
    assert_eq!(rejection(result), (Code::Unimplemented, message.into()));
    let (status, _, _) = send(&server, Request::post("/v3/console/tree"), "{}").await;
    assert_eq!(status, StatusCode::NOT_IMPLEMENTED);
    server.stop().await;
}
