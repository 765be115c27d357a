//! The load of a Kubernetes control plane with a given number of nodes, at a fixed rate.
//!
//! This crate's README.md describes the request mix and the verdict.

mod api_server;
mod driver;
mod event_lease;
mod ledger;
mod measurements;
mod objects;
mod options;
mod preload;
mod requests;
mod schedule;
mod summary;
mod verdict;
mod watch;

pub(crate) use options::Options;

use crate::client::pool::Pool;
use crate::clock::{self, Nanos};
use crate::outcome::{Outcome, write_json};
use crate::server::Server;
use crate::{Error, Result, roles};
use api_server::ApiServer;
use driver::Driver;
use measurements::Measurements;
use objects::{Population, Resource, Values};
use preload::Preload;
use schedule::Mix;
use std::io;
use summary::{Period, Summary};
use watch::Watch;

/// Runs the load and prints its result. A store that cannot sustain the load is a result, not an error.
pub(crate) fn run(options: &Options) -> Result<()> {
    if options.pause > options.seconds / 2.0 {
        return Err(Error::Precondition(
            "--pause must not exceed half of --seconds".into(),
        ));
    }
    for endpoint in &options.endpoints {
        preload::require_empty(endpoint)?;
    }
    let endpoint = &options.endpoints[0];
    let population = Population::new(options.nodes, (options.store_gb * 1e9) as u64);
    let megabytes = population.bytes() as f64 / 1e6;
    let outcome = Outcome {
        workload: "control-plane".into(),
        label: options.label.clone(),
        command: std::env::args().collect::<Vec<_>>().join(" "),
        server_version: roles::status(endpoint)?.version,
        figures: [
            ("nodes".into(), options.nodes as f64),
            ("preloaded MB".into(), megabytes),
        ]
        .into(),
        ..Outcome::default()
    };
    eprintln!("preloading {megabytes:.0} MB");
    let values = Values::new();
    let revisions = Preload {
        endpoint,
        population,
        values: &values,
    }
    .run()?;
    let revision = revisions.iter().flatten().copied().max().unwrap_or_default();
    let api_server = ApiServer::new(population, values, revisions, options.event_ttl);
    let timeout = clock::seconds(options.timeout);
    let mut pool = driver::connect(&options.endpoints, options.watchers.into(), timeout)?;

    let now = clock::now();
    let start = now + clock::seconds(options.warmup);
    let mix = Mix::new(population, options.list_every, options.compact_every, now);
    let measurements = Measurements::new(&options.endpoints, start);
    let mut driver = Driver::new(
        mix,
        api_server,
        watches(options, revision, start),
        measurements,
        timeout,
    );
    let period = measure(options, &mut driver, &mut pool, start)?;
    let (measurements, watches) = driver.finish(&mut pool)?;

    let summary = Summary::new(outcome, &period, measurements, &watches);
    print!("{summary}");
    options
        .json
        .as_ref()
        .map_or(Ok(()), |path| write_json(path, &summary))
}

fn watches(options: &Options, revision: i64, start: Nanos) -> Vec<Watch> {
    let middle = start + clock::seconds(options.seconds / 2.0);
    let of_watcher = |watcher| {
        let pause = if watcher == 0 {
            clock::seconds(options.pause)
        } else {
            0
        };
        Resource::WATCHED
            .map(|resource| Watch::new(watcher, resource, revision, start, middle..middle + pause))
    };
    (0..usize::from(options.watchers)).flat_map(of_watcher).collect()
}

/// Runs the warm-up until `start`, and then the measurement.
fn measure(options: &Options, driver: &mut Driver, pool: &mut Pool, start: Nanos) -> Result<Period> {
    // A busy member is slow to serve its metrics, and the load must not wait for them.
    let read_stats = || {
        let server = Server::of(&options.server_pid, &options.endpoints);
        std::thread::Builder::new().spawn(move || server.stats())
    };
    let began = clock::now();
    eprintln!("warming up");
    let mut slept = driver.run(pool, start, |_, now| now >= start)?;
    // Scripts wait for this line.
    eprintln!("measuring");
    let before = read_stats()?;
    slept += if options.until_eof {
        let reader = std::thread::Builder::new().spawn(|| io::copy(&mut io::stdin(), &mut io::sink()))?;
        driver.run(pool, Nanos::MAX, |_, _| reader.is_finished())?
    } else {
        let end = start + clock::seconds(options.seconds);
        driver.run(pool, end, |_, now| now >= end)?
    };
    let now = clock::now();
    let after = read_stats()?;
    driver.run(pool, 0, |_, _| before.is_finished() && after.is_finished())?;
    Ok(Period {
        length: now.saturating_sub(start),
        // Includes the warm-up, in which an overloaded run already gives up.
        busy: 1.0 - slept as f64 / (now - began) as f64,
        before: before.join().map_err(|_| Error::Thread)?,
        after: after.join().map_err(|_| Error::Thread)?,
    })
}
