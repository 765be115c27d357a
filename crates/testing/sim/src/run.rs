//! Runs one seed.

use crate::config::SimConfig;
use crate::host::crashes::Crash;
use crate::host::journal::Loss;
use crate::operator;
use crate::oracle::Violation;
use crate::plot::Plot;
use crate::simulation::Simulation;
use crate::totals::Totals;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// Result of a run without a violation.
#[derive(Clone, Debug)]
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
    /// The configuration, unless the seed has chosen it.
    pub config: Option<SimConfig>,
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
        match &self.config {
            Some(config) => write!(f, "with {:?} and the crash {:?}", config.plot, config.crash),
            None => write!(
                f,
                "{:?}; reproduce: cargo run -p sim -- --seed {} --trace",
                plot_of(self.seed),
                self.seed
            ),
        }
    }
}

/// Number of events reported with a failure.
const TRACE_LINES: usize = 60;

/// Runs a seed. `config` replaces the configuration that the seed would choose. With `print`, events are printed as they
/// happen.
pub fn run_seed(seed: u64, config: Option<SimConfig>, print: bool) -> Result<Report, Box<Failure>> {
    run_with(seed, config, |sim| {
        sim.trace.lock().print = print;
        play(sim)
    })
}

/// Returns the plot that a seed chooses.
pub fn plot_of(seed: u64) -> Plot {
    Plot::choose(seed, &operator::ACTIONS.map(|(name, _)| name))
}

pub(crate) fn play(sim: &mut Simulation) -> Result<(), Violation> {
    sim.record(&format!("{:?}", sim.config));
    if !sim.config.has_operator() {
        sim.found()?;
    }
    match sim.config.plot {
        Plot::Faults | Plot::Stress(_) => sim.run_for(sim.config.faults_for)?,
        Plot::Scenario(scenario) => sim.play(scenario)?,
        Plot::Damage(damage) => crate::simulation::repairs::play(sim, damage)?,
        Plot::Operator(action) => operator::play(sim, action)?,
    }
    sim.finish()
}

pub(crate) fn run_with(
    seed: u64,
    config: Option<SimConfig>,
    run: impl FnOnce(&mut Simulation) -> Result<(), Violation>,
) -> Result<Report, Box<Failure>> {
    let chosen = config.clone().unwrap_or_else(|| plot_of(seed).config(seed));
    let failed = |violation, trace, hash| {
        Box::new(Failure {
            seed,
            config: config.clone(),
            violation,
            trace,
            hash,
        })
    };
    let mut sim = Simulation::new(seed, chosen).map_err(|error| failed(error.to_string(), Vec::new(), 0))?;
    let outcome =
        catch_unwind(AssertUnwindSafe(|| run(&mut sim))).unwrap_or_else(|panic| Err(panic_text(&*panic)));
    let trace = sim.trace.lock();
    match outcome {
        Ok(()) => Ok(Report {
            totals: sim.totals(),
            hash: trace.hash(),
        }),
        Err(violation) => {
            let lines = trace.last(TRACE_LINES).map(str::to_owned).collect();
            Err(failed(
                format!("{violation}\n{}", sim.states()),
                lines,
                trace.hash(),
            ))
        }
    }
}

/// Takes an operator's action once for each of its disk operations, with a crash after that one. Returns their number.
pub fn crash_after_each_step(seed: u64, plot: Plot, loss: impl Fn(u64) -> Loss) -> Result<u64, Box<Failure>> {
    let (mut config, mut after) = (plot.config(seed), 1);
    loop {
        config.crash = Some(Crash {
            after,
            loss: loss(after),
        });
        if run_seed(seed, Some(config.clone()), false)?.totals["crashes within a step"] == 0 {
            return Ok(after - 1);
        }
        after += 1;
    }
}

/// Returns the violation for a panic.
fn panic_text(panic: &(dyn std::any::Any + Send)) -> Violation {
    let text = panic.downcast_ref::<String>().cloned();
    let text = text.or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned()));
    format!("panic: {}", text.unwrap_or_default())
}
