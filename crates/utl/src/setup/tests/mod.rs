//! Runs the commands on a real directory, and judges the files as members and clients would.

mod description;
mod provenance;
mod proxy;
mod revocation;

use super::authority::parse;
use super::revocations::LIST;
use super::settings::CONFIG;
use super::*;
use crate::cli::Command as Tool;
use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use x509::{Date, Purpose, TrustedRoots};

const NOW: i64 = 1_800_000_000;
const DAY: i64 = 86_400;
const THREE: &str = "cluster a=10.0.0.1 root=b.example,10.0.0.2 007=[fd00::3] --client shop";

struct Workstation(tempfile::TempDir);

impl Workstation {
    fn with(line: &str) -> Workstation {
        let workstation = Workstation(tempfile::tempdir().unwrap());
        workstation.run(line).unwrap();
        workstation
    }

    fn path(&self, file: &str) -> PathBuf {
        self.0.path().join("my setup").join(file)
    }

    fn run(&self, line: &str) -> Result<String, String> {
        self.run_at(line, NOW)
    }

    fn run_at(&self, line: &str, now_secs: i64) -> Result<String, String> {
        let words = ["quorateutl", "setup"].into_iter().chain(line.split(' '));
        let words = words
            .map(Into::into)
            .chain(["--dir".into(), self.path("").into()]);
        let message = |failure: Failure| failure.message.unwrap();
        let Tool::Setup(flags) = crate::cli::parse(words.collect(), Default::default())
            .map_err(message)?
            .0
            .command
        else {
            panic!("not a setup command");
        };
        Ok(
            match execute(&flags, &Printer::new(ctl::print::Format::Simple), now_secs).map_err(message)? {
                Output::Text(text) => text,
                Output::Script(script) => script.text,
                Output::Summary(_) => panic!("apply needs machines"),
            },
        )
    }

    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.path(file)).unwrap()
    }

    fn write(&self, file: &str, text: &str) {
        fs::write(self.path(file), text).unwrap();
    }

    /// Changes the description.
    fn edit(&self, from: &str, to: &str) {
        let text = self.read("cluster.yaml");
        assert!(text.contains(from), "{text}");
        self.write("cluster.yaml", &text.replacen(from, to, 1));
    }

    /// Describes a further member, and generates its folder.
    fn add_member(&self, entry: &str) {
        self.edit("\nmembers:\n", &format!("\nmembers:\n  {entry}\n"));
        self.prepare().unwrap();
    }

    fn prepare(&self) -> Result<(), String> {
        self.change(|_| ())
    }

    /// Makes a change as `apply` would, and generates what follows from it.
    fn change(&self, change: impl FnOnce(&Folder)) -> Result<(), String> {
        let folder = Folder::open(&self.path("")).unwrap();
        change(&folder);
        let validity = Validity {
            now_secs: NOW,
            days: 365,
        };
        let saved = prepare::run(&folder, validity).and_then(|_| folder.save());
        saved.map_err(|failure| failure.message.unwrap())
    }

    fn refuses(&self, line: &str, cause: &str) {
        let before = self.files();
        let error = self.run(line).unwrap_err();
        assert!(error.contains(cause), "{line}: {error}");
        assert_eq!(self.files(), before, "{line}");
    }

    /// Returns whether the holder of a CA file accepts a certificate.
    fn accepts(&self, ca: &str, certificate: &str, purpose: Purpose, now_secs: i64) -> bool {
        let roots = TrustedRoots::new(vec![parse(&self.read(ca)).unwrap()]);
        let certificate = parse(&self.read(certificate)).unwrap();
        roots.verify(&certificate, &[], purpose, Date(now_secs)).is_ok()
    }

    fn files(&self) -> BTreeMap<PathBuf, String> {
        let (mut files, mut paths) = (BTreeMap::new(), vec![self.0.path().to_owned()]);
        while let Some(path) = paths.pop() {
            match fs::read_dir(&path) {
                Ok(entries) => paths.extend(entries.map(|entry| entry.unwrap().path())),
                Err(_) => drop(files.insert(path.clone(), fs::read_to_string(path).unwrap())),
            }
        }
        files
    }
}

/// Tries every certificate in every role, after each kind of command.
fn check_trust() -> Result<(), String> {
    let workstation = Workstation::with(THREE);
    for line in ["client web --no-user", "installer d", "renew"] {
        if line == "installer d" {
            workstation.edit("a: 10.0.0.1", "a: 10.0.0.5\n  d: 10.0.0.4");
        }
        workstation.run(line).unwrap();
        for path in workstation.files().into_keys() {
            let file = path.strip_prefix(workstation.path("")).unwrap().to_str().unwrap();
            if !file.ends_with(".pem") || file.ends_with("ca.pem") || file.starts_with(RECORDS) {
                continue;
            }
            let accepts = |ca, purpose| workstation.accepts(ca, file, purpose, NOW);
            let is_client = accepts("members/007/ca.pem", Purpose::Client);
            let certificate = parse(&workstation.read(file)).unwrap();
            let found = (
                accepts("members/007/peer-ca.pem", Purpose::Client),
                accepts("clients/shop/ca.pem", Purpose::Server),
                is_client.then(|| certificate.common_name()),
            );
            if file.ends_with("-proxy.pem") && certificate.is_valid_for("10.0.0.1") {
                return Err(format!("{file} is valid for another machine"));
            }
            let expected = match file.rsplit('/').next().unwrap() {
                "peer.pem" => (true, false, None),
                "server.pem" => (false, true, Some(None)),
                "web.pem" => (false, false, Some(None)),
                "shop-proxy.pem" | "web-proxy.pem" => (false, false, None),
                other => (false, false, Some(other.strip_suffix(".pem"))),
            };
            if found != expected {
                return Err(format!(
                    "after {line}, {file} is peer, server and user: {found:?}"
                ));
            }
        }
    }
    Ok(())
}

#[test]
fn each_certificate_has_only_its_own_role() {
    assert_eq!(check_trust(), Ok(()));
}

#[test]
fn keys_are_private_and_those_of_the_authorities_stay_on_the_workstation() {
    let workstation = Workstation::with(THREE);
    workstation.add_member("d: 10.0.0.4");
    let script = workstation.run("installer a").unwrap();
    assert!(script.contains(&workstation.read("members/a/peer.key")));
    for secret in ["ca/ca.key", "ca/peer-ca.key", "clients/root/root.key"].map(|file| workstation.read(file))
    {
        assert!(!script.contains(&secret));
        assert_eq!(
            workstation
                .files()
                .values()
                .filter(|text| **text == secret)
                .count(),
            1
        );
    }
    for (path, _) in workstation
        .files()
        .iter()
        .filter(|(_, text)| text.contains("PRIVATE"))
    {
        for path in path.ancestors().take(4) {
            let is_ours = path.starts_with(workstation.path(""));
            assert!(
                !is_ours || path.metadata().unwrap().permissions().mode() & 0o077 == 0,
                "{path:?}"
            );
        }
    }
}

#[test]
fn a_repeated_command_or_bad_input_changes_nothing() {
    let workstation = Workstation::with(THREE);
    let before = workstation.files();
    for (line, cause) in [
        (THREE, "exists already"),
        ("client shop", "exists already"),
        ("client ../shop", "invalid name"),
        ("client CA", "cannot be named ca"),
        ("renew --ca shop", "cannot be used with"),
        ("renew shop nobody", "no member or client nobody"),
        ("renew --revoke", "needs the names"),
        ("renew shop nobody --revoke", "no member or client nobody"),
        ("renew --days 0", "--days"),
        ("installer nobody", "007, a, root, shop"),
    ] {
        let error = workstation.run(line).unwrap_err();
        assert!(error.contains(cause), "{line}: {error}");
    }
    for (machines, cause) in [
        ("d=10.0.0.9 D=10.0.0.8", "given twice"),
        ("d=10.0.0.9 e=::ffff:10.0.0.9", "two members have the address"),
        ("10.0.0.9", "expected NAME=ADDRESS"),
        ("d=10.0.0.9 10.0.0.8", "expected NAME=ADDRESS"),
        ("d=", "neither"),
        ("d=10.0.0.256", "neither"),
        ("d=a;b", "neither"),
        ("d=0.0.0.0", "other machines reach"),
        ("d=https://10.0.0.9:2380", "leave out the scheme"),
    ] {
        Workstation(tempfile::tempdir().unwrap()).refuses(&format!("cluster {machines}"), cause);
    }
    let late = workstation.run_at("renew", NOW + 30 * 365 * DAY).unwrap_err();
    assert!(late.contains("do not issue valid certificates"), "{late}");
    assert_eq!(workstation.files(), before);

    fs::copy(workstation.path("ca/ca.key"), workstation.path("ca/peer-ca.key")).unwrap();
    assert!(workstation.run("renew").unwrap_err().contains("peer-ca.key"));
    fs::copy(
        workstation.path("ca/ca.key"),
        workstation.path("members/a/peer.key"),
    )
    .unwrap();
    assert!(
        workstation
            .run("installer a")
            .unwrap_err()
            .contains("does not match")
    );
}

#[test]
fn only_the_first_installers_of_a_new_setup_may_create_the_cluster() {
    let workstation = Workstation::with(THREE);
    let may_create = |name: &str| {
        let script = workstation.run(&format!("installer {name}")).unwrap();
        !script.contains("\nMAY_CREATE_UNTIL=0\n")
    };
    let names = ["a", "a", "root", "a", "root", "007", "007"];
    assert_eq!(
        names.map(may_create),
        [true, true, true, false, false, true, false]
    );
    // More members do not make the first three a minority.
    workstation.add_member("d: 10.0.0.4\n  e: 10.0.0.5\n  f: 10.0.0.6");
    assert_eq!(["a", "d"].map(may_create), [false, false]);
    fs::write(workstation.path("records/new-cluster"), format!("{NOW}\n")).unwrap();
    assert_eq!(["a", "d"].map(may_create), [true, false]);
    workstation.downgrade();
    workstation.run("renew").unwrap();
    assert!(!may_create("a"));
}

#[test]
fn a_renewal_keeps_the_addresses_and_the_settings() {
    let workstation = Workstation::with(THREE);
    let (before, later) = (workstation.files(), NOW + 400 * DAY);
    assert!(
        workstation
            .run_at("installer root", later)
            .unwrap_err()
            .contains("expired")
    );
    workstation.run_at("renew root", later).unwrap();
    assert!(workstation.accepts("ca/peer-ca.pem", "members/root/peer.pem", Purpose::Server, later));
    let renewed = parse(&workstation.read("members/root/server.pem")).unwrap();
    assert!(renewed.is_valid_for("b.example") && renewed.is_valid_for("10.0.0.2"));
    let mut changed = workstation.files();
    changed.retain(|path, text| before[path] != *text);
    assert_eq!(
        changed.len(),
        7,
        "three pairs and their record: {:?}",
        changed.keys()
    );
}
