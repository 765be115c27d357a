//! What the threads of a member share for `compact-when-full`.

use super::CompactionBug;
use model::MemberId;
use parking_lot::Mutex;
use seeded_bugs::seeded_bug;
use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;
use std::time::Duration;
use tokio::sync::Notify;

/// Time for which the answer of a voter counts. It may have been restarted with other settings since.
pub(crate) const ANSWER_LIFETIME: Duration = Duration::from_secs(10);

pub(crate) struct HistoryState {
    /// The size of the store that this member's own quota and disk allow.
    pub(crate) size_max: AtomicU64,
    /// The same with the extra space for recent deletions.
    pub(crate) extended_size_max: AtomicU64,
    /// The size that its disk alone allows, given how well the store compresses.
    pub(crate) size_on_disk: AtomicU64,
    pub(crate) voters: Mutex<VoterQuotas>,
    /// Requests new answers for `voters`.
    pub(crate) ask_voters: Notify,
}

impl Default for HistoryState {
    fn default() -> HistoryState {
        HistoryState {
            size_max: u64::MAX.into(),
            extended_size_max: u64::MAX.into(),
            size_on_disk: u64::MAX.into(),
            voters: Mutex::default(),
            ask_voters: Notify::new(),
        }
    }
}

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
