//! Takes the place of the module `continuous_backup` in builds without that feature. Its types have no values.

use anyhow::{Result, bail};
use config::Backup;
use startup::data_dir::{NewMember, Staging};
use std::sync::Arc;

const MISSING: &str = "--backup-destination needs the feature `continuous-backup` of the crate `member`";

pub(crate) enum ContinuousBackup {}

pub(crate) enum RunningBackup {}

impl ContinuousBackup {
    pub(crate) fn new(_: &Backup, _: &prometheus::Registry) -> Result<ContinuousBackup> {
        bail!(MISSING)
    }

    pub(crate) fn log_archive(&self) -> Arc<dyn node::LogArchive> {
        match *self {}
    }

    pub(crate) fn promotion_marks(&self) -> Arc<dyn startup::PromotionMarks> {
        match *self {}
    }

    pub(crate) fn start(self, _: node::Handle) -> RunningBackup {
        match self {}
    }
}

impl RunningBackup {
    pub(crate) async fn abort(self) {
        match self {}
    }

    pub(crate) async fn stop(self) {
        match self {}
    }
}

pub(crate) fn members(_: Option<Backup>) -> Result<Vec<state_machine::membership::Member>> {
    bail!(MISSING)
}

pub(crate) fn stage(
    _: Option<Backup>,
    _: &node::StoreOpener,
    _: &Staging,
    _: &NewMember,
) -> Result<startup::Restored> {
    bail!(MISSING)
}
