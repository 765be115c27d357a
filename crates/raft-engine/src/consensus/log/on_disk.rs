//! How far back the log on disk can serve followers that return.
//!
//! The caller decides how much of the log stays on disk, and the backlog follows it. After a start, the terms of the
//! entries before the snapshot marker are unknown. Reading gigabytes would slow every start down, so a leader reads them
//! only when a follower would otherwise get a snapshot.

use support::seeded_bugs::seeded_bug;

use super::backlog::Backlog;
use crate::BacklogBug;
use crate::consensus::raft_node::RaftNode;

#[derive(Default)]
pub(crate) struct LogOnDisk {
    /// The disk has no entries up to this index. `None` if the caller retains nothing for followers that return.
    pub(crate) retained_after: Option<u64>,
    /// Index up to which the entries are given up, because one of them could not be read.
    unreadable: u64,
    terms: TermsRead,
}

#[derive(Default, PartialEq, Eq)]
enum TermsRead {
    #[default]
    Idle,
    Wanted,
    Running,
}

impl LogOnDisk {
    /// Returns the index after which entries may be readable.
    pub(crate) fn readable_after(&self) -> Option<u64> {
        Some(self.retained_after?.max(self.unreadable))
    }

    pub(crate) fn give_up(&mut self, index: u64) {
        self.unreadable = self.unreadable.max(index);
    }

    /// Returns whether the disk may have the entries of a follower that is behind the backlog, and then asks for their
    /// terms.
    #[seeded_bug(BacklogBug::ForgottenAtRestart, return false)]
    pub(crate) fn look_for(&mut self, raft: &RaftNode, follower: u64) -> bool {
        let (Some(after), Some(peer)) = (self.readable_after(), raft.peer(follower)) else {
            return false;
        };
        let may_have = after.max(1) < peer.next_idx && peer.next_idx <= raft.log().backlog().base();
        if may_have && self.terms == TermsRead::Idle {
            self.terms = TermsRead::Wanted;
        }
        may_have
    }

    /// Returns the index up to which to read terms. Report the result with [`terms_read`](Self::terms_read).
    pub(crate) fn next_read(&mut self, raft: &RaftNode) -> Option<u64> {
        if self.terms != TermsRead::Wanted {
            return None;
        }
        self.terms = TermsRead::Running;
        Some(raft.log().backlog().base())
    }

    /// Extends the backlog by the `earlier` entries, which were read up to index `last`.
    #[seeded_bug(BacklogBug::SearchNeverEnds, self.give_up(last) => ())]
    pub(crate) fn terms_read(&mut self, raft: &mut RaftNode, last: u64, earlier: Option<Backlog>) {
        self.terms = TermsRead::Idle;
        if !earlier.is_some_and(|earlier| raft.log_mut().prepend_backlog(earlier)) {
            self.give_up(last);
        }
    }
}
