//! Applies the log of an etcd with our state machine until the stored rows differ or enough entries were compared.

use clap::Parser;
use compare::log_diff::{Outcome, Setup};
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::time::Instant;

/// Applies random raft logs with an etcd and with Quorate's state machine, and compares every stored row.
#[derive(Parser)]
struct Arguments {
    /// The etcd 3.7 to compare with.
    #[arg(long, env = "QUORATE_RIVAL")]
    rival: PathBuf,
    /// Seed of the first log. Each further one has the next number.
    #[arg(long, default_value_t = 0)]
    seed: u64,
    /// Total number of entries.
    #[arg(long, default_value_t = 100_000)]
    total: u64,
    /// Number of random entries that are written to each log.
    #[arg(long, default_value_t = 20_000)]
    entries: u64,
    /// Number of requests that the etcd serves before.
    #[arg(long, default_value_t = 0)]
    steps: usize,
    /// Number of logs that are compared at the same time.
    #[arg(long, default_value_t = 2)]
    parallel: usize,
    /// Continues after a difference.
    #[arg(long)]
    keep_going: bool,
    /// Directory for temporary data directories. A file system in memory is fastest.
    #[arg(long, default_value_os_t = std::env::temp_dir())]
    dir: PathBuf,
}

#[tokio::main]
async fn main() -> ExitCode {
    match run(&Arguments::parse()).await {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::from(1),
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::from(2)
        }
    }
}

/// Compares logs. Returns whether all rows were equal.
async fn run(arguments: &Arguments) -> anyhow::Result<bool> {
    let setup = Setup::new(arguments.rival.clone(), arguments.dir.clone()).await?;
    let started = Instant::now();
    let next_seed = AtomicU64::new(arguments.seed);
    let [total, rejected, different] = [0; 3].map(AtomicU64::new);
    let work = async || -> anyhow::Result<()> {
        while total.load(Ordering::Relaxed) < arguments.total
            && (arguments.keep_going || different.load(Ordering::Relaxed) == 0)
        {
            let seed = next_seed.fetch_add(1, Ordering::Relaxed);
            let outcome = setup.compare(seed, arguments.steps, arguments.entries).await?;
            total.fetch_add(outcome.entries, Ordering::Relaxed);
            rejected.fetch_add(outcome.rejected, Ordering::Relaxed);
            if !outcome.differences.is_empty() {
                different.fetch_add(1, Ordering::Relaxed);
                report(&setup, seed, arguments, outcome).await?;
            }
        }
        Ok(())
    };
    let workers = (0..arguments.parallel.max(1)).map(|_| work());
    futures::future::try_join_all(workers).await?;
    let (total, different) = (total.into_inner(), different.into_inner());
    println!(
        "{total} entries ({} rejected) of seeds {}..{} in {:.0} s: {different} logs with different effects",
        rejected.into_inner(),
        arguments.seed,
        next_seed.into_inner(),
        started.elapsed().as_secs_f64(),
    );
    Ok(different == 0)
}

/// Prints the differences, and the entry with which they began.
async fn report(setup: &Setup, seed: u64, arguments: &Arguments, outcome: Outcome) -> anyhow::Result<()> {
    println!("seed {seed}:\n  {}", outcome.differences.join("\n  "));
    let (mut equal, mut different, mut first) = (0, arguments.entries, outcome);
    while different - equal > 1 {
        let middle = equal + (different - equal) / 2;
        let outcome = setup.compare(seed, arguments.steps, middle).await?;
        if outcome.differences.is_empty() {
            equal = middle;
        } else {
            (different, first) = (middle, outcome);
        }
    }
    println!(
        "seed {seed}, --entries {different}, after {}:\n  {}\n",
        first.last,
        first.differences.join("\n  ")
    );
    Ok(())
}
