//! The list of this member's problems: those that its node knows, and those that show in its metrics.

pub(crate) mod alone;
mod history;
mod interval;
mod leased_keys;
pub(crate) mod reports;
mod symptoms;

use console::pb::finding::Kind;
use history::HistorySize;
use parking_lot::Mutex;
use symptoms::Symptoms;

#[derive(Default)]
pub(crate) struct Health {
    pub(crate) symptoms: Mutex<Symptoms>,
    /// The problems in the last status. A scrape must not wait for the disk to get a new one.
    pub(crate) in_status: Mutex<Vec<Kind>>,
    history: HistorySize,
}
