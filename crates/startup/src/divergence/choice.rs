//! An operator's choices between two histories, without I/O.
//!
//! A choice names the discarded history, and has a round number so that a later choice can reverse it. Members with the
//! same history pass it on. `quorateutl` writes it into a data directory, because the member may have stopped and the two
//! sides may have different passwords.

use crate::founding::{Record, Stage};
use serde::{Deserialize, Serialize};

/// Choices that are remembered: more than a cluster needs in its life.
const CHOICES_MAX: usize = 32;

/// The name of a history. Copies of one disk share it, and differ only in their lineages.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct HistoryId {
    pub(crate) cluster: u64,
    pub(crate) stage: Stage,
}

impl HistoryId {
    pub(crate) fn of(record: &Record) -> HistoryId {
        HistoryId {
            cluster: record.cluster,
            stage: record.stage,
        }
    }
}

/// The decision to keep the history of a member instead of another one.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Choice {
    pub(crate) dropped: HistoryId,
    /// Higher than that of an earlier choice for the other side, which it reverses.
    pub(crate) round: u64,
}

/// The choices in favor of one history. Its members pass them on to each other.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Choices(pub Vec<Choice>);

impl Choices {
    /// Returns the round of the latest choice against a history, or 0.
    pub(crate) fn round(&self, dropped: HistoryId) -> u64 {
        let choice = self.0.iter().find(|choice| choice.dropped == dropped);
        choice.map_or(0, |choice| choice.round)
    }

    /// Adds the choices of the same history. Returns whether one of them was new.
    pub(crate) fn merge(&mut self, others: &Choices) -> bool {
        let before = self.clone();
        for choice in others
            .0
            .iter()
            .filter(|choice| choice.round > before.round(choice.dropped))
        {
            self.0.retain(|known| known.dropped != choice.dropped);
            self.0.push(*choice);
            if self.0.len() > CHOICES_MAX {
                self.0.remove(0);
            }
        }
        *self != before
    }
}
