//! The descendants of this process, from Linux's `/proc`. Without it, none are found.

use rustix::io::Errno;
use rustix::process::{Pid, WaitOptions, getpid, wait};
use std::collections::HashMap;
use std::fs;
use std::process::Command;

pub(super) struct Process {
    pub(crate) pid: Pid,
    pub(crate) parent: Pid,
    /// Its name in `/proc`. It is not `pid` if `/proc` was mounted outside of this PID namespace.
    entry: i32,
}

/// Returns whether descendants can be found.
pub(super) fn are_visible() -> bool {
    own_entry().is_some()
}

fn own_entry() -> Option<i32> {
    fs::read_link("/proc/self").ok()?.to_str()?.parse().ok()
}

/// Returns the children of this process.
pub(super) fn children() -> Vec<Pid> {
    let all = if reap(|_, _| {}) {
        descendants(&[])
    } else {
        Vec::new()
    };
    let children = all.into_iter().filter(|process| process.parent == getpid());
    children.map(|process| process.pid).collect()
}

/// Returns all descendants but those of `except`. Parents come first, so that a shell that is signaled in this order
/// does not begin its next step.
pub(super) fn descendants(except: &[Pid]) -> Vec<Process> {
    let Some(own) = own_entry() else {
        return Vec::new();
    };
    let depth = namespace_ids(own).len().saturating_sub(1);
    let pid = |entry| match depth {
        0 => Pid::from_raw(entry),
        _ => Pid::from_raw(*namespace_ids(entry).get(depth)?),
    };
    let mut children = entries_by_parent();
    let (mut found, mut next) = (Vec::<Process>::new(), 0);
    let mut current = Some((getpid(), own));
    while let Some((parent, entry)) = current {
        for entry in children.remove(&entry).unwrap_or_default() {
            let pid = pid(entry).filter(|pid| !except.contains(pid));
            found.extend(pid.map(|pid| Process { pid, parent, entry }));
        }
        current = found.get(next).map(|process| (process.pid, process.entry));
        next += 1;
    }
    found
}

fn entries_by_parent() -> HashMap<i32, Vec<i32>> {
    let with_parent = |entry: fs::DirEntry| {
        let child = entry.file_name().to_str()?.parse().ok()?;
        Some((child, stat_field(child, 4)?))
    };
    let mut children: HashMap<i32, Vec<i32>> = HashMap::new();
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    for (child, parent) in entries.filter_map(with_parent) {
        children.entry(parent).or_default().push(child);
    }
    children
}

/// Returns a field of `stat` by its number in proc_pid_stat(5).
fn stat_field<T: std::str::FromStr>(entry: i32, number: usize) -> Option<T> {
    let stat = fs::read(format!("/proc/{entry}/stat")).ok()?;
    // The second field is a name in parentheses, which can contain anything.
    let stat = String::from_utf8_lossy(&stat);
    stat.rsplit_once(") ")?.1.split(' ').nth(number - 3)?.parse().ok()
}

/// Returns the IDs of a process, from the PID namespace of `/proc` down to its own.
fn namespace_ids(entry: i32) -> Vec<i32> {
    let status = fs::read(format!("/proc/{entry}/status")).unwrap_or_default();
    let status = String::from_utf8_lossy(&status);
    let ids = status.lines().find_map(|line| line.strip_prefix("NSpid:"));
    let ids = ids.unwrap_or_default().split_whitespace();
    ids.map_while(|id| id.parse().ok()).collect()
}

/// Collects the children that have ended, with their statuses. Returns whether any child is left.
pub(super) fn reap(mut collect: impl FnMut(Pid, i32)) -> bool {
    loop {
        match wait(WaitOptions::NOHANG) {
            Ok(Some((pid, status))) => collect(pid, status.as_raw()),
            result => return !matches!(result, Err(Errno::CHILD)),
        }
    }
}

/// Returns the group of a process, or of this one. It is 0 if its leader is outside of this PID namespace, which rustix
/// cannot represent.
pub(super) fn group_of(pid: Option<Pid>) -> i32 {
    // SAFETY: the call takes and returns plain numbers.
    unsafe { libc::getpgid(Pid::as_raw(pid)) }
}

/// Makes this process the parent of its orphaned descendants. A sandbox may forbid that, which must not prevent the job.
pub(super) fn adopt_orphans() {
    #[cfg(target_os = "linux")]
    let _ = rustix::process::set_child_subreaper(Some(getpid()));
}

/// Has the kernel kill a command when this thread ends.
#[cfg(target_os = "linux")]
pub(super) fn bind_to_this_thread(command: &mut Command) {
    use rustix::process::{Signal, set_parent_process_death_signal};
    use std::os::unix::process::CommandExt;
    let before_exec = || {
        _ = set_parent_process_death_signal(Some(Signal::KILL));
        Ok(())
    };
    // SAFETY: the closure makes one system call, and neither allocates nor locks.
    unsafe { command.pre_exec(before_exec) };
}

#[cfg(not(target_os = "linux"))]
pub(super) fn bind_to_this_thread(_: &mut Command) {}

/// Replaces the name and the command line that `ps` shows for this process, if the system allows it.
pub(super) fn rename(name: &str) -> Option<()> {
    use std::os::unix::fs::FileExt;
    let own = own_entry()?;
    _ = fs::write("/proc/self/comm", name);
    let (start, end): (u64, u64) = (stat_field(own, 48)?, stat_field(own, 49)?);
    let length = usize::try_from(end.checked_sub(start)?).ok()?;
    let mut line = name.as_bytes().to_vec();
    line.truncate(length.checked_sub(1)?);
    line.resize(length, 0);
    let memory = fs::File::options().write(true).open("/proc/self/mem").ok()?;
    memory.write_all_at(&line, start).ok()
}
