//! Runs one seed.

use crate::config::SimConfig;
use crate::oracle::Violation;
use crate::simulation::Simulation;
use crate::totals::Totals;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// Result of a run without a violation.
#[derive(Clone, Copy, Debug)]
pub struct Report {
    /// Statistics.
    pub totals: Totals,
    /// Hash of all events: equal for equal runs, different for different ones.
    pub hash: u64,
}

/// Result of a run with a violation.
#[derive(Clone, Debug)]
pub struct Failure {
    /// The seed.
    pub seed: u64,
    /// First violation.
    pub violation: Violation,
    /// Last events before it.
    pub trace: Vec<String>,
    /// Hash of all events.
    pub hash: u64,
}

impl std::fmt::Display for Failure {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        for line in &self.trace {
            writeln!(f, "{line}")?;
        }
        writeln!(f, "seed {}: {}", self.seed, self.violation)?;
        write!(f, "reproduce: cargo run -p sim -- --seed {} --trace", self.seed)
    }
}

/// Number of events reported with a failure.
pub(crate) const TRACE_LINES: usize = 60;

/// Runs a seed. `config` replaces the configuration that the seed would choose. With `print`, events are printed as they
/// happen.
pub fn run_seed(seed: u64, config: Option<SimConfig>, print: bool) -> Result<Report, Box<Failure>> {
    let failed = |violation, trace, hash| {
        Box::new(Failure {
            seed,
            violation,
            trace,
            hash,
        })
    };
    let mut simulation =
        Simulation::new(seed, config).map_err(|error| failed(error.to_string(), Vec::new(), 0))?;
    simulation.shared.lock().trace.print = print;
    let outcome =
        catch_unwind(AssertUnwindSafe(|| simulation.run())).unwrap_or_else(|panic| Err(panic_text(&*panic)));
    let shared = simulation.shared.lock();
    let hash = shared.trace.hash();
    if let Err(violation) = outcome {
        let trace = shared.trace.last(TRACE_LINES).map(str::to_owned).collect();
        return Err(failed(violation, trace, hash));
    }
    drop(shared);
    Ok(Report {
        totals: simulation.totals(),
        hash,
    })
}

/// Returns the violation for a panic.
pub(crate) fn panic_text(panic: &(dyn std::any::Any + Send)) -> Violation {
    let text = panic.downcast_ref::<String>().cloned();
    let text = text.or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned()));
    format!("panic: {}", text.unwrap_or_default())
}
