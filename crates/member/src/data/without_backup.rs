//! Takes the place of the module `continuous_backup` in builds without that feature. Its types have no values.

use anyhow::{Result, bail};
use config::Backup;
use startup::data_dir::{NewMember, Staging};
use std::sync::Arc;

const MISSING: &str = "--backup-destination needs the feature `continuous-backup` of the crate `member`";

pub enum ContinuousBackup {}

pub enum RunningBackup {}

impl ContinuousBackup {
    pub fn new(_: &Backup, _: &prometheus::Registry) -> Result<ContinuousBackup> {
        bail!(MISSING)
    }

    pub fn log_archive(&self) -> Arc<dyn node::LogArchive> {
        match *self {}
    }

    pub fn promotion_marks(&self) -> Arc<dyn startup::PromotionMarks> {
        match *self {}
    }

    pub fn start(self, _: node::Handle) -> RunningBackup {
        match self {}
    }
}

impl RunningBackup {
    pub async fn abort(self) {
        match self {}
    }

    pub async fn stop(self) {
        match self {}
    }
}

pub fn members(_: Option<Backup>) -> Result<Vec<state_machine::membership::Member>> {
    bail!(MISSING)
}

pub fn stage(
    _: Option<Backup>,
    _: &node::StoreOpener,
    _: &Staging,
    _: &NewMember,
) -> Result<startup::Restored> {
    bail!(MISSING)
}
