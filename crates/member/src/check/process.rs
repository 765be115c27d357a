//! The arguments, variables and files of a running etcd, from `/proc`.

use super::Report;
use anyhow::{Context, anyhow, bail, ensure};
use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::net::ToSocketAddrs;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// A running member.
pub(crate) struct Process {
    pub(crate) args: Vec<String>,
    pub(crate) environment: Vec<(OsString, OsString)>,
    /// It has the network namespace of this process.
    pub(crate) shares_network: bool,
}

/// Returns the process that `--pid` names, and whether `--strict-config` is given too.
pub(crate) fn requested(args: &[String]) -> anyhow::Result<Option<(u32, bool)>> {
    let others = args.iter().filter(|arg| *arg != "--strict-config");
    let words: Vec<&str> = others.flat_map(|arg| arg.splitn(2, '=')).collect();
    match words[..] {
        ["--pid", pid] => match pid.trim().parse() {
            Ok(pid) => Ok(Some((pid, args.iter().any(|arg| arg == "--strict-config")))),
            Err(_) => bail!("--pid needs the ID of one process, not {pid:?}; `pidof etcd` lists them"),
        },
        _ if words.contains(&"--pid") => {
            bail!("--pid needs the ID of one process, and takes no flags of a member")
        }
        _ => Ok(None),
    }
}

/// Reads the settings of a process, and moves this process to its root and working directory. Paths then mean the same
/// in both, including absolute symbolic links inside a container.
pub(crate) fn enter(pid: u32, report: &mut Report) -> anyhow::Result<Process> {
    let dir = PathBuf::from(format!("/proc/{pid}"));
    ensure!(dir.exists(), "there is no process {pid}");
    let denied =
        || format!("cannot inspect process {pid}; run the check as root, or as the user of that process");
    let read = |name| fs::read(dir.join(name)).with_context(denied);
    let (command, environment) = (read("cmdline")?, read("environ")?);
    let mut args = strings(&command).map(|arg| {
        let text = arg.to_str().map(str::to_owned);
        text.ok_or_else(|| anyhow!("the argument {arg:?} is not valid UTF-8"))
    });
    let program = args.next().transpose()?.unwrap_or_default();
    let name = Path::new(&program)
        .file_name()
        .unwrap_or_default()
        .to_string_lossy();
    ensure!(
        name.starts_with("etcd") || name.starts_with("quorate"),
        "process {pid} runs {program:?}, not etcd; give the ID of etcd itself, or its flags without --pid"
    );
    let variable = |entry: &OsStr| {
        let (name, value) = entry
            .as_bytes()
            .split_at(entry.as_bytes().iter().position(|byte| *byte == b'=')?);
        Some((
            OsStr::from_bytes(name).into(),
            OsStr::from_bytes(&value[1..]).into(),
        ))
    };
    let process = Process {
        args: args.collect::<anyhow::Result<_>>()?,
        environment: strings(&environment).filter_map(variable).collect(),
        shares_network: is_same(&dir.join("ns/net"), "/proc/self/ns/net"),
    };
    let working_dir = File::open(dir.join("cwd")).with_context(denied)?;
    let has_same_root = is_same(&dir.join("root"), "/");
    let has_same_files = has_same_root && is_same(&dir.join("ns/mnt"), "/proc/self/ns/mnt");
    report.ok(format!(
        "read the flags and variables of process {pid} ({program})"
    ));
    // The C library loads its resolver modules at the first lookup. They must not come from the container.
    let _ = ("localhost", 0).to_socket_addrs();
    match has_same_files || std::os::unix::fs::chroot(dir.join("root")).is_ok() {
        true => {}
        // systemd's sandbox, for example.
        false if has_same_root => {
            report.warn("the process has mounts of its own; only root can check the files as it sees them");
        }
        false => bail!("process {pid} runs in a container; run the check as root"),
    }
    rustix::process::fchdir(&working_dir).with_context(denied)?;
    Ok(process)
}

/// Splits texts that each end with a zero byte. A text may be empty.
fn strings(bytes: &[u8]) -> impl Iterator<Item = &OsStr> {
    let texts = bytes.split_inclusive(|byte| *byte == 0);
    texts.map(|text| OsStr::from_bytes(text.strip_suffix(&[0]).unwrap_or(text)))
}

fn is_same(theirs: &Path, ours: &str) -> bool {
    let identity = |path: &Path| fs::metadata(path).map(|found| (found.dev(), found.ino())).ok();
    identity(theirs) == identity(Path::new(ours))
}
