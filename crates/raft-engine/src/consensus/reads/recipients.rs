//! Chooses the voters that get the heartbeat of a round of reads.
//!
//! The fastest quorum gets every round. Each other voter gets the newest one when it has responded to its last. So if a fast
//! voter fails, a read waits for one more round trip at most. To raft, the other heartbeats are lost, which is always safe.

use std::cmp::Reverse;
use std::collections::BTreeMap;

#[derive(Clone, Copy, Default)]
struct Voter {
    /// The newest round that was sent to it, and the newest one in a response.
    sent: u64,
    responded: u64,
    /// Orders the responses of all voters.
    arrival: u64,
}

#[derive(Default)]
pub(super) struct Recipients {
    voters: BTreeMap<u64, Voter>,
    arrivals: u64,
}

impl Recipients {
    pub(super) fn responded(&mut self, from: u64, round: u64) {
        let voter = self.voters.entry(from).or_default();
        if round > voter.responded {
            self.arrivals += 1;
            (voter.responded, voter.arrival) = (round, self.arrivals);
        }
    }

    pub(super) fn has_responded(&self, id: u64, round: u64) -> bool {
        self.voters.get(&id).is_some_and(|voter| voter.responded >= round)
    }

    /// Returns those of the `others` to which `round` must be sent now. `is_quorum` counts the leader itself.
    pub(super) fn take_due(
        &mut self,
        round: u64,
        mut others: Vec<u64>,
        is_quorum: impl Fn(&[u64]) -> bool,
    ) -> Vec<u64> {
        others.sort_by_key(|id| {
            let voter = self.voters.get(id).copied().unwrap_or_default();
            (Reverse(voter.responded), voter.arrival)
        });
        let mut due = Vec::new();
        for (rank, id) in others.iter().enumerate() {
            let voter = self.voters.entry(*id).or_default();
            if voter.sent < round && (voter.responded >= voter.sent || !is_quorum(&others[..rank])) {
                voter.sent = round;
                due.push(*id);
            }
        }
        due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn due(recipients: &mut Recipients, round: u64) -> Vec<u64> {
        recipients.take_due(round, vec![2, 3, 4, 5], |others| others.len() >= 2)
    }

    #[test]
    fn concurrent_rounds_go_to_the_fastest_quorum_and_to_the_others_when_they_respond() {
        let recipients = &mut Recipients::default();
        assert_eq!(due(recipients, 1), [2, 3, 4, 5]);
        for from in [5, 3, 2, 4] {
            recipients.responded(from, 1);
        }
        assert_eq!(due(recipients, 2), [5, 3, 2, 4]);
        assert_eq!(due(recipients, 3), [5, 3]);
        assert_eq!(due(recipients, 3), [0; 0]);
        // Member 5 has failed.
        for from in [3, 4, 2] {
            recipients.responded(from, 2);
        }
        assert_eq!(due(recipients, 3), [4, 2]);
        assert_eq!(due(recipients, 4), [3, 4]);
        assert!(recipients.has_responded(5, 1) && !recipients.has_responded(5, 2));
    }
}
