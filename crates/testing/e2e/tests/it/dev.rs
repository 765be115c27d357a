//! `quorate dev`: a temporary cluster, used by scripts.

use std::io::Write;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

/// Returns a command whose temporary files are in `files`.
fn dev(files: &Path, args: &[&str]) -> Command {
    let mut command = Command::new(e2e::server_binary());
    command
        .arg("dev")
        .args(args)
        .env("TMPDIR", files)
        .env("QUORATE", e2e::server_binary())
        .env("CTL", e2e::binary("QUORATECTL_BIN", "quoratectl"))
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

/// Starts a run that waits in a program. The program has frozen a member, and has created the file `started` with the
/// endpoints of the cluster.
async fn waiting(files: &Path) -> Child {
    let started = files.join("started");
    let program = format!(
        "\"$QUORATE\" dev freeze 2 || exit; echo $ETCDCTL_ENDPOINTS > {0}.new; mv {0}.new {0}; exec sleep 60",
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

/// Returns the state letters of the processes that have their data in `files`, such as `T` for a frozen one.
fn member_processes(files: &Path) -> Vec<char> {
    let flag = format!("--data-dir={}/", files.display());
    let state = |process: String| {
        let read = |file| std::fs::read_to_string(format!("/proc/{process}/{file}")).ok();
        read("cmdline").filter(|line| line.contains(&flag))?;
        read("stat")?.rsplit_once(") ")?.1.chars().next()
    };
    entries(Path::new("/proc"))
        .into_iter()
        .filter_map(state)
        .collect()
}

/// Fault: a frozen member keeps its ports and its memory forever, because it cannot handle a signal.
#[tokio::test]
async fn frozen_members_end_with_the_run() {
    use rustix::process::{Pid, Signal, kill_process};
    for signal in [Signal::TERM, Signal::KILL] {
        let files = tempfile::tempdir().unwrap();
        let mut run = waiting(files.path()).await;
        let states = member_processes(files.path());
        let frozen = states.iter().filter(|state| **state == 'T').count();
        assert_eq!((states.len(), frozen), (3, 1), "{states:?}");
        kill_process(Pid::from_child(&run), signal).unwrap();
        run.wait().unwrap();
        e2e::eventually(Duration::from_secs(60), async || {
            match &member_processes(files.path())[..] {
                [] => Ok(()),
                left => Err(std::io::Error::other(format!("{left:?} after {signal:?}")).into()),
            }
        })
        .await;
    }
}

#[test]
fn script_continues_while_the_leader_is_frozen() {
    let files = tempfile::tempdir().unwrap();
    let lines = "put a 1\nfreeze leader\nput a 2\nget a --print-value-only\nstatus\n";
    let (code, output, errors) = script(files.path(), &[], lines);
    assert_eq!(code, Some(0), "{output}{errors}");
    let (_, after) = output
        .split_once("is frozen. It was the leader.\n")
        .expect(&output);
    assert!(after.contains("OK\n2\n"), "{output}");
    let count = |state| after.lines().filter(|line| line.ends_with(state)).count();
    assert_eq!([" frozen", " leader", " follower"].map(count), [1; 3], "{output}");
    assert_eq!(member_processes(files.path()), Vec::<char>::new());
}

/// Runs a shell script under `quorate dev`. Returns its standard output and standard error.
fn program(args: &[&str], text: &str) -> (String, String) {
    let files = tempfile::tempdir().unwrap();
    let text = format!("dev() {{ \"$QUORATE\" dev \"$@\"; }}\n{text}");
    let (code, output, errors) = script(files.path(), &[args, &["--", "sh", "-ec", &text]].concat(), "");
    assert_eq!(code, Some(0), "{output}{errors}");
    (output, errors)
}

/// Fault: a command returns before its effect, so that the next line of a test sees the old state.
#[test]
fn a_program_kills_freezes_and_restarts_members() {
    let text = r#"
        field() { dev status | awk -v name=$1 -v field=$2 '$1 == name { print $field }'; }
        at() { url=$(field $1 2); shift; ETCDCTL_ENDPOINTS=$url "$CTL" "$@"; }
        old=$(dev freeze leader); field $old 3
        at $old get a --consistency s --command-timeout 300ms --dial-timeout 300ms || echo silent
        "$CTL" put a 1
        dev resume $old >/dev/null; dev status | grep -c 'leader$'
        at $old get a --print-value-only
        old=$(dev kill leader); field $old 3
        "$CTL" put a 2
        dev restart $old >/dev/null; at $old get a --print-value-only
        dev freeze 1; dev restart m1; dev restart 2
        dev kill 1; dev kill 2; dev freeze 3; dev kill 3; dev restart 3; dev restart 1
        at m3 get a --print-value-only
    "#;
    let (output, errors) = program(&[], text);
    let expected = "frozen silent OK 1 1 stopped OK 2 m1 m1 m2 m1 m2 m3 m3 m3 m1 2";
    assert_eq!(output.trim().replace('\n', " "), expected, "{errors}");
}

#[test]
fn commands_that_cannot_work_say_why() {
    let text = r#"
        fails() { if "$@" 2>&1; then exit 1; fi; }
        dev kill 1 >/dev/null; dev freeze 2 >/dev/null
        fails dev kill 1; fails dev resume 1; fails dev freeze 2; fails dev resume 3; fails dev kill 0
        fails env -u QUORATE_DEV_SOCKET "$QUORATE" dev kill 3
        fails env QUORATE_DEV_SOCKET=$QUORATE_DEV_SOCKET-ended "$QUORATE" dev kill 3
    "#;
    let (output, errors) = program(&[], text);
    let reasons = [
        "m1 is not running",
        "m1 is not running",
        "m2 is frozen already",
        "m3 is not frozen",
        "there is no member \"0\"",
        "quorate dev -- PROGRAM",
        "may have stopped",
    ];
    assert_eq!(output.lines().count(), reasons.len(), "{output}");
    for (line, reason) in output.lines().zip(reasons) {
        assert!(line.contains(reason), "{output}");
    }
    assert!(errors.contains("not a quorum"), "{errors}");
}

/// Fault: only the command checks the user, so that another client of the socket gets through.
#[prerequisites::needs(namespaces, "python3")]
#[test]
fn other_users_cannot_control_the_cluster() {
    let text = r#"
        kill_as() { python3 -c '
import os, socket, sys
os.setuid(int(sys.argv[1]))
stream = socket.socket(socket.AF_UNIX)
stream.connect("\0" + os.environ["QUORATE_DEV_SOCKET"])
try:
    stream.sendall(b"kill\0m1")
    stream.shutdown(socket.SHUT_WR)
    stream.recv(1)
except ConnectionError:
    pass' $1; dev status | grep -c stopped || true; }
        kill_as 65534; kill_as $(id -u)
    "#;
    let (output, errors) = program(&[], text);
    assert_eq!(output, "0\n1\n", "{errors}");
}

#[test]
fn port_0_chooses_ports_that_the_member_list_names() {
    let (output, _) = program(&["--port", "0"], r#"echo $ETCDCTL_ENDPOINTS; "$CTL" member list"#);
    let (endpoints, list) = output.split_once('\n').unwrap();
    for endpoint in endpoints.split(',') {
        assert!(list.contains(&format!("http://{endpoint},")), "{output}");
    }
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
