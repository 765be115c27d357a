//! Settings and initial state of the consensus core.

use bytes::Bytes;
use wal::Entry;

use super::event::HardState;
use super::violation::{InvariantViolation, ensure};
use crate::{AppliedPosition, ChangeKind, ConfChange};

/// Maximum size in bytes of the entries in one append message. A larger entry is sent alone.
pub(crate) const MESSAGE_BYTES_MAX: u64 = 1 << 20;

/// Bytes that even a narrow link carries in one tick. Data is not sent again before it can have arrived at this rate,
/// because the copies would fill the link.
pub(super) const NARROW_BYTES_PER_TICK: usize = 64 << 10;

/// Settings of the consensus core.
#[derive(Clone, Debug)]
pub struct CoreOptions {
    /// ID of this member.
    pub id: u64,
    /// Ticks without a leader before an election starts: a random number between this and twice as many.
    pub election_ticks: usize,
    /// Run a pre-vote before raising the term.
    pub pre_vote: bool,
    /// Start with the election timer advanced. A single voter starts an election at once.
    pub advance_initial_election: bool,
    /// Ticks before an unanswered ReadIndex request is repeated.
    pub read_retry_ticks: u64,
    /// Ticks before queued proposals and pending reads fail.
    pub request_ticks: u64,
    /// Applied entries kept for followers.
    pub log_retain_entries: u64,
    /// Maximum size in bytes of the applied entries kept.
    pub log_retain_bytes: u64,
    /// Boot ID in read contexts, and seed of election timeouts. Must differ between boots.
    pub seed: u64,
}

/// State of a member after a restart.
#[derive(Clone, Debug, Default)]
pub struct RecoveredState {
    /// The entry before the first of `entries`.
    pub start: AppliedPosition,
    /// The log after `start`, without gaps.
    pub entries: Vec<Entry>,
    /// Term, vote and commit index.
    pub hard_state: HardState,
    /// Position of the state machine: not before `start`, not after the last entry.
    pub applied: AppliedPosition,
}

impl RecoveredState {
    /// Returns the state with a repaired hard state, or fails if it is inconsistent.
    pub(super) fn checked(mut self) -> Result<Self, InvariantViolation> {
        let (start, applied) = (self.start.index, self.applied.index);
        let last = self.entries.last().map(|entry| (entry.index, entry.term));
        let (last_index, last_term) = last.unwrap_or((start, self.start.term));
        ensure!(
            (start..=last_index).contains(&applied),
            "applied {applied} outside the log ({start}, {last_index}]"
        );
        let checked = self.applied.configuration.check();
        checked.map_err(|reason| InvariantViolation(reason.to_string()))?;
        self.hard_state = self.hard_state.repaired(applied, last_index, last_term);
        self.hard_state.commit = self.hard_state.commit.max(self.committed_change());
        Ok(self)
    }

    /// Returns the index of the last configuration change that the log itself proves to be committed, or 0.
    ///
    /// A leader appends a change only after it has applied the previous one. A torn write can keep the entries and lose the
    /// commit index. The member would then campaign with voters from two changes ago, whose quorum may miss the current one.
    fn committed_change(&self) -> u64 {
        // A bootstrap and a forced start write several changes at once, all without an ID.
        let is_from_leader = |entry: &Entry| {
            entry.kind != Entry::CONF_CHANGE
                || ConfChange::decode(entry.kind, entry.data.clone()).is_ok_and(|change| change.id != 0)
        };
        let newest_first = self.entries.iter().rev().filter(|entry| !entry.is_normal());
        let mut changes = newest_first.skip_while(|entry| !is_from_leader(entry));
        changes.nth(1).map_or(0, |entry| entry.index)
    }
}

/// Returns the first entries and the hard state of a new cluster's log. They are the same as etcd's, so that an index
/// means the same in both.
pub fn bootstrap_entries(members: &[(u64, Bytes)]) -> (Vec<Entry>, HardState) {
    let entry = |(index, (id, context)): (u64, &(u64, Bytes))| {
        let change = ConfChange::single(0, ChangeKind::AddVoter, *id, context.clone());
        let (kind, data) = change.encode();
        Entry {
            kind,
            index,
            term: 1,
            data: data.into(),
        }
    };
    let entries: Vec<Entry> = (1..).zip(members).map(entry).collect();
    let hard_state = HardState {
        term: 1,
        vote: 0,
        commit: entries.len() as u64,
    };
    (entries, hard_state)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// With the voters from before two removals, a member could win an election that the remaining voter knows nothing of.
    #[test]
    fn restart_commits_the_change_before_the_last_one_of_a_leader() {
        let committed = |ids: &[u64]| {
            let entry = |(id, index): (&u64, u64)| {
                let (kind, data) = ConfChange::single(*id, ChangeKind::Remove, index, Bytes::new()).encode();
                Entry {
                    kind,
                    index,
                    term: 1,
                    data: data.into(),
                }
            };
            let recovered = RecoveredState {
                entries: ids.iter().zip(1..).map(entry).collect(),
                ..RecoveredState::default()
            };
            recovered.checked().unwrap().hard_state.commit
        };
        assert_eq!(committed(&[7]), 0);
        assert_eq!(committed(&[7, 8]), 1);
        assert_eq!(committed(&[0, 0, 7]), 2);
        // The torn end of a forced start proves nothing.
        assert_eq!(committed(&[7, 0, 0]), 0);
        assert_eq!(committed(&[7, 8, 0, 0]), 1);
    }
}
