//! Runs the commands on a real directory, and judges the files as members and clients would.

mod provenance;
mod proxy;
mod revocation;

use super::authority::{TrustBug, parse};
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
        Ok(match execute(&flags, now_secs).map_err(message)? {
            Output::Text(text) => text,
            Output::Script(script) => script.text,
        })
    }

    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.path(file)).unwrap()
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
    for line in [
        "client web --no-user",
        "member d=10.0.0.4",
        "member a=10.0.0.5 --replace",
        "renew",
    ] {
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

seeded_bugs::test_detection!(seeded_bugs_are_found, TrustBug, || check_trust().is_err());

#[test]
fn keys_are_private_and_those_of_the_authorities_stay_on_the_workstation() {
    let workstation = Workstation::with(THREE);
    workstation.run("member d=10.0.0.4").unwrap();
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
        ("member a=10.0.0.9", "add --replace"),
        ("member d=10.0.0.9 --replace", "no member d"),
        ("member d=10.0.0.9 e=10.0.0.1", "address of a"),
        ("member d=10.0.0.9 D=10.0.0.8", "given twice"),
        (
            "member d=10.0.0.9 e=::ffff:10.0.0.9",
            "two members have the address",
        ),
        ("member 10.0.0.9", "expected NAME=ADDRESS"),
        ("member d=10.0.0.9 10.0.0.8", "expected NAME=ADDRESS"),
        ("member d=", "neither"),
        ("member d=10.0.0.256", "neither"),
        ("member d=a;b", "neither"),
        ("member d=0.0.0.0", "other machines reach"),
        ("member d=https://10.0.0.9:2380", "leave out the scheme"),
        ("renew shop nobody", "no member or client nobody"),
        ("renew --revoke", "needs the names"),
        ("renew shop nobody --revoke", "no member or client nobody"),
        ("renew --days 0", "--days"),
        ("installer nobody", "007, a, root, shop"),
    ] {
        let error = workstation.run(line).unwrap_err();
        assert!(error.contains(cause), "{line}: {error}");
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
    workstation
        .run("member d=10.0.0.4 e=10.0.0.5 f=10.0.0.6")
        .unwrap();
    assert_eq!(["a", "d"].map(may_create), [false, false]);
    fs::write(workstation.path("records/new-cluster"), format!("{NOW}\n")).unwrap();
    assert_eq!(["a", "d"].map(may_create), [true, false]);
    workstation.downgrade();
    workstation.run("renew").unwrap();
    assert!(!may_create("a"));
}

/// Fault: a replica becomes a voter by the printed commands or by a restore, or a later member becomes a replica.
#[test]
fn a_replica_is_never_taken_for_a_voter() {
    let workstation = Workstation::with("cluster n1=10.0.0.1");
    for line in ["member b1=10.1.0.1 --replica", "member b1=10.1.0.2 --replace"] {
        assert!(!workstation.run(line).unwrap().contains("promote"));
    }
    assert!(workstation.run("member n2=10.0.0.2").unwrap().contains("promote"));
    for (name, is_replica) in [("b1", true), ("n1", false), ("n2", false)] {
        let config = workstation.read(&format!("members/{name}/quorate.yaml"));
        let found = ["\nreplica: true\n", "b1=https"].map(|text| config.contains(text));
        assert_eq!(found, [is_replica; 2], "{config}");
        assert_eq!(config.contains("quota-backend-bytes"), !is_replica);
        assert!(config.contains("n1=https://10.0.0.1:2380,n2=https://10.0.0.2:2380"));
    }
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

#[cfg(target_os = "linux")]
#[test]
fn a_new_member_gets_the_operators_settings_and_all_others_learn_of_it() {
    let workstation = Workstation::with(THREE);
    let edited = format!(
        "\u{feff}{}max-learners: 4 # mine\n",
        workstation.read("members/007/quorate.yaml")
    );
    fs::write(
        workstation.path("members/007/quorate.yaml"),
        edited.replace('\n', "\r\n"),
    )
    .unwrap();
    workstation.run("member true=D.example.,10.0.0.4").unwrap();
    for (name, joins) in [("007", false), ("a", false), ("root", false), ("true", true)] {
        let flag = format!(
            "--config-file={}",
            workstation
                .path(&format!("members/{name}/quorate.yaml"))
                .display()
        );
        let Ok(config::command_line::Request::Run(config)) = config::command_line::parse([flag], []) else {
            panic!("not a configuration");
        };
        assert_eq!((&*config.name, config.join), (name, joins));
        assert_eq!(
            config.initial_cluster,
            "007=https://[fd00::3]:2380,a=https://10.0.0.1:2380,root=https://b.example:2380,true=https://d.example:2380"
        );
    }
    assert!(
        workstation
            .read("members/true/quorate.yaml")
            .ends_with("max-learners: 4 # mine\n")
    );

    fs::rename(workstation.path("clients/shop"), workstation.path("moved")).unwrap();
    let script = ". \"$1\" && cat \"$ETCDCTL_KEY\" >/dev/null && echo \"$ETCDCTL_ENDPOINTS\"";
    for (shell, file) in [("bash", "moved/env"), ("sh", "clients/root/env")] {
        let mut command = std::process::Command::new(shell);
        let output = command
            .args(["-c", script, shell])
            .arg(workstation.path(file))
            .output()
            .unwrap();
        assert!(
            output.stdout.ends_with(b":2379,https://d.example:2379\n"),
            "{output:?}"
        );
    }
}

#[test]
fn a_new_member_gets_the_files_that_its_settings_name() {
    let workstation = Workstation::with("cluster a=10.0.0.1");
    let backup = "backup:\n  destination: file:///b\n  encryption-key-file: /etc/quorate/backup.key\n";
    let config = workstation.read("members/a/quorate.yaml") + backup;
    for (file, text) in [
        ("quorate.yaml", &*config),
        ("backup.key", "secret"),
        ("notes", ""),
    ] {
        fs::write(workstation.path("members/a").join(file), text).unwrap();
    }
    workstation.run("member b=10.0.0.2").unwrap();
    assert_eq!(workstation.read("members/b/backup.key"), "secret");
    assert!(!workstation.path("members/b/notes").exists());
    assert_ne!(
        workstation.read("members/b/peer.key"),
        workstation.read("members/a/peer.key")
    );
}
