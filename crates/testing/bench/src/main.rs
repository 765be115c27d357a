//! Load generator for servers with etcd's v3 API, and reports that compare two servers.
//!
//! It measures servers, so it must use less processor time than one: requests are bytes appended to a buffer, its
//! HTTP/2 is limited to the needs of a gRPC client, and one thread serves thousands of clients. It does not test client
//! libraries, TLS or authentication, and supports neither of the last two.
//!
//! Uses the messages of the API, and no other code of Quorate.
//!
//! README.md says how to measure, and how to read the results.

mod client;
mod clock;
mod control_plane;
mod error;
mod keys;
mod load;
mod options;
mod outcome;
mod pods;
mod report;
mod roles;
mod server;
mod servers;
mod stats;
mod workloads;

use clap::{Parser, Subcommand};
use error::{Error, Result};
use options::Options;
use servers::{floor, relay};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

#[derive(Parser)]
#[command(
    name = "quorate-bench",
    version,
    about = "Load generator for etcd v3 endpoints"
)]
struct Command {
    #[command(subcommand)]
    action: Action,
}

#[derive(Subcommand)]
enum Action {
    /// Run a workload and print its results
    Run {
        /// Name of the workload; `list` shows them
        #[arg(value_parser = clap::builder::PossibleValuesParser::new(workloads::ALL.iter().map(|one| one.name)))]
        workload: String,
        #[command(flatten)]
        options: Box<Options>,
    },
    /// Send the load of a Kubernetes cluster at a fixed rate, and report whether the store sustains it
    #[command(args_override_self = true)]
    ControlPlane(control_plane::Options),
    /// Show the workloads
    List,
    /// Compare the results of two servers
    Report {
        /// Results in the format of --json, one per line, labelled NAME.SERVER.ROUND
        file: PathBuf,
        /// Label of our server
        #[arg(long, default_value = "quorate")]
        ours: String,
        /// Label of the server to compare with
        #[arg(long, default_value = "etcd")]
        theirs: String,
        /// Directory for charts of latency against throughput, for workloads with several numbers of clients
        #[arg(long, value_name = "DIRECTORY")]
        charts: Option<PathBuf>,
    },
    /// Forward TCP connections with a constant delay
    Relay {
        /// Delay of both directions together, in milliseconds
        #[arg(value_parser = bench::relay::parse_millis)]
        round_trip: Duration,
        /// Addresses to listen on, each with its target
        #[arg(required = true, value_name = "LISTEN=TARGET", value_parser = relay::route)]
        routes: Vec<(SocketAddr, SocketAddr)>,
    },
    /// Run one process of the smallest program that makes a write durable on a quorum
    Floor(floor::Options),
    /// Measure the error and the bandwidth of the relay against an echo server
    RelayCheck {
        /// Round trips in milliseconds
        #[arg(required = true, value_parser = bench::relay::parse_millis)]
        round_trips: Vec<Duration>,
    },
}

fn main() -> ExitCode {
    let done = match Command::parse().action {
        Action::List => {
            for workload in workloads::ALL {
                println!("{:16} {}", workload.name, workload.about);
            }
            Ok(())
        }
        Action::Run { workload, options } => run(&workload, &options),
        Action::ControlPlane(options) => control_plane::run(&options),
        Action::Report {
            file,
            ours,
            theirs,
            charts,
        } => report::report(&file, &ours, &theirs, charts.as_deref()).map(|text| print!("{text}")),
        Action::Relay { round_trip, routes } => relay::serve(round_trip, &routes),
        Action::Floor(options) => floor::serve(&options),
        Action::RelayCheck { round_trips } => round_trips.into_iter().try_for_each(relay::check),
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("quorate-bench: {error}");
            ExitCode::FAILURE
        }
    }
}

fn run(name: &str, options: &Options) -> Result<()> {
    let workload = workloads::ALL.iter().find(|workload| workload.name == name);
    let outcome = workloads::run(workload.expect("clap knows the names"), options)?;
    print!("{}", outcome.table());
    if let Some(path) = &options.json {
        outcome::write_json(path, &outcome)?;
    }
    Ok(())
}
