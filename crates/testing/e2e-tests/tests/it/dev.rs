//! `quorate dev`: a temporary cluster, used by scripts.

use std::io::Write;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

/// Returns a command whose temporary files are in `files`.
fn dev(files: &Path, args: &[&str]) -> Command {
    let mut command = Command::new(e2e_tests::server_binary());
    command
        .arg("dev")
        .args(args)
        .env("TMPDIR", files)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    command
}

/// Returns exit code, standard output and standard error of a run with these lines as input.
fn script(files: &Path, args: &[&str], lines: &str) -> (Option<i32>, String, String) {
    let mut child = dev(files, args).spawn().expect("quorate starts");
    let mut input = child.stdin.take().expect("a pipe");
    // A run that fails early does not read all of its input.
    _ = input.write_all(lines.as_bytes());
    drop(input);
    let output = child.wait_with_output().expect("quorate ends");
    (
        output.status.code(),
        String::from_utf8_lossy(&output.stdout).into_owned(),
        String::from_utf8_lossy(&output.stderr).into_owned(),
    )
}

fn entries(dir: &Path) -> Vec<String> {
    let entries = std::fs::read_dir(dir).expect("the directory is there");
    let name = |entry: std::io::Result<std::fs::DirEntry>| {
        entry
            .expect("an entry")
            .file_name()
            .to_string_lossy()
            .into_owned()
    };
    entries.map(name).collect()
}

#[test]
fn script_continues_after_leader_kill() {
    let files = tempfile::tempdir().unwrap();
    let lines = "put a 1\nkill leader\nput a 2\nget a --print-value-only\n";
    let (code, output, errors) = script(files.path(), &[], lines);
    assert_eq!(code, Some(0), "{output}{errors}");
    let (_, after) = output.split_once("It was the leader.\n").expect(&output);
    assert!(
        output.starts_with("OK\n") && after.contains(" leads after "),
        "{output}"
    );
    assert!(after.contains("OK\n2\n"), "{output}");
    assert_eq!(entries(files.path()), [""; 0]);
}

/// Catches a stopped member that keeps its port, store or log open, which would fail the restart.
#[test]
fn killed_member_restarts_with_its_data() {
    let files = tempfile::tempdir().unwrap();
    let lines = "put a 1\nkill 2\nput a 2\nrestart 2\nkill 1\nget a --print-value-only\nstatus\n";
    let (code, output, errors) = script(files.path(), &[], lines);
    assert_eq!(code, Some(0), "{output}{errors}");
    assert!(
        output.contains("m2 is running after ") && output.contains("\n2\n"),
        "{output}"
    );
    assert!(
        output
            .lines()
            .any(|line| line.starts_with("m1 ") && line.ends_with(" stopped")),
        "{output}"
    );
}

/// With authentication, only users may request the status, but the cluster must still find its leader.
#[test]
fn failover_works_with_authentication() {
    let files = tempfile::tempdir().unwrap();
    let keep = format!("--keep={}", files.path().join("kept").display());
    let lines = "user add root:pw\nuser grant-role root root\nauth enable\nput a 1 --user root:pw\n";
    let (code, output, errors) = script(files.path(), &[&keep], lines);
    assert_eq!(code, Some(0), "{output}{errors}");
    let lines = "kill leader\nget a --user root:pw --print-value-only\n";
    let (code, output, errors) = script(files.path(), &[&keep], lines);
    assert_eq!(code, Some(0), "{output}{errors}");
    assert!(
        output.contains(" leads after ") && output.ends_with("\n1\n"),
        "{output}"
    );
}

/// Catches `txn` consuming the commands after it.
#[test]
fn transaction_reads_only_its_own_lines() {
    let files = tempfile::tempdir().unwrap();
    let lines = "txn\nversion(\"a\") = \"0\"\n\nput a created\n\n\nget a --print-value-only\n";
    let (code, output, errors) = script(files.path(), &[], lines);
    assert_eq!(code, Some(0), "{output}{errors}");
    assert!(
        output.starts_with("SUCCESS\n") && output.ends_with("\ncreated\n"),
        "{output}"
    );
}

#[test]
fn script_exits_with_code_of_first_failure() {
    let files = tempfile::tempdir().unwrap();
    let (code, output, errors) = script(files.path(), &[], "put a 1\nget\nput a 2\n");
    assert_eq!(code, Some(128), "{errors}");
    assert_eq!(output, "OK\n");
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = taken.local_addr().unwrap().port().to_string();
    let (code, _, errors) = script(files.path(), &["--port", &port], "");
    assert_eq!(code, Some(1), "{errors}");
    assert!(
        errors.contains(&format!("port {port} is used by another process")),
        "{errors}"
    );
    assert_eq!(entries(files.path()), [""; 0]);
}

#[test]
fn kept_data_survives_until_next_run() {
    let files = tempfile::tempdir().unwrap();
    let keep = format!("--keep={}", files.path().join("kept").display());
    let (code, _, errors) = script(files.path(), &[&keep], "put a 1\n");
    assert_eq!(code, Some(0), "{errors}");
    assert!(errors.contains(&keep), "{errors}");
    let (code, output, errors) = script(files.path(), &[&keep], "get a\n");
    assert_eq!((code, output.as_str()), (Some(0), "a\n1\n"), "{errors}");
}

/// Starts a run that waits in a program. The program has created the file `started` with the endpoints of the cluster.
async fn waiting(files: &Path) -> Child {
    let started = files.join("started");
    let program = format!(
        "echo $ETCDCTL_ENDPOINTS > {0}.new; mv {0}.new {0}; exec sleep 60",
        started.display()
    );
    let log = tempfile::NamedTempFile::new().expect("a file for the output");
    let output = || log.as_file().try_clone().expect("another handle on the file");
    let mut run = dev(files, &["--", "sh", "-c", &program])
        .stdout(output())
        .stderr(output())
        .spawn()
        .expect("quorate starts");
    // Longer than the time after which quorate itself names the member that is not ready.
    let deadline = tokio::time::Instant::now() + Duration::from_secs(100);
    while !started.exists() {
        let status = run.try_wait().expect("a child can be waited for");
        if status.is_some() || tokio::time::Instant::now() > deadline {
            _ = run.kill();
            _ = run.wait();
            let output = std::fs::read_to_string(log.path()).unwrap_or_default();
            panic!("the program has not started; quorate's status is {status:?}, and its output:\n{output}");
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    run
}

#[tokio::test]
async fn signal_removes_temporary_files() {
    let files = tempfile::tempdir().unwrap();
    let mut run = waiting(files.path()).await;
    let endpoints = std::fs::read_to_string(files.path().join("started")).unwrap();
    assert_eq!(endpoints.matches("127.0.0.1:").count(), 3, "{endpoints}");
    let id = rustix::process::Pid::from_child(&run);
    rustix::process::kill_process(id, rustix::process::Signal::TERM).unwrap();
    assert_eq!(run.wait().unwrap().code(), Some(143));
    assert_eq!(entries(files.path()), ["started"]);
}

#[tokio::test]
async fn next_run_deletes_files_of_killed_run() {
    let files = tempfile::tempdir().unwrap();
    let mut run = waiting(files.path()).await;
    run.kill().unwrap();
    run.wait().unwrap();
    assert_eq!(entries(files.path()).len(), 2);
    let (code, _, errors) = script(files.path(), &[], "");
    assert_eq!(code, Some(0), "{errors}");
    assert!(errors.contains("Deleted "), "{errors}");
    assert_eq!(entries(files.path()), ["started"]);
}

#[test]
fn sample_data_has_a_history() {
    let files = tempfile::tempdir().unwrap();
    let (code, output, errors) = script(
        files.path(),
        &["--sample"],
        "HISTORY sample/config/limits\nSTATUS\n",
    );
    assert_eq!(code, Some(0), "{output}{errors}");
    assert_eq!(
        output.matches("changed sample/config/limits").count(),
        2,
        "{output}"
    );
}
