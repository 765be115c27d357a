//! Proposals that have left the queue, until it is known whether they are committed.
//!
//! A *bound* proposal can enter the log in one term only, once, and after those sent before it. A leader's own proposals
//! are bound, and so are those that `forwarding` sends. Terms in the log never decrease. So if an entry of a later term is
//! committed and the proposal has not appeared before it, it never will, and proposing it again applies it exactly once.
//!
//! The order makes the search cheap: a committed entry can only be the oldest bound proposal.
//!
//! A leader that runs etcd passes proposals on to its successor, and a snapshot hides its entries.
//! There is no proof then, so the caller is told that the outcome is unknown.
//!
//! A table of applied request IDs would make any retry safe, but it would be replicated state that etcd doesn't have.

use std::collections::VecDeque;

use bytes::Bytes;
use support::seeded_bugs::{SeededBug, seeded_bug};
use wal::Entry;

use crate::UnknownOutcome;
use crate::consensus::event::ProposalStats;

/// Maximum number and size in bytes of bound proposals. Further ones wait. The oldest unbound ones are forgotten at the
/// same limits.
const PROPOSALS_MAX: usize = 100_000;
const BYTES_MAX: usize = 64 << 20;

/// A proposal that is in the log or on its way to the leader.
pub(super) struct SentProposal {
    pub(crate) data: Bytes,
    /// Tick at which it was first queued.
    pub(crate) since: u64,
    /// Whether its caller waits on this member.
    pub(crate) is_own: bool,
    pub(crate) term: u64,
    /// Position among the proposals forwarded in this term, from 1 on; 0 on the leader.
    pub(crate) sequence: u64,
    /// Tick at which it was last sent.
    pub(crate) sent_tick: u64,
}

struct UnboundProposal {
    data: Bytes,
    since: u64,
    term: u64,
    /// Why it may never appear in the log, and the tick from which its caller waits no longer.
    doubt: Option<(UnknownOutcome, Option<u64>)>,
}

#[derive(Default)]
pub(super) struct SentProposals {
    /// In the order in which they were sent.
    bound: VecDeque<SentProposal>,
    bound_stats: ProposalStats,
    unbound: VecDeque<UnboundProposal>,
    unbound_stats: ProposalStats,
    /// Own proposals that will never be committed.
    pub(crate) lost: Vec<SentProposal>,
    /// Own proposals whose callers must be told. Those beyond the limit run into their timeout.
    pub(crate) unknown: Vec<(Bytes, UnknownOutcome)>,
}

fn is_full(stats: ProposalStats) -> bool {
    stats.proposals >= PROPOSALS_MAX || stats.bytes >= BYTES_MAX
}

impl SentProposals {
    pub(crate) fn is_full(&self, window_bytes: u64) -> bool {
        is_full(self.bound_stats) || self.bound_stats.bytes as u64 >= window_bytes
    }

    pub(crate) fn add_bound(&mut self, proposal: SentProposal) {
        self.bound_stats.add(proposal.data.len());
        self.bound.push_back(proposal);
    }

    pub(crate) fn add_unbound(&mut self, data: Bytes, since: u64, term: u64) {
        while is_full(self.unbound_stats) && self.pop_unbound().is_some() {}
        self.unbound_stats.add(data.len());
        self.unbound.push_back(UnboundProposal {
            data,
            since,
            term,
            doubt: None,
        });
    }

    /// Returns the proposals that were forwarded in `term`, the current one, after the first `received`.
    pub(crate) fn forwarded_after(
        &mut self,
        term: u64,
        received: u64,
    ) -> impl Iterator<Item = &mut SentProposal> {
        let is_before = |proposal: &SentProposal| (proposal.term, proposal.sequence) <= (term, received);
        let first = self.bound.partition_point(is_before);
        self.bound.range_mut(first..)
    }

    /// Processes the next committed entry.
    pub(crate) fn committed(&mut self, entry: &Entry) {
        while self.bound.front().is_some_and(|oldest| oldest.term < entry.term) {
            let lost = self.pop_bound().filter(|proposal| proposal.is_own);
            self.lost.extend(lost);
        }
        if !entry.is_normal() {
            return;
        }
        if let Some(oldest) = self.bound.front()
            && oldest.term == entry.term
            // On the leader, both are the same memory.
            && (std::ptr::eq(&*oldest.data, &*entry.data) || oldest.data == entry.data)
        {
            self.pop_bound();
        } else if self
            .unbound
            .front()
            .is_some_and(|oldest| oldest.data == entry.data)
        {
            self.pop_unbound();
        }
    }

    /// Gives up the proposals that may be in a snapshot: the bound ones up to a term and a sequence number.
    #[seeded_bug(SeededBug::RepeatedAfterSnapshot, return)]
    pub(crate) fn hidden_by_snapshot(&mut self, last: (u64, u64)) {
        while self
            .bound
            .front()
            .is_some_and(|oldest| (oldest.term, oldest.sequence) <= last)
        {
            let hidden = self.pop_bound().filter(|proposal| proposal.is_own);
            self.unknown
                .extend(hidden.map(|proposal| (proposal.data, UnknownOutcome::Snapshot)));
        }
        for proposal in &mut self.unbound {
            proposal.doubt.get_or_insert((UnknownOutcome::Snapshot, None));
        }
    }

    /// Forgets the proposals that were queued at tick `last` or before: their callers have given up.
    pub(crate) fn expire(&mut self, last: u64) {
        self.unknown.truncate(PROPOSALS_MAX);
        while self.bound.front().is_some_and(|oldest| oldest.since <= last) {
            self.pop_bound();
        }
        while self.unbound.front().is_some_and(|oldest| oldest.since <= last) {
            self.pop_unbound();
        }
    }

    /// Gives up unbound proposals `grace` ticks after a later term or a snapshot has been applied. A leader that hands
    /// over passes its proposals on within that time.
    pub(crate) fn give_up_unbound(&mut self, applied_term: u64, now: u64, grace: u64) {
        for proposal in &mut self.unbound {
            if proposal.term < applied_term {
                proposal.doubt.get_or_insert((UnknownOutcome::LeaderChange, None));
            }
            let Some((_, deadline)) = &mut proposal.doubt else {
                break;
            };
            deadline.get_or_insert(now + grace);
        }
        while let Some((reason, Some(deadline))) = self.unbound.front().and_then(|oldest| oldest.doubt)
            && deadline <= now
            && let Some(proposal) = self.pop_unbound()
        {
            self.unknown.push((proposal.data, reason));
        }
    }

    fn pop_bound(&mut self) -> Option<SentProposal> {
        let proposal = self.bound.pop_front()?;
        self.bound_stats.remove(proposal.data.len());
        Some(proposal)
    }

    fn pop_unbound(&mut self) -> Option<UnboundProposal> {
        let proposal = self.unbound.pop_front()?;
        self.unbound_stats.remove(proposal.data.len());
        Some(proposal)
    }
}
