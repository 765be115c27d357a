//! The program around a member.

use crate::process::occupancy::Occupancy;

/// The program around a member.
pub(crate) struct Host {
    pub(crate) process: Occupancy,
    /// Replaces the storage engine of the settings.
    pub(crate) open_store: Option<node::StoreOpener>,
    /// Gets a message when the member serves clients.
    pub(crate) ready: Option<std::sync::mpsc::Sender<()>>,
    /// Outlasts a restart, so that the events of a repair reach the timeline.
    pub(crate) events: model::EventQueue,
}
