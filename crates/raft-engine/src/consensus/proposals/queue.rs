//! Queue of proposals.
//!
//! Raft silently drops a proposal if there is no leader, during a leadership transfer, or when too much is uncommitted.
//! So proposals wait here until raft would accept them. The caller limits the size of the queue: it counts a proposal
//! until this module releases it.
//!
//! The caller of a proposal may give up while it waits. Only here can the proposal still be dropped: once it is in the
//! log or on its way to the leader, it may be committed. It returns here if `sent` proves that it will not be.

use std::collections::VecDeque;

use bytes::Bytes;
use raft::eraftpb::Entry;

use super::sent::SentProposal;
use crate::consensus::event::ProposalStats;
use crate::consensus::log::memory::to_raft;
use crate::consensus::violation::{InvariantViolation, ensure};
use crate::{ChangeKind, ConfChange, ConfChangeStep};

/// Maximum number of entries in one message, and their size in bytes: what fits into one append message.
pub(crate) const BATCH_ENTRIES_MAX: usize = 1024;
pub(crate) const BATCH_BYTES_MAX: usize = 1 << 20;

/// Maximum number of queued configuration changes; raft allows one at a time.
const CHANGES_MAX: usize = 64;

/// Maximum number of queued proposals from other members, and their size in bytes. This member's own are limited where
/// they are submitted.
const FORWARDED_MAX: usize = 100_000;
const FORWARDED_BYTES_MAX: usize = 64 << 20;

/// Returns whether the caller of a proposal has given up.
pub(crate) type IsAbandoned<'a> = &'a dyn Fn(&Bytes) -> bool;

pub(crate) struct ProposalQueue {
    queue: VecDeque<QueuedProposal>,
    conf_changes: VecDeque<QueuedChange>,
    /// The queued proposals from other members.
    forwarded: ProposalStats,
    timeout_ticks: u64,
    /// Own proposals that were appended to the log or forwarded to the leader.
    accepted: ProposalStats,
    /// Own proposals that were dropped.
    failed: ProposalStats,
}

pub(crate) struct QueuedProposal {
    pub(crate) data: Bytes,
    pub(crate) since: u64,
    origin: Origin,
}

pub(crate) struct QueuedChange {
    pub(crate) entry: Entry,
    pub(crate) since: u64,
    /// ID of the change, if its caller waits on this member.
    pub(crate) own_id: Option<u64>,
    /// Leadership was transferred, or should have been, because this change removes the leader.
    leader_moved: bool,
    /// Tick from which it may be forwarded to another member.
    pub(crate) forward_from: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Origin {
    /// From this member; counted where it was submitted.
    Local,
    /// From this member as leader of the current term.
    TermBound,
    /// From another member; counted here.
    Forwarded,
    /// From another member, for the current term only; counted here. Its sender relies on the order, so it is dropped
    /// only together with all that follow it.
    Bound,
    /// From this member, after an attempt that was lost; not counted again.
    Repeated,
}

impl QueuedProposal {
    /// Returns whether the caller waits on this member.
    pub(crate) fn is_own(&self) -> bool {
        matches!(self.origin, Origin::Local | Origin::Repeated)
    }
}

impl ProposalQueue {
    pub(crate) fn new(timeout_ticks: u64) -> Self {
        Self {
            queue: VecDeque::new(),
            conf_changes: VecDeque::new(),
            forwarded: ProposalStats::default(),
            timeout_ticks,
            accepted: ProposalStats::default(),
            failed: ProposalStats::default(),
        }
    }

    pub(crate) fn add(&mut self, proposals: Vec<Bytes>, now: u64) {
        self.add_all(proposals, now, Origin::Local);
    }

    /// Adds proposals that only the leader of the current term may make.
    pub(crate) fn add_term_bound(&mut self, proposals: Vec<Bytes>, now: u64) {
        self.add_all(proposals, now, Origin::TermBound);
    }

    fn add_all(&mut self, proposals: Vec<Bytes>, since: u64, origin: Origin) {
        let queued = |data| QueuedProposal { data, since, origin };
        self.queue.extend(proposals.into_iter().map(queued));
    }

    /// Drops the proposals that were bound to a term, because the term or the leadership has ended.
    pub(crate) fn drop_term_bound(&mut self) {
        self.drop_if(|proposal| matches!(proposal.origin, Origin::TermBound | Origin::Bound));
    }

    fn drop_if(&mut self, is_dropped: impl Fn(&QueuedProposal) -> bool) {
        let mut queue = std::mem::take(&mut self.queue);
        queue.retain(|proposal| {
            let is_dropped = is_dropped(proposal);
            if is_dropped {
                self.count_dropped(proposal);
            }
            !is_dropped
        });
        self.queue = queue;
    }

    fn count_dropped(&mut self, proposal: &QueuedProposal) {
        match proposal.origin {
            Origin::Local => self.failed.add(proposal.data.len()),
            Origin::TermBound | Origin::Repeated => {}
            Origin::Forwarded | Origin::Bound => self.forwarded.remove(proposal.data.len()),
        }
    }

    /// Queues own proposals again, before all others.
    pub(super) fn repeat(&mut self, lost: Vec<SentProposal>) {
        for SentProposal { data, since, .. } in lost.into_iter().rev() {
            let origin = Origin::Repeated;
            self.queue.push_front(QueuedProposal { data, since, origin });
        }
    }

    /// Adds a proposal from another member, or drops it if too many of them are queued.
    pub(crate) fn add_forwarded(&mut self, data: Bytes, now: u64) {
        self.add_from_peer(data, now, Origin::Forwarded);
    }

    /// Adds a bound proposal from another member. Returns false if too many are queued.
    pub(crate) fn add_bound(&mut self, data: Bytes, now: u64) -> bool {
        self.add_from_peer(data, now, Origin::Bound)
    }

    fn add_from_peer(&mut self, data: Bytes, since: u64, origin: Origin) -> bool {
        let ProposalStats { proposals, bytes } = self.forwarded;
        let fits = proposals == 0 || (proposals < FORWARDED_MAX && bytes + data.len() <= FORWARDED_BYTES_MAX);
        if fits {
            self.forwarded.add(data.len());
            self.queue.push_back(QueuedProposal { data, since, origin });
        }
        fits
    }

    pub(crate) fn add_own_change(&mut self, change: &ConfChange, now: u64) {
        let (kind, data) = change.encode();
        let entry = wal::Entry {
            kind,
            index: 0,
            term: 0,
            data: data.into(),
        };
        self.add_change(to_raft(&entry), Some(change.id), now);
    }

    pub(crate) fn add_change(&mut self, entry: Entry, own_id: Option<u64>, now: u64) {
        if self.conf_changes.len() < CHANGES_MAX {
            self.conf_changes.push_back(QueuedChange {
                entry,
                since: now,
                own_id,
                leader_moved: false,
                forward_from: now,
            });
        }
    }

    /// Checks that the proposals from other members are counted: the limit for them would otherwise drift.
    pub(crate) fn check(&self) -> Result<(), InvariantViolation> {
        let mut queued = ProposalStats::default();
        for proposal in &self.queue {
            if matches!(proposal.origin, Origin::Forwarded | Origin::Bound) {
                queued.add(proposal.data.len());
            }
        }
        ensure!(
            queued == self.forwarded,
            "{queued:?} are queued as forwarded proposals, but {:?} are counted",
            self.forwarded
        );
        Ok(())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    pub(crate) fn has_change(&self) -> bool {
        !self.conf_changes.is_empty()
    }

    pub(crate) fn has_forwarded(&self) -> bool {
        self.forwarded.proposals > 0
    }

    pub(crate) fn next_change(&mut self) -> Option<&mut QueuedChange> {
        self.conf_changes.front_mut()
    }

    pub(crate) fn pop_change(&mut self) -> Option<QueuedChange> {
        self.conf_changes.pop_front()
    }

    /// Returns the own proposals that have left the queue since the last call: those passed on, and those dropped.
    pub(crate) fn take_released(&mut self) -> (ProposalStats, ProposalStats) {
        (
            std::mem::take(&mut self.accepted),
            std::mem::take(&mut self.failed),
        )
    }

    /// Takes queued proposals, up to the limits of one message and to `room` bytes. The first one must fit. Drops own
    /// proposals that were abandoned; asks only about those that have waited since an earlier tick. The result is empty
    /// if the first proposals were dropped and the next one may not fit. Calls `on_taken` for each proposal of the result.
    pub(crate) fn next_batch(
        &mut self,
        room: usize,
        now: u64,
        is_abandoned: IsAbandoned<'_>,
        mut on_taken: impl FnMut(&QueuedProposal),
    ) -> Vec<Entry> {
        let room = room.min(BATCH_BYTES_MAX);
        let mut batch = Vec::with_capacity(self.queue.len().min(BATCH_ENTRIES_MAX));
        let mut bytes = 0;
        let mut is_first = true;
        while let Some(next) = self.queue.front() {
            let fits = batch.len() < BATCH_ENTRIES_MAX && bytes + next.data.len() <= room;
            if !fits && !is_first {
                break;
            }
            is_first = false;
            let Some(next) = self.queue.pop_front() else {
                break;
            };
            if next.since < now && next.is_own() && is_abandoned(&next.data) {
                self.count_dropped(&next);
                continue;
            }
            bytes += next.data.len();
            match next.origin {
                Origin::Local => self.accepted.add(next.data.len()),
                Origin::TermBound | Origin::Repeated => {}
                Origin::Forwarded | Origin::Bound => self.forwarded.remove(next.data.len()),
            }
            on_taken(&next);
            batch.push(Entry {
                data: next.data,
                ..Entry::default()
            });
        }
        batch
    }

    /// Returns the size of the next proposal.
    pub(crate) fn next_bytes(&self) -> usize {
        self.queue.front().map_or(0, |next| next.data.len())
    }

    /// Returns whether the next configuration change removes member `id`. Returns true only once for each change, so
    /// that a failed transfer does not hold it up.
    pub(crate) fn removes_leader(&mut self, id: u64) -> bool {
        let Some(next) = self.conf_changes.front_mut().filter(|next| !next.leader_moved) else {
            return false;
        };
        next.leader_moved = true;
        let removes = |step: &ConfChangeStep| step.kind == ChangeKind::Remove && step.member == id;
        ConfChange::decode(next.entry.get_entry_type() as u8, next.entry.data.clone())
            .is_ok_and(|change| change.steps.iter().any(removes))
    }

    /// Drops the own proposals for which `withdraw` returns true.
    pub(crate) fn withdraw(&mut self, withdraw: &dyn Fn(&Bytes) -> bool) {
        self.drop_if(|proposal| proposal.is_own() && withdraw(&proposal.data));
    }

    /// Drops proposals whose timeout has expired: their callers have given up.
    pub(crate) fn tick(&mut self, now: u64) {
        let timeout = self.timeout_ticks;
        let late = |since: u64| now - since >= timeout;
        if self.queue.front().is_some_and(|next| late(next.since)) {
            self.drop_if(|proposal| proposal.origin != Origin::Bound && late(proposal.since));
        }
        self.conf_changes.retain(|change| !late(change.since));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn miscounted_forwarded_proposals_are_found() {
        let mut proposals = ProposalQueue::new(70);
        proposals.add_forwarded(Bytes::from_static(b"forwarded"), 0);
        proposals.add(vec![Bytes::from_static(b"local")], 0);
        proposals.check().unwrap();
        proposals.forwarded.bytes -= 1;
        proposals.check().unwrap_err();
    }
}
