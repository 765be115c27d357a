//! What a guess about a file may do: it always warns, and it refuses only to delete keys.
//!
//! Any rule that tells a wrong file from a right one by its content also catches some right ones, and somebody's pipeline
//! imports those. The readers in `document` therefore fail only if a file is invalid. Everything else is a doubt, which is
//! weighed after the comparison with the cluster, when it is known whether keys would be deleted.

use crate::GuessBug;
use seeded_bugs::seeded_bug;

/// The deletions that a doubt prevents.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Prevents {
    Nothing,
    /// Those of a file that has no key in common with the cluster. A single one shows that the right file was chosen.
    Replacement,
    AnyDeletion,
}

/// The reasons to think that the keys of a file are not those that its user means.
#[derive(Default)]
pub(crate) struct Doubts(Vec<(Prevents, String)>);

impl Doubts {
    /// `text` has the form of an error, and names the remedy.
    pub(crate) fn add(&mut self, prevents: Prevents, text: impl Into<String>) {
        self.0.push((prevents, text.into()));
    }

    pub(crate) fn append(&mut self, others: Doubts) {
        self.0.extend(others.0);
    }

    pub(crate) fn warnings(&self) -> impl Iterator<Item = String> {
        self.0.iter().map(|(_, text)| format!("Warning: {text}."))
    }

    #[seeded_bug(GuessBug::DoubtAllowsDeletion, return Ok(()))]
    #[seeded_bug(GuessBug::DoubtRefusesWrites, deleted > 0 => true)]
    pub(crate) fn check_deletions(&self, deleted: usize, kept: usize) -> Result<(), String> {
        let objection = self.0.iter().find(|(prevents, _)| match prevents {
            Prevents::Nothing => false,
            Prevents::Replacement => kept == 0,
            Prevents::AnyDeletion => true,
        });
        match objection {
            Some((_, text)) if deleted > 0 => {
                Err(format!("--prune will not delete keys for this file: {text}"))
            }
            _ => Ok(()),
        }
    }
}
