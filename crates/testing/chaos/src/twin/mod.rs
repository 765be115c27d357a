//! The twin test: this build may be worse than etcd or the last release only where that twin forks or loses writes.
//!
//! A seed selects a [`schedule`]. Each server gets a [`run`] of it, which ends with an [`outcome`]. A [`trial`] lets
//! [`compare`] find the differences, and repeats them.

mod compare;
mod known_failures;
pub(crate) mod options;
mod outcome;
mod report;
mod run;
mod schedule;
mod trial;

use anyhow::Context;
use futures::StreamExt;
use options::{Twin, TwinOptions};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use tempfile::TempDir;
use tokio::time::Instant;
use trial::{Finding, Job, Runner};

pub(crate) async fn main(options: &TwinOptions) -> anyhow::Result<ExitCode> {
    // Servers of another user must reach their directories.
    rustix::process::umask(rustix::fs::Mode::from_raw_mode(0o022));
    if let Ok(job) = std::env::var(trial::JOB_VARIABLE) {
        return run_job(options, serde_json::from_str(&job)?).await;
    }
    if options.list || options.is_replay() {
        options.seeds().for_each(|seed| print_schedule(options, seed));
    }
    if options.list {
        return Ok(ExitCode::SUCCESS);
    }
    check_programs(options)?;
    let tools = TempDir::with_prefix("quorate-twin-")?;
    compile(tools.path(), "delay", include_str!("delay.c"))?;
    let jobs = options.jobs.get();
    let runner = Runner {
        options,
        host: compile(tools.path(), "host", include_str!("host.c"))?,
        slots: tokio::sync::Semaphore::new(jobs),
    };
    let began = Instant::now();
    let has_time = |_: &u64| {
        options
            .minutes
            .is_none_or(|minutes| began.elapsed().as_secs() < 60 * minutes)
    };
    let trials = options.seeds().take_while(has_time).map(async |seed| {
        let directory = TempDir::with_prefix(format!("quorate-twin-{seed}-"))?;
        anyhow::Ok((seed, runner.try_seed(seed, directory.path()).await, directory))
    });
    // Each seed has at least two runs at a time.
    let mut trials = futures::stream::iter(trials).buffer_unordered(jobs.div_ceil(2));
    let mut summary = report::Summary::default();
    while let Some(finished) = trials.next().await {
        let (seed, trial, directory) = finished?;
        let mut report = format!("seed {seed}: {}\n", options.schedule(seed).story);
        match &trial {
            Ok(trial) => report += &summary.add(options, seed, trial),
            Err(error) => {
                summary.failed.insert(seed);
                report += &format!("  NOT COMPARED: {error:#}\n");
            }
        }
        if options.is_replay()
            || trial
                .ok()
                .is_none_or(|trial| trial.findings.iter().any(Finding::counts))
        {
            std::fs::write(directory.path().join("report"), &report)?;
            report += &format!("  timelines and logs are in {}\n", directory.keep().display());
        }
        print!("{report}");
    }
    summary.print(options);
    Ok(ExitCode::from(u8::from(!summary.failed.is_empty())))
}

async fn run_job(options: &TwinOptions, job: Job) -> anyhow::Result<ExitCode> {
    let server = options.server(job.twin).context("no server")?;
    let programs = run::Programs {
        server,
        etcd: options.server(Twin::Etcd).context("no etcd")?,
        is_etcd: job.twin == Twin::Etcd,
        host: job.host,
    };
    let (schedule, tasks) = (options.schedule(job.seed), tokio::task::LocalSet::new());
    let outcome = tokio::select! {
        _ = tokio::signal::ctrl_c() => anyhow::bail!("interrupted"),
        outcome = tasks.run_until(run::run(programs, &schedule)) => outcome?,
    };
    std::fs::write(
        std::env::temp_dir().join(trial::OUTCOME_FILE),
        serde_json::to_vec_pretty(&outcome)?,
    )?;
    Ok(ExitCode::SUCCESS)
}

fn print_schedule(options: &TwinOptions, seed: u64) {
    let schedule = options.schedule(seed);
    println!("steps of seed {seed}: {}", schedule.story);
    for (number, step) in (1..).zip(schedule.setup.iter().chain(&schedule.steps)) {
        println!("{number:5} {step}");
    }
}

/// A twin without its tools would fail every restore, and so hide the faults of this build.
fn check_programs(options: &TwinOptions) -> anyhow::Result<()> {
    for (twin, product) in [
        (Twin::Etcd, "etcd"),
        (Twin::Release, "quorate"),
        (Twin::Build, "quorate"),
    ] {
        let Some(server) = options.server(twin) else {
            continue;
        };
        let tools = ["ctl", "utl"].map(|suffix| server.with_file_name(format!("{product}{suffix}")));
        for program in tools.iter().chain([&server]) {
            anyhow::ensure!(program.is_file(), "{} is missing", program.display());
        }
    }
    Ok(())
}

fn compile(directory: &Path, name: &str, text: &str) -> anyhow::Result<PathBuf> {
    let (source, program) = (directory.join(format!("{name}.c")), directory.join(name));
    std::fs::write(&source, text)?;
    crate::testbed::run(Command::new("cc").arg("-o").args([&program, &source]))
        .with_context(|| format!("cannot compile {name}.c"))?;
    Ok(program)
}
