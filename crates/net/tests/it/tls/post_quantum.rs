//! Handshakes of a build with AWS-LC and Go's `crypto/tls`, which etcd uses.

use crate::tls::pki::{Leaf, TestCa};
use net::tls::{Client, Options, Server};
use rustls::{ClientConnection, Connection, NamedGroup, ServerConnection};
use std::io::Write;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::{Command, Stdio};

/// Lets Go take the other side, with certificates on both. Returns the key exchange as each side reports it.
fn negotiate(role_of_go: &str, go_debug: &str) -> (NamedGroup, String) {
    let authority = TestCa::new();
    let pair = authority.issue(&Leaf::new("member"));
    let options = Options {
        certificate: Some(pair.clone()),
        trusted_ca: Some(authority.file()),
        ..Options::default()
    };
    let mut connection: Connection = match role_of_go {
        "client" => ServerConnection::new(Server::new(options).unwrap().config())
            .unwrap()
            .into(),
        _ => {
            let config = Client::new(options).unwrap().config().unwrap();
            ClientConnection::new(config, "localhost".try_into().unwrap())
                .unwrap()
                .into()
        }
    };
    let (mut ours, theirs) = UnixStream::pair().unwrap();
    let go = Command::new("go")
        .args([
            "run",
            concat!(env!("CARGO_MANIFEST_DIR"), "/tests/tls/go/peer.go"),
            role_of_go,
        ])
        .args([authority.file(), pair.certificate, pair.key])
        .env("GODEBUG", go_debug)
        .stdin(OwnedFd::from(theirs))
        .stdout(Stdio::piped())
        .spawn()
        .expect("Go is installed");
    connection.writer().write_all(b"hello").unwrap();
    let mut result = Ok((0, 0));
    while result.is_ok() && (connection.is_handshaking() || connection.wants_write()) {
        result = connection.complete_io(&mut ours);
    }
    let output = go.wait_with_output().unwrap();
    assert!(result.is_ok() && output.status.success(), "{result:?}");
    let group = connection.negotiated_key_exchange_group().unwrap();
    (group.name(), String::from_utf8(output.stdout).unwrap())
}

#[test]
fn the_key_exchange_with_go_is_post_quantum_by_default() {
    for role in ["client", "server"] {
        let expected = (NamedGroup::X25519MLKEM768, "X25519MLKEM768 hello\n".to_owned());
        assert_eq!(negotiate(role, ""), expected, "{role}");
    }
}

/// Such as a default build, or an etcd from before Go 1.24.
#[test]
fn a_peer_without_it_still_connects() {
    let (group, name) = match cfg!(feature = "fips") {
        true => (NamedGroup::secp256r1, "CurveP256"),
        false => (NamedGroup::X25519, "X25519"),
    };
    for role in ["client", "server"] {
        assert_eq!(
            negotiate(role, "tlsmlkem=0"),
            (group, format!("{name} hello\n")),
            "{role}"
        );
    }
}

#[test]
fn the_library_is_named() {
    let expected = if cfg!(feature = "fips") {
        "aws-lc-rs-fips"
    } else {
        "aws-lc-rs"
    };
    assert_eq!(net::tls::library(), expected);
}
