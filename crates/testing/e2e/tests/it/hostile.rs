//! Malicious and broken clients. The server's memory must stay bounded, other clients must be served, nothing may
//! panic, and excessive requests must be rejected.
//!
//! The server is a member or a gRPC proxy. The members have one RPC thread, as on a small machine.

use crate::targets::{Target, for_each_target, started};
use e2e::wire::{self, END_HEADERS, END_STREAM, RawHttp2Client, kind};
use e2e::{Cluster, HealthyClient, Member, Setup, connect, eventually, get};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

pub(crate) const RANGE: &str = "/etcdserverpb.KV/Range";
const RANGE_STREAM: &str = "/etcdserverpb.KV/RangeStream";
pub(crate) const PUT: &str = "/etcdserverpb.KV/Put";
pub(crate) const TXN: &str = "/etcdserverpb.KV/Txn";
pub(crate) const WATCH: &str = "/etcdserverpb.Watch/Watch";
pub(crate) const WINDOW: u32 = 65_535;
/// Timeout for a server under attack on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(20);

/// Server under attack, and a healthy client that must be served.
pub(crate) struct Attack {
    proxy: Option<Member>,
    cluster: Cluster,
    healthy_client: HealthyClient,
    /// Memory before the attack, in MiB.
    before: u64,
}

impl Attack {
    /// Starts the target with `flags`.
    pub(crate) async fn begin(target: Target, flags: &[&str]) -> Attack {
        let member_flags = if target == Target::Member { flags } else { &[] };
        Attack::with_flags(target, member_flags, flags).await
    }

    pub(crate) async fn with_flags(target: Target, member_flags: &[&str], proxy_flags: &[&str]) -> Attack {
        let setup = member_flags
            .iter()
            .fold(Setup::default(), |setup, flag| setup.flag(flag));
        let cluster = setup.flag("--rpc-threads=1").start(1).await;
        let proxy = target.proxy(&cluster.members[0], proxy_flags).await;
        let server = proxy.as_ref().unwrap_or(&cluster.members[0]);
        Attack {
            healthy_client: HealthyClient::start(server.endpoint()).await,
            before: server.memory()[0],
            proxy,
            cluster,
        }
    }

    pub(crate) fn server(&self) -> &Member {
        self.proxy.as_ref().unwrap_or(&self.cluster.members[0])
    }

    pub(crate) fn port(&self) -> u16 {
        self.server().client_port
    }

    pub(crate) async fn client(&self) -> etcd_client::Client {
        connect(&[self.server().endpoint()]).await
    }

    pub(crate) async fn wire(&self) -> RawHttp2Client {
        RawHttp2Client::open(self.port(), WINDOW)
            .await
            .expect("the member listens")
    }

    /// Checks the server after an attack, which may have cost up to `memory` MiB.
    pub(crate) async fn end(mut self, memory: u64) {
        let port = self.port();
        let report = self.healthy_client.assert_served().await;
        let member = self.proxy.as_mut().unwrap_or(&mut self.cluster.members[0]);
        let [now, most] = member.memory();
        println!(
            "memory: {} MiB before, {most} at most, {now} now; healthy client: {} calls, slowest {:?}",
            self.before, report.served, report.slowest
        );
        assert!(member.is_running(), "the member has stopped");
        assert!(
            most <= self.before + memory,
            "memory grew from {} to {most} MiB; the limit is {memory} more",
            self.before
        );
        assert!(!member.log().contains("panicked"), "{}", member.log_tail());
        put_eventually(member, "after", b"all").await;
        let (status, _) = get(port, "/health").await.expect("HTTP is served");
        assert_eq!(status, 200);
    }
}

pub(crate) fn range_of_all() -> Vec<u8> {
    [wire::field(1, &[0]), wire::field(2, &[0])].concat()
}

pub(crate) fn put(key: &[u8], value: &[u8]) -> Vec<u8> {
    [wire::field(1, key), wire::field(2, value)].concat()
}

/// Puts values of one megabyte each below a prefix.
pub(crate) async fn store(server: &Member, prefix: &str, megabytes: usize) {
    let value = vec![b'v'; 1 << 20];
    for n in 0..megabytes {
        put_eventually(server, &format!("{prefix}/{n:04}"), &value).await;
    }
}

/// Puts a key over a new connection. Retries until the timeout.
pub(crate) async fn put_eventually(server: &Member, key: &str, value: &[u8]) {
    eventually(TIMEOUT, async || {
        connect(&[server.endpoint()]).await.put(key, value, None).await?;
        Ok(())
    })
    .await;
}

/// Catches threads, buffers or timers that idle connections hold, and connections that are never closed.
async fn idle_connections_use_little_memory(target: Target) {
    let attack = Attack::begin(target, &[]).await;
    let mut held = Vec::new();
    for n in 0..3000 {
        let mut stream = TcpStream::connect(("127.0.0.1", attack.port())).await.unwrap();
        let word: &[u8] = match n % 4 {
            0 => b"",
            1 => b"PRI * HTTP/2.0\r\n",
            2 => b"GET /version HTTP/1.1\r\nHost: x\r\nX-Slow: ",
            // The proxy has no JSON gateway, and would answer at once.
            _ if target == Target::Proxy => b"GET /proxy/health HTTP/1.1\r\n",
            _ => b"POST /v3/kv/range HTTP/1.1\r\nHost: x\r\nContent-Length: 1000000\r\n\r\n{",
        };
        stream.write_all(word).await.unwrap();
        held.push(stream);
    }
    let mut served = 0;
    for _ in 0..200 {
        served = attack.server().open_files();
        if served > 3000 {
            break;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    assert!(
        served > 3000,
        "only {served} open files: connections are not accepted"
    );
    for stream in held.iter_mut().skip(2).step_by(4) {
        let _ = stream.write_all(b"y").await;
    }
    drop(held);
    let member = attack.server();
    for _ in 0..200 {
        if member.open_files() < 300 {
            break;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    assert!(
        member.open_files() < 300,
        "{} files are still open after all connections were closed",
        member.open_files()
    );
    attack.end(150).await;
}

/// Catches a member that runs out of file descriptors for its log and store because of client connections. A write
/// would then fail, and the member stop. A proxy could not connect to the cluster.
async fn connections_leave_file_descriptors_for_log_and_store(target: Target) {
    let mut cluster = Setup::default()
        .flag("--rpc-threads=1")
        .flag("--snapshot-count=100")
        .prepare(1);
    let limit = ["prlimit", "--nofile=256:256"];
    cluster.members[0].set_prefix(&limit);
    cluster.start_all();
    cluster.wait_ready().await;
    let mut proxy = None;
    if target == Target::Proxy {
        let mut limited = cluster.members[0].grpc_proxy(&[]);
        limited.set_prefix(&limit);
        proxy = Some(started(limited).await);
    }
    let server = proxy.as_mut().unwrap_or(&mut cluster.members[0]);
    let healthy_client = HealthyClient::start(server.endpoint()).await;
    let port = server.client_port;
    let mut held = Vec::new();
    for _ in 0..1000 {
        // Once the accept backlog is full, connecting times out.
        let connect = TcpStream::connect(("127.0.0.1", port));
        match tokio::time::timeout(Duration::from_millis(50), connect).await {
            Ok(Ok(stream)) => held.push(stream),
            _ => break,
        }
    }
    println!("{} connections, {} files", held.len(), server.open_files());
    // Needs new log segments and new files of the store.
    let value = vec![b'v'; 1 << 20];
    assert!(server.open_files() < 256);
    drop(held);
    let mut newcomer = connect(&[server.endpoint()]).await;
    e2e::eventually(TIMEOUT, async || {
        newcomer.clone().put("newcomer", "served", None).await?;
        Ok(())
    })
    .await;
    for n in 0..150 {
        newcomer
            .put(format!("large/{}", n % 10), value.clone(), None)
            .await
            .expect("room for files");
    }
    let report = healthy_client.assert_served().await;
    println!("{report:?}");
    assert!(server.is_running());
    assert!(!server.log().contains("panicked"));
}

/// Catches a connection that keeps the memory of its largest message while it is idle.
#[tokio::test(flavor = "multi_thread")]
async fn idle_connections_forget_their_largest_message() {
    let padded = |end: &str| format!("{{{}{end}}}", " ".repeat(1_000_000));
    let (range, watch) = (
        padded(r#""key":"YQ==""#),
        padded(r#""create_request":{"key":"YQ=="}"#),
    );
    let post = |path: &str, header: &str| format!("POST /v3/{path} HTTP/1.1\r\nHost: x\r\n{header}\r\n\r\n");
    let upgrade = "GET /v3/watch HTTP/1.1\r\nHost: x\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\
                   Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: a2V5\r\n\r\n";
    let frame = [&[0x81, 0xff][..], &(watch.len() as u64).to_be_bytes(), &[0; 4]].concat();
    let cases: [Vec<u8>; 4] = [
        (post("kv/range", &format!("Content-Length: {}", range.len())) + &range).into(),
        (post(
            "kv/range",
            &format!("Content-Length: 14\r\nX: {}", "x".repeat(300_000)),
        ) + r#"{"key":"YQ=="}"#)
            .into(),
        format!(
            "{}{:x}\r\n{watch}\r\n",
            post("watch", "Transfer-Encoding: chunked"),
            watch.len()
        )
        .into(),
        [upgrade.as_bytes(), &frame, watch.as_bytes()].concat(),
    ];
    for request in cases {
        let (attack, mut held) = (Attack::begin(Target::Member, &[]).await, Vec::new());
        for _ in 0..300 {
            let mut stream = TcpStream::connect(("127.0.0.1", attack.port())).await.unwrap();
            stream.write_all(&request).await.unwrap();
            let mut response = Vec::new();
            while !String::from_utf8_lossy(&response).contains("cluster_id") {
                assert_ne!(stream.read_buf(&mut response).await.unwrap(), 0);
            }
            held.push(stream);
        }
        // The messages add up to at least 90 MB.
        attack.end(50).await;
    }
}

/// Catches headers that never end, and that nobody counts.
async fn incomplete_headers_use_bounded_memory(target: Target) {
    let attack = Attack::begin(target, &["--client-memory-bytes=33554432"]).await;
    let http1 = format!("GET /version HTTP/1.1\r\nX: {}", "x".repeat(240_000)).into_bytes();
    let mut http2 = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0".to_vec();
    // A HEADERS frame and CONTINUATION frames, of 16 KiB each.
    for kind in [1].into_iter().chain([9; 14]) {
        http2.extend([0, 0x40, 0, kind, 0, 0, 0, 0, 1]);
        http2.extend([0; 1 << 14]);
    }
    let mut held = Vec::new();
    for request in [http1, http2] {
        for _ in 0..600 {
            let mut stream = TcpStream::connect(("127.0.0.1", attack.port())).await.unwrap();
            // The server may close the connection at any time.
            let _ = stream.write_all(&request).await;
            held.push(stream);
        }
    }
    // Each protocol has sent 144 MB.
    attack.end(110).await;
}

/// Catches buffers for incomplete requests that are not counted.
async fn incomplete_requests_use_bounded_memory(target: Target) {
    let attack = Attack::begin(target, &["--client-memory-bytes=268435456"]).await;
    let part = wire::with_length(60_000, &vec![0; 16_000]);
    let more = vec![0; 14_000];
    let mut wires = Vec::new();
    'connections: for _ in 0..100 {
        let mut wire = attack.wire().await;
        // Fits into the window of a connection.
        for stream in 0..150u32 {
            let id = stream * 2 + 1;
            // The server may reject the call at any time.
            let sent = async {
                wire.call(id, PUT, &[]).await?;
                wire.frame(kind::DATA, 0, id, &part).await?;
                wire.frame(kind::DATA, 0, id, &more).await?;
                wire.frame(kind::DATA, 0, id, &more).await?;
                wire.flush().await
            };
            match tokio::time::timeout(Duration::from_secs(2), sent).await {
                Ok(Ok(())) => {}
                // Flow control or the connection limit stops this connection.
                _ => {
                    wires.push(wire);
                    continue 'connections;
                }
            }
        }
        wires.push(wire);
    }
    eventually(TIMEOUT, async || {
        let rejected: u64 = wires.iter().map(RawHttp2Client::responses).sum();
        let closed = wires.iter().filter(|wire| wire.is_closed()).count();
        anyhow::ensure!(rejected > 0 || closed > 0, "nothing was rejected or closed");
        Ok(())
    })
    .await;
    // 100 x 150 x 44 kB are 660 MB. Buffers are up to half as large again as the received bytes.
    attack.end(500).await;
}

/// Catches memory that is reserved for announced lengths: other clients could not send large requests.
async fn announced_lengths_reserve_no_memory(target: Target) {
    let attack = Attack::begin(target, &[]).await;
    let mut wire = attack.wire().await;
    for stream in 0..1000u32 {
        let id = stream * 2 + 1;
        wire.call(id, PUT, &[]).await.unwrap();
        wire.frame(kind::DATA, 0, id, &wire::with_length(1_400_000, b"x"))
            .await
            .unwrap();
    }
    wire.flush().await.unwrap();
    store(attack.server(), "large", 5).await;
    attack.end(150).await;
}

/// Catches unary calls that accept further messages without end.
async fn unary_call_rejects_second_message(target: Target) {
    let attack = Attack::begin(target, &[]).await;
    let mut wire = attack.wire().await;
    wire.call(1, PUT, &[]).await.unwrap();
    let message = wire::with_prefix(&put(b"key", &[b'v'; 16_000]));
    for _ in 0..3 {
        wire.data(1, &message, false).await.unwrap();
    }
    wire.flush().await.unwrap();
    assert!(
        wire.wait(TIMEOUT, |wire| wire.responses() > 0).await,
        "the call is rejected"
    );
    attack.end(60).await;
}

/// Catches buffers allocated for an announced length of up to 4 GiB.
async fn impossible_lengths_are_rejected_at_once(target: Target) {
    let attack = Attack::begin(target, &[]).await;
    let mut wire = attack.wire().await;
    for (n, length) in [u32::MAX, 1 << 31, 64 << 20, (2 << 20) + 1]
        .into_iter()
        .enumerate()
    {
        let paths = [PUT, WATCH, RANGE_STREAM];
        for (m, path) in paths.iter().enumerate() {
            let id = ((n * paths.len() + m) * 2 + 1) as u32;
            wire.call(id, path, &[]).await.unwrap();
            wire.frame(kind::DATA, 0, id, &wire::with_length(length, b"xyz"))
                .await
                .unwrap();
        }
    }
    wire.flush().await.unwrap();
    assert!(
        wire.wait(TIMEOUT, |wire| wire.responses() >= 12).await,
        "{} responses",
        wire.responses()
    );
    // Invalid field length: longer than the whole message.
    let lie = [&[0x0a, 0xff, 0xff, 0xff, 0xff, 0x0f][..], b"key"].concat();
    wire.request(101, PUT, &lie, true).await.unwrap();
    assert!(wire.wait(TIMEOUT, |wire| wire.responses() >= 13).await);
    attack.end(60).await;
}

/// Catches recursion without a depth limit.
async fn deep_nesting_is_rejected(target: Target) {
    let attack = Attack::begin(target, &[]).await;
    let mut wire = attack.wire().await;
    let mut nested = Vec::new();
    // `TxnRequest.success` and `RequestOp.request_txn`, nested some thousand times.
    while nested.len() < 8192 {
        nested = wire::field(2, &wire::field(4, &nested));
    }
    wire.request(1, TXN, &nested, true).await.unwrap();
    assert!(wire.wait(TIMEOUT, |wire| wire.responses() >= 1).await);
    // Nested groups, which protobuf decoders skip.
    wire.request(3, TXN, &[0x0b; 1_000_000], true).await.unwrap();
    assert!(wire.wait(TIMEOUT, |wire| wire.responses() >= 2).await);

    let bodies = [
        "[".repeat(500_000),
        r#"{"success":["#.repeat(40_000),
        r#"{"success":[{"requestTxn":"#.repeat(30_000),
    ];
    // The proxy has no JSON gateway.
    for body in bodies.iter().filter(|_| target == Target::Member) {
        let mut stream = TcpStream::connect(("127.0.0.1", attack.port())).await.unwrap();
        let head = format!(
            "POST /v3/kv/txn HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Length: {}\r\n\r\n",
            body.len()
        );
        stream.write_all(head.as_bytes()).await.unwrap();
        stream.write_all(body.as_bytes()).await.unwrap();
        let mut response = String::new();
        let read = stream.read_to_string(&mut response);
        tokio::time::timeout(TIMEOUT, read)
            .await
            .expect("a response")
            .unwrap();
        assert!(response.starts_with("HTTP/1.1 400"), "{response}");
    }
    attack.end(60).await;
}

/// Catches unlimited work for streams that are reset at once (rapid reset, CVE-2023-44487). They do not count as open.
async fn rapid_resets_use_bounded_memory(target: Target) {
    let attack = Attack::begin(target, &[]).await;
    let mut total = 0u64;
    for _ in 0..20 {
        let mut wire = attack.wire().await;
        let block = wire::call(RANGE, &[]);
        let request = wire::with_prefix(&range_of_all());
        for stream in 0..5000u32 {
            let id = stream * 2 + 1;
            let sent = async {
                wire.frame(kind::HEADERS, END_HEADERS, id, &block).await?;
                wire.frame(kind::DATA, END_STREAM, id, &request).await?;
                wire.frame(kind::RST_STREAM, 0, id, &8u32.to_be_bytes()).await
            };
            if sent.await.is_err() || wire.is_closed() || wire.goaway().is_some() {
                break;
            }
            total += 1;
        }
        let _ = wire.flush().await;
    }
    println!("{total} streams were opened and reset");
    attack.end(120).await;
}

/// Catches header blocks that are buffered or decoded without a limit (CVE-2024-27316 and similar).
async fn endless_headers_are_rejected(target: Target) {
    let attack = Attack::begin(target, &[]).await;
    let mut wire = attack.wire().await;
    let block = wire::call(RANGE, &[]);
    wire.frame(kind::HEADERS, 0, 1, &block).await.unwrap();
    let filler = wire::call(RANGE, &[("x-filler", &[b'f'; 15_000])]);
    let mut sent = 0;
    for _ in 0..10_000 {
        let write = async {
            wire.frame(kind::CONTINUATION, 0, 1, &filler).await?;
            wire.flush().await
        };
        if write.await.is_err() || wire.is_closed() {
            break;
        }
        sent += 1;
    }
    println!("closed after {sent} continuations, GOAWAY {:?}", wire.goaway());
    assert!(
        wire.wait(TIMEOUT, RawHttp2Client::is_closed).await,
        "the connection is still open after {sent} frames"
    );

    // Complete header blocks that are too large, or have too many headers.
    let big = vec![b'h'; 200_000];
    let many: Vec<(String, Vec<u8>)> = (0..20_000).map(|n| (format!("x-{n}"), b"v".to_vec())).collect();
    let many: Vec<wire::Header<'_>> = many
        .iter()
        .map(|(name, value)| (name.as_str(), value.as_slice()))
        .collect();
    for headers in [vec![("x-big", big.as_slice()), ("x-big2", big.as_slice())], many] {
        let mut wire = attack.wire().await;
        let block = wire::call(RANGE, &headers);
        let chunks: Vec<&[u8]> = block.chunks(16_000).collect();
        for (n, chunk) in chunks.iter().enumerate() {
            let flags = if n + 1 == chunks.len() { END_HEADERS } else { 0 };
            let kind = if n == 0 { kind::HEADERS } else { kind::CONTINUATION };
            if wire.frame(kind, flags, 1, chunk).await.is_err() {
                break;
            }
        }
        let _ = wire.flush().await;
        let refused = wire
            .wait(TIMEOUT, |wire| {
                wire.responses() > 0 || wire.resets() > 0 || wire.is_closed()
            })
            .await;
        assert!(refused, "{} bytes of headers were not rejected", block.len());
    }
    attack.end(100).await;
}

/// Catches unlimited buffering of PING and SETTINGS acknowledgements for a client that does not read.
async fn control_frame_floods_use_bounded_memory(target: Target) {
    let attack = Attack::begin(target, &[]).await;
    let endless: [(u8, &[u8], u32); 4] = [
        (kind::PING, &[7; 8], 0),
        (kind::SETTINGS, &[], 0),
        (kind::SETTINGS, &[0, 3, 0, 0, 0, 9, 0, 4, 0, 1, 0, 0], 0),
        (kind::WINDOW_UPDATE, &[0, 0, 0, 1], 0),
    ];
    for (kind, payload, stream) in endless {
        let mut wire = RawHttp2Client::open_without_reading(attack.port(), WINDOW)
            .await
            .unwrap();
        let flood = async {
            for _ in 0..2_000_000 {
                if wire.frame(kind, 0, stream, payload).await.is_err() {
                    break;
                }
            }
            let _ = wire.flush().await;
        };
        let ended = tokio::time::timeout(Duration::from_secs(3), flood).await;
        println!(
            "kind {kind}: {}",
            if ended.is_ok() {
                "all frames accepted, or connection closed"
            } else {
                "blocked by flow control"
            }
        );
    }
    // Unlimited empty DATA frames.
    let mut wire = attack.wire().await;
    wire.call(1, PUT, &[]).await.unwrap();
    let flood = async { while wire.frame(kind::DATA, 0, 1, &[]).await.is_ok() && !wire.is_closed() {} };
    let _ = tokio::time::timeout(Duration::from_secs(3), flood).await;
    attack.end(100).await;
}

/// Catches panics and accepted requests on invalid HTTP/1.
async fn invalid_http1_is_rejected(target: Target) {
    let attack = Attack::begin(target, &[]).await;
    let long = "x".repeat(1 << 20);
    let many: String = (0..5000).map(|n| format!("X-{n}: v\r\n")).collect();
    let requests = [
        format!("GET /{long} HTTP/1.1\r\nHost: x\r\n\r\n"),
        format!("GET / HTTP/1.1\r\nHost: x\r\nX-Long: {long}\r\n\r\n"),
        format!("GET / HTTP/1.1\r\nHost: x\r\n{many}\r\n"),
        "GET / HTTP/9.9\r\n\r\n".to_owned(),
        "\0\u{1}\u{2}\u{16}\u{3}\u{1}garbage\r\n\r\n".to_owned(),
        "POST /v3/kv/put HTTP/1.1\r\nHost: x\r\nContent-Length: -1\r\n\r\n".to_owned(),
        "POST /v3/kv/put HTTP/1.1\r\nHost: x\r\nContent-Length: 99999999999\r\n\r\n{".to_owned(),
        "POST /v3/kv/put HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\nffffffffffffffff\r\nx".to_owned(),
        "POST /v3/kv/put HTTP/1.1\r\nHost: x\r\nContent-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n"
            .to_owned(),
    ];
    for request in &requests {
        let mut stream = TcpStream::connect(("127.0.0.1", attack.port())).await.unwrap();
        let _ = stream.write_all(request.as_bytes()).await;
        let _ = stream.shutdown().await;
        let mut response = Vec::new();
        let read = stream.read_to_end(&mut response);
        let ended = tokio::time::timeout(TIMEOUT, read).await;
        assert!(
            ended.is_ok(),
            "connection not closed after {:?}",
            &request[..40.min(request.len())]
        );
        assert!(
            !response.starts_with(b"HTTP/1.1 200"),
            "{:?} was accepted",
            &request[..40.min(request.len())]
        );
    }
    // A body without end, and pipelined requests whose responses are not read.
    let mut stream = TcpStream::connect(("127.0.0.1", attack.port())).await.unwrap();
    let head = b"POST /v3/kv/put HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n";
    stream.write_all(head).await.unwrap();
    let chunk = [b"10000\r\n", vec![b' '; 65_536].as_slice(), b"\r\n"].concat();
    for _ in 0..5000 {
        let write = tokio::time::timeout(Duration::from_secs(1), stream.write_all(&chunk)).await;
        if !matches!(write, Ok(Ok(()))) {
            break;
        }
    }
    let mut stream = TcpStream::connect(("127.0.0.1", attack.port())).await.unwrap();
    for _ in 0..20_000 {
        let request = b"GET /metrics HTTP/1.1\r\nHost: x\r\n\r\n";
        let write = tokio::time::timeout(Duration::from_millis(300), stream.write_all(request)).await;
        if !matches!(write, Ok(Ok(()))) {
            break;
        }
    }
    attack.end(100).await;
}

for_each_target! {
    idle_connections_use_little_memory,
    connections_leave_file_descriptors_for_log_and_store,
    incomplete_headers_use_bounded_memory,
    incomplete_requests_use_bounded_memory,
    announced_lengths_reserve_no_memory,
    unary_call_rejects_second_message,
    impossible_lengths_are_rejected_at_once,
    deep_nesting_is_rejected,
    rapid_resets_use_bounded_memory,
    endless_headers_are_rejected,
    control_frame_floods_use_bounded_memory,
    invalid_http1_is_rejected,
}
