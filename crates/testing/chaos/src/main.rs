//! `quorate-chaos`: runs clusters of real processes under random, overlapping faults, and checks what their clients saw.
//!
//! A seed selects a [`plan::Plan`]. The [`nemesis`] injects its faults into a [`testbed::Testbed`] from outside, so any
//! build will do. The [`clients`] record their calls in a [`history::History`], which also knows the faults.
//!
//! The command [`twin`] compares this build with etcd and with the last release instead, and [`memory`] tries to exhaust it.
//!
//! README.md says how to run each of them, and lists their faults and checks.

mod checks;
mod clients;
mod history;
mod json;
mod loop_disk;
mod memory;
mod namespaces;
mod nemesis;
mod options;
mod plan;
mod run;
mod security;
mod seeds;
mod testbed;
mod twin;
mod verdicts;

use anyhow::Context;
use clap::Parser;
use futures::StreamExt;
use options::Options;
use std::process::ExitCode;
use std::time::Duration;
use tokio::time::Instant;

/// Set for the process that runs one seed.
const SEED_VARIABLE: &str = "QUORATE_CHAOS_SEED";

#[tokio::main(worker_threads = 1)]
async fn main() -> anyhow::Result<ExitCode> {
    let options = Options::parse();
    match &options.command {
        Some(options::Command::Twin(options)) => return twin::main(options).await,
        Some(options::Command::Memory(options)) => return memory::main(options).await,
        None => {}
    }
    if let Ok(seed) = std::env::var(SEED_VARIABLE) {
        namespaces::prepare()?;
        // The end of this process ends the members. Destructors would delete their logs.
        std::process::exit(run::run(options, seed.parse()?).await?);
    }
    for binary in std::iter::once(&options.server()).chain(&options.other) {
        anyhow::ensure!(binary.is_file(), "{} is missing", binary.display());
    }
    let began = Instant::now();
    let limit = options
        .minutes
        .map_or(Duration::MAX, |minutes| Duration::from_secs(60 * minutes));
    let seeds = options.seeds.clone().take_while(|_| began.elapsed() < limit);
    let runs =
        seeds.map(|seed| tokio::task::spawn_blocking(move || isolate(seed).map(|passed| (seed, passed))));
    let mut runs = futures::stream::iter(runs).buffer_unordered(options.jobs.get());
    let (mut count, mut failed) = (0, Vec::new());
    while let Some(result) = runs.next().await {
        let (seed, has_passed) = result??;
        count += 1;
        failed.extend((!has_passed).then_some(seed));
    }
    println!("{count} runs of real clusters, failed seeds: {failed:?}");
    Ok(ExitCode::from(u8::from(!failed.is_empty())))
}

/// Runs one seed in namespaces of its own. Returns whether it has passed.
fn isolate(seed: u64) -> anyhow::Result<bool> {
    let directory = tempfile::TempDir::with_prefix(format!("quorate-chaos-{seed}-"))?;
    let output = namespaces::this_program(directory.path())?
        .env(SEED_VARIABLE, seed.to_string())
        .output()
        .context("cannot run unshare")?;
    let mut report = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    if !output.status.success() {
        std::fs::write(directory.path().join("report"), &report)?;
        report += &format!(
            "seed {seed} has failed; logs and data are in {}\n",
            directory.keep().display()
        );
    }
    print!("{report}");
    Ok(output.status.success())
}
