//! The renewals of one stream that a member has received but not answered.

use std::collections::VecDeque;

/// Number of renewals that are remembered. Further ones are only counted, so that a burst is never slowed down.
const REMEMBERED_MAX: usize = 1024;

/// Lease IDs, once for each request. Members may answer them in another order.
#[derive(Default)]
pub(crate) struct Unanswered {
    remembered: VecDeque<i64>,
    forgotten: usize,
}

impl Unanswered {
    pub(crate) fn sent(&mut self, lease: i64) {
        match self.remembered.len() < REMEMBERED_MAX {
            true => self.remembered.push_back(lease),
            false => self.forgotten += 1,
        }
    }

    pub(crate) fn answered(&mut self, lease: i64) {
        match self.remembered.iter().position(|id| *id == lease) {
            Some(position) => drop(self.remembered.remove(position)),
            None => self.forgotten = self.forgotten.saturating_sub(1),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.remembered.is_empty() && self.forgotten == 0
    }

    /// Returns the renewals that another member must get; `None` if some of them are no longer known.
    pub(crate) fn all(&self) -> Option<Vec<i64>> {
        (self.forgotten == 0).then(|| self.remembered.iter().copied().collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: after a move, a client gets two responses to one request, or none.
    #[test]
    fn each_response_answers_one_request() {
        let mut unanswered = Unanswered::default();
        [7, 8, 7, 9].into_iter().for_each(|lease| unanswered.sent(lease));
        [9, 7].into_iter().for_each(|lease| unanswered.answered(lease));
        assert_eq!(unanswered.all(), Some(vec![8, 7]));
    }

    /// Fault: a burst takes unlimited memory, or its stream moves without some of its renewals.
    #[test]
    fn a_burst_cannot_be_repeated_until_its_excess_is_answered() {
        let mut unanswered = Unanswered::default();
        (0..5000).for_each(|lease| unanswered.sent(lease));
        assert_eq!(unanswered.remembered.len(), REMEMBERED_MAX);
        (1..4999).for_each(|lease| unanswered.answered(lease));
        assert_eq!(unanswered.all(), None);
        unanswered.answered(4999);
        assert_eq!(unanswered.all(), Some(vec![0]));
        unanswered.answered(0);
        assert!(unanswered.is_empty());
    }
}
