//! Crash points: after every disk operation of every member, the power fails on copies of the machine.
//!
//! Each copy loses a different part of the unsynced data. It must restart with everything that the member had
//! acknowledged, and nothing else.

mod pattern;
mod recorder;
mod restart;

pub(crate) use recorder::CrashImageRecorder;
pub(crate) use restart::RestartWorkers;

use crate::config::SimConfig;
use crate::run::{Failure, Report, play, run_with};
use std::sync::Arc;

/// Runs a seed and tests its crash points: `patterns` restarts after every disk operation.
pub fn crash_points(seed: u64, config: SimConfig, patterns: usize) -> Result<Report, Box<Failure>> {
    run_with(seed, Some(config), |sim| {
        let workers = RestartWorkers::start(&sim.config);
        sim.recorder = Some(Arc::new(CrashImageRecorder::new(
            seed,
            patterns,
            workers.sender(),
        )));
        let outcome = play(sim);
        let points = sim.recorder.take().map_or(0, |recorder| recorder.points());
        let findings = workers.finish();
        sim.totals.count("crash points", points);
        sim.totals.count("restarts", findings.restarts);
        sim.totals.count("replayed", findings.replayed);
        outcome.and_then(|()| findings.check(&sim.digests))
    })
}
