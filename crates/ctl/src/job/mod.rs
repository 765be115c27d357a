//! Runs the commands of `lock` and `register`. A job is such a command with all processes that it starts.
//!
//! ```text
//! quoratectl ── supervisor ── command ── its children
//!                         └── orphans of the job
//! ```
//!
//! The supervisor is a second process, because a program that is killed or paused cannot stop anything. It adopts the
//! orphans of the job, so the job is gone exactly when the supervisor has no children. A process group would miss those
//! that start their own, as `timeout` and daemons do. If either of the two processes is killed, the other kills the job.
//!
//! Only Linux lets a process adopt orphans. Elsewhere, a job is only its command.
//!
//! After SIGTERM or SIGINT, the command can take as long as it needs, and its other processes get SIGTERM once it has
//! exited. Other signals only go to the command. Processes that a command leaves behind get SIGTERM after one second, and
//! SIGKILL ten seconds later. When systemd stops the unit, each process gets SIGTERM once, whatever the `KillMode`.

mod messages;
mod processes;
mod relay;
mod schedule;
mod signals;
mod supervisor;

pub(crate) use messages::now;
pub(crate) use signals::{Received, Signals, die_of_ctrl_c};

use messages::{Report, Request};
use rustix::process::{Pid, Signal, WaitOptions, kill_process, waitpid};
use schedule::{KILL_INTERVAL, KILL_TIMEOUT};
use std::io;
use std::net::Shutdown;
use std::os::unix::process::ExitStatusExt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::{Command, ExitStatus};
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, BufReader, Lines};
use tokio::net::UnixStream;
use tokio::signal::unix::{self, SignalKind};

/// A process that is ready to run a command. Dropping it kills the job, and waits for that.
#[derive(Debug)]
pub(crate) struct Supervisor {
    pid: Pid,
    socket: std::os::unix::net::UnixStream,
    /// Children that are no part of the job, such as those of a shell that became this program with `exec`.
    inherited: Vec<Pid>,
}

impl Supervisor {
    /// Creates the process. Call this before the runtime is started, while the program has a single thread. The
    /// supervisor then needs no file to execute, and inherits no connections.
    pub(crate) fn fork(command: Command) -> io::Result<Supervisor> {
        let inherited = processes::children();
        let (socket, other_end) = std::os::unix::net::UnixStream::pair()?;
        processes::adopt_orphans();
        // SAFETY: no other thread exists that could hold a lock, and the child never returns to the caller.
        match unsafe { libc::fork() } {
            ..0 => Err(io::Error::last_os_error()),
            0 => {
                drop(socket);
                let result = catch_unwind(AssertUnwindSafe(|| supervisor::run(command, other_end)));
                // SAFETY: ends the process without the destructors and buffers that belong to the parent.
                unsafe { libc::_exit(i32::from(!matches!(result, Ok(Ok(()))))) }
            }
            pid => Ok(Supervisor {
                pid: Pid::from_raw(pid).ok_or(io::ErrorKind::InvalidData)?,
                socket,
                inherited,
            }),
        }
    }

    /// Until it leaves this program's process group, Ctrl-Z stops the supervisor too.
    fn wake(&self) {
        _ = kill_process(self.pid, Signal::CONT);
    }
}

impl Drop for Supervisor {
    fn drop(&mut self) {
        _ = self.socket.shutdown(Shutdown::Both);
        // Not every container has an init process that would collect it.
        if matches!(waitpid(Some(self.pid), WaitOptions::NOHANG), Ok(None)) {
            self.wake();
            _ = rustix::io::retry_on_intr(|| waitpid(Some(self.pid), WaitOptions::empty()));
        }
    }
}

/// Something that has happened to a job.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Event {
    /// The command has ended. Other processes may remain, and are stopped soon.
    Exited,
    /// The supervisor stops the job because of its [deadline](Job::set_deadline).
    Overdue,
    /// Processes have survived SIGKILL. They belong to another user, or wait for a disk.
    Stuck,
    /// No process is left.
    Gone,
}

/// A job that can be run again when it is gone. The program must not wait for other children while it exists.
pub(crate) struct Job {
    supervisor: Supervisor,
    reports: Lines<BufReader<UnixStream>>,
    child_exits: unix::Signal,
    status: Option<ExitStatus>,
    /// When the supervisor was found dead.
    orphaned: Option<Duration>,
    is_stuck: bool,
}

impl Job {
    pub(crate) fn new(supervisor: Supervisor) -> io::Result<Job> {
        let socket = supervisor.socket.try_clone()?;
        socket.set_nonblocking(true)?;
        Ok(Job {
            supervisor,
            reports: BufReader::new(UnixStream::from_std(socket)?).lines(),
            child_exits: unix::signal(SignalKind::child())?,
            status: None,
            orphaned: None,
            is_stuck: false,
        })
    }

    /// Starts the command with additional environment variables. Must not be canceled.
    pub(crate) async fn start(&mut self, variables: &[(&str, String)]) -> io::Result<()> {
        use tokio::io::AsyncWriteExt;
        let variables = variables
            .iter()
            .map(|(name, value)| ((*name).to_owned(), value.clone()));
        let line = messages::encode(&Request::Start(variables.collect()));
        (self.status, self.is_stuck) = (None, false);
        let socket = self.reports.get_mut().get_mut();
        // After a failure, no report follows.
        if socket.write_all(&line).await.is_ok() {
            self.supervisor.wake();
        }
        match self.report().await {
            Some(Report::Started) => Ok(()),
            Some(Report::NotStarted(code)) => Err(io::Error::from_raw_os_error(code)),
            _ => {
                self.kill_orphans().await;
                Err(io::Error::other("its supervisor was killed"))
            }
        }
    }

    /// Passes a signal on to the command.
    pub(crate) fn signal(&mut self, received: Received) {
        self.send(&Request::Signal {
            number: received.signal.as_raw(),
            is_typed: received.is_typed,
        });
    }

    /// Sends SIGTERM to all processes, and SIGKILL after `grace`.
    pub(crate) fn stop(&mut self, grace: Duration) {
        self.send(&Request::Stop { grace });
    }

    /// Has the job stopped by a time on the clock of [`now`], unless a later call moves that time.
    pub(crate) fn set_deadline(&mut self, at: Duration, grace: Duration) {
        self.send(&Request::Deadline { at, grace });
    }

    /// Returns the exit status of the command. One that nobody has seen end was killed along with its supervisor.
    pub(crate) fn status(&self) -> ExitStatus {
        self.status.unwrap_or(ExitStatus::from_raw(Signal::KILL.as_raw()))
    }

    /// Returns the exit code that a shell would give the command.
    pub(crate) fn shell_code(&self) -> u8 {
        let status = self.status();
        status.code().unwrap_or(128 + status.signal().unwrap_or(0)) as u8
    }

    /// Returns whether the command has ended in the way that Ctrl-C ends programs.
    pub(crate) fn was_interrupted(&self) -> bool {
        i32::from(self.shell_code()) == 128 + Signal::INT.as_raw()
    }

    /// Returns whether the supervisor was killed. The command can then never be started again.
    pub(crate) fn is_orphaned(&self) -> bool {
        self.orphaned.is_some()
    }

    /// Waits for the next event. Safe to cancel.
    pub(crate) async fn next(&mut self) -> Event {
        while self.orphaned.is_none() {
            match self.report().await {
                Some(Report::Exited(status)) => {
                    self.status = Some(ExitStatus::from_raw(status));
                    return Event::Exited;
                }
                Some(Report::Leftovers) => {
                    print_error!("Warning: stopping the processes that the command has left running.");
                }
                Some(Report::Overdue) => return Event::Overdue,
                Some(Report::Stuck) => return Event::Stuck,
                Some(Report::Gone) => return Event::Gone,
                Some(Report::Started | Report::NotStarted(_)) => {}
                None => {
                    print_error!("Warning: killing the command, because its supervisor was killed.");
                    break;
                }
            }
        }
        self.kill_orphans().await
    }

    /// A failure means that the supervisor is dead, which [`Job::next`] notices.
    fn send(&mut self, request: &Request) {
        _ = io::Write::write_all(&mut &self.supervisor.socket, &messages::encode(request));
    }

    async fn report(&mut self) -> Option<Report> {
        loop {
            // As PID 1, this program inherits every orphan of the container.
            processes::reap(|_, _| {});
            tokio::select! {
                line = self.reports.next_line() => return messages::decode(&line.ok()??),
                _ = self.child_exits.recv() => {}
            }
        }
    }

    /// Kills the processes that this program has inherited from the supervisor.
    async fn kill_orphans(&mut self) -> Event {
        let since = *self.orphaned.get_or_insert_with(now);
        loop {
            processes::reap(|_, _| {});
            let orphans = processes::descendants(&self.supervisor.inherited);
            if orphans.is_empty() {
                return Event::Gone;
            }
            for orphan in orphans {
                _ = kill_process(orphan.pid, Signal::KILL);
            }
            if now() > since + KILL_TIMEOUT && !std::mem::replace(&mut self.is_stuck, true) {
                return Event::Stuck;
            }
            tokio::time::sleep(KILL_INTERVAL).await;
        }
    }
}
