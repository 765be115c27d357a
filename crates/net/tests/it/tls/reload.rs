//! Tests of certificate files that change while a server runs.

use crate::tls::handshakes::{Outcome, handshake};
use crate::tls::pki::{Leaf, TestCa};
use net::tls::{Client, Options, Server};

struct ReloadTest {
    authority: TestCa,
    server: Server,
    client: Options,
}

fn test() -> ReloadTest {
    let authority = TestCa::new();
    let options = Options {
        certificate: Some(authority.issue(&Leaf::new("server"))),
        trusted_ca: Some(authority.file()),
        crl: Some(authority.revoke(&[])),
        ..Options::default()
    };
    let client = Options {
        client_certificate: Some(authority.issue(&Leaf::new("ada"))),
        trusted_ca: Some(authority.file()),
        ..Options::default()
    };
    ReloadTest {
        authority,
        server: Server::new(options).unwrap(),
        client,
    }
}

impl ReloadTest {
    fn connect(&self, host: &str) -> Outcome {
        handshake(&self.server, &Client::new(self.client.clone()).unwrap(), host)
    }
}

#[test]
fn a_new_certificate_is_used_from_the_next_handshake() {
    let test = test();
    assert_eq!(test.connect("localhost"), Outcome::default());
    let renamed = Leaf {
        hosts: vec!["renamed.example".into()],
        ..Leaf::new("server")
    };
    test.authority.issue(&renamed);
    assert_eq!(test.connect("renamed.example"), Outcome::default());
}

#[test]
fn a_new_revocation_list_applies_at_once_and_a_missing_one_rejects_all() {
    let test = test();
    assert_eq!(test.connect("localhost"), Outcome::default());
    let list = test.authority.revoke(&[7]);
    let revoked = test.connect("localhost");
    assert_eq!(revoked.server.unwrap(), "transport: certificate revoked");
    std::fs::remove_file(&list).unwrap();
    let lost = test.connect("localhost").server.unwrap();
    assert!(
        lost.contains("cannot read the certificate revocation list"),
        "{lost}"
    );
    test.authority.revoke(&[8]);
    assert_eq!(test.connect("localhost"), Outcome::default());
}

#[test]
fn a_new_ca_is_trusted_from_the_next_handshake() {
    let mut test = test();
    let new = TestCa::new();
    let both = [test.authority.file(), new.file()].map(|file| std::fs::read_to_string(file).unwrap());
    test.client.client_certificate = Some(new.issue(&Leaf::new("bob")));
    assert!(
        test.connect("localhost")
            .server
            .unwrap()
            .contains("unknown authority")
    );
    std::fs::write(test.authority.file(), both.concat()).unwrap();
    assert_eq!(test.connect("localhost"), Outcome::default());
}

#[test]
fn a_new_certificate_is_not_used_before_its_key_is_replaced() {
    let test = test();
    let pair = test.authority.issue_as(
        "next",
        &Leaf {
            hosts: vec!["next.example".into()],
            ..Leaf::new("next")
        },
    );
    let dir = test.authority.dir.path();
    std::fs::rename(&pair.certificate, dir.join("server.pem")).unwrap();
    assert_eq!(
        test.connect("localhost"),
        Outcome::default(),
        "the previous certificate must stay in use"
    );
    std::fs::rename(&pair.key, dir.join("server.key")).unwrap();
    assert_eq!(test.connect("next.example"), Outcome::default());
}

#[test]
fn an_emptied_ca_file_does_not_replace_the_trusted_cas() {
    let test = test();
    let client = Client::new(test.client.clone()).unwrap();
    std::fs::write(test.authority.file(), "").unwrap();
    assert_eq!(handshake(&test.server, &client, "localhost"), Outcome::default());
}

/// Fault: an alert continues after a renewal, or reports a certificate that is not in use.
#[test]
fn expiry_dates_follow_the_files_that_can_be_loaded() {
    let ReloadTest {
        authority, server, ..
    } = test();
    let days_of_validity = || {
        let all = net::tls::certificates_in_use().into_iter();
        let own = all.filter(|certificate| certificate.file.starts_with(authority.dir.path()));
        own.map(|found| {
            format!(
                "{} {}",
                found.subject,
                (found.not_after - found.not_before + 3600) / 86400
            )
        })
        .collect::<Vec<_>>()
    };
    assert_eq!(days_of_validity(), ["CN=authority 2", "CN=server 2"]);
    let renewed = authority.issue_as(
        "next",
        &Leaf {
            until: 89,
            ..Leaf::new("server")
        },
    );
    std::fs::rename(renewed.certificate, authority.dir.path().join("server.pem")).unwrap();
    assert_eq!(days_of_validity(), ["CN=authority 2", "CN=server 2"]);
    std::fs::rename(renewed.key, authority.dir.path().join("server.key")).unwrap();
    assert_eq!(days_of_validity(), ["CN=authority 2", "CN=server 90"]);
    drop(server);
    assert_eq!(days_of_validity(), [""; 0]);
}
