//! Puts in the background of a measurement.

use super::put::Put;
use crate::load::runner::{Job, LoadRunner};
use crate::options::Options;
use crate::outcome::Outcome;
use crate::{Error, Result};

/// Number of clients, large enough that a stall does not occupy all of them at the usual rates.
const CLIENTS: usize = 256;

/// Starts `--background` puts per second on a fixed schedule.
pub(super) fn puts(options: &Options) -> Result<LoadRunner> {
    let job = Job {
        connections: 4,
        clients: CLIENTS,
        rate: Some(options.background),
        total: None,
        plan: &|_| Box::new(Put::new(options, Vec::new())),
    };
    let options = Options {
        threads: 1,
        ..options.clone()
    };
    LoadRunner::start(&options, &job)
}

/// Returns the outcome, or its first failure as an error, for workloads that depend on it.
pub(super) fn fail_on_errors(outcome: Outcome) -> Result<Outcome> {
    match outcome.phases.iter().find_map(|phase| phase.failure.clone()) {
        Some(failure) => Err(Error::Precondition(failure)),
        None => Ok(outcome),
    }
}
