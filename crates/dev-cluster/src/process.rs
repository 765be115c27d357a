//! The process of a member. Each member has its own, because only a whole process can be killed or frozen.
//!
//! The kernel kills a member when `quorate dev` ends, even if that is killed itself, and even if the member is frozen.
//! The member asks for this first, and then writes one byte to its standard output. Nothing freezes it before that. The
//! rest of its output is the reason for its end.

use crate::Host;
use crate::output::{print_error, print_line};
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, getppid, kill_process, waitid};
use std::io::{self, Read, Write};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, ExitCode, Stdio};
use std::sync::mpsc;

/// The state of a process, as the kernel reports it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Phase {
    Running,
    /// All of its threads have stopped.
    Frozen,
    /// It has ended by itself, for this reason.
    Ended(String),
}

/// A member's process. Dropping it kills the process, and waits until it is gone.
pub(crate) struct Process {
    child: Child,
    /// The reason for its end. Until this is known, the process keeps its ID, so no signal can reach another one.
    ended: Option<String>,
    /// Keeps the thread alive that has started the process. For the kernel, that thread is the parent.
    _parent: mpsc::Sender<()>,
}

impl Process {
    /// Starts `command`, which leads to [`run_member`] with `args`.
    pub(crate) fn start(mut command: Command, args: &[String]) -> io::Result<Process> {
        command.arg(std::process::id().to_string()).args(args);
        // Ctrl-C is meant for the command in the foreground, and `fg` must not resume a frozen member.
        command
            .process_group(0)
            .stdin(Stdio::null())
            .stdout(Stdio::piped());
        let ((started, child), (parent, dropped)) = (mpsc::channel(), mpsc::channel());
        std::thread::Builder::new()
            .name("parent".to_owned())
            .spawn(move || {
                _ = started.send(command.spawn());
                _ = dropped.recv();
            })?;
        let mut process = Process {
            child: child.recv().map_err(io::Error::other)??,
            ended: None,
            _parent: parent,
        };
        if let Some(output) = &mut process.child.stdout {
            // Fails if the process has ended, which its phase shows.
            _ = output.read_exact(&mut [0]);
        }
        Ok(process)
    }

    pub(crate) fn phase(&mut self) -> Phase {
        if self.ended.is_none() {
            self.ended = self.reap();
        }
        if let Some(reason) = &self.ended {
            return Phase::Ended(reason.clone());
        }
        let options = WaitIdOptions::STOPPED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        match waitid(WaitId::Pid(Pid::from_child(&self.child)), options) {
            Ok(Some(_)) => Phase::Frozen,
            _ => Phase::Running,
        }
    }

    /// Sends a signal, unless the process has ended.
    pub(crate) fn signal(&self, signal: Signal) -> io::Result<()> {
        if self.ended.is_none() {
            kill_process(Pid::from_child(&self.child), signal)?;
        }
        Ok(())
    }

    /// Returns the reason for the end of the process, if it has ended.
    fn reap(&mut self) -> Option<String> {
        let status = match self.child.try_wait() {
            Ok(status) => status?.to_string(),
            Err(error) => error.to_string(),
        };
        let output = self
            .child
            .stdout
            .take()
            .and_then(|output| io::read_to_string(output).ok());
        let reason = output.map(|output| output.trim().to_owned());
        Some(reason.filter(|reason| !reason.is_empty()).unwrap_or(status))
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        _ = self.signal(Signal::KILL);
        _ = self.child.wait();
    }
}

/// Returns the arguments for the process of a member.
pub(crate) fn arguments(log: &Path, verbose: bool, flags: Vec<String>) -> Vec<String> {
    [vec![log.display().to_string(), verbose.to_string()], flags].concat()
}

/// Runs a member in this process. `args` are the ID of the parent and the result of [`arguments`].
pub(crate) fn run_member(args: &[String], host: &dyn Host) -> Option<ExitCode> {
    let ([parent, log, verbose], flags) = args.split_first_chunk()?;
    if let Err(error) = rustix::process::set_parent_process_death_signal(Some(Signal::KILL)) {
        print_error!("Error: cannot tie a member to quorate dev: {error}");
        return Some(ExitCode::FAILURE);
    }
    // The parent may have ended before that.
    if Pid::as_raw(getppid()).to_string() != *parent {
        return Some(ExitCode::FAILURE);
    }
    print_line!("");
    _ = io::stdout().flush();
    let ended = host.run_member(flags.to_vec(), Path::new(log), verbose.parse() == Ok(true));
    print_line!(
        "{}",
        ended
            .as_ref()
            .err()
            .map_or("removed from the cluster", String::as_str)
    );
    Some(ended.map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS))
}
