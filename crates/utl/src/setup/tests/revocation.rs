//! Revocations, judged by the list that the installer brings to a member.

use super::*;
use crate::setup::revocations::RevocationBug;
use std::collections::BTreeSet;

impl Workstation {
    fn serial(&self, file: &str) -> Vec<u8> {
        parse(&self.read(file)).unwrap().serial().to_vec()
    }

    fn installed_list(&self, member: &str) -> Result<BTreeSet<Vec<u8>>, String> {
        let script = self.run(&format!("installer {member}"))?;
        let blocks = x509::pem::parse(script.as_bytes()).blocks;
        let lists = Vec::from_iter(blocks.iter().filter(|block| block.label == "X509 CRL"));
        assert_eq!(lists.len(), 2, "one for each CA");
        Ok(BTreeSet::from_iter(x509::revoked_serials(&lists[0].der).unwrap()))
    }

    /// Removes what version 0.5 did not write.
    pub(super) fn downgrade(&self) {
        fs::remove_dir_all(self.path(RECORDS)).unwrap();
        fs::remove_file(self.path("cluster.yaml")).unwrap();
        fs::remove_dir_all(self.path("secrets")).unwrap();
        for (path, text) in self.files() {
            if path.ends_with(LIST) {
                fs::remove_file(path).unwrap();
            } else if path.ends_with(CONFIG) {
                let lines = text
                    .split_inclusive('\n')
                    .filter(|line| !line.contains("crl-file") && !line.starts_with('#'));
                fs::write(path, String::from_iter(lines)).unwrap();
            }
        }
    }
}

/// Runs all pairs of steps, and one long story. The operator sees each certificate as it is issued, and expects the list to have exactly those
/// that a name had at its last revocation.
fn check_stories() -> Result<(), String> {
    const STEPS: [&str; 6] = [
        "renew",
        "renew shop --revoke",
        "renew a --revoke",
        "move a",
        "delete and create shop",
        "restore the folder of b",
    ];
    const FILES: [(&str, &str); 3] = [
        ("shop", "clients/shop/shop.pem"),
        ("a", "members/a/server.pem"),
        ("a", "members/a/peer.pem"),
    ];
    let pairs = STEPS
        .into_iter()
        .flat_map(|first| STEPS.map(|second| vec![first, second]));
    for story in pairs.chain([[STEPS, STEPS].concat()]) {
        let workstation = Workstation::with("cluster a=10.0.0.1 b=10.0.0.2 --client shop");
        let mut backup = workstation.files();
        backup.retain(|path, _| path.starts_with(workstation.path("members/b")));
        let (mut seen, mut expected) = (Vec::new(), BTreeSet::new());
        for step in story.iter().copied() {
            seen.extend(FILES.map(|(name, file)| (name, workstation.serial(file))));
            let revoked = seen
                .iter()
                .filter(|(name, _)| step == format!("renew {name} --revoke"));
            expected.extend(revoked.map(|(_, serial)| serial.clone()));
            match step {
                "move a" => {
                    workstation.edit("a: 10.0.0.1", "a: 10.0.0.11");
                    workstation.prepare()?;
                }
                "delete and create shop" => {
                    fs::remove_dir_all(workstation.path("clients/shop")).unwrap();
                    workstation.prepare()?;
                }
                "restore the folder of b" => backup
                    .iter()
                    .for_each(|(path, text)| fs::write(path, text).unwrap()),
                line => drop(workstation.run(line)?),
            }
        }
        if workstation.installed_list("b")? != expected {
            return Err(format!("wrong list after {story:?}"));
        }
    }
    Ok(())
}

#[test]
fn exactly_the_earlier_certificates_of_a_name_are_revoked() {
    assert_eq!(check_stories(), Ok(()));
}

support::seeded_bugs::test_detection!(seeded_bugs_are_found, RevocationBug, || check_stories().is_err());

#[test]
fn a_deleted_application_is_revoked_without_a_successor() {
    let workstation = Workstation::with(THREE);
    let serial = workstation.serial("clients/shop/shop.pem");
    workstation.edit("shop: {write: [shop/]}", "");
    fs::remove_dir_all(workstation.path("clients/shop")).unwrap();
    assert!(workstation.run("client shop").unwrap().contains("is still valid"));
    let second = workstation.serial("clients/shop/shop.pem");
    fs::remove_dir_all(workstation.path("clients/shop")).unwrap();
    let text = workstation.run("renew shop --revoke").unwrap();
    assert!(
        !text.contains("Warning") && !text.contains("new certificates"),
        "{text}"
    );
    assert!(!workstation.path("clients/shop").exists());
    assert_eq!(workstation.installed_list("a").unwrap(), [serial, second].into());
    assert!(!workstation.run("client shop").unwrap().contains("Warning"));
}

#[test]
fn a_setup_without_records_says_what_it_cannot_revoke() {
    let workstation = Workstation::with(THREE);
    let (lost, lost_serial) = (
        workstation.read("clients/shop/shop.pem"),
        workstation.serial("clients/shop/shop.pem"),
    );
    workstation.run("renew shop").unwrap();
    workstation.downgrade();
    let current = workstation.serial("clients/shop/shop.pem");

    assert!(
        workstation
            .run("renew shop --revoke")
            .unwrap()
            .contains("NOT revoked")
    );
    assert_eq!(workstation.installed_list("a").unwrap(), [current].into());
    assert_eq!(
        workstation
            .read("members/a/quorate.yaml")
            .matches("\n  crl-file: ")
            .count(),
        2
    );
    let records = workstation.read("records/issued.pem") + &lost.replace('\n', "\r\n");
    fs::write(workstation.path("records/issued.pem"), records).unwrap();
    workstation.run("renew shop --revoke").unwrap();
    assert!(workstation.installed_list("a").unwrap().contains(&lost_serial));
}

#[test]
fn a_list_that_would_have_no_effect_or_lose_entries_is_refused() {
    let workstation = Workstation::with(THREE);
    let old_certificates = ["peer.pem", "peer.key"].map(|file| format!("members/a/{file}"));
    let old_certificates = old_certificates.map(|file| (workstation.path(&file), workstation.read(&file)));
    workstation.run("renew a --revoke").unwrap();
    for (path, text) in old_certificates {
        fs::write(path, text).unwrap();
    }
    assert!(workstation.run("installer a").unwrap_err().contains("is revoked"));

    for (file, from, to, cause) in [
        (
            "cluster.yaml",
            "\nsettings:\n",
            "\nsettings:\n  peer-transport-security: {crl-file: /etc/quorate/mine.crl}\n",
            "a crl-file of your own",
        ),
        ("records/revocations.crl", "-----END", "", "is damaged"),
        ("records/issued.pem", "-----END", "", "is damaged"),
    ] {
        let intact = workstation.read(file);
        fs::write(workstation.path(file), intact.replacen(from, to, 1)).unwrap();
        let before = workstation.files();
        let error = workstation.run("renew shop --revoke").unwrap_err();
        assert!(error.contains(cause), "{error}");
        assert_eq!(workstation.files(), before);
        fs::write(workstation.path(file), intact).unwrap();
    }

    // The entries of another list are taken over.
    let other = Workstation::with(THREE);
    other.run("renew shop --revoke").unwrap();
    fs::copy(
        other.path("records/revocations.crl"),
        workstation.path("records/own.crl"),
    )
    .unwrap();
    assert!(
        workstation
            .run("installer 007")
            .unwrap_err()
            .contains("setup renew 007")
    );
    workstation.run("renew 007").unwrap();
    assert_eq!(workstation.installed_list("007").unwrap().len(), 3);
}
