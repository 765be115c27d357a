//! Term and configuration at each index of the committed log, back to the last snapshot marker.
//!
//! The log in memory may be shorter than the log on disk, so it cannot provide them. Both change rarely, so this
//! history is short.

use std::collections::VecDeque;

use crate::consensus::violation::{InvariantViolation, ensure};
use crate::{AppliedPosition, Configuration};

pub(super) struct TermAndConfHistory {
    /// First index and number of each term.
    terms: VecDeque<(u64, u64)>,
    /// Each configuration with the first index at which it is in force.
    configurations: VecDeque<(u64, Configuration)>,
    /// Indices whose configuration is unknown: from the first to the last change that were applied before this member
    /// started. The log has these changes, but not the state machine's decisions about them.
    unknown_conf_range: std::ops::Range<u64>,
}

impl TermAndConfHistory {
    /// Starts the history at a snapshot marker or an installed snapshot.
    pub(crate) fn new(start: AppliedPosition) -> Self {
        Self {
            terms: [(start.index, start.term)].into(),
            configurations: [(start.index, start.configuration)].into(),
            unknown_conf_range: 0..0,
        }
    }

    /// Adds the changes at `first..=last`, which were applied before the start. `configuration` is their result.
    pub(crate) fn add_recovered(&mut self, first: u64, last: u64, configuration: Configuration) {
        self.unknown_conf_range = first..last;
        self.configurations.push_back((last, configuration));
    }

    /// Adds a committed entry.
    pub(crate) fn committed(&mut self, index: u64, term: u64) {
        if self.terms.back().is_none_or(|(_, last)| *last != term) {
            self.terms.push_back((index, term));
        }
    }

    /// Adds the configuration after an applied change.
    pub(crate) fn changed(&mut self, index: u64, configuration: Configuration) {
        self.configurations.push_back((index, configuration));
    }

    /// Returns the position at `index`, or at the nearest index before it whose configuration is known.
    pub(crate) fn at(&self, index: u64) -> Option<AppliedPosition> {
        let index = if self.unknown_conf_range.contains(&index) {
            self.unknown_conf_range.start - 1
        } else {
            index
        };
        let (_, term) = self.terms.iter().rfind(|(from, _)| *from <= index)?;
        let (_, configuration) = self.configurations.iter().rfind(|(from, _)| *from <= index)?;
        Some(AppliedPosition {
            index,
            term: *term,
            configuration: configuration.clone(),
        })
    }

    /// Checks that the history is in order and reaches back to the last snapshot marker, so that the next one can be
    /// made.
    pub(crate) fn check(&self, marker: u64) -> Result<(), InvariantViolation> {
        let terms = || self.terms.iter();
        let configurations = || self.configurations.iter().map(|(from, _)| *from);
        ensure!(
            terms().is_sorted_by(|one, next| one.0 < next.0 && one.1 < next.1)
                && configurations().is_sorted()
                && terms().next().is_some_and(|(from, _)| *from <= marker)
                && configurations().next().is_some_and(|from| from <= marker),
            "history of terms {:?} and configurations {:?} is out of order or starts after the marker at {marker}",
            self.terms,
            self.configurations
        );
        Ok(())
    }

    /// Removes what is only needed for indices before `index`.
    pub(crate) fn forget_before(&mut self, index: u64) {
        while self.terms.get(1).is_some_and(|(from, _)| *from <= index) {
            self.terms.pop_front();
        }
        while self.configurations.get(1).is_some_and(|(from, _)| *from <= index) {
            self.configurations.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(voters: &[u64]) -> Configuration {
        Configuration {
            voters: voters.to_vec(),
            ..Configuration::default()
        }
    }

    #[test]
    fn positions_have_their_term_and_configuration() {
        let mut history = TermAndConfHistory::new(AppliedPosition {
            index: 10,
            term: 2,
            configuration: of(&[1]),
        });
        (11..=20).for_each(|index| history.committed(index, if index < 15 { 2 } else { 4 }));
        history.changed(17, of(&[1, 2]));
        let at = |history: &TermAndConfHistory, index| {
            history
                .at(index)
                .map(|at| (at.index, at.term, at.configuration.voters))
        };
        assert_eq!(at(&history, 9), None);
        assert_eq!(at(&history, 14), Some((14, 2, vec![1])));
        assert_eq!(at(&history, 16), Some((16, 4, vec![1])));
        assert_eq!(at(&history, 17), Some((17, 4, vec![1, 2])));
        history.forget_before(16);
        assert_eq!(at(&history, 14), None);
        assert_eq!(at(&history, 16), Some((16, 4, vec![1])));
    }

    #[test]
    fn index_with_unknown_configuration_maps_to_last_known_one() {
        let mut history = TermAndConfHistory::new(AppliedPosition {
            index: 10,
            term: 2,
            configuration: of(&[1]),
        });
        history.add_recovered(12, 15, of(&[1, 2, 3]));
        let at = |index| history.at(index).map(|at| (at.index, at.configuration.voters));
        assert_eq!(at(13), Some((11, vec![1])));
        assert_eq!(at(15), Some((15, vec![1, 2, 3])));
    }

    #[test]
    fn history_out_of_order_or_after_the_marker_is_found() {
        let history = || {
            let mut history = TermAndConfHistory::new(AppliedPosition {
                index: 10,
                term: 2,
                configuration: of(&[1]),
            });
            history.committed(11, 3);
            history.changed(12, of(&[1, 2]));
            history.check(10).unwrap();
            history
        };
        history().check(9).unwrap_err();
        let seeds: [fn(&mut TermAndConfHistory); 4] = [
            |history| history.terms.swap(0, 1),
            |history| history.terms[1].1 = 2,
            |history| history.configurations.swap(0, 1),
            |history| history.configurations.clear(),
        ];
        for seed in seeds {
            let mut history = history();
            seed(&mut history);
            history.check(10).unwrap_err();
        }
    }
}
