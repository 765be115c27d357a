//! What operators and other members ask about this member's data and health, and the checks that keep its files intact.

mod divergence;
mod findings;
pub(crate) mod integrity;
pub(crate) mod requests;

use crate::state::core::Core;
use crate::state::shared::Shared;
use divergence::Divergence;
use integrity::Integrity;
use std::sync::Arc;

/// Status, alarms, hashes, snapshots, and the verification of files.
#[derive(Clone, Copy)]
pub struct Maintenance<'a> {
    node: &'a Core,
    state: &'a MaintenanceState,
}

impl<'a> Maintenance<'a> {
    pub(crate) fn new(node: &'a Core, state: &'a MaintenanceState) -> Self {
        Maintenance { node, state }
    }
}

/// What this member has found out about its own data.
pub(crate) struct MaintenanceState {
    integrity: Arc<Integrity>,
    divergence: Divergence,
}

impl MaintenanceState {
    pub(crate) fn new(node: &Arc<Shared>) -> prometheus::Result<MaintenanceState> {
        Ok(MaintenanceState {
            divergence: Divergence::new(&node.resources.registry)?,
            integrity: Arc::new(Integrity::new(node.clone())?),
        })
    }

    /// Returns the findings about the files, which jobs and the apply thread add to.
    pub(crate) fn integrity(&self) -> &Arc<Integrity> {
        &self.integrity
    }
}
