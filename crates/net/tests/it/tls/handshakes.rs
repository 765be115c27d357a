//! Tests of accepted and rejected certificates, and of the error messages on both sides.

use crate::tls::pki::{Leaf, TestCa, self_signed_leaf};
use net::tls::{AllowedNames, Client, KeyPairPaths, Options, Protocol, Server};
use rustls::pki_types::ServerName;
use rustls::{ClientConnection, ServerConnection};
use std::io;

/// Errors of both sides, as they are logged.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Outcome {
    pub server: Option<String>,
    pub client: Option<String>,
}

pub(super) fn handshake(server: &Server, client: &Client, host: &str) -> Outcome {
    let mut server = ServerConnection::new(server.config()).unwrap();
    let name = ServerName::try_from(host.to_owned()).unwrap();
    let mut client = ClientConnection::new(client.config().unwrap(), name).unwrap();
    let mut outcome = Outcome::default();
    let go_error = |error| Some(net::tls::to_go_error(io::Error::other::<rustls::Error>(error)).to_string());
    for _ in 0..8 {
        let mut wire = Vec::new();
        while client.wants_write() {
            client.write_tls(&mut wire).unwrap();
        }
        feed(&wire, |bytes| server.read_tls(bytes));
        if outcome.server.is_none() {
            outcome.server = server.process_new_packets().err().and_then(go_error);
        }
        let mut wire = Vec::new();
        while server.wants_write() {
            server.write_tls(&mut wire).unwrap();
        }
        feed(&wire, |bytes| client.read_tls(bytes));
        if outcome.client.is_none() {
            outcome.client = client.process_new_packets().err().and_then(go_error);
        }
    }
    if outcome == Outcome::default() {
        assert!(!server.is_handshaking() && !client.is_handshaking());
    }
    outcome
}

fn feed(mut bytes: &[u8], mut read: impl FnMut(&mut &[u8]) -> io::Result<usize>) {
    while !bytes.is_empty() && read(&mut bytes).unwrap() > 0 {}
}

struct TestSetup {
    authority: TestCa,
    server: Options,
}

fn setup() -> TestSetup {
    setup_with(TestCa::new())
}

fn setup_with(authority: TestCa) -> TestSetup {
    let server = Options {
        certificate: Some(authority.issue(&Leaf::new("server"))),
        trusted_ca: Some(authority.file()),
        ..Options::default()
    };
    TestSetup { authority, server }
}

impl TestSetup {
    fn client(&self, pair: Option<KeyPairPaths>) -> Options {
        Options {
            client_certificate: pair,
            trusted_ca: Some(self.authority.file()),
            ..Options::default()
        }
    }

    /// Connects with a certificate issued by the CA.
    fn connect_with(&self, leaf: &Leaf) -> Outcome {
        let pair = self.authority.issue(leaf);
        self.connect(&self.client(Some(pair)))
    }

    fn connect(&self, client: &Options) -> Outcome {
        let server = Server::new(self.server.clone()).unwrap();
        handshake(&server, &Client::new(client.clone()).unwrap(), "localhost")
    }
}

fn errors(server: &str, client: &str) -> Outcome {
    Outcome {
        server: Some(server.to_owned()),
        client: Some(client.to_owned()),
    }
}

#[test]
fn issued_certificates_are_accepted_with_both_versions() {
    let mut setup = setup();
    for version in ["TLS1.2", "TLS1.3"] {
        setup.server.protocol = Protocol::new(version, version, &[]).unwrap();
        assert_eq!(setup.connect_with(&Leaf::new("ada")), Outcome::default());
    }
}

/// Go's tools generate keys on P-521, and OpenSSL signs them with any hash.
#[test]
fn p521_certificates_are_supported() {
    let file = |name: &str| format!("{}/tests/tls/keys/{name}", env!("CARGO_MANIFEST_DIR")).into();
    let pair = |certificate: &str| {
        Some(KeyPairPaths {
            certificate: file(certificate),
            key: file("leaf521.key"),
        })
    };
    for version in ["TLS1.2", "TLS1.3"] {
        for certificate in ["leaf521.crt", "leaf521_sha384.crt"] {
            let server = Options {
                certificate: pair(certificate),
                trusted_ca: Some(file("ca521.crt")),
                protocol: Protocol::new(version, version, &[]).unwrap(),
                ..Options::default()
            };
            let client = Options {
                certificate: None,
                client_certificate: pair(certificate),
                ..server.clone()
            };
            let (server, client) = (Server::new(server).unwrap(), Client::new(client).unwrap());
            assert_eq!(handshake(&server, &client, "localhost"), Outcome::default());
            // A certificate of another CA is rejected.
            let setup = setup();
            let foreign = setup.client(Some(setup.authority.issue(&Leaf::new("eve"))));
            let foreign = Options {
                trusted_ca: Some(file("ca521.crt")),
                ..foreign
            };
            let outcome = handshake(&server, &Client::new(foreign).unwrap(), "localhost");
            assert!(outcome.server.is_some(), "{outcome:?}");
        }
    }
}

#[test]
fn a_configured_ca_makes_client_certificates_mandatory() {
    let setup = setup();
    assert_eq!(
        setup.connect(&setup.client(None)),
        errors(
            "tls: client didn't provide a certificate",
            "remote error: tls: certificate required"
        )
    );
}

#[test]
fn invalid_client_certificates_cause_gos_error_messages() {
    let setup = setup();
    let dir = tempfile::tempdir().unwrap();
    let foreign = self_signed_leaf(dir.path(), &Leaf::new("foreign"));
    assert_eq!(
        setup.connect(&setup.client(Some(foreign))),
        errors(
            "tls: failed to verify certificate: x509: certificate signed by unknown authority",
            "remote error: tls: unknown certificate authority"
        )
    );
    let namesake = TestCa::new();
    let foreign = setup.connect(&setup.client(Some(namesake.issue(&Leaf::new("foreign")))));
    assert!(
        foreign
            .server
            .unwrap()
            .contains("x509: certificate signed by unknown authority")
    );
    let expired = setup.connect_with(&Leaf {
        from: -3,
        until: -1,
        ..Leaf::new("old")
    });
    assert!(
        expired
            .server
            .unwrap()
            .contains("x509: certificate has expired or is not yet valid")
    );
    assert_eq!(expired.client.unwrap(), "remote error: tls: expired certificate");
    let servers_only = setup.connect_with(&Leaf {
        client: false,
        ..Leaf::new("server-only")
    });
    assert!(servers_only.server.unwrap().contains("incompatible key usage"));
}

#[test]
fn an_expired_revocation_list_still_applies() {
    let mut setup = setup();
    setup.server.crl = Some(setup.authority.revoke(&[3, 9]));
    let with_serial = |serial| {
        setup.connect_with(&Leaf {
            serial,
            ..Leaf::new("ada")
        })
    };
    assert_eq!(with_serial(8), Outcome::default());
    assert_eq!(
        with_serial(9),
        errors(
            "transport: certificate revoked",
            "remote error: tls: revoked certificate"
        )
    );
}

/// Fault: only the first list of a file counts, or a damaged one is skipped.
#[test]
fn every_list_of_a_file_counts_and_a_damaged_one_rejects_all() {
    let mut setup = setup();
    let [first, second] = [3, 9].map(|serial| setup.authority.revocation_list(&[serial]));
    let (pem, der) = (second.pem().unwrap(), second.der().to_vec());
    let (first_pem, first_der) = (first.pem().unwrap().into_bytes(), first.der().to_vec());
    let ca = std::fs::read(setup.authority.file()).unwrap();
    let path = setup.authority.dir.path().join("both.crl");
    setup.server.crl = Some(path.clone());
    let admitted = |parts: &[&[u8]]| {
        std::fs::write(&path, parts.concat()).unwrap();
        let leaf = |serial| Leaf {
            serial,
            ..Leaf::new("ada")
        };
        [3, 8, 9].map(|serial| setup.connect_with(&leaf(serial)) == Outcome::default())
    };
    let relabeled = pem.replace("X509 CRL", "CRL");
    let intact: [&[&[u8]]; 3] = [
        &[&first_pem, pem.as_bytes()],
        &[b"Issuer: a\n", &first_pem, &ca, relabeled.as_bytes()],
        &[&first_der, b"\n", &der, b"\n"],
    ];
    for parts in intact {
        assert_eq!(admitted(parts), [false, true, false]);
    }
    let foreign = crate::tls::pki::TestCa::named("other", |_| {}).revocation_list(&[8]);
    assert_eq!(admitted(&[&first_der, foreign.der()]), [false, true, true]);
    assert_eq!(admitted(&[foreign.der()]), [true, false, true]);
    let lines: Vec<&str> = pem.split_inclusive('\n').collect();
    let without = |line: usize| {
        [&lines[..line], &lines[line + 1..]]
            .concat()
            .concat()
            .into_bytes()
    };
    for damaged in [without(0), without(2), without(lines.len() - 1), der.clone()] {
        assert_eq!(admitted(&[&first_pem, &damaged]), [false; 3]);
    }
    assert_eq!(admitted(&[&first_der, &der[..der.len() - 1]]), [false; 3]);
    assert_eq!(admitted(&[&first_der, b"\n", pem.as_bytes()]), [false; 3]);
    assert_eq!(admitted(&[&ca]), [false; 3]);
}

/// Fault: an upgrade rejects a CA that release 5c7bd85 accepted, or the key of a trusted leaf can make other users.
#[test]
fn a_trusted_certificate_is_a_ca_unless_it_is_marked_as_a_leaf() {
    use rcgen::{ExtendedKeyUsagePurpose::ServerAuth, IsCa, KeyUsagePurpose::DigitalSignature};
    type Change = fn(&mut rcgen::CertificateParams);
    let changes: [(Change, bool); 7] = [
        (|ca| ca.key_usages = vec![DigitalSignature], true),
        (|ca| ca.extended_key_usages = vec![ServerAuth], true),
        (|ca| ca.is_ca = IsCa::NoCa, true),
        (|ca| ca.is_ca = IsCa::ExplicitNoCa, false),
        (|ca| ca.not_after = ca.not_before, false),
        (
            |ca| (ca.is_ca, ca.extended_key_usages) = (IsCa::NoCa, vec![ServerAuth]),
            false,
        ),
        (
            |ca| {
                (ca.is_ca, ca.subject_alt_names) =
                    (IsCa::NoCa, vec![rcgen::SanType::IpAddress([10, 0, 0, 1].into())])
            },
            false,
        ),
    ];
    for (number, (change, is_accepted)) in changes.into_iter().enumerate() {
        let outcome = setup_with(TestCa::with(change)).connect_with(&Leaf::new("ada"));
        assert_eq!(
            outcome == Outcome::default(),
            is_accepted,
            "{number}: {outcome:?}"
        );
    }
}

#[test]
fn a_self_signed_certificate_in_the_ca_file_is_accepted() {
    // Common with etcd. webpki alone rejects a CA certificate that is used by a server or client.
    let dir = tempfile::tempdir().unwrap();
    let leaf = Leaf {
        authority: true,
        ..Leaf::new("root")
    };
    let pair = self_signed_leaf(dir.path(), &leaf);
    let options = Options {
        trusted_ca: Some(pair.certificate.clone()),
        certificate: Some(pair),
        ..Options::default()
    };
    let (server, client) = (
        Server::new(options.clone()).unwrap(),
        Client::new(options).unwrap(),
    );
    assert_eq!(handshake(&server, &client, "localhost"), Outcome::default());
    let wrong = handshake(&server, &client, "example.com");
    assert!(
        wrong
            .client
            .unwrap()
            .contains("certificate is valid for localhost, 127.0.0.1, not example.com")
    );

    let old = Leaf {
        authority: true,
        from: -3,
        until: -1,
        ..Leaf::new("old")
    };
    let pair = self_signed_leaf(dir.path(), &old);
    let options = Options {
        trusted_ca: Some(pair.certificate.clone()),
        certificate: Some(pair),
        ..Options::default()
    };
    let (server, client) = (
        Server::new(options.clone()).unwrap(),
        Client::new(options).unwrap(),
    );
    let expired = handshake(&server, &client, "localhost");
    assert!(
        expired.client.unwrap().contains("has expired"),
        "the validity period also applies to pinned certificates"
    );
}

#[test]
fn names_that_are_not_allowed_are_rejected_by_servers_and_clients() {
    let mut setup = setup();
    setup.server.allowed = AllowedNames::CommonNames(vec!["ada".into(), "bob".into()]);
    assert_eq!(setup.connect_with(&Leaf::new("bob")), Outcome::default());
    assert_eq!(
        setup.connect_with(&Leaf::new("eve")),
        errors(
            "client certificate authentication failed",
            "remote error: tls: bad certificate"
        )
    );
    setup.server.allowed = AllowedNames::Hosts(vec!["m.members.example".into()]);
    let member = Leaf {
        hosts: vec!["*.members.example".into()],
        ..Leaf::new("member")
    };
    assert_eq!(setup.connect_with(&member), Outcome::default());
    assert_eq!(
        setup.connect_with(&Leaf::new("ada")).server.unwrap(),
        "client certificate authentication failed"
    );

    setup.server.allowed = AllowedNames::Any;
    let client = Options {
        allowed: AllowedNames::CommonNames(vec!["other".into()]),
        ..setup.client(Some(setup.authority.issue(&Leaf::new("ada"))))
    };
    assert_eq!(
        setup.connect(&client).client.unwrap(),
        "client certificate authentication failed"
    );
}

#[test]
fn incompatible_versions_cause_gos_error_messages() {
    let mut setup = setup();
    setup.server.protocol = Protocol::new("TLS1.3", "", &[]).unwrap();
    let client = Options {
        protocol: Protocol::new("", "TLS1.2", &[]).unwrap(),
        ..setup.client(None)
    };
    let outcome = setup.connect(&client);
    assert_eq!(
        outcome.server.unwrap(),
        "tls: client offered only unsupported versions"
    );
    assert_eq!(
        outcome.client.unwrap(),
        "remote error: tls: protocol version not supported"
    );
}

#[test]
fn invalid_files_are_reported_at_startup() {
    let setup = setup();
    let message = |options: Options| Server::new(options).unwrap_err().to_string();
    assert_eq!(
        message(Options::default()),
        "KeyFile and CertFile are not presented"
    );
    let missing = Options {
        certificate: Some(KeyPairPaths {
            certificate: "/no/such.pem".into(),
            key: "/no/such.key".into(),
        }),
        ..Options::default()
    };
    assert!(message(missing).starts_with("cannot read /no/such.pem: No such file"));
    let other = setup.authority.issue(&Leaf::new("other"));
    let own = setup.server.certificate.clone().unwrap();
    let mixed = Options {
        certificate: Some(KeyPairPaths {
            key: other.key.clone(),
            ..own.clone()
        }),
        ..Options::default()
    };
    assert!(message(mixed).contains("does not belong to the certificate in"));
    let swapped = Options {
        certificate: Some(KeyPairPaths {
            certificate: own.key,
            key: own.certificate,
        }),
        ..Options::default()
    };
    assert!(message(swapped).contains("no usable certificate: "));
    let garbage = Options {
        crl: Some(other.certificate),
        ..setup.server.clone()
    };
    // As in etcd, the server starts, and rejects all clients until the list can be read.
    let client = Client::new(setup.client(Some(setup.authority.issue(&Leaf::new("ada"))))).unwrap();
    let rejection = handshake(&Server::new(garbage).unwrap(), &client, "localhost").server;
    assert!(
        rejection
            .unwrap()
            .contains("no usable certificate revocation list: ")
    );
}
