//! The health check of `--check`.

use super::listing::Listing;
use crate::command::coordination::lock::status_text;
use crate::exit::Failure;
use crate::go::{format_duration, io_error};
use crate::job::{Event, Job};
use std::convert::Infallible;
use std::ffi::OsStr;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::time::Duration;
use tokio::sync::watch;

/// Pause between two runs.
const INTERVAL: Duration = Duration::from_secs(1);

/// The result of the latest run: `None` before the first has ended, or else the reason of a failure.
pub(super) type Health = watch::Receiver<Option<Result<(), String>>>;

/// Returns the command that runs `line` as Docker runs a health check.
pub(super) fn command(line: &OsStr) -> Command {
    let mut command = Command::new("/bin/sh");
    // Ctrl-C is meant for the server.
    command.arg("-c").arg(line).process_group(0);
    command
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    command
}

/// Runs the check again and again, and publishes each result. Returns if it can never run again.
pub(super) async fn repeat(
    job: &mut Job,
    timeout: Duration,
    health: &watch::Sender<Option<Result<(), String>>>,
) -> Failure {
    loop {
        match job.start(&[]).await {
            Ok(()) => {
                let result = match tokio::time::timeout(timeout, job.next()).await {
                    Ok(Event::Exited) => verdict(job),
                    Ok(_) => Err("the check was killed".to_owned()),
                    Err(_) => Err(format!("the check takes more than {}", format_duration(timeout))),
                };
                health.send_replace(Some(result));
                job.stop(Duration::ZERO);
                while job.next().await != Event::Gone {}
            }
            Err(error) => {
                health.send_replace(Some(Err(format!("the check cannot run: {}", io_error(&error)))));
            }
        }
        if job.is_orphaned() {
            return Failure::error("the check cannot run any more, because its supervisor was killed");
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

fn verdict(job: &Job) -> Result<(), String> {
    let ending = status_text(job.status());
    match job.status().code() {
        Some(0) => Ok(()),
        Some(127) => Err(format!("the check has ended with {ending} (command not found)")),
        _ => Err(format!("the check has ended with {ending}")),
    }
}

/// Keeps the key registered while the check succeeds, or always without a check. Safe to cancel.
pub(super) async fn follow(listing: &mut Listing, health: &mut Option<Health>) -> Infallible {
    let mut reported = None;
    loop {
        let latest = match health {
            Some(health) => health.borrow_and_update().clone(),
            None => Some(Ok(())),
        };
        let problem = match latest {
            None => None,
            Some(Ok(())) => listing
                .add()
                .await
                .err()
                .map(|failure| failure.message().to_owned()),
            Some(Err(reason)) => {
                listing.remove().await;
                Some(reason)
            }
        };
        if let Some(problem) = problem.as_ref().filter(|_| problem != reported) {
            print_error!("{}: not registered: {problem}", listing.name());
        }
        reported = problem;
        match health {
            Some(health) => _ = health.changed().await,
            None if reported.is_some() => tokio::time::sleep(INTERVAL).await,
            None => std::future::pending().await,
        }
    }
}
