//! Puts while another member fails.

use crate::client::unary::Plan;
use crate::load::runner::{Job, LoadRunner};
use crate::options::Options;
use crate::outcome::Outcome;
use crate::workloads::put::Put;
use crate::{Error, Result};
use std::process::Command;

/// Runs `--fault` once during a load of puts, with `--seconds` before and after it. The endpoints must be members that
/// survive it.
pub(crate) fn run(options: &Options) -> Result<Outcome> {
    let Some(fault) = &options.fault else {
        let advice = "failover needs --fault, such as --fault 'kill -9 PID_OF_THE_LEADER', and the other members as --endpoints";
        return Err(Error::Precondition(advice.to_owned()));
    };
    let plan = |_| Box::new(Put::new(options, Vec::new())) as Box<dyn Plan>;
    let job = Job {
        total: None,
        ..Job::new(options, &plan)
    };
    let mut puts = LoadRunner::start(options, &job)?;
    puts.warm_up(options.warmup)?;
    puts.phase("quiet", options.seconds)?;
    puts.during("failure", |puts| {
        let status = Command::new("sh").args(["-c", fault]).status()?;
        if !status.success() {
            return Err(Error::Precondition(format!("--fault has failed with {status}")));
        }
        puts.wait("failure", Some(crate::clock::seconds(options.seconds)))
    })?;
    let mut outcome = puts.finish()?;
    if let [_, failure] = &outcome.phases[..] {
        let longest = failure.latency.max.max(failure.longest_failure);
        outcome.figures.insert("longest wait in ms".into(), longest);
        outcome
            .figures
            .insert("failed requests".into(), failure.errors as f64);
    }
    Ok(outcome)
}
