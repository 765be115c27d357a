//! The quotas for which the other voters would discard history.

use super::CompactionBug;
use model::MemberId;
use std::collections::BTreeMap;
use std::time::Duration;
use support::seeded_bugs::seeded_bug;

/// Time for which the answer of a voter counts. It may have been restarted with other settings since.
pub(crate) const ANSWER_LIFETIME: Duration = Duration::from_secs(10);

/// The sizes at which the other members with `compact-when-full` would discard history, and when they were asked.
#[derive(Default)]
pub(crate) struct VoterQuotas(BTreeMap<MemberId, (u64, Duration)>);

impl VoterQuotas {
    /// Records an answer. `None` stands for a member that lacks the setting, or has not answered.
    pub(crate) fn record(&mut self, member: MemberId, quota: Option<u64>, asked: Duration) {
        self.0
            .retain(|other, (_, at)| *other != member && asked < *at + ANSWER_LIFETIME);
        self.0.extend(quota.map(|quota| (member, (quota, asked))));
    }

    /// Returns the smallest size that fills both the `own` quota and those of a majority of the voters. `None` unless a
    /// majority is known to have the setting.
    #[seeded_bug(CompactionBug::OneVoterDecides, return Some(own))]
    pub(crate) fn agreed(&self, own: u64, other_voters: &[MemberId], now: Duration) -> Option<u64> {
        let answers = other_voters.iter().filter_map(|voter| self.0.get(voter));
        let fresh = answers.filter(|(_, asked)| now < *asked + ANSWER_LIFETIME);
        let mut quotas = Vec::from_iter(fresh.map(|(quota, _)| *quota).chain([own]));
        quotas.sort_unstable();
        Some(own.max(*quotas.get(other_voters.len().div_ceil(2))?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn agreed(own: u64, others: &[Option<u64>], age: Duration) -> Option<u64> {
        let (mut quotas, voters) = (VoterQuotas::default(), [1, 2, 3, 4].map(MemberId));
        for (voter, quota) in voters.iter().zip(others) {
            quotas.record(*voter, *quota, Duration::ZERO);
        }
        quotas.record(MemberId(9), Some(1), Duration::ZERO);
        quotas.agreed(own, &voters[..others.len()], age)
    }

    #[test]
    fn only_a_majority_of_the_voters_makes_a_store_full() {
        let now = Duration::ZERO;
        assert_eq!(agreed(2, &[], now), Some(2));
        assert_eq!(agreed(2, &[Some(8)], now), Some(8));
        assert_eq!(agreed(2, &[None], now), None);
        assert_eq!(agreed(2, &[Some(8), Some(9)], now), Some(8));
        assert_eq!(agreed(2, &[Some(3), None], now), Some(3));
        assert_eq!(agreed(8, &[Some(2), Some(2)], now), Some(8));
        assert_eq!(agreed(2, &[Some(2), None, None], now), None);
        assert_eq!(agreed(2, &[Some(2), Some(8), Some(9), None], now), Some(8));
        assert_eq!(agreed(2, &[Some(2), Some(2)], ANSWER_LIFETIME), None);
    }
}
