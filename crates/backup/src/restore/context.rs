//! The means of a restore, and the events that it reports.

use crate::{Reader, SnapshotName, Timeline};
use snapshot::Steps;
use std::path::Path;
use std::sync::Arc;

/// The backup, and the means to restore it.
pub struct Context<'a> {
    /// The backup.
    pub reader: &'a Reader,
    /// Directory for temporary files.
    pub dir: &'a Path,
    /// Creates a temporary store.
    pub open_store: &'a dyn Fn(&Path) -> storage::Result<Arc<dyn storage::Backend>>,
    /// Shows the progress.
    pub progress: Steps,
    /// Receives events for the operator.
    pub report: &'a dyn Fn(Event),
}

/// An event for the operator.
#[derive(Clone, PartialEq, Debug)]
pub enum Event {
    /// A base snapshot is being read.
    Snapshot(Timeline, SnapshotName),
    /// The work continues despite this problem.
    Problem(String),
}
