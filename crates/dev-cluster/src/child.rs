//! Child processes: members, commands of `quoratectl`, which this binary contains, and a user's program.
//!
//! Each command of `quoratectl` runs in its own process, started from this program's file. It therefore has the terminal,
//! standard input and Ctrl-C to itself, exactly as `quoratectl`: `lock` releases its lock on an interrupt, and `txn` reads
//! its lines. A response that takes too much memory does not end the cluster. Starting a process takes a few milliseconds.

use crate::output::print_error;
use crate::{Host, control, process};
use std::ffi::{OsStr, OsString};
use std::io::Write;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, ExitCode, ExitStatus, Stdio};

/// First argument after `quorate dev` in a child process. Not for users.
const CLIENT: &str = "run-client";
const MEMBER: &str = "run-member";
const PROGRAM: &str = "run-program";

const CLIENT_NAME: &str = "quoratectl";
/// Prefix of the client's environment variables.
const VARIABLES: &str = "ETCDCTL_";
/// These settings for another cluster would make a program use TLS here, or would lead it to that cluster.
const FOREIGN_VARIABLES: [&str; 5] = [
    "ETCDCTL_CACERT",
    "ETCDCTL_CERT",
    "ETCDCTL_KEY",
    "ETCDCTL_INSECURE_TRANSPORT",
    "ETCDCTL_DISCOVERY_SRV",
];
/// Environment variable with the endpoints.
pub(crate) const ENDPOINTS: &str = "ETCDCTL_ENDPOINTS";

/// Runs the command of a child process. Returns `None` if a user started this process.
pub(crate) fn run(args: &[String], host: &dyn Host) -> Option<ExitCode> {
    let (kind, args) = args.split_first()?;
    if kind == MEMBER {
        return process::run_member(args, host);
    }
    if ![CLIENT, PROGRAM].contains(&kind.as_str()) {
        return None;
    }
    // Without the cluster, a client would try to reconnect forever.
    _ = rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::TERM));
    if kind == CLIENT {
        let name = std::iter::once(OsString::from(CLIENT_NAME));
        return Some(ctl::run(name.chain(args.iter().map(OsString::from)).collect()));
    }
    let (program, args) = args.split_first()?;
    let error = Command::new(program).args(args).exec();
    print_error!("Error: cannot run {program}: {error}");
    // The exit code that shells use.
    Some(ExitCode::from(127))
}

/// Returns a child process that runs the command `words` against `endpoints`.
pub(crate) fn client(words: &[String], endpoints: &str) -> Command {
    let mut command = this_program(CLIENT_NAME, CLIENT);
    command.args(words);
    // Settings for another cluster must not apply here.
    for (name, _) in std::env::vars_os() {
        if name.to_string_lossy().starts_with(VARIABLES) {
            command.env_remove(name);
        }
    }
    // The client rejects a flag together with its environment variable.
    if !words.iter().any(|word| word.starts_with("--endpoints")) {
        command.env(ENDPOINTS, endpoints);
    }
    command
}

/// Returns a child process that runs a member.
pub(crate) fn member() -> Command {
    this_program("quorate", MEMBER)
}

/// Returns a child process that runs a program with the cluster's endpoints and control socket in its environment.
pub(crate) fn program(words: &[String], endpoints: &str, socket: &str) -> Command {
    let mut command = this_program("quorate", PROGRAM);
    command
        .args(words)
        .env(ENDPOINTS, endpoints)
        .env(control::SOCKET, socket);
    for name in FOREIGN_VARIABLES {
        command.env_remove(name);
    }
    command
}

/// Returns a client that the user can run: by its name if it is in `path`, or else the one beside `program`.
pub(crate) fn installed_client(path: &OsStr, program: Option<&Path>) -> Option<String> {
    let can_run =
        |file: &Path| file.is_file() && rustix::fs::access(file, rustix::fs::Access::EXEC_OK).is_ok();
    let is_in_path =
        |name: &&str| std::env::split_paths(path).any(|directory| can_run(&directory.join(name)));
    if let Some(name) = [CLIENT_NAME, "etcdctl"].into_iter().find(is_in_path) {
        return Some(name.to_owned());
    }
    let beside = program?.with_file_name(CLIENT_NAME);
    can_run(&beside).then(|| beside.display().to_string())
}

/// Runs a process to its end. Its standard input is `input`, or that of this process.
pub(crate) fn run_with(mut command: Command, input: Option<String>) -> std::io::Result<ExitStatus> {
    let Some(input) = input else {
        return command.status();
    };
    let mut child = command.stdin(Stdio::piped()).spawn()?;
    if let Some(mut pipe) = child.stdin.take() {
        // Fails if the process has ended without reading everything.
        _ = pipe.write_all(input.as_bytes());
    }
    child.wait()
}

/// Returns a command that runs this program, even if its file has been replaced in the meantime.
fn this_program(name: impl AsRef<OsStr>, kind: &str) -> Command {
    let mut command = Command::new("/proc/self/exe");
    command.arg0(name).args(["dev", kind]);
    command
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    /// Fault: the user's profile makes a program use TLS, or another cluster.
    #[test]
    fn a_program_inherits_no_way_to_another_cluster() {
        let command = program(&[], "127.0.0.1:2379", "socket");
        for name in ["ETCDCTL_INSECURE_TRANSPORT", "ETCDCTL_DISCOVERY_SRV"] {
            assert!(
                command
                    .get_envs()
                    .any(|variable| variable == (OsStr::new(name), None))
            );
        }
    }

    /// Fault: the introduction suggests a program that the user does not have.
    #[test]
    fn only_installed_clients_are_suggested() {
        let (bin, build) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let found = || installed_client(bin.path().as_os_str(), Some(&build.path().join("quorate")));
        let install = |file: &Path, mode| {
            std::fs::write(file, "").unwrap();
            std::fs::set_permissions(file, PermissionsExt::from_mode(mode)).unwrap();
        };
        install(&bin.path().join("etcdctl"), 0o644);
        assert_eq!(found(), None);
        let beside = build.path().join("quoratectl");
        install(&beside, 0o755);
        assert_eq!(found().as_deref(), beside.to_str());
        for name in ["etcdctl", "quoratectl"] {
            install(&bin.path().join(name), 0o755);
            assert_eq!(found().as_deref(), Some(name));
        }
    }
}
