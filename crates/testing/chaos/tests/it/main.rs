//! Short runs with fixed seeds. `scripts/checks/soak` runs new ones.

use prerequisites::needs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

fn start(server: &Path, directory: &Path, arguments: &str) -> Child {
    let mut command = Command::new(env!("CARGO_BIN_EXE_quorate-chaos"));
    command.env("QUORATE_BIN", server).env("TMPDIR", directory);
    command.args(arguments.split_whitespace());
    command.args((!arguments.contains("--members")).then_some("--members=3"));
    command
        .stdout(Stdio::piped())
        .spawn()
        .expect("the program starts")
}

/// Returns whether the run has passed, and its report.
fn finish(run: Child) -> (bool, String) {
    let output = run.wait_with_output().expect("the program ends");
    (
        output.status.success(),
        String::from_utf8_lossy(&output.stdout).into_owned(),
    )
}

/// Catches lost writes, stale reads, gaps in watches, leases that end early, and members that differ or do not recover.
#[needs(namespaces, exclusive_machine, "cc", "unshare")]
#[test]
fn random_faults_cause_no_violation() {
    // Each run has every kind of its list. They run at once, because they mostly wait.
    // Only the last one has a delay, because its relay hides that a process is gone.
    let in_turn = "--at-once=1 --fault-millis=2000 --heal-seconds=25 --engine=rocksdb --round-trip-millis=0";
    let runs = [
        format!("--seeds=4 {in_turn} --steps=5 --faults=cut-leader-link,cut-follower-link,ring,cut-clients,reset"),
        format!("--seeds=4 {in_turn} --steps=4 --faults=isolate-all,lose-large-packets,refuse-connections,low-bandwidth"),
        format!("--seeds=9 {in_turn} --steps=5 --faults=kill,kill-all,stop,pause,one-way-connections"),
        "--seeds=6 --at-once=3 --heal-seconds=60 --steps=17 --faults=kill,isolate,one-way,slow-log,slow-store,full-disk,\
         clock-jump,move-leader,replace,compact,large-writes,paused-reader,slow-writes,flip-bit,zero-block,cut-file,read-error".to_owned(),
    ];
    let (server, directory) = (e2e::server_binary(), std::env::temp_dir());
    let runs = runs.map(|run| start(&server, &directory, &run));
    for (has_passed, report) in runs.map(finish) {
        assert!(
            has_passed && report.contains("operations are linearizable"),
            "{report}"
        );
    }
}

/// The same for clients at distant replicas, and for switches between the sites.
#[needs(namespaces, exclusive_machine, "cc", "unshare")]
#[test]
fn distant_replicas_cause_no_violation() {
    let arguments =
        "--seeds=4 --replicas=3 --round-trip-millis=60 --steps=6 --faults=kill,isolate,move-leader";
    let (has_passed, report) = finish(start(&e2e::server_binary(), &std::env::temp_dir(), arguments));
    assert!(
        has_passed && report.contains("operations are linearizable"),
        "{report}"
    );
}

/// Leaves out the checks that depend on the speed of the machine. The other tests and `scripts/checks/soak` have them.
const POWER_CUTS: &str = "--at-once=1 --fault-millis=100 --round-trip-millis=0 --heal-seconds=90 \
                          --ignore=availability,read-delay,leases,verdicts";

/// Catches writes that a real engine loses with its power, and members that need help afterwards.
#[needs(namespaces, mounts, exclusive_machine, "cc", "unshare")]
#[test]
fn power_cuts_cause_no_violation() {
    let every_kind = "--steps=7 --faults=power-cut,power-cut-all,power-cut-in-flush,power-cut-in-purge,\
                      power-cut-in-snapshot,power-cut-in-restore,power-cut-in-import";
    // No other member can supply what a single one has lost.
    let single = "--members=1 --steps=12 --faults=power-cut,power-cut-in-flush,power-cut-in-purge";
    let runs = [
        (
            format!("--seeds=2 --engine=rocksdb {every_kind}"),
            "is_secure: true",
        ),
        (
            format!("--seeds=3 --engine=fjall {every_kind}"),
            "is_secure: false",
        ),
        (
            format!("--seeds=4 --engine=rocksdb {single}"),
            "12 power cuts with Rocksdb",
        ),
        (
            format!("--seeds=5 --engine=fjall {single}"),
            "12 power cuts with Fjall",
        ),
    ];
    let (server, directory) = (e2e::server_binary(), std::env::temp_dir());
    let runs = runs.map(|(run, text)| (start(&server, &directory, &format!("{run} {POWER_CUTS}")), text));
    for ((has_passed, report), text) in runs.map(|(run, text)| (finish(run), text)) {
        assert!(
            has_passed && report.contains(" power cuts with ") && report.contains(text),
            "{report}"
        );
    }
}

/// Catches a power cut that is no more than a kill. Each cut follows an acknowledged write, so the first one normally fails
/// the run. To pass, the server would need the kernel to write back its files just before each of the 20.
#[needs(namespaces, mounts, "cc", "unshare")]
#[test]
fn server_that_does_not_sync_is_found_within_20_cuts() {
    let directory = tempfile::tempdir().unwrap();
    let server = wrapped_server(directory.path(), r#"set -- "$@" --unsafe-no-fsync"#);
    let arguments = format!("--seeds=1 --members=1 --steps=20 --faults=power-cut {POWER_CUTS}");
    let (has_passed, report) = finish(start(&server, directory.path(), &arguments));
    let after_cut = report.split_once("the power of [0] fails").unwrap_or_default().1;
    // The member serves without the writes, or notices that its log is incomplete.
    let is_found = [
        "Linearizability",
        "Writes",
        "Transactions",
        "Watches",
        "Exits",
        "Repair",
    ]
    .iter()
    .any(|check| after_cut.contains(&format!("VIOLATION of {check}")));
    assert!(!has_passed && is_found, "{report}");
}

/// Writes a server that deletes its data at each start.
fn forgetful_server(directory: &Path) -> PathBuf {
    let forget = r#"for flag; do case $flag in --data-dir=*) rm -rf "${flag#*=}/member";; esac; done"#;
    wrapped_server(directory, forget)
}

/// Writes a server that runs a shell command at each start.
fn wrapped_server(directory: &Path, command: &str) -> PathBuf {
    let server = directory.join("wrapped");
    let script = format!(
        "#!/bin/sh\n{command}\nexec '{}' \"$@\"\n",
        e2e::server_binary().display()
    );
    std::fs::write(&server, script).unwrap();
    std::fs::set_permissions(&server, std::fs::Permissions::from_mode(0o755)).unwrap();
    server
}

/// Catches a test that cannot fail, or that does not keep what is needed to examine a failure.
#[needs(namespaces, "cc", "unshare")]
#[test]
fn server_that_forgets_its_data_is_found() {
    let directory = tempfile::tempdir().unwrap();
    let server = forgetful_server(directory.path());
    let (has_passed, report) = finish(start(
        &server,
        directory.path(),
        "--seeds=7 --steps=1 --faults=kill-all --fault-millis=100",
    ));
    assert!(
        !has_passed && report.contains("seed 7: VIOLATION") && report.contains("kill m0"),
        "{report}"
    );
    let (_, kept) = report
        .split_once("logs and data are in ")
        .expect("the report names the directory");
    assert!(Path::new(kept.lines().next().unwrap()).join("report").exists());
}

/// Catches a twin test that cannot fail.
#[needs(namespaces, etcd, "cc", "unshare", "nsenter")]
#[test]
fn server_that_forgets_its_data_is_worse_than_etcd() {
    let directory = tempfile::tempdir().unwrap();
    for tool in ["quoratectl", "quorateutl"] {
        std::os::unix::fs::symlink(
            e2e::server_binary().with_file_name(tool),
            directory.path().join(tool),
        )
        .unwrap();
    }
    let run = Command::new(env!("CARGO_BIN_EXE_quorate-chaos"))
        // This seed has a single member.
        .args("twin --seeds=5 --ingredients=procedures --procedures=restart --repeats=0".split(' '))
        .env("QUORATE_BIN", forgetful_server(directory.path()))
        .env("TMPDIR", directory.path())
        .env_remove("QUORATE_PREVIOUS")
        .stdout(Stdio::piped())
        .spawn();
    let (has_passed, report) = finish(run.unwrap());
    assert!(
        !has_passed && report.contains("WORSE than etcd: lost-writes"),
        "{report}"
    );
}

/// Catches a request that gets a member killed for its memory, such as the deletion of a large prefix.
#[needs(mounts, exclusive_machine)]
#[test]
fn heavy_requests_stay_within_a_memory_limit() {
    let arguments = "memory --seeds=1 --limit-mib=256 --store-mib=150 --seconds=25";
    let (has_passed, report) = finish(start(&e2e::server_binary(), &std::env::temp_dir(), arguments));
    assert!(has_passed && report.contains("served"), "{report}");
}
