//! Fault: a connection outlives the revocation of its certificate.

use anyhow::{Context, ensure};
use e2e::{Authority, Identity, Member, Setup, eventually, reserve_port};
use std::future::ready;
use std::io::{BufRead, BufReader, Write};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(60);
const CLOSED: &str = "closed connection because its certificate was revoked";
const HEALTH: &[u8] = b"GET /health HTTP/1.1\r\nHost: localhost\r\n\r\n";
const WATCH: &str = r#"{"create_request":{"key":"YQ=="}}"#;

/// A TLS connection that never reconnects.
struct Connection(Child);

impl Connection {
    /// Sends a request, and waits for a text in the response.
    fn open(port: u16, identity: &Identity, request: &[u8], answer: &str) -> Connection {
        let child = Command::new("openssl")
            .args(["s_client", "-quiet", "-connect", &format!("127.0.0.1:{port}")])
            .args(["-cert", &identity.certificate, "-key", &identity.key])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn();
        let mut connection = Connection(child.unwrap());
        connection.ask(request, answer);
        connection
    }

    fn ask(&mut self, request: &[u8], answer: &str) {
        self.0.stdin.as_mut().unwrap().write_all(request).unwrap();
        let mut output = BufReader::new(self.0.stdout.as_mut().unwrap());
        let mut received = String::new();
        while !received.contains(answer) {
            let part = output.fill_buf().unwrap();
            assert!(!part.is_empty(), "expected {answer:?}, received {received:?}");
            received += &String::from_utf8_lossy(part);
            let len = part.len();
            output.consume(len);
        }
    }

    fn json_watch(port: u16, identity: &Identity) -> Connection {
        let len = WATCH.len();
        let request =
            format!("POST /v3/watch HTTP/1.1\r\nHost: localhost\r\nContent-Length: {len}\r\n\r\n{WATCH}");
        Connection::open(port, identity, request.as_bytes(), "created")
    }

    fn websocket_watch(port: u16, identity: &Identity) -> Connection {
        let upgrade =
            b"GET /v3/watch HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\
                        Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n";
        let mut connection = Connection::open(port, identity, upgrade, " 101 ");
        // A text frame, masked with zeros.
        let header = [0x81, 0x80 | WATCH.len() as u8, 0, 0, 0, 0];
        connection.ask(&[&header, WATCH.as_bytes()].concat(), "created");
        connection
    }

    fn grpc_watch(port: u16, identity: &Identity) -> Connection {
        let frame = |kind: u8, flags: u8, stream: u8, payload: &[u8]| {
            [
                &[0, 0, payload.len() as u8, kind, flags, 0, 0, 0, stream],
                payload,
            ]
            .concat()
        };
        // POST and https, followed by literal values for :authority, :path and content-type.
        let headers =
            b"\x83\x87\x01\x09localhost\x04\x19/etcdserverpb.Watch/Watch\x0f\x10\x10application/grpc";
        // The answer to a watch of an empty range is a readable text.
        let messages = b"\0\0\0\0\x05\x0a\x03\x0a\x01a\0\0\0\0\x08\x0a\x06\x0a\x01b\x12\x01a";
        let request = [
            b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec(),
            frame(4, 0, 0, &[]),
            frame(1, 4, 1, headers),
            frame(0, 0, 1, messages),
        ];
        Connection::open(port, identity, &request.concat(), "range is empty")
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

async fn wait_until_listening(port: u16) {
    eventually(TIMEOUT, async || {
        Ok(std::net::TcpStream::connect(("127.0.0.1", port))?)
    })
    .await;
}

#[prerequisites::needs("openssl")]
#[tokio::test(flavor = "multi_thread")]
async fn clients_of_every_protocol_and_listener_are_disconnected() {
    let authority = Authority::new();
    let [server, ada, eve] =
        [("server", 1), ("ada", 2), ("eve", 3)].map(|(name, serial)| authority.issue(name, serial));
    let tls = [
        format!("--cert-file={}", server.certificate),
        format!("--key-file={}", server.key),
        format!("--trusted-ca-file={}", authority.file()),
        format!("--client-crl-file={}", authority.revoke(&[])),
    ];
    let metrics = reserve_port();
    let mut setup = Setup::default().secure(true, false);
    setup.flags.extend(tls.clone());
    let setup = setup.flag(&format!(
        "--listen-metrics-urls=https://127.0.0.1:{}",
        metrics.port()
    ));
    let cluster = setup.launch(1);
    let member = &cluster.members[0];
    member.wait_for_log("ready to serve client requests").await;
    let upstream = Setup::default().start(1).await;
    let mut proxy = upstream.members[0].grpc_proxy(&tls.each_ref().map(String::as_str));
    proxy.start();
    wait_until_listening(proxy.client_port).await;

    let ports = [member.client_port, metrics.port(), proxy.client_port];
    let mut valid = ports.map(|port| Connection::open(port, &ada, HEALTH, "\"health\""));
    let mut revoked = Vec::from(ports.map(|port| Connection::open(port, &eve, HEALTH, "\"health\"")));
    revoked.extend([
        Connection::json_watch(member.client_port, &eve),
        Connection::websocket_watch(member.client_port, &eve),
        Connection::grpc_watch(member.client_port, &eve),
        Connection::grpc_watch(proxy.client_port, &eve),
    ]);
    assert!(
        revoked
            .iter_mut()
            .all(|open| open.0.try_wait().unwrap().is_none())
    );
    authority.revoke(&[3]);

    // The count in the log proves that no timeout has closed one.
    let closed = |server: &Member| server.log().matches(CLOSED).count();
    for (number, connection) in revoked.iter_mut().enumerate() {
        eventually(TIMEOUT, || {
            let status = connection.0.try_wait().unwrap();
            ready(status.with_context(|| format!("connection {number} is open")))
        })
        .await;
    }
    eventually(TIMEOUT, async || {
        ensure!(
            (closed(member), closed(&proxy)) == (5, 2),
            "{}",
            member.log_tail()
        );
        Ok(())
    })
    .await;
    assert!(member.log().contains(r#""serial":"03","common-name":"eve""#));
    for connection in &mut valid {
        connection.ask(HEALTH, "\"health\"");
    }
}

/// The revoked member has no list, so the others must end the connections of both directions.
#[tokio::test(flavor = "multi_thread")]
async fn a_revoked_member_is_cut_off() {
    let authority = Authority::new();
    let list = format!("--peer-crl-file={}", authority.revoke(&[]));
    let setup = Setup::default().peer_tls(&authority);
    let mut cluster = setup.own_flag(0, &list).own_flag(1, &list).prepare(3);
    let stolen = authority.issue("stolen", 9);
    for (flag, file) in [
        ("--peer-cert-file", &stolen.certificate),
        ("--peer-key-file", &stolen.key),
    ] {
        cluster.members[2].replace_flag(flag, &[format!("{flag}={file}")]);
    }
    cluster.start_all();
    cluster.wait_ready().await;

    authority.revoke(&[9]);
    let (kept, cut_off) = (cluster.client_of(0).await, cluster.client_of(2).await);
    for member in &cluster.members[..2] {
        member.wait_for_log(CLOSED).await;
    }
    eventually(TIMEOUT, async || {
        ensure!(cut_off.clone().status().await?.leader() == 0, "it has a leader");
        Ok(())
    })
    .await;
    eventually(TIMEOUT, async || {
        Ok(kept.clone().put("secret", "new", None).await?)
    })
    .await;
    let local = etcd_client::GetOptions::new().with_serializable();
    let found = eventually(TIMEOUT, async || {
        Ok(cut_off.clone().get("secret", Some(local.clone())).await?)
    })
    .await;
    assert_eq!(found.count(), 0);
}
