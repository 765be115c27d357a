//! A member without a leader.

use crate::http2::{GOAWAY, HEADERS, RST_STREAM, RawClient, block};
use crate::support::{Server, enable_auth, get, put, within};
use api::etcdserverpb::watch_client::WatchClient;
use gateway::Options;
use http::{Request, StatusCode};
use model::pb::etcdserverpb as pb;
use model::pb::v3lockpb;
use prost::Message;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

const REFUSED_STREAM: [u8; 4] = [0, 0, 0, 7];
const DATA: u8 = 0;
const SETTINGS: u8 = 4;

/// Starts a member that loses its quorum: the cluster gets a second member, which does not exist.
async fn without_quorum(options: Options) -> Server {
    let server = Server::with(options).await;
    server.kv().await.put(put("a", "1")).await.unwrap();
    let second = pb::MemberAddRequest {
        peer_urls: vec!["http://127.0.0.1:1".into()],
        is_learner: false,
    };
    server.cluster().await.member_add(second).await.unwrap();
    let mut leader = server.node.leader_watch();
    within(leader.wait_for(Option::is_none)).await.unwrap();
    server
}

async fn refusing() -> Server {
    let server = without_quorum(Options {
        leader_loss_timeout: Some(Duration::from_millis(10)),
        ..Default::default()
    })
    .await;
    within(async {
        while !crate::http::get(&server, "/readyz").await.1.contains("no leader") {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    })
    .await;
    server
}

/// Checks that a JSON put waits until its own deadline.
async fn assert_json_waits(server: &Server, token: &str) {
    let request = Request::post("/v3/kv/put")
        .header("grpc-timeout", "300m")
        .header("authorization", token);
    let (status, _, error) = crate::http::send(server, request, r#"{"key":"YQ=="}"#).await;
    assert_eq!(status, StatusCode::GATEWAY_TIMEOUT, "{error}");
}

/// Sends a gRPC request of etcd's Go client in `frames` frames.
async fn call(client: &mut RawClient, stream: u32, path: &str, message: &impl Message, frames: usize) {
    call_with(client, stream, path, &[], message, frames).await;
}

async fn call_with(
    client: &mut RawClient,
    stream: u32,
    path: &str,
    metadata: &[(&str, &str)],
    message: &impl Message,
    frames: usize,
) {
    let fields = [
        (":method", "POST"),
        (":scheme", "http"),
        (":path", path),
        ("content-type", "application/grpc"),
        ("user-agent", "grpc-go/1.72.1"),
        ("client-api-version", "3.7"),
    ];
    let fields = block(&[&fields, metadata].concat());
    client.send(HEADERS, 4, stream, &fields).await;
    let message = message.encode_to_vec();
    let framed = [&[0][..], &(message.len() as u32).to_be_bytes(), &message].concat();
    let parts: Vec<&[u8]> = framed.chunks(framed.len().div_ceil(frames)).collect();
    for (number, part) in parts.iter().enumerate() {
        let is_last = number + 1 == parts.len();
        client.send(DATA, u8::from(is_last), stream, part).await;
    }
}

/// Catches: behind a load balancer, Node's etcd3 renews its lease on the same dead-end connection until it has expired.
#[tokio::test]
async fn the_keep_alive_of_node_ends_together_with_its_connection() {
    let server = refusing().await;
    let mut client = RawClient::connect(&server).await;
    let fields = [
        (":method", "POST"),
        (":scheme", "http"),
        (":path", "/etcdserverpb.Lease/LeaseKeepAlive"),
        ("content-type", "application/grpc"),
        ("user-agent", "grpc-node-js/1.13.4"),
    ];
    client.send(HEADERS, 4, 1, &block(&fields)).await;
    assert_eq!(client.receive(&[RST_STREAM, GOAWAY]).await.kind, GOAWAY);
    assert_eq!(client.receive(&[HEADERS]).await.stream, 1);
}

/// Catches: clients of a member that is cut off wait for timeouts, or cannot know that a write may be repeated.
#[tokio::test]
async fn requests_that_need_a_quorum_are_refused_as_not_processed() {
    let server = refusing().await;
    let mut client = RawClient::connect(&server).await;
    let txn = pb::TxnRequest {
        success: vec![pb::RequestOp {
            request: Some(pb::request_op::Request::RequestPut(put("a", "2"))),
        }],
        ..Default::default()
    };
    let lock = v3lockpb::LockRequest {
        name: "l".into(),
        lease: 0,
    };
    // In one frame, the connection answers keys itself; in two, the services do.
    call(&mut client, 1, "/etcdserverpb.KV/Put", &put("a", "2"), 1).await;
    call(&mut client, 3, "/etcdserverpb.KV/Put", &put("a", "2"), 2).await;
    call(&mut client, 5, "/etcdserverpb.KV/Range", &get("a"), 1).await;
    call(&mut client, 7, "/etcdserverpb.KV/Range", &get("a"), 2).await;
    call(&mut client, 9, "/etcdserverpb.KV/Txn", &txn, 1).await;
    call(&mut client, 11, "/etcdserverpb.KV/Txn", &txn, 2).await;
    call(&mut client, 13, "/v3lockpb.Lock/Lock", &lock, 1).await;
    call(&mut client, 15, "/etcdserverpb.KV/RangeStream", &get("a"), 1).await;
    call(
        &mut client,
        17,
        "/etcdserverpb.Watch/Watch",
        &pb::WatchRequest::default(),
        1,
    )
    .await;

    // The client must know that it should use another connection before it repeats the request.
    let first = client.receive(&[HEADERS, RST_STREAM, GOAWAY]).await;
    assert_eq!(first.kind, GOAWAY);
    let mut refused = Vec::new();
    while refused.len() < 9 {
        let reset = client.receive(&[HEADERS, RST_STREAM, GOAWAY]).await;
        assert_eq!(
            (reset.kind, &reset.payload[..]),
            (RST_STREAM, &REFUSED_STREAM[..]),
            "stream {}",
            reset.stream
        );
        refused.push(reset.stream);
    }
    refused.sort_unstable();
    assert_eq!(refused, [1, 3, 5, 7, 9, 11, 13, 15, 17]);
    drop(client);
    server.stop().await;
}

/// Catches: a watch that requires a leader ends with `no leader`, although its client has another member.
#[tokio::test]
async fn calls_that_require_a_leader_are_refused_too() {
    let server = refusing().await;
    let mut clients = Vec::new();
    for _ in 0..4 {
        let mut client = RawClient::connect(&server).await;
        client.receive(&[SETTINGS]).await;
        clients.push(client);
    }
    let calls = [
        ("/etcdserverpb.KV/Put", 1),
        ("/etcdserverpb.KV/Put", 2),
        ("/etcdserverpb.Watch/Watch", 1),
        ("/etcdserverpb.Lease/LeaseKeepAlive", 1),
    ];
    for (mut client, (path, frames)) in clients.into_iter().zip(calls) {
        let metadata = [("hasleader", "true")];
        call_with(&mut client, 1, path, &metadata, &put("a", "2"), frames).await;
        let kinds = [HEADERS, RST_STREAM, GOAWAY];
        assert_eq!(client.receive(&kinds).await.kind, GOAWAY, "{path}");
        assert_eq!(client.receive(&kinds).await.kind, RST_STREAM, "{path}");
    }
    server.stop().await;
}

/// Catches: a client that prefers one member returns to it for ever while it is cut off, or can never reach it.
#[tokio::test]
async fn a_client_that_was_sent_away_tries_the_next_member() {
    let server = refusing().await;
    let mut client = RawClient::connect(&server).await;
    call(&mut client, 1, "/etcdserverpb.KV/Put", &put("a", "2"), 1).await;
    client.receive(&[GOAWAY]).await;

    let mut stream = TcpStream::connect(server.address).await.unwrap();
    stream
        .write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
        .await
        .unwrap();
    // An error means that the connection was reset.
    let received = within(stream.read(&mut [0; 1])).await;
    assert!(matches!(received, Ok(0) | Err(_)), "{received:?}");

    let mut client = RawClient::connect(&server).await;
    client.receive(&[SETTINGS]).await;
    drop(client);
    server.stop().await;
}

/// Catches: the write of a Go client with one address fails with `REFUSED_STREAM`, where etcd would let it wait.
#[tokio::test]
async fn a_client_that_returns_with_its_refused_call_is_kept() {
    let server = refusing().await;
    let mut refusals = 0;
    // On a busy machine, an attempt can come too late to count as a return.
    within(async {
        loop {
            let mut client = RawClient::connect(&server).await;
            // A client that stays gets etcd's error for this header.
            call_with(
                &mut client,
                1,
                "/etcdserverpb.KV/Put",
                &[("hasleader", "true")],
                &put("a", "2"),
                1,
            )
            .await;
            match client.receive(&[HEADERS, RST_STREAM]).await.kind {
                HEADERS => break,
                _ => refusals += 1,
            }
            // The member closes the next connection.
            let mut closed = TcpStream::connect(server.address).await.unwrap();
            closed
                .write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
                .await
                .unwrap();
            let _ = closed.read(&mut [0; 1]).await;
        }
    })
    .await;
    assert!(refusals > 0);
    server.stop().await;
}

/// Catches: libraries that repeat nothing get errors, or lose their watches.
#[tokio::test]
async fn unknown_clients_wait_and_keep_their_watches() {
    let server = refusing().await;
    let requests = futures::stream::pending::<pb::WatchRequest>();
    let mut watch = server.watch().await.watch(requests).await.unwrap().into_inner();
    let (mut writer, mut reader) = (server.kv().await, server.kv().await);
    tokio::select! {
        result = writer.put(put("a", "2")) => panic!("{result:?}"),
        result = reader.range(get("a")) => panic!("{result:?}"),
        result = watch.message() => panic!("{result:?}"),
        () = assert_json_waits(&server, "") => {}
    }
    server.stop().await;
}

/// Catches: a login fails with `no leader`, after which etcd's Go client gives up the watch that it wanted to resume.
#[tokio::test]
async fn a_waiting_login_is_refused_like_a_new_one() {
    let server = without_quorum(Options {
        leader_loss_timeout: Some(Duration::from_millis(500)),
        ..Default::default()
    })
    .await;
    let mut client = RawClient::connect(&server).await;
    call(
        &mut client,
        1,
        "/etcdserverpb.Auth/Authenticate",
        &pb::AuthenticateRequest::default(),
        1,
    )
    .await;
    assert_eq!(
        client.receive(&[HEADERS, RST_STREAM]).await.payload,
        REFUSED_STREAM
    );
    drop(client);
    server.stop().await;
}

/// Catches: while `quoratectl watch` is refused again and again, `etcdctl` on its machine cannot save a snapshot.
#[tokio::test]
async fn another_program_at_the_address_of_a_departed_client_connects() {
    let server = refusing().await;
    let mut client = RawClient::connect(&server).await;
    // Settings after the first ones follow the traffic, and say nothing about the program.
    client.send(SETTINGS, 0, 0, b"\0\x04\0\x10\0\0").await;
    call(&mut client, 1, "/etcdserverpb.KV/Put", &put("a", "2"), 1).await;
    client.receive(&[GOAWAY]).await;

    for (settings, is_served) in [
        (&b"\0\0\x06\x04\0\0\0\0\0\0\x04\0\x10\0\0"[..], true),
        (b"\0\0\0\x04\0\0\0\0\0", false),
    ] {
        let mut stream = TcpStream::connect(server.address).await.unwrap();
        stream.set_nodelay(true).unwrap();
        let start = [b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", settings].concat();
        stream.write_all(&start).await.unwrap();
        let received = within(stream.read(&mut [0; 1])).await;
        assert_eq!(matches!(received, Ok(1)), is_served, "{received:?}");
    }
    drop(client);
    server.stop().await;
}

/// Catches: requests that arrive before the loss is certain wait for their timeout.
#[tokio::test]
async fn waiting_requests_are_refused_when_the_quorum_is_lost() {
    let server = without_quorum(Options {
        leader_loss_timeout: Some(Duration::from_millis(500)),
        ..Default::default()
    })
    .await;
    let mut client = RawClient::connect(&server).await;
    call(&mut client, 1, "/etcdserverpb.KV/Put", &put("a", "2"), 1).await;
    call(&mut client, 3, "/etcdserverpb.KV/Put", &put("a", "2"), 2).await;
    call(&mut client, 5, "/etcdserverpb.KV/Range", &get("a"), 1).await;
    call(&mut client, 7, "/etcdserverpb.KV/Range", &get("a"), 2).await;
    for _ in 0..4 {
        let reset = client.receive(&[HEADERS, RST_STREAM]).await;
        assert_eq!(
            (reset.kind, &reset.payload[..]),
            (RST_STREAM, &REFUSED_STREAM[..])
        );
    }
    drop(client);
    server.stop().await;
}

/// Starts a member with authentication that loses its quorum. Returns a token that the other members have issued since.
async fn behind_a_login(options: Options) -> (Server, String) {
    let server = Server::with(options).await;
    enable_auth(&server).await;
    let login = pb::AuthenticateRequest {
        name: "root".into(),
        password: "root's".into(),
    };
    let token = server
        .auth()
        .await
        .authenticate(login)
        .await
        .unwrap()
        .into_inner()
        .token;
    let mut second = tonic::Request::new(pb::MemberAddRequest {
        peer_urls: vec!["http://127.0.0.1:1".into()],
        is_learner: false,
    });
    second.metadata_mut().insert("token", token.parse().unwrap());
    server.cluster().await.member_add(second).await.unwrap();
    let mut leader = server.node.leader_watch();
    within(leader.wait_for(Option::is_none)).await.unwrap();
    let (secret, _index) = token.split_once('.').unwrap();
    (server, format!("{secret}.1000"))
}

/// Catches: a request waits for a token that the member cannot learn, before its account is opened, before its large body is
/// received, or in a handler that has begun before the loss was certain.
#[tokio::test]
async fn requests_with_a_token_from_after_the_loss_are_refused() {
    let large = pb::TxnRequest {
        success: vec![pb::RequestOp {
            request: Some(pb::request_op::Request::RequestPut(pb::PutRequest {
                value: vec![0; 20_000].into(),
                ..put("a", "")
            })),
        }],
        ..Default::default()
    };
    let serializable = pb::RangeRequest {
        serializable: true,
        ..get("a")
    };
    for requests_per_second in [0, 1000] {
        let mut options = Options {
            leader_loss_timeout: Some(Duration::from_millis(500)),
            ..Default::default()
        };
        options.client_limits.default.requests_per_second = requests_per_second;
        let (server, token) = behind_a_login(options).await;
        let metadata = [("token", token.as_str())];
        let mut early = RawClient::connect(&server).await;
        let mut late = RawClient::connect(&server).await;
        late.receive(&[SETTINGS]).await;
        for client in [&mut early, &mut late] {
            call_with(client, 1, "/etcdserverpb.KV/Put", &metadata, &put("a", "2"), 1).await;
            call_with(client, 3, "/etcdserverpb.KV/Range", &metadata, &get("a"), 1).await;
            call_with(client, 5, "/etcdserverpb.KV/Range", &metadata, &serializable, 1).await;
            call_with(client, 7, "/etcdserverpb.KV/Txn", &metadata, &large, 2).await;
            call_with(client, 9, "/v3lockpb.Lock/Lock", &metadata, &get("l"), 1).await;
            call_with(
                client,
                11,
                "/v3electionpb.Election/Campaign",
                &metadata,
                &get("e"),
                1,
            )
            .await;
            for _ in 0..6 {
                let reset = client.receive(&[HEADERS, RST_STREAM]).await;
                assert_eq!(
                    (reset.kind, &reset.payload[..]),
                    (RST_STREAM, &REFUSED_STREAM[..]),
                    "stream {} with a limit of {requests_per_second}",
                    reset.stream
                );
            }
        }
        assert_json_waits(&server, &token).await;
        drop((early, late));
        server.stop().await;
    }
}

/// Catches: operators cannot read from a member that is cut off, or Kubernetes restarts it.
#[tokio::test]
async fn reads_without_a_quorum_and_diagnosis_continue() {
    let server = refusing().await;
    let serializable = pb::RangeRequest {
        serializable: true,
        ..get("a")
    };
    let read = within(async { server.kv().await.range(serializable).await });
    assert_eq!(read.await.unwrap().into_inner().count, 1);
    let status = within(async { server.maintenance().await.status(pb::StatusRequest {}).await });
    assert_eq!(status.await.unwrap().into_inner().leader, 0);
    assert_eq!(crate::http::get(&server, "/livez").await.0, StatusCode::OK);

    let (status, reason) = crate::http::get(&server, "/readyz").await;
    assert_eq!(status, StatusCode::SERVICE_UNAVAILABLE);
    assert!(
        reason.contains("linearizable_read failed: etcdserver: no leader"),
        "{reason}"
    );
    server.stop().await;
}

/// Catches: a watch stays on a member that is cut off, and misses all events.
#[tokio::test]
async fn watches_end_when_the_quorum_is_lost() {
    let server = Server::with(Options {
        leader_loss_timeout: Some(Duration::from_millis(10)),
        ..Default::default()
    })
    .await;
    let create = pb::watch_request::RequestUnion::CreateRequest(pb::WatchCreateRequest {
        key: "a".into(),
        ..Default::default()
    });
    let request = pb::WatchRequest {
        request_union: Some(create),
    };
    let requests = futures::StreamExt::chain(
        futures::stream::iter([request]),
        futures::stream::pending::<pb::WatchRequest>(),
    );
    let mut watch = WatchClient::new(server.movable_channel().await)
        .watch(requests)
        .await
        .unwrap()
        .into_inner();
    assert!(within(watch.message()).await.unwrap().unwrap().created);
    let second = pb::MemberAddRequest {
        peer_urls: vec!["http://127.0.0.1:1".into()],
        is_learner: false,
    };
    server.cluster().await.member_add(second).await.unwrap();
    let error = within(watch.message()).await.unwrap_err();
    // etcd's clients resume a watch after this code, but not after `no leader`.
    assert_eq!(error.code(), tonic::Code::Unavailable);
    assert_ne!(error.message(), model::Rejection::NoLeader.message());
    server.stop().await;
}

/// Catches: a member serves old data before its first quorum, hides its status, or drops the waiting calls.
#[tokio::test]
async fn calls_wait_for_the_first_quorum_except_those_of_operators() {
    let (open, is_open) = tokio::sync::watch::channel(false);
    let listener = |socket| {
        gateway::Listener::plain(socket, gateway::AllowedProtocols::All)
            .with_clients_after(is_open)
            .with_operators_after(tokio::sync::watch::channel(true).1)
    };
    let server = Server::listening(Options::default(), |_, _| {}, listener).await;
    let mut kv = server.kv().await;
    let mut read = Box::pin(kv.range(get("a")));
    within(server.maintenance().await.status(pb::StatusRequest {}))
        .await
        .unwrap();
    let early = tokio::time::timeout(Duration::from_millis(200), &mut read).await;
    assert!(early.is_err(), "{early:?}");
    open.send(true).unwrap();
    within(read).await.unwrap();
    server.stop().await;
}
