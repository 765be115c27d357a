//! The process of one test.

use crate::listing::Test;
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process_group, waitid};
use std::io;
use std::os::unix::process::CommandExt;
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};
use tempfile::NamedTempFile;

/// The unit of the times in `/proc`.
const TICK: Duration = Duration::from_millis(10);

/// Dropping it kills the test, and the servers that it has left behind.
pub(crate) struct Running {
    test: Test,
    child: Child,
    /// Unlike a pipe, a file can be read to its end while a server still has it open.
    output: NamedTempFile,
    started: Instant,
    timeout: Duration,
}

pub(crate) struct Finished {
    pub(crate) name: String,
    pub(crate) outcome: Outcome,
    pub(crate) elapsed: Duration,
    pub(crate) cpu_time: Duration,
}

pub(crate) enum Outcome {
    Passed,
    Ignored { reason: String },
    Failed { cause: String, output: String },
}

impl Running {
    #[expect(clippy::disallowed_methods, reason = "measures a real process")]
    pub(crate) fn start(mut test: Test, timeout: Duration) -> io::Result<Running> {
        let output = NamedTempFile::new()?;
        let child = test
            .command
            .stdin(Stdio::null())
            .stdout(output.as_file().try_clone()?)
            .stderr(output.as_file().try_clone()?)
            .process_group(0)
            .spawn()?;
        Ok(Running {
            test,
            child,
            output,
            started: Instant::now(),
            timeout,
        })
    }

    /// Returns the result if the test has ended or timed out.
    pub(crate) fn poll(&self) -> io::Result<Option<Finished>> {
        // Until the process is reaped, its times can be read, and no other group can get its ID.
        let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        let status = waitid(WaitId::Pid(Pid::from_child(&self.child)), options)?;
        let elapsed = self.started.elapsed();
        let failure = match status.map(|status| (status.exit_status(), status.terminating_signal())) {
            None if elapsed < self.timeout => return Ok(None),
            None => Some(format!("timed out after {} s", self.timeout.as_secs())),
            Some((Some(0), _)) => None,
            Some((Some(code), _)) => Some(format!("exit status {code}")),
            Some((None, signal)) => Some(format!("killed by signal {}", signal.unwrap_or_default())),
        };
        let output = String::from_utf8_lossy(&std::fs::read(self.output.path())?).into_owned();
        let outcome = match failure {
            Some(cause) => Outcome::Failed { cause, output },
            None if self.test.is_benchmark => Outcome::Passed,
            None => reported_outcome(output),
        };
        Ok(Some(Finished {
            name: self.test.name.clone(),
            outcome,
            elapsed,
            cpu_time: self.cpu_time()?,
        }))
    }

    /// Includes the children that the test has waited for.
    fn cpu_time(&self) -> io::Result<Duration> {
        let stat = std::fs::read_to_string(format!("/proc/{}/stat", self.child.id()))?;
        let after_name = stat.rsplit(')').next().unwrap_or_default();
        // utime, stime, cutime and cstime in proc_pid_stat(5).
        let times = after_name.split_whitespace().skip(11).take(4);
        Ok(TICK * times.filter_map(|ticks| ticks.parse::<u32>().ok()).sum())
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        _ = kill_process_group(Pid::from_child(&self.child), Signal::KILL);
        _ = self.child.wait();
    }
}

/// An exit status of 0 is not enough: the code under test may have ended the process before the assertions.
fn reported_outcome(output: String) -> Outcome {
    // Earlier results belong to programs that the test has run.
    let result = output.rsplit_once("test result: ").unwrap_or_default().1;
    if result.contains(" 1 passed; 0 failed;") {
        Outcome::Passed
    } else if result.contains(" 0 passed; 0 failed; 1 ignored;") {
        let line = output.lines().find_map(|line| line.split_once(" ... ignored, "));
        let reason = line.map_or("no reason given", |(_, reason)| reason).to_owned();
        Outcome::Ignored { reason }
    } else {
        let cause = "ended without a result".to_owned();
        Outcome::Failed { cause, output }
    }
}
