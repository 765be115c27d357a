//! A command that runs under a lock or a registration, and can be stopped with all processes that it has started.
//!
//! The command stays in this program's process group, so that it gets Ctrl-C and can ask for a password on the terminal.
//! A group would also miss processes that start their own, as `timeout` does. Instead, this program adopts the orphans
//! of the command, and finds its descendants in `/proc`. On other systems than Linux, only the command is stopped.

use rustix::process::{Pid, Signal, WaitOptions, getpid, kill_process, wait};
use std::collections::HashMap;
use std::io;
use std::os::unix::process::ExitStatusExt;
use std::process::{Command, ExitStatus};
use std::time::Duration;
use tokio::signal::unix::{self, SignalKind};
use tokio::time::Instant;

/// Interval of the search for processes that still run.
const POLL: Duration = Duration::from_millis(10);
/// Time after which a process that survives SIGKILL is given up. It belongs to another user, or waits for a disk.
const KILL_TIMEOUT: Duration = Duration::from_secs(2);

/// A running command. The program must not start other processes while it exists.
pub struct Job {
    pid: Pid,
    status: Option<ExitStatus>,
    child_exits: unix::Signal,
    /// Children that a shell had before it became this program with `exec`.
    inherited: Vec<Pid>,
}

impl Job {
    /// Starts a command.
    pub fn start(mut command: Command) -> io::Result<Job> {
        let child_exits = unix::signal(SignalKind::child())?;
        let inherited = match wait(WaitOptions::NOHANG) {
            Err(rustix::io::Errno::CHILD) => Vec::new(),
            _ => children_by_parent().remove(&getpid()).unwrap_or_default(),
        };
        #[cfg(target_os = "linux")]
        bind_to_this_process(&mut command);
        Ok(Job {
            pid: Pid::from_child(&command.spawn()?),
            status: None,
            child_exits,
            inherited,
        })
    }

    /// Waits until the command has ended. Safe to drop and call again.
    pub async fn wait(&mut self) -> ExitStatus {
        loop {
            if let Some(status) = self.reap() {
                return status;
            }
            self.child_exits.recv().await;
        }
    }

    pub(super) fn shares_process_group(&self) -> bool {
        rustix::process::getpgid(Some(self.pid)) == Ok(rustix::process::getpgrp())
    }

    /// Sends a signal to the command alone, unless it has ended.
    pub(super) fn signal(&mut self, signal: Signal) {
        if self.reap().is_none() {
            _ = kill_process(self.pid, signal);
        }
    }

    /// Sends SIGTERM to the command and its descendants, and SIGKILL after `grace`. Returns whether all have ended.
    pub async fn stop(mut self, grace: Duration) -> bool {
        let begin = Instant::now();
        let mut signal = Some(Signal::TERM);
        loop {
            let processes = self.processes();
            if processes.is_empty() || begin.elapsed() > grace + KILL_TIMEOUT {
                return processes.is_empty();
            }
            if let Some(signal) = signal {
                for pid in processes {
                    // The next round shows whether the process has ended.
                    _ = kill_process(pid, signal);
                }
            }
            tokio::time::sleep(POLL).await;
            signal = (begin.elapsed() >= grace).then_some(Signal::KILL);
        }
    }

    /// Collects all children that have ended, also adopted ones. Returns the status of the command if it has ended.
    fn reap(&mut self) -> Option<ExitStatus> {
        while let Ok(Some((pid, status))) = wait(WaitOptions::NOHANG) {
            if pid == self.pid {
                self.status.get_or_insert(ExitStatus::from_raw(status.as_raw()));
            }
        }
        self.status
    }

    /// Returns the command and its descendants. Parents come first, so that a shell does not begin its next step.
    fn processes(&mut self) -> Vec<Pid> {
        let mut found = Vec::from_iter(self.reap().is_none().then_some(self.pid));
        let mut children = children_by_parent();
        let adopted = children.remove(&getpid()).into_iter().flatten();
        found.extend(adopted.filter(|pid| *pid != self.pid && !self.inherited.contains(pid)));
        let mut next = 0;
        while let Some(parent) = found.get(next) {
            found.extend(children.remove(parent).unwrap_or_default());
            next += 1;
        }
        found
    }
}

/// Makes this process the parent of the command's orphans, and ends the command if this process is killed. A sandbox
/// may forbid both, which must not prevent the command.
#[cfg(target_os = "linux")]
fn bind_to_this_process(command: &mut Command) {
    use rustix::process::{set_child_subreaper, set_parent_process_death_signal};
    use std::os::unix::process::CommandExt;
    _ = set_child_subreaper(Some(getpid()));
    let before_exec = || {
        _ = set_parent_process_death_signal(Some(Signal::KILL));
        Ok(())
    };
    // SAFETY: the closure makes one system call, and neither allocates nor locks.
    unsafe { command.pre_exec(before_exec) };
}

/// Returns the children of all processes. Empty without a `/proc` that shows the IDs of this namespace.
fn children_by_parent() -> HashMap<Pid, Vec<Pid>> {
    let pid = |text: &str| Pid::from_raw(text.parse::<u32>().ok()?.try_into().ok()?);
    let mut children: HashMap<Pid, Vec<Pid>> = HashMap::new();
    let own = std::fs::read_link("/proc/self").ok();
    if own.and_then(|own| pid(own.to_str()?)) != Some(getpid()) {
        return children;
    }
    let with_parent = |entry: std::fs::DirEntry| {
        let child = pid(entry.file_name().to_str()?)?;
        let stat = std::fs::read(entry.path().join("stat")).ok()?;
        // The fields are `ID (name) state parent`, and the name can contain anything.
        let stat = String::from_utf8_lossy(&stat);
        Some((child, pid(stat.rsplit_once(") ")?.1.split(' ').nth(1)?)?))
    };
    let entries = std::fs::read_dir("/proc").into_iter().flatten().flatten();
    for (child, parent) in entries.filter_map(with_parent) {
        children.entry(parent).or_default().push(child);
    }
    children
}
