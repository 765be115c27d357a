//! Child processes.

use rustix::process::{Pid, Signal, kill_process};
use std::fs::File;
use std::io;
use std::path::PathBuf;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(10);
const POLLS_MAX: u32 = 12_000;

/// A process that is killed when this value is dropped.
pub struct Process {
    child: Child,
    log: PathBuf,
}

impl Process {
    /// Starts a command without input, and with both outputs in the new file `log`.
    pub fn start(command: &mut Command, log: PathBuf) -> io::Result<Process> {
        let file = File::create(&log)?;
        command
            .stdin(Stdio::null())
            .stdout(file.try_clone()?)
            .stderr(file);
        let child = command.spawn()?;
        Ok(Process { child, log })
    }

    /// Returns the process ID.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Returns the exit status if the process has ended.
    pub fn exit_status(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().expect("a child can be waited for")
    }

    /// Sends a signal.
    pub fn signal(&self, signal: Signal) -> io::Result<()> {
        Ok(kill_process(Pid::from_child(&self.child), signal)?)
    }

    /// Returns the output so far.
    pub fn log(&self) -> String {
        std::fs::read_to_string(&self.log).unwrap_or_default()
    }

    /// Blocks until `poll` has a result. Returns `None` if the process ends first. Panics after two minutes, because a
    /// timeout is never a result.
    #[expect(clippy::disallowed_methods, reason = "another process cannot notify this one")]
    pub fn wait_for<T>(&mut self, mut poll: impl FnMut() -> Option<T>) -> Option<T> {
        for _ in 0..POLLS_MAX {
            let has_ended = self.exit_status().is_some();
            let result = poll();
            if result.is_some() || has_ended {
                return result;
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        panic!("no result: {}", self.log());
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
