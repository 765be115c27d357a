//! Runs each test in its own process with a timeout, and records how long it took. No test is retried.
//!
//! cargo-nextest does the same, but compiling it would be a large part of a newcomer's first `scripts/test`. The output
//! has the format of `cargo test`, so that `scripts/lib/test-summary` can add it to that of the doctests.

mod listing;
mod report;
mod running;

use clap::Parser;
use listing::Test;
use report::Report;
use running::Running;
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use std::io;
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(5);

#[derive(Parser)]
struct Options {
    /// File with the output of `cargo build --tests --message-format json`
    build: PathBuf,
    /// Run only the tests whose name, CRATE::PATH, contains one of these texts
    #[arg(long)]
    only: Vec<String>,
    /// Leave out the tests whose name contains one of these texts
    #[arg(long)]
    skip: Vec<String>,
    /// Tests that run at the same time
    #[arg(long, default_value = "1")]
    jobs: NonZeroUsize,
    /// Seconds after which a test is killed, and fails
    #[arg(long)]
    timeout: u64,
    /// File that receives the CPU time, the elapsed time and the name of each test
    #[arg(long)]
    times: PathBuf,
}

impl Options {
    fn selects(&self, test: &Test) -> bool {
        let matches = |text: &String| test.name.contains(text);
        (self.only.is_empty() || self.only.iter().any(matches)) && !self.skip.iter().any(matches)
    }
}

fn main() -> ExitCode {
    run(&Options::parse()).unwrap_or_else(|error| {
        eprintln!("error: {error}");
        ExitCode::FAILURE
    })
}

#[expect(clippy::disallowed_methods, reason = "polls other processes")]
fn run(options: &Options) -> io::Result<ExitCode> {
    let (selected, left_out): (Vec<Test>, Vec<Test>) = listing::list(&options.build)?
        .into_iter()
        .partition(|test| options.selects(test));
    // Tests have their own process groups, which the terminal's signals do not reach.
    let is_interrupted = Arc::new(AtomicBool::new(false));
    for signal in [SIGHUP, SIGINT, SIGTERM] {
        signal_hook::flag::register(signal, is_interrupted.clone())?;
    }

    let mut report = Report::begin(selected.len(), &options.times)?;
    let mut waiting = selected.into_iter();
    let mut running: Vec<Running> = Vec::new();
    while !is_interrupted.load(Ordering::Relaxed) {
        for test in waiting.by_ref().take(options.jobs.get() - running.len()) {
            running.push(Running::start(test, Duration::from_secs(options.timeout))?);
        }
        if running.is_empty() {
            return Ok(report.end(left_out.len()));
        }
        std::thread::sleep(POLL_INTERVAL);
        for test in std::mem::take(&mut running) {
            match test.poll()? {
                Some(finished) => report.add(&finished)?,
                None => running.push(test),
            }
        }
    }
    Err(io::Error::other("interrupted"))
}
