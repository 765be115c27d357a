//! `quorate check` with certificates and data directories.

use crate::start_diff::quorate;
use compare::start_diff::{Case, certificates};
use std::collections::BTreeMap;
use std::fs;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Returns all files and directories below `dir`, with their contents.
fn tree(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    for path in fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()) {
        found.extend(path.is_dir().then(|| tree(&path)).into_iter().flatten());
        found.insert(path.clone(), fs::read(path).unwrap_or_default());
    }
    found
}

/// Returns whether the check passes, and its output. Its ports are in use, and it must change no file.
fn check(case: &Case, files: &[(&str, &[u8])], flags: &[&str]) -> (bool, String) {
    let dir = tempfile::tempdir().unwrap();
    let own = case.files.iter().map(|(name, content)| (*name, &content[..]));
    for (name, content) in own.chain(files.iter().copied()) {
        let path = dir.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, content).unwrap();
    }
    let ports =
        ["{plain}", "{client}", "{peer}"].map(|name| (name, TcpListener::bind("127.0.0.1:0").unwrap()));
    let fill = |flag: &str| {
        let replace = |flag: String, (name, port): &(&str, TcpListener)| {
            flag.replace(name, &port.local_addr().unwrap().to_string())
        };
        let client_port = ports[1].1.local_addr().unwrap().port().to_string();
        ports.iter().fold(flag.replace("{port}", &client_port), replace)
    };
    let common = [
        "--data-dir=data",
        "--advertise-client-urls=http://{plain}",
        "--initial-advertise-peer-urls=https://{peer}",
    ];
    // An empty flag removes that of the case, because a member refuses to lose a protection to it.
    let is_emptied = |flag: &str| flags.iter().any(|it| it.ends_with('=') && flag.starts_with(it));
    let all = (case.flags.iter().map(String::as_str))
        .filter(|flag| !is_emptied(flag))
        .chain(common)
        .chain(flags.iter().copied());
    let before = tree(dir.path());
    let mut command = Command::new(quorate().server);
    let output = command
        .env_clear()
        .current_dir(&dir)
        .arg("check")
        .args(all.map(fill))
        .output()
        .unwrap();
    assert!(tree(dir.path()) == before, "the check has changed files");
    (output.status.success(), String::from_utf8(output.stdout).unwrap())
}

#[test]
fn working_settings_pass_without_a_warning() {
    let files: &[(&str, &[u8])] = &[
        ("data/member/snap/db", &[1; 5000]),
        ("data/member/wal/0-0.wal", b""),
    ];
    let (passes, text) = check(
        &certificates::plain(),
        files,
        &["--strict-config", "--log-outputs=new.log"],
    );
    assert!(
        passes && text.contains("accepts this one") && text.contains("a member of etcd"),
        "{text}"
    );
    assert!(text.contains("version is not checked"), "{text}");
    let generated = [
        "--auto-tls",
        "--cert-file=",
        "--key-file=",
        "--peer-auto-tls",
        "--peer-cert-file=",
        "--peer-key-file=",
        "--peer-trusted-ca-file=",
    ];
    let (passes, text) = check(&certificates::plain(), &[], &generated);
    assert!(passes && text.contains("has no data yet"), "{text}");
}

#[test]
fn each_obstacle_is_named() {
    type Row = (
        &'static [(&'static str, &'static [u8])],
        &'static str,
        &'static str,
    );
    let rows: &[Row] = &[
        (&[("own.key", b"")], "--pre-vote", "FAIL     client TLS"),
        (&[], "--peer-trusted-ca-file=missing.pem", "FAIL     peer TLS"),
        (
            &[("ca.pem", b"")],
            "--pre-vote",
            "warning  client TLS rejects all certificates",
        ),
        (&[], "--client-crl-file=missing.crl", "its CRL cannot be read"),
        (&[], "--peer-cert-allowed-cn=other", "rejects this one"),
        (
            &[],
            "--initial-advertise-peer-urls=https://other.example:1",
            "rejects this one",
        ),
        (
            &[],
            "--advertise-client-urls=https://other.example:{port}",
            "rejects it at",
        ),
        (
            &[],
            "--advertise-client-urls=http://{client}",
            "that port needs TLS",
        ),
        (&[("data", b"")], "--pre-vote", "is a file, not a directory"),
        (
            &[("data/member/snap/db", &[1; 5000])],
            "--pre-vote",
            "has no Raft log; check --wal-dir",
        ),
        (
            &[("log/0-0.wal", b"")],
            "--wal-dir=log",
            "has no database; check --data-dir",
        ),
        (&[], "--console-descriptors=missing", "--console-descriptors"),
        (
            &[],
            "--listen-client-urls=http://{plain}",
            "no client URL uses TLS",
        ),
        (&[], "--pid=1", "takes no flags of a member"),
    ];
    for (files, flag, finding) in rows {
        let (passes, text) = check(&certificates::plain(), files, &[flag, "--strict-config"]);
        assert!(!passes && text.contains(finding), "{flag}: {text}");
    }
    let expired = certificates::single()
        .into_iter()
        .find(|case| case.name == "root: expired");
    let (passes, text) = check(&expired.unwrap(), &[], &[]);
    assert!(
        passes && text.contains("in ca.pem has expired") && text.contains("rejects this one"),
        "{text}"
    );
}
