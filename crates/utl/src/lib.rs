//! `quorateutl`: etcdutl's commands, flags, exit codes and output.
//!
//! Sets up and configures clusters. Works on snapshots, on continuous backups, and on the data directories of stopped servers, of Quorate and of etcd.
//! Uses the network only for `setup apply`, for backups in cloud storage, and to restore keys into a running cluster.

#![deny(clippy::print_stdout)]

mod backup_cli;
mod cli;
mod command;
mod directory;
mod engine;
mod log;
mod member;
mod ownership;
mod point_cli;
mod print;
mod progress;
mod setup;
mod shadow;
mod source;

use ctl::Failure;
use log::log;
use std::ffi::OsString;
use std::process::ExitCode;
use storage_engines::Engines;

/// Version of etcd with the same command line.
pub(crate) const ETCD_VERSION: &str = "3.7.1";

type Result<T = (), E = Failure> = std::result::Result<T, E>;

/// Runs a command line, which begins with the name of the program.
pub fn run(args: Vec<OsString>, engines: Engines) -> ExitCode {
    if let Some(result) = ctl::manual::serve(&args, || cli::documented(engines), &cli::pages()) {
        return result.map_or_else(Failure::report, |()| ExitCode::SUCCESS);
    }
    let result = cli::parse(args, engines)
        .and_then(|(cli, name)| command::run(cli, engines).map_err(|failure| failure.with_usage(&name)));
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => failure.report(),
    }
}
