//! Tests of certificates that are revoked while their connections are open.

use crate::tls::pki::{Leaf, TestCa};
use net::tls::{Client, KeyPairPaths, Options, RevocableStream, Server};
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, HandshakeKind};
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio_rustls::{TlsAcceptor, TlsConnector, client, server};

const SERVER_SERIAL: u64 = 100;

struct Test {
    authority: TestCa,
    server: Server,
}

type Accepted = RevocableStream<server::TlsStream<DuplexStream>>;
type Connected = client::TlsStream<DuplexStream>;

fn leaf(serial: u64) -> Leaf {
    Leaf {
        serial,
        ..Leaf::new(&format!("holder{serial}"))
    }
}

impl Test {
    fn new() -> Test {
        let authority = TestCa::new();
        let server = Server::new(Options {
            certificate: Some(authority.issue(&leaf(SERVER_SERIAL))),
            trusted_ca: Some(authority.file()),
            crl: Some(authority.revoke(&[])),
            ..Options::default()
        });
        Test {
            authority,
            server: server.unwrap(),
        }
    }

    fn options(&self, pair: KeyPairPaths) -> Options {
        Options {
            client_certificate: Some(pair),
            trusted_ca: Some(self.authority.file()),
            ..Options::default()
        }
    }

    fn config(&self, pair: KeyPairPaths) -> Arc<ClientConfig> {
        Client::new(self.options(pair)).unwrap().config().unwrap()
    }

    async fn handshake(
        &self,
        config: Arc<ClientConfig>,
    ) -> io::Result<(server::TlsStream<DuplexStream>, Connected)> {
        let (near, far) = tokio::io::duplex(16 << 10);
        let name = ServerName::try_from("localhost").unwrap();
        tokio::try_join!(
            TlsAcceptor::from(self.server.config()).accept(far),
            TlsConnector::from(config).connect(name, near)
        )
    }

    fn guard(&self, stream: server::TlsStream<DuplexStream>) -> Accepted {
        let revocations = self.server.revocations();
        revocations.guard(stream, |stream| stream.get_ref().1, None)
    }

    async fn connect_with(&self, pair: KeyPairPaths) -> (Accepted, Connected) {
        let (accepted, connected) = self.handshake(self.config(pair)).await.unwrap();
        (self.guard(accepted), connected)
    }

    async fn connect(&self, serial: u64) -> (Accepted, Connected) {
        self.connect_with(self.authority.issue(&leaf(serial))).await
    }
}

async fn works((accepted, connected): &mut (Accepted, Connected)) -> bool {
    accepted.write_u8(7).await.is_ok() && connected.read_u8().await.is_ok()
}

/// Waits for an operation that only a revocation can end. It has a task of its own, so that no timer wakes it.
async fn is_aborted<T: Send + 'static>(
    operation: impl Future<Output = io::Result<T>> + Send + 'static,
) -> bool {
    let ended = tokio::time::timeout(Duration::from_secs(60), tokio::spawn(operation)).await;
    matches!(ended, Ok(Ok(Err(error))) if error.kind() == ErrorKind::ConnectionAborted)
}

#[tokio::test]
async fn a_revocation_wakes_readers_and_writers_and_spares_other_certificates() {
    let test = Test::new();
    let ((mut idle, _near), (mut blocked, _unread)) = (test.connect(1).await, test.connect(1).await);
    let mut other = test.connect(2).await;
    test.authority.revoke(&[1]);
    let aborted = tokio::join!(
        is_aborted(async move { idle.read_u8().await }),
        is_aborted(async move { blocked.write_all(&vec![0; 1 << 20]).await })
    );
    assert_eq!(aborted, (true, true));
    assert!(works(&mut other).await);
}

#[tokio::test]
async fn a_revoked_intermediate_ends_the_connections_below_it() {
    let test = Test::new();
    let intermediate = test.authority.intermediate(50);
    let pair = intermediate.issue(&leaf(1));
    let chain = [&pair.certificate, &intermediate.file()].map(|file| std::fs::read(file).unwrap());
    std::fs::write(&pair.certificate, chain.concat()).unwrap();
    let (mut accepted, _near) = test.connect_with(pair).await;
    test.authority.revoke(&[50]);
    assert!(is_aborted(async move { accepted.read_u8().await }).await);
}

#[tokio::test]
async fn a_revoked_server_loses_its_connections() {
    let test = Test::new();
    let client = Client::new(Options {
        crl: Some(test.authority.revoke(&[])),
        ..test.options(test.authority.issue(&leaf(1)))
    });
    let client = client.unwrap();
    let (_far, connected) = test.handshake(client.config().unwrap()).await.unwrap();
    let revocations = client.revocations().unwrap();
    let mut connected = revocations.guard(connected, |stream| stream.get_ref().1, None);
    drop((client, revocations));
    test.authority.revoke(&[SERVER_SERIAL]);
    assert!(is_aborted(async move { connected.read_u8().await }).await);
}

/// Fault: a client that delays the end of its handshake is registered after the list has been enforced.
#[tokio::test]
async fn a_revocation_during_the_handshake_counts() {
    let test = Test::new();
    let (mut earlier, _near) = test.connect(1).await;
    let config = test.config(test.authority.issue(&leaf(1)));
    let (late, near) = test.handshake(config).await.unwrap();
    test.authority.revoke(&[1]);
    assert!(is_aborted(async move { earlier.read_u8().await }).await);
    assert!(!works(&mut (test.guard(late), near)).await);
}

/// Fault: a resumed session presents no certificate, so nothing can revoke it.
#[tokio::test]
async fn sessions_with_a_certificate_are_not_resumed() {
    let test = Test::new();
    let mut config = ClientConfig::clone(&test.config(test.authority.issue(&leaf(1))));
    config.resumption = rustls::client::Resumption::default();
    let config = Arc::new(config);
    for _ in 0..2 {
        let (accepted, connected) = test.handshake(Arc::clone(&config)).await.unwrap();
        assert_eq!(accepted.get_ref().1.handshake_kind(), Some(HandshakeKind::Full));
        // The client receives tickets together with the first data.
        assert!(works(&mut (test.guard(accepted), connected)).await);
    }
}

#[tokio::test]
async fn a_damaged_or_half_written_list_ends_no_valid_connection() {
    let test = Test::new();
    let mut valid = test.connect(1).await;
    let path = test.authority.revoke(&[]);
    let whole = test.authority.revocation_list(&[2]).pem().unwrap();
    for damaged in ["", &whole[..whole.len() / 2]] {
        std::fs::write(&path, damaged).unwrap();
        // Nothing signals that the file was read, so a slow machine may skip a case.
        tokio::time::sleep(Duration::from_millis(1200)).await;
        assert!(works(&mut valid).await);
    }

    // Only the list of another CA has been written. The long number matches in any list, and shows that it was enforced.
    const LONG: u64 = 1 << 62;
    test.authority.revoke(&[]);
    let (mut witness, _near) = test.connect(LONG).await;
    let foreign = TestCa::named("other", |_| {}).revocation_list(&[1, LONG]);
    std::fs::write(&path, foreign.pem().unwrap()).unwrap();
    assert!(is_aborted(async move { witness.read_u8().await }).await);
    assert!(works(&mut valid).await);
}

/// Fault: a leaked CA keeps its connections, or a change of the file ends those of another CA.
#[tokio::test]
async fn a_removed_ca_ends_its_connections_in_both_directions_and_no_others() {
    let (authority, leaked) = (TestCa::new(), TestCa::named("leaked", |_| {}));
    let [kept_pem, leaked_pem] = [&authority, &leaked].map(|ca| std::fs::read(ca.file()).unwrap());
    let file = authority.dir.path().join("bundle.pem");
    std::fs::write(&file, [&kept_pem[..], &leaked_pem].concat()).unwrap();
    let trusting = |pair| Options {
        certificate: Some(pair),
        trusted_ca: Some(file.clone()),
        ..Options::default()
    };
    let server = Server::new(trusting(authority.issue(&leaf(SERVER_SERIAL)))).unwrap();
    let test = Test { authority, server };
    let mut kept = test.connect(1).await;
    let mut removed = test.connect_with(leaked.issue(&leaf(2))).await;
    let (late, near) = test.handshake(test.config(leaked.issue(&leaf(3)))).await.unwrap();

    let client = Client::new(trusting(test.authority.issue(&leaf(4)))).unwrap();
    let revocations = client.revocations().unwrap();
    let impostor = Test {
        server: Server::new(trusting(leaked.issue(&leaf(5)))).unwrap(),
        authority: leaked,
    };
    let (_far, outgoing) = impostor.handshake(client.config().unwrap()).await.unwrap();
    let mut outgoing = revocations.guard(outgoing, |stream| stream.get_ref().1, None);

    std::fs::write(&file, "").unwrap();
    // Nothing signals that the file was read, so a slow machine may skip this case.
    tokio::time::sleep(Duration::from_millis(2200)).await;
    assert!(works(&mut removed).await);

    std::fs::write(&file, kept_pem).unwrap();
    let (mut accepted, _near) = removed;
    assert!(is_aborted(async move { accepted.read_u8().await }).await);
    assert!(is_aborted(async move { outgoing.read_u8().await }).await);
    assert!(!works(&mut (test.guard(late), near)).await);
    assert!(works(&mut kept).await && works(&mut test.connect(6).await).await);
}

/// Fault: the clients of a new CA are cut off until the thread has read the file twice.
#[tokio::test]
async fn an_added_ca_is_trusted_at_once() {
    let authority = TestCa::new();
    let [removed, added] = ["removed", "added"].map(|name| TestCa::named(name, |_| {}));
    let [kept_pem, removed_pem, added_pem] =
        [&authority, &removed, &added].map(|ca| std::fs::read(ca.file()).unwrap());
    let file = authority.dir.path().join("bundle.pem");
    std::fs::write(&file, [&kept_pem[..], &removed_pem].concat()).unwrap();
    let server = Server::new(Options {
        certificate: Some(authority.issue(&leaf(SERVER_SERIAL))),
        trusted_ca: Some(file.clone()),
        ..Options::default()
    });
    let test = Test {
        authority,
        server: server.unwrap(),
    };
    let (mut witness, _near) = test.connect_with(removed.issue(&leaf(1))).await;
    std::fs::write(&file, &kept_pem).unwrap();
    assert!(is_aborted(async move { witness.read_u8().await }).await);

    std::fs::write(&file, [kept_pem, added_pem].concat()).unwrap();
    assert!(works(&mut test.connect_with(added.issue(&leaf(2))).await).await);
}
