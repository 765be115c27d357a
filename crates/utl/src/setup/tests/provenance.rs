//! Setups with files of other CAs, and the replacement of their own.

use super::*;
use crate::setup::authority::parse_all;
use crate::setup::replacement::Stage;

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
    let members = files.map(|file| (format!("members/a/{file}"), "renew a"));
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
    for line in ["client web", "renew 007"] {
        workstation.refuses(line, "not issued by this setup");
    }
    workstation.refuses("renew --ca", "from your own CA");
    workstation.run("installer a").unwrap();
    workstation.edit("\nmembers:\n", "\nmembers:\n  d: 10.0.0.4\n");
    workstation.refuses("installer d", "not issued by this setup");
}

/// Machines get their folders one at a time, so the files before and after each stage must accept each other. Applications get
/// theirs only once, during the second stage.
fn check_replacement(has_old_keys: bool) -> Result<(), String> {
    let workstation = Workstation::with(THREE);
    let mut states = vec![workstation.files()];
    if !has_old_keys {
        for file in ["ca/ca.key", "ca/peer-ca.key"] {
            fs::remove_file(workstation.path(file)).unwrap();
        }
        workstation.refuses("renew", "ca.key is missing");
    }
    workstation.run("renew --ca")?;
    workstation.refuses("renew --ca", "being replaced already");
    states.push(workstation.files());
    for stage in [Stage::Clients, Stage::Servers, Stage::Finish] {
        workstation.change(|folder| replacement::set_stage(folder, stage))?;
        states.push(workstation.files());
    }
    let accepts = |(verifier, ca): (usize, &str), (holder, certificate): (usize, &str)| {
        let trusted = parse_all(&states[verifier][&workstation.path(ca)]).unwrap();
        let roots = TrustedRoots::new(trusted.into_iter().map(|ca| ca.certificate).collect());
        let certificate = parse(&states[holder][&workstation.path(certificate)]).unwrap();
        roots
            .verify(&certificate, &[], Purpose::Client, Date(NOW))
            .is_ok()
    };
    let meet = |member: usize, client: usize| {
        accepts((member, "members/a/ca.pem"), (client, "clients/shop/shop.pem"))
            && accepts((client, "clients/shop/ca.pem"), (member, "members/a/server.pem"))
    };
    for new in 1..states.len() {
        let are_peers = |one, other| accepts((one, "members/a/peer-ca.pem"), (other, "members/007/peer.pem"));
        let has_own = [(new - 1, new), (new, new - 1), (new, new)]
            .iter()
            .all(|(a, b)| are_peers(*a, *b) && meet(*a, *b));
        if !has_own || !meet(new, if new <= 2 { 0 } else { 2 }) {
            return Err(format!("stage {new} breaks connections"));
        }
    }
    assert!(!meet(4, 0) && !accepts((4, "members/a/peer-ca.pem"), (0, "members/007/peer.pem")));
    assert!(!workstation.path("ca/next").exists());
    assert_eq!(parse_all(&workstation.read("ca/ca.pem")).unwrap().len(), 1);
    workstation.run("renew").map(drop)
}

#[test]
fn each_stage_of_a_ca_replacement_works_with_the_one_before() {
    assert_eq!([true, false].map(check_replacement), [Ok(()), Ok(())]);
}

#[test]
fn a_further_ca_stays_trusted_through_a_replacement() {
    let (company, workstation) = (Workstation::with(THREE), Workstation::with(THREE));
    workstation.write(
        "ca/ca.pem",
        &(workstation.read("ca/ca.pem") + &company.read("ca/ca.pem")),
    );
    workstation.run("renew --ca").unwrap();
    for stage in [Stage::Clients, Stage::Servers, Stage::Finish] {
        workstation
            .change(|folder| replacement::set_stage(folder, stage))
            .unwrap();
        assert!(
            workstation
                .read("members/a/ca.pem")
                .contains(&company.read("ca/ca.pem"))
        );
    }
}

#[test]
fn a_ca_that_expires_within_a_year_gets_a_warning_and_an_expired_one_can_be_replaced() {
    let workstation = Workstation::with(THREE);
    let warns = |line, days| {
        let text = workstation.run_at(line, NOW + days * DAY).unwrap();
        text.contains("the CA expires")
    };
    assert!(!warns("renew", 18 * 365) && warns("renew --days 1000", 18 * 365));
    for line in ["renew --days 1", "client web"] {
        assert!(warns(line, 20 * 365 - 100), "{line}");
    }
    let late = NOW + 21 * 365 * DAY;
    workstation.run_at("renew --ca", late).unwrap();
    assert!(workstation.accepts("members/a/ca.pem", "clients/web/web.pem", Purpose::Client, late));
    assert!(!warns("renew", 21 * 365));
}
