//! The one process that a pod runs at a time: the server, or a tool.

use rustix::process::{Pid, Signal, kill_process};
use std::cell::RefCell;
use std::process::{Command, ExitStatus};
use tokio::signal::unix::{SignalKind, signal};

/// Holds the process, so that it can be stopped in order after the future that waits for it was dropped.
#[derive(Default)]
pub(super) struct Child(RefCell<Option<std::process::Child>>);

impl Child {
    /// Starts a process. The previous one must have exited.
    pub(super) fn start(&self, command: &mut Command) -> Result<(), String> {
        let program = command.get_program().display().to_string();
        let process = command
            .spawn()
            .map_err(|error| format!("cannot run {program}: {error}"))?;
        let previous = self.0.replace(Some(process));
        assert!(previous.is_none(), "two processes would share the volume");
        Ok(())
    }

    /// Waits for the process to exit.
    pub(super) async fn wait(&self) -> Result<ExitStatus, String> {
        let failed = |error| format!("cannot wait for a process: {error}");
        let mut exits = signal(SignalKind::child()).map_err(failed)?;
        loop {
            let status = self
                .0
                .borrow_mut()
                .as_mut()
                .ok_or("no process is running")?
                .try_wait();
            if let Some(status) = status.map_err(failed)? {
                self.0.take();
                return Ok(status);
            }
            exits.recv().await;
        }
    }

    pub(super) async fn run(&self, command: &mut Command) -> Result<ExitStatus, String> {
        self.start(command)?;
        self.wait().await
    }

    /// Asks the process to stop, if there is one, and waits for that.
    pub(super) async fn stop(&self) -> Result<(), String> {
        let Some(pid) = self.0.borrow().as_ref().map(Pid::from_child) else {
            return Ok(());
        };
        kill_process(pid, Signal::TERM).map_err(|error| format!("cannot stop a process: {error}"))?;
        self.wait().await.map(drop)
    }
}
