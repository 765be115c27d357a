//! Raft's commit rule: an entry that any member applies has been durable on a quorum before.
//!
//! A breach loses data only if further members fail at the right moment, so this checks the rule itself.

use super::Check;
use std::collections::{BTreeMap, BTreeSet};

/// Term of the entries with which every member of a new cluster starts.
const BOOTSTRAP_TERM: u64 = 1;

#[derive(Debug, Default)]
pub(crate) struct CommitChecker {
    /// Last entry that a member has applied.
    applied: u64,
    /// For the index and term of each later entry, the members that have synced it.
    durable: BTreeMap<(u64, u64), BTreeSet<u64>>,
    /// The sets of voters that leaders have had, each with the last index that such a leader had.
    voters: BTreeMap<Vec<u64>, u64>,
}

impl CommitChecker {
    /// Records the state of a member after a turn.
    pub(crate) fn observe(
        &mut self,
        member: u64,
        engine: &raft_engine::SingleThreadedEngine,
        is_forced: bool,
    ) {
        for entry in engine.durable_after(self.applied) {
            let members = self.durable.entry((entry.index, entry.term)).or_default();
            members.insert(member);
        }
        let raft = engine.handle();
        // A forced member commits its log before it has elected itself.
        if raft.leader() == member || is_forced {
            let status = raft.status();
            let voters = status.peers.iter().filter(|peer| !peer.learner);
            let voters = if is_forced {
                vec![member]
            } else {
                voters.map(|peer| peer.id).collect()
            };
            let last = self.voters.entry(voters).or_default();
            *last = status.last_index.max(*last);
        }
    }

    /// Checks an entry that a member is about to apply.
    pub(crate) fn applying(&mut self, member: u64, entry: &wal::Entry) -> Check {
        let (index, term) = (entry.index, entry.term);
        if index <= self.applied {
            return Ok(());
        }
        self.applied = index;
        let holders = self.durable.remove(&(index, term)).unwrap_or_default();
        self.durable = self.durable.split_off(&(index + 1, 0));
        self.voters.retain(|_, last| *last >= index);
        let is_quorum =
            |voters: &Vec<u64>| 2 * voters.iter().filter(|id| holders.contains(id)).count() > voters.len();
        match term == BOOTSTRAP_TERM || self.voters.keys().any(is_quorum) {
            true => Ok(()),
            false => Err(format!(
                "m{member:x} applies entry {index} of term {term}, which only {holders:x?} of {:x?} have synced",
                self.voters.keys()
            )),
        }
    }
}
