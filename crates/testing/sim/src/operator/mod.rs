//! An operator, who wipes, copies, rolls back, forces and restores in any order, and keeps stale flags.
//!
//! Each run ends with the procedure of `docs/recover/outage.md`, after which the cluster must serve again.

mod actions;
mod backups;
mod checks;
mod damage;
mod engines;
mod force_flags;
mod force_requests;
mod foundings;
mod initial_members;
mod migration;
mod procedure;
mod revisions;
mod steps;
mod stops;

pub(crate) use actions::ACTIONS;

use crate::oracle::Check;
use crate::simulation::Simulation;
use steps::Operator;

/// Installs a cluster, takes actions, or only the one with this name, and recovers.
pub(crate) fn play(sim: &mut Simulation, action: Option<&str>) -> Check {
    let mut operator = Operator {
        sim,
        healed_at: 0,
        checks: Default::default(),
        snapshots: Vec::new(),
    };
    operator.install()?;
    operator.operate(action)?;
    operator.recover()?;
    operator.count_exemptions();
    Ok(())
}
