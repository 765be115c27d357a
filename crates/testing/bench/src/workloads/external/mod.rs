//! Workloads that run another program.

pub(super) mod failover;
pub(super) mod witness;

use crate::options::Options;
use crate::{Error, Result};
use std::process::Command;

/// Runs `--command` to its end, and returns its standard output.
pub(super) fn run_command(options: &Options) -> Result<String> {
    let Some(command) = &options.command else {
        return Err(Error::Precondition("this workload needs --command".to_owned()));
    };
    let output = Command::new("sh").args(["-c", command]).output()?;
    if !output.status.success() {
        let errors = String::from_utf8_lossy(&output.stderr);
        let last_line = errors.trim_end().lines().last().unwrap_or_default();
        return Err(Error::Precondition(format!(
            "--command has failed with {}: {last_line}",
            output.status
        )));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
