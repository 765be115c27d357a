//! Command line of the simulator: runs seeds and reports the results.

use clap::Parser;
use seeded_bugs::SeededBug;
use sim::{
    Crash, Focus, Loss, OperatorReport, SECOND, Totals, run_seed, run_seeds, run_with_operator, threads,
};
use std::num::NonZeroU64;
use std::ops::ControlFlow;
use std::process::ExitCode;
use std::time::{Duration, Instant};

/// Interval between progress reports of a long run.
const PROGRESS_EVERY: Duration = Duration::from_secs(60);

/// Simulates clusters under faults. Without arguments: seeds 0 to 99.
#[derive(Parser)]
struct Arguments {
    /// Runs one seed
    #[arg(long)]
    seed: Option<u64>,
    /// Runs the seeds from A to B - 1, written as `A..B`
    #[arg(long)]
    seeds: Option<String>,
    /// Runs for this many hours of real time, starting with the first seed
    #[arg(long)]
    hours: Option<f64>,
    /// Number of parallel runs (default: number of processors)
    #[arg(long)]
    threads: Option<usize>,
    /// Prints the events of each run as they happen, one run at a time
    #[arg(long)]
    trace: bool,
    /// Prints the logs of the members, filtered by the environment variable RUST_LOG
    #[arg(long)]
    log: bool,
    /// Tests each seeded bug, or only the named one, and reports how many seeds detect it
    #[cfg(feature = "bugs")]
    #[arg(long, num_args = 0..=1, default_missing_value = "")]
    bugs: Option<String>,
    /// Starts the members as the program does, and adds the actions and mistakes of an operator
    #[arg(long)]
    operator: bool,
    /// Lets the operator take only the action with this name
    #[arg(long, requires = "operator")]
    action: Option<String>,
    /// Crashes only after this number of disk operations of the action
    #[arg(long, requires = "action")]
    crash_after: Option<NonZeroU64>,
    /// The changes that this crash loses, among those that are not durable
    #[arg(long, value_enum, default_value_t = Loss::All)]
    loss: Loss,
    /// Continues after a violation
    #[arg(long)]
    keep_going: bool,
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    if arguments.log {
        tracing_subscriber::fmt()
            .with_env_filter(tracing_subscriber::EnvFilter::from_default_env())
            .without_time()
            .init();
    }
    let Some((first, last)) = seeds(&arguments) else {
        eprintln!("--seeds must have the form A..B, with two numbers");
        return ExitCode::FAILURE;
    };
    #[cfg(feature = "bugs")]
    if let Some(name) = &arguments.bugs {
        return find_seeded_bugs(first..last, name, arguments.keep_going);
    }
    let started = now();
    let mut totals = Totals::default();
    let mut failures = 0;
    let threads = match arguments.trace {
        true => 1,
        false => arguments.threads.unwrap_or_else(threads).max(1),
    };
    if arguments.operator {
        return run_operator(first..last, threads, &arguments);
    }
    let run = |seed| run_seed(seed, None, arguments.trace);
    let mut reported = started;
    run_seeds(first..last, threads, run, |seed, outcome| {
        match outcome {
            Ok(report) => totals.add(&report.totals),
            Err(failure) => {
                failures += 1;
                println!("{failure}");
                if !arguments.keep_going {
                    return ControlFlow::Break(());
                }
            }
        }
        if reported.elapsed() >= PROGRESS_EVERY {
            reported = now();
            println!(
                "seeds up to {seed}: {failures} violations, {}",
                speed(&totals, started)
            );
        }
        let hours = started.elapsed().as_secs_f64() / 3600.0;
        match arguments.hours.is_some_and(|limit| hours >= limit) {
            true => ControlFlow::Break(()),
            false => ControlFlow::Continue(()),
        }
    });
    println!("{totals:#?}");
    println!(
        "{threads} threads, {}, {failures} violations",
        speed(&totals, started)
    );
    match failures {
        0 => ExitCode::SUCCESS,
        _ => ExitCode::FAILURE,
    }
}

fn run_operator(seeds: std::ops::Range<u64>, threads: usize, arguments: &Arguments) -> ExitCode {
    let (started, mut totals, mut failures) = (now(), OperatorReport::default(), 0);
    let focus = Focus {
        action: arguments.action.as_deref(),
        crash: arguments.crash_after.map(|after| Crash {
            after: after.get(),
            loss: arguments.loss,
        }),
    };
    let run = |seed| run_with_operator(seed, focus, arguments.trace);
    run_seeds(seeds, threads, run, |_, outcome| {
        match outcome {
            Ok(report) => totals.add(&report),
            Err(failure) => {
                failures += 1;
                println!("{failure} --operator");
            }
        }
        let is_late = arguments
            .hours
            .is_some_and(|limit| started.elapsed().as_secs_f64() >= limit * 3600.0);
        match is_late || (failures > 0 && !arguments.keep_going) {
            true => ControlFlow::Break(()),
            false => ControlFlow::Continue(()),
        }
    });
    println!("{totals:#?}\n{failures} violations in {:.1?}", started.elapsed());
    ExitCode::from(u8::from(failures > 0))
}

/// Returns the number of runs and their speed, for messages.
fn speed(totals: &Totals, started: Instant) -> String {
    let took = started.elapsed().as_secs_f64();
    let simulated = totals.time as f64 / SECOND as f64;
    format!(
        "{} seeds in {took:.1} s ({:.1} a second), {simulated:.0} s simulated ({:.2} hours), {:.0} times as fast as real time",
        totals.seeds,
        totals.seeds as f64 / took,
        simulated / 3600.0,
        simulated / took
    )
}

#[cfg(feature = "bugs")]
fn find_seeded_bugs(seeds: std::ops::Range<u64>, name: &str, all: bool) -> ExitCode {
    let only = SeededBug::named(name);
    if only.is_none() && !name.is_empty() {
        eprintln!("unknown seeded bug; known are {:?}", SeededBug::ALL);
        return ExitCode::FAILURE;
    }
    let mut missed = 0;
    let bugs = SeededBug::ALL.iter().copied();
    for bug in bugs.filter(|bug| only.is_none_or(|only| only == *bug)) {
        let outcome = sim::find_seeded_bug(bug, seeds.clone(), all);
        let what = outcome.first.as_ref().map_or("NOT FOUND", |failure| {
            failure.violation.lines().next().unwrap_or_default()
        });
        missed += u32::from(outcome.first.is_none());
        if let Some(failure) = &outcome.failure_without_bug {
            println!("violation without the seeded bug:\n{failure}");
            missed += 1;
        }
        let seed = outcome.first.as_ref().map(|failure| failure.seed);
        println!(
            "{:?} ({}): {} of {} seeds, first {seed:?}: {what:.160}",
            outcome.bug,
            outcome.bug.modelled_on(),
            outcome.found,
            outcome.tried
        );
    }
    match missed {
        0 => ExitCode::SUCCESS,
        _ => ExitCode::FAILURE,
    }
}

fn seeds(arguments: &Arguments) -> Option<(u64, u64)> {
    match (&arguments.seed, &arguments.seeds) {
        (Some(seed), _) => Some((*seed, seed + 1)),
        (None, Some(range)) => {
            let (first, last) = range.split_once("..")?;
            Some((first.parse().ok()?, last.parse().ok()?))
        }
        (None, None) if arguments.hours.is_some() => Some((0, u64::MAX)),
        (None, None) => Some((0, 100)),
    }
}

#[expect(clippy::disallowed_methods, reason = "measures how long real time takes")]
fn now() -> Instant {
    Instant::now()
}
