//! Setups with files of other CAs, and the replacement of their own.

use super::*;
use crate::setup::authority::parse_all;

impl Workstation {
    fn refuses(&self, line: &str, cause: &str) {
        let before = self.files();
        let error = self.run(line).unwrap_err();
        assert!(error.contains(cause), "{line}: {error}");
        assert_eq!(self.files(), before, "{line}");
    }

    fn write(&self, file: &str, text: &str) {
        fs::write(self.path(file), text).unwrap();
    }
}

#[test]
fn no_file_of_another_ca_is_overwritten() {
    let (company, workstation) = (Workstation::with(THREE), Workstation::with(THREE));
    let files = [
        "server.pem",
        "server.key",
        "peer.pem",
        "peer.key",
        "ca.pem",
        "peer-ca.pem",
    ];
    let members = files.map(|file| (format!("members/a/{file}"), "member a=10.0.0.9 --replace"));
    let clients =
        ["shop.pem", "shop.key", "ca.pem"].map(|file| (format!("clients/shop/{file}"), "renew shop"));
    for has_records in [true, false] {
        if !has_records {
            workstation.downgrade();
        }
        for (file, line) in members.iter().chain(&clients) {
            let own = workstation.read(file);
            workstation.write(file, &company.read(file));
            workstation.refuses(line, file);
            workstation.refuses("renew a shop --revoke", file);
            if file.ends_with(".pem") {
                workstation.write(file, &(own.clone() + &company.read(file)));
                workstation.refuses("renew", file);
            }
            workstation.write(file, &own);
        }
    }
}

#[test]
fn no_certificate_is_issued_that_the_members_would_reject() {
    let (company, workstation) = (Workstation::with(THREE), Workstation::with(THREE));
    // One client of another CA does not affect the rest.
    for file in ["clients/shop/shop.pem", "clients/shop/shop.key"] {
        workstation.write(file, &company.read(file));
    }
    workstation.run("renew a root").unwrap();
    for file in ["members/a/ca.pem", "members/a/server.pem", "members/a/server.key"] {
        workstation.write(file, &company.read(file));
    }
    for line in ["client web", "member d=10.0.0.4", "renew 007"] {
        workstation.refuses(line, "not issued by this setup");
    }
    workstation.run("installer a").unwrap();
}

/// Machines get their folders one at a time, so the files before and after each step must accept each other.
#[test]
fn each_step_of_a_ca_replacement_works_with_the_one_before() {
    let (workstation, next) = (
        Workstation::with(THREE),
        Workstation::with("cluster unused=127.0.0.1"),
    );
    workstation.downgrade();
    let set = |extension: &str, sources: &[&BTreeMap<PathBuf, String>]| {
        for file in ["ca/ca", "ca/peer-ca"].map(|name| format!("{name}.{extension}")) {
            let texts = sources.iter().flat_map(|files| files.iter());
            let texts = texts
                .filter(|(path, _)| path.ends_with(&file))
                .map(|(_, text)| &**text);
            workstation.write(&file, &String::from_iter(texts));
        }
    };
    let renew = || {
        let before = workstation.files();
        workstation.run("renew").unwrap();
        let states = [before, workstation.files()];
        for (ca, certificate) in [
            ("members/a/ca.pem", "clients/shop/shop.pem"),
            ("clients/shop/ca.pem", "members/a/server.pem"),
            ("members/a/peer-ca.pem", "members/007/peer.pem"),
        ] {
            for (verifier, holder) in [(0, 1), (1, 0), (1, 1)] {
                let trusted = parse_all(&states[verifier][&workstation.path(ca)]).unwrap();
                let roots = TrustedRoots::new(trusted.into_iter().map(|ca| ca.certificate).collect());
                let certificate = parse(&states[holder][&workstation.path(certificate)]).unwrap();
                roots
                    .verify(&certificate, &[], Purpose::Client, Date(NOW))
                    .unwrap();
            }
        }
    };
    let (old, new) = (workstation.files(), next.files());

    set("pem", &[&old, &new]);
    set("key", &[&new]);
    workstation.refuses("renew", "lacks the CA that would sign");
    set("key", &[&old]);
    renew();
    set("key", &[&new]);
    set("pem", &[&new]);
    workstation.refuses("renew", "lacks the CA that has issued");
    set("pem", &[&old, &new]);
    renew();
    set("pem", &[&new]);
    renew();
    assert_eq!(workstation.read("members/a/ca.pem"), next.read("ca/ca.pem"));
    // All that version 0.5 has issued is worthless now.
    assert!(
        !workstation
            .run("renew shop --revoke")
            .unwrap()
            .contains("Warning")
    );
}

#[test]
fn a_ca_that_expires_within_a_year_gets_a_warning_and_an_expired_one_can_be_replaced() {
    let workstation = Workstation::with(THREE);
    let warns = |line, days| {
        let text = workstation.run_at(line, NOW + days * DAY).unwrap();
        text.contains("Replace the CAs")
    };
    assert!(!warns("renew", 18 * 365) && warns("renew --days 1000", 18 * 365));
    for line in ["renew --days 1", "client web", "member d=10.0.0.4"] {
        assert!(warns(line, 20 * 365 - 100), "{line}");
    }
    let next = Workstation(tempfile::tempdir().unwrap());
    next.run_at(THREE, NOW + 21 * 365 * DAY).unwrap();
    for file in ["ca/ca.pem", "ca/ca.key", "ca/peer-ca.pem", "ca/peer-ca.key"] {
        workstation.write(file, &next.read(file));
    }
    assert!(!warns("renew", 21 * 365));
}
