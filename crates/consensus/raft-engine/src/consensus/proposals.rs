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
use raft::eraftpb::{Entry, EntryType, Message, MessageType};

use super::event::ProposalStats;
use super::invariants::ensure;
use super::sent::SentProposal;
use super::{InvariantViolation, RaftCore, UNCOMMITTED_BYTES_MAX, log};
use crate::{ChangeKind, ConfChange, ConfChangeStep, configuration};

/// Maximum number of entries in one message, and their size in bytes: what fits into one append message.
pub(super) const BATCH_ENTRIES_MAX: usize = 1024;
pub(super) const BATCH_BYTES_MAX: usize = 1 << 20;

/// Maximum number of queued configuration changes; raft allows one at a time.
const CHANGES_MAX: usize = 64;

/// Maximum number of queued proposals from other members, and their size in bytes. This member's own are limited where
/// they are submitted.
const FORWARDED_MAX: usize = 100_000;
const FORWARDED_BYTES_MAX: usize = 64 << 20;

/// Ticks without a completed write after which the disk counts as slow; the first may be a fraction of an interval.
const SLOW_WRITE_TICKS: u64 = 2;

/// Ticks that a new leader gets for applying the entries of earlier terms; the first may be a fraction of an interval.
pub(super) const NEW_LEADER_TICKS: u64 = 3;

/// Returns whether the caller of a proposal has given up.
pub(super) type IsAbandoned<'a> = &'a dyn Fn(&Bytes) -> bool;

pub(super) struct Proposals {
    queue: VecDeque<QueuedProposal>,
    conf_changes: VecDeque<QueuedChange>,
    /// The queued proposals from other members.
    forwarded: ProposalStats,
    timeout_ticks: u64,
    /// Own proposals that were appended to the log or forwarded to the leader.
    pub accepted: ProposalStats,
    /// Own proposals that were dropped.
    pub failed: ProposalStats,
}

struct QueuedProposal {
    data: Bytes,
    since: u64,
    origin: Origin,
}

struct QueuedChange {
    entry: Entry,
    since: u64,
    /// ID of the change, if its caller waits on this member.
    own_id: Option<u64>,
    /// Leadership was transferred, or should have been, because this change removes the leader.
    leader_moved: bool,
    /// Tick from which it may be forwarded to another member.
    forward_from: u64,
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

impl Origin {
    /// Returns whether the caller waits on this member.
    fn is_own(self) -> bool {
        matches!(self, Origin::Local | Origin::Repeated)
    }
}

impl Proposals {
    pub fn new(timeout_ticks: u64) -> Self {
        Self {
            queue: VecDeque::new(),
            conf_changes: VecDeque::new(),
            forwarded: ProposalStats::default(),
            timeout_ticks,
            accepted: ProposalStats::default(),
            failed: ProposalStats::default(),
        }
    }

    pub fn add(&mut self, proposals: Vec<Bytes>, now: u64) {
        self.queue
            .extend(proposals.into_iter().map(|data| QueuedProposal {
                data,
                since: now,
                origin: Origin::Local,
            }));
    }

    /// Adds proposals that only the leader of the current term may make.
    pub fn add_term_bound(&mut self, proposals: Vec<Bytes>, now: u64) {
        self.queue
            .extend(proposals.into_iter().map(|data| QueuedProposal {
                data,
                since: now,
                origin: Origin::TermBound,
            }));
    }

    /// Drops the proposals that were bound to a term, because the term or the leadership has ended.
    pub fn drop_term_bound(&mut self) {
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
    pub fn repeat(&mut self, lost: Vec<SentProposal>) {
        for SentProposal { data, since, .. } in lost.into_iter().rev() {
            let origin = Origin::Repeated;
            self.queue.push_front(QueuedProposal { data, since, origin });
        }
    }

    /// Adds a proposal from another member, or drops it if too many of them are queued.
    pub fn add_forwarded(&mut self, data: Bytes, now: u64) {
        self.add_from_peer(data, now, Origin::Forwarded);
    }

    /// Adds a bound proposal from another member. Returns false if too many are queued.
    pub fn add_bound(&mut self, data: Bytes, now: u64) -> bool {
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

    pub fn add_change(&mut self, entry: Entry, own_id: Option<u64>, now: u64) {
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
    pub fn check(&self) -> Result<(), InvariantViolation> {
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

    pub fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    pub fn has_change(&self) -> bool {
        !self.conf_changes.is_empty()
    }

    /// Takes queued proposals, up to the limits of one message and to `room` bytes. The first one must fit. Drops own
    /// proposals that were abandoned; asks only about those that have waited since an earlier tick. The result is empty
    /// if the first proposals were dropped and the next one may not fit. Calls `on_taken` for each proposal of the result.
    fn next_batch(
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
            if next.since < now && next.origin.is_own() && is_abandoned(&next.data) {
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
    pub fn next_bytes(&self) -> usize {
        self.queue.front().map_or(0, |next| next.data.len())
    }

    /// Returns whether the next configuration change removes member `id`. Returns true only once for each change, so
    /// that a failed transfer does not hold it up.
    fn removes_leader(&mut self, id: u64) -> bool {
        let Some(next) = self.conf_changes.front_mut().filter(|next| !next.leader_moved) else {
            return false;
        };
        next.leader_moved = true;
        let removes = |step: &ConfChangeStep| step.kind == ChangeKind::Remove && step.member == id;
        ConfChange::decode(next.entry.get_entry_type() as u8, next.entry.data.clone())
            .is_ok_and(|change| change.steps.iter().any(removes))
    }

    /// Drops the own proposals for which `withdraw` returns true.
    pub fn withdraw(&mut self, withdraw: &dyn Fn(&Bytes) -> bool) {
        self.drop_if(|proposal| proposal.origin.is_own() && withdraw(&proposal.data));
    }

    /// Drops proposals whose timeout has expired: their callers have given up.
    pub fn tick(&mut self, now: u64) {
        let timeout = self.timeout_ticks;
        let late = |since: u64| now - since >= timeout;
        if self.queue.front().is_some_and(|next| late(next.since)) {
            self.drop_if(|proposal| proposal.origin != Origin::Bound && late(proposal.since));
        }
        self.conf_changes.retain(|change| !late(change.since));
    }
}

impl RaftCore {
    /// Fails the requests that wait for a leader, so that their callers can use another member: all reads, and each own
    /// proposal for which `withdraw` returns true. Such a proposal will never be committed. Does
    /// nothing if a leader is known, unless this member lags behind it.
    pub fn withdraw_waiting(&mut self, withdraw: &dyn Fn(&Bytes) -> bool) {
        if self.raw.raft.leader_id == 0 || self.health.is_lagging() {
            self.proposals.withdraw(withdraw);
            self.reads.leader_changed();
            self.reads.withdraw();
        }
    }

    /// Queues proposals from a member that regards this one as leader. If another member leads meanwhile, it gets them.
    /// They cannot go round in circles, because each member that passes them on knows the leader of a later term than
    /// the one before.
    pub(super) fn handle_forwarded_proposal(&mut self, mut message: Message) {
        if message.term != 0 {
            return self.receive_bound(message);
        }
        for entry in message.take_entries() {
            match entry.get_entry_type() {
                EntryType::EntryNormal => self.proposals.add_forwarded(entry.data, self.now),
                _ => self.proposals.add_change(entry, None, self.now),
            }
        }
    }

    pub(super) fn propose_change(&mut self, change: ConfChange) {
        let (kind, data) = change.encode();
        let entry = wal::Entry {
            kind,
            index: 0,
            term: 0,
            data: data.into(),
        };
        self.proposals
            .add_change(log::to_raft(&entry), Some(change.id), self.now);
    }

    /// Passes queued proposals to raft, as long as raft would accept them.
    pub(super) fn flush_proposals(&mut self, is_abandoned: IsAbandoned<'_>) {
        while !self.proposals.is_empty()
            && let Some(room) = self.room_for_proposals()
        {
            self.flush_batch(room, is_abandoned);
        }
        if self.proposals.has_change()
            && !self.waits_for_new_leader()
            && self.room_for_proposals().is_some()
            && !(self.is_leader() && self.raw.raft.has_pending_conf())
            && !self.transfer_before_removal()
            && let Some(QueuedChange {
                entry, own_id, since, ..
            }) = self.proposals.conf_changes.pop_front()
        {
            if let Some(id) = own_id {
                self.sent_changes
                    .add(id, entry.data.clone(), since, self.raw.raft.term);
            }
            if self.is_leader() {
                self.append_change(entry);
            } else {
                self.propose(vec![entry]);
            }
        }
    }

    /// Appends or forwards one batch, and records it in `sent`.
    fn flush_batch(&mut self, room: usize, is_abandoned: IsAbandoned<'_>) {
        let (term, now, is_leader) = (self.raw.raft.term, self.now, self.is_leader());
        let forwards_bound = !is_leader && self.leader_binds_proposals();
        let first_sequence = self.forwarding.last_sequence + 1;
        let batch = self.proposals.next_batch(room, now, is_abandoned, |proposal| {
            let (is_own, since) = (proposal.origin.is_own(), proposal.since);
            if forwards_bound || (is_leader && is_own) {
                self.forwarding.last_sequence += u64::from(forwards_bound);
                self.sent.add_bound(SentProposal {
                    data: proposal.data.clone(),
                    since,
                    is_own,
                    term,
                    sequence: if is_leader {
                        0
                    } else {
                        self.forwarding.last_sequence
                    },
                    sent_tick: now,
                });
            } else if is_own {
                self.sent.add_unbound(proposal.data.clone(), since, term);
            }
        });
        match batch.is_empty() {
            true => {}
            false if forwards_bound => self.forward_bound(first_sequence, batch),
            false => self.propose(batch),
        }
    }

    /// Returns whether the next configuration change must not be forwarded yet. A new leader that runs etcd drops such
    /// changes until it has applied the entries of earlier terms, and the caller would wait in vain.
    fn waits_for_new_leader(&mut self) -> bool {
        let (raft, is_leader) = (&self.raw.raft, self.is_leader());
        let Some(next) = self.proposals.conf_changes.front_mut() else {
            return false;
        };
        if raft.lead_transferee.is_some() || !raft.commit_to_current_term() {
            next.forward_from = self.now + NEW_LEADER_TICKS;
        }
        !is_leader && self.now < next.forward_from
    }

    /// Transfers leadership if the next configuration change removes this leader. The change is then forwarded to the new
    /// leader. Otherwise writes in flight would be lost with the leader, and their callers wait for a timeout. Returns
    /// whether a transfer has started.
    fn transfer_before_removal(&mut self) -> bool {
        if !self.is_leader() || !self.proposals.removes_leader(self.id) {
            return false;
        }
        let Some((to, true)) = self.best_successor() else {
            return false;
        };
        tracing::info!(
            to = format_args!("{to:x}"),
            "leader is about to be removed; transferring leadership"
        );
        self.raw.transfer_leader(to);
        true
    }

    /// Appends a configuration change as leader. Replaces raft's own handling, which cannot decode all changes: its
    /// numbers for the kinds of change differ from etcd's, which are in the log. At most one change in the log may be
    /// unapplied.
    pub(super) fn append_change(&mut self, entry: Entry) {
        let raft = &mut self.raw.raft;
        let Ok(change) = ConfChange::decode(entry.get_entry_type() as u8, entry.data.clone()) else {
            return;
        };
        let joint = configuration::from_raft(&raft.prs().conf().to_conf_state()).is_joint();
        if joint != change.leaves_joint() {
            tracing::info!(
                ?change,
                joint,
                "ignoring configuration change that is not valid in the current configuration"
            );
            return;
        }
        raft.pending_conf_index = raft.raft_log.last_index() + 1;
        if raft.append_entry(&mut [entry]) {
            raft.bcast_append();
        }
    }

    /// Returns how many bytes of proposals raft would accept now; `None` if proposals must wait.
    fn room_for_proposals(&self) -> Option<usize> {
        let raft = &self.raw.raft;
        if !self.is_leader() {
            let is_useless = self.cannot_answer()
                && self.proposals.forwarded.proposals == 0
                && !self.proposals.has_change();
            return (raft.leader_id != 0 && self.may_forward() && !is_useless).then_some(usize::MAX);
        }
        let uncommitted = raft.uncommitted_size();
        let room = (UNCOMMITTED_BYTES_MAX as usize).saturating_sub(uncommitted);
        let fits = uncommitted == 0 || self.proposals.next_bytes() <= room;
        let accepts =
            raft.lead_transferee.is_none() && !self.health.is_draining() && fits && raft.promotable();
        (accepts && !self.is_full() && !self.waits_for_own_disk() && !self.waits_for_appliers())
            .then_some(room)
    }

    /// Returns whether nothing can be committed before a slow write is durable, because this is the only voter. New
    /// proposals would gain nothing from being in the log, and could not be dropped any more. They reach the log writer
    /// before its next write even so.
    fn waits_for_own_disk(&self) -> bool {
        self.in_flight.front().is_some_and(|write| {
            let since = write.tick.max(self.persisted_tick);
            self.now - since >= SLOW_WRITE_TICKS
        }) && self.raw.raft.prs().is_singleton()
    }

    fn propose(&mut self, entries: Vec<Entry>) {
        let mut message = Message::default();
        message.set_msg_type(MessageType::MsgPropose);
        message.from = self.id;
        message.set_entries(entries.into());
        if let Err(error) = self.raw.raft.step(message) {
            // Unexpected: `room_for_proposals` checks every reason for this.
            tracing::warn!(%error, "raft dropped proposals");
            // Bound proposals that followed would leave a gap, so this term must end.
            let term = self.raw.raft.term;
            self.raw.raft.become_follower(term, raft::INVALID_ID);
            self.update_role();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn miscounted_forwarded_proposals_are_found() {
        let mut proposals = Proposals::new(70);
        proposals.add_forwarded(Bytes::from_static(b"forwarded"), 0);
        proposals.add(vec![Bytes::from_static(b"local")], 0);
        proposals.check().unwrap();
        proposals.forwarded.bytes -= 1;
        proposals.check().unwrap_err();
    }
}
