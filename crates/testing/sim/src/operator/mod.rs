//! Runs with an operator, who wipes, copies, rolls back, forces and restores in any order, and keeps stale flags.
//!
//! The members are the same as in every run, but they start through [`startup::start`] and run under its supervisor. So
//! they have addresses and flags instead of given IDs, and their files are real ones that can be copied. Each run ends with
//! the procedure of `docs/emergency.md`, after which the cluster must serve again.

mod actions;
mod backups;
mod checks;
mod crashes;
mod damage;
mod engines;
mod error;
mod foundings;
mod host;
mod journal;
mod migration;
mod network;
mod procedure;
mod site;
mod writes;

use crate::run::{Failure, TRACE_LINES, panic_text};
pub use crashes::Crash;
pub(crate) use host::ready;
pub use journal::Loss;
use site::Site;
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// Statistics of runs with an operator.
#[derive(Clone, Debug, Default)]
pub struct OperatorReport {
    /// How often each action was taken, and each outcome was seen.
    pub counts: BTreeMap<&'static str, u64>,
    /// Hash of all events: equal for equal runs.
    pub hash: u64,
}

impl OperatorReport {
    /// Adds the counts of another run.
    pub fn add(&mut self, other: &OperatorReport) {
        for (name, count) in &other.counts {
            *self.counts.entry(name).or_default() += count;
        }
    }
}

/// Limits of a run, which make it aim at one procedure.
#[derive(Clone, Copy, Debug, Default)]
pub struct Focus<'a> {
    /// Name of the only action that the operator takes.
    pub action: Option<&'a str>,
    /// The only crash. It counts from the beginning of the action, which is then taken once.
    pub crash: Option<Crash>,
}

/// Runs a seed. With `print`, events are printed as they happen.
pub fn run_with_operator(seed: u64, focus: Focus<'_>, print: bool) -> Result<OperatorReport, Box<Failure>> {
    let failed = |violation, trace, hash| {
        Box::new(Failure {
            seed,
            violation,
            trace,
            hash,
        })
    };
    let mut site = Site::new(seed).map_err(|error| failed(error.to_string(), Vec::new(), 0))?;
    (site.trace.print, site.only_crash) = (print, focus.crash);
    let outcome = catch_unwind(AssertUnwindSafe(|| {
        site.install()?;
        site.operate(focus.action)?;
        site.recover()
    }));
    let hash = site.trace.hash();
    match outcome.unwrap_or_else(|panic| Err(panic_text(&*panic))) {
        Ok(()) => {
            site.count("seeds");
            site.counts.insert("simulated seconds", site.now / crate::SECOND);
            Ok(OperatorReport {
                counts: site.counts,
                hash,
            })
        }
        Err(violation) => {
            let trace = site.trace.last(TRACE_LINES).map(str::to_owned).collect();
            Err(failed(format!("{violation}\n{}", site.states()), trace, hash))
        }
    }
}
