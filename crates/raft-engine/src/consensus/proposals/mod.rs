//! Proposals, from their arrival until they are committed, or their outcome is unknown.

mod forwarding;
mod queue;
mod sent;
mod sent_changes;

use bytes::Bytes;
use raft::eraftpb::{Entry, EntryType, Message};
use support::seeded_bugs::seeded_bug;

use super::event::Effects;
use super::options::CoreOptions;
use super::raft_node::RaftNode;
use crate::{ConfChange, EngineBug, UnknownOutcome};
use forwarding::Forwarding;
use queue::{IsAbandoned, ProposalQueue};
use sent::{SentProposal, SentProposals};
use sent_changes::SentChanges;

/// Ticks that a new leader gets for applying the entries of earlier terms; the first may be a fraction of an interval.
const NEW_LEADER_TICKS: u64 = 3;

/// The current limits of the disks and the state machines.
#[derive(Clone, Copy)]
pub(crate) struct Admission {
    /// A leader may append more entries.
    pub(crate) may_append: bool,
    /// The callers of a follower would get a result. Otherwise their proposals stay queued, and can still be withdrawn.
    pub(crate) can_respond: bool,
}

pub(crate) struct Proposer {
    pub(crate) queue: ProposalQueue,
    sent: SentProposals,
    sent_changes: SentChanges,
    forwarding: Forwarding,
    /// Ticks after which callers have given up.
    request_ticks: u64,
}

impl Proposer {
    pub(crate) fn new(options: &CoreOptions) -> Self {
        Self {
            queue: ProposalQueue::new(options.request_ticks),
            sent: SentProposals::default(),
            sent_changes: SentChanges::default(),
            forwarding: Forwarding::new(options.seed),
            request_ticks: options.request_ticks,
        }
    }

    /// Queues proposals from a member that regards this one as leader. If another member leads meanwhile, it gets them.
    /// They cannot go round in circles, because each member that passes them on knows the leader of a later term than
    /// the one before.
    pub(crate) fn receive(&mut self, raft: &RaftNode, mut message: Message) {
        if message.term != 0 {
            return self.forwarding.receive(raft, &mut self.queue, message);
        }
        for entry in message.take_entries() {
            match entry.get_entry_type() {
                EntryType::EntryNormal => self.queue.add_forwarded(entry.data, raft.now()),
                _ => self.queue.add_change(entry, None, raft.now()),
            }
        }
    }

    /// See [`Forwarding::stamp`].
    pub(crate) fn stamp(&self, message: &mut Message) {
        self.forwarding.stamp(message);
    }

    /// See [`Forwarding::read_stamp`].
    pub(crate) fn read_stamp(&mut self, message: &Message) -> Option<u64> {
        self.forwarding.read_stamp(message)
    }

    /// See [`Forwarding::resend_after`].
    pub(crate) fn resend_after(
        &mut self,
        raft: &RaftNode,
        term: u64,
        received: u64,
        round_trip_ticks: u64,
        effects: &mut Effects,
    ) {
        self.forwarding
            .resend_after(raft, &mut self.sent, (term, received), round_trip_ticks, effects);
    }

    /// Processes the next committed entry.
    pub(crate) fn committed(&mut self, entry: &wal::Entry) {
        self.sent.committed(entry);
        self.sent_changes.committed(entry);
    }

    /// Gives up what may be in a snapshot: all changes, and the proposals up to a term and a sequence number.
    pub(crate) fn hidden_by_snapshot(&mut self, raft: &RaftNode, last: (u64, u64)) {
        self.sent.hidden_by_snapshot(last);
        self.sent_changes
            .hidden_by_snapshot(raft.now() + raft.election_ticks() / 2);
    }

    pub(crate) fn take_unknown_outcomes(&mut self) -> Vec<(Bytes, UnknownOutcome)> {
        std::mem::take(&mut self.sent.unknown)
    }

    pub(crate) fn take_unknown_changes(&mut self) -> Vec<(u64, UnknownOutcome)> {
        std::mem::take(&mut self.sent_changes.unknown)
    }

    #[seeded_bug(EngineBug::ChangeGivenUpEarly, NEW_LEADER_TICKS + 1 => 0)]
    pub(crate) fn tick(&mut self, raft: &RaftNode) {
        let now = raft.now();
        self.queue.tick(now);
        if let Some(last) = now.checked_sub(self.request_ticks) {
            self.sent.expire(last);
        }
        if let Some(term) = raft.log().term_of(raft.applied()) {
            let grace = raft.election_ticks() / 2;
            self.sent.give_up_unbound(term, now, grace);
            // A leader that transfers leadership before its removal passes the change on only after a pause.
            let pause = NEW_LEADER_TICKS + 1;
            self.sent_changes
                .tick(term, now, grace + pause, self.request_ticks);
        }
    }

    /// Queues the proposals again that will never be committed.
    pub(crate) fn repeat_lost(&mut self) {
        if !self.sent.lost.is_empty() {
            tracing::info!(
                count = self.sent.lost.len(),
                "repeating proposals that were lost with their leader"
            );
            self.queue.repeat(std::mem::take(&mut self.sent.lost));
        }
    }

    /// Passes queued proposals to raft, as long as raft would accept them.
    pub(crate) fn flush(
        &mut self,
        raft: &mut RaftNode,
        admission: Admission,
        is_abandoned: IsAbandoned<'_>,
        effects: &mut Effects,
    ) {
        while !self.queue.is_empty()
            && let Some(room) = self.room(raft, admission)
        {
            self.flush_batch(raft, room, is_abandoned, effects);
        }
    }

    /// Returns how many bytes of proposals raft would accept now; `None` if proposals must wait.
    fn room(&self, raft: &RaftNode, admission: Admission) -> Option<usize> {
        if raft.is_leader() {
            let accepts = admission.may_append && raft.transferee().is_none() && raft.is_promotable();
            return raft.room_for(self.queue.next_bytes()).filter(|_| accepts);
        }
        let is_useful = admission.can_respond || self.queue.has_forwarded() || self.queue.has_change();
        (raft.leader() != 0 && self.forwarding.may_forward(raft, &self.sent) && is_useful)
            .then_some(usize::MAX)
    }

    /// Appends or forwards one batch, and records it in `sent`.
    fn flush_batch(
        &mut self,
        raft: &mut RaftNode,
        room: usize,
        is_abandoned: IsAbandoned<'_>,
        effects: &mut Effects,
    ) {
        let (term, now, is_leader) = (raft.term(), raft.now(), raft.is_leader());
        let forwards_bound = !is_leader && self.forwarding.is_bound(raft);
        let first_sequence = self.forwarding.last_sequence + 1;
        let batch = self.queue.next_batch(room, now, is_abandoned, |proposal| {
            let (is_own, since) = (proposal.is_own(), proposal.since);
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
            false if forwards_bound => {
                effects.messages.push(
                    self.forwarding
                        .message(raft, &mut self.sent, first_sequence, batch),
                )
            }
            false => propose(raft, batch),
        }
    }

    /// Passes the next configuration change to raft, if it would be accepted. `successor` returns the voter that should
    /// lead next, and whether it is active.
    pub(crate) fn flush_change(
        &mut self,
        raft: &mut RaftNode,
        admission: Admission,
        successor: impl Fn(&RaftNode) -> Option<(u64, bool)>,
    ) {
        let Some(next) = self.queue.next_change() else {
            return;
        };
        // A new leader that runs etcd drops changes until it has applied the entries of earlier terms, and the caller would
        // wait in vain.
        if raft.transferee().is_some() || !raft.has_committed_in_term() {
            next.forward_from = raft.now() + NEW_LEADER_TICKS;
        }
        let must_wait = match raft.is_leader() {
            true => raft.has_pending_change(),
            false => raft.now() < next.forward_from,
        };
        if must_wait || self.room(raft, admission).is_none() {
            return;
        }
        // A leader that removes itself transfers leadership first, and then forwards the change. Otherwise writes in flight
        // would be lost with the leader, and their callers wait for a timeout.
        if raft.is_leader()
            && self.queue.removes_leader(raft.id())
            && let Some((to, true)) = successor(raft)
        {
            tracing::info!(
                to = format_args!("{to:x}"),
                "leader is about to be removed; transferring leadership"
            );
            raft.transfer_leader(to);
        } else if let Some(change) = self.queue.pop_change() {
            if let Some(id) = change.own_id {
                self.sent_changes
                    .add(id, change.entry.data.clone(), change.since, raft.term());
            }
            match raft.is_leader() {
                true => append_change(raft, change.entry),
                false => propose(raft, vec![change.entry]),
            }
        }
    }

    /// Leaves a joint configuration. Raft 0.7 proposes this only when the joint entry is applied, and only if this
    /// member is leader then. A later leader must do it, or the cluster stays joint for ever.
    pub(crate) fn leave_joint(raft: &mut RaftNode) {
        if raft.is_leader()
            && raft.configuration().auto_leave
            && !raft.has_pending_change()
            && raft.transferee().is_none()
        {
            let mut entry = Entry::default();
            entry.set_entry_type(EntryType::EntryConfChangeV2);
            append_change(raft, entry);
        }
    }
}

/// Appends a configuration change as leader. Replaces raft's own handling, which cannot decode all changes: its
/// numbers for the kinds of change differ from etcd's, which are in the log. At most one change in the log may be
/// unapplied.
fn append_change(raft: &mut RaftNode, entry: Entry) {
    let Ok(change) = ConfChange::decode(entry.get_entry_type() as u8, entry.data.clone()) else {
        return;
    };
    let joint = raft.configuration().is_joint();
    if joint == change.leaves_joint() {
        raft.append(entry);
    } else {
        tracing::info!(
            members = crate::consensus::logger::ids(change.steps.iter().map(|step| step.member)),
            joint,
            "ignoring configuration change that is not valid in the current configuration"
        );
    }
}

fn propose(raft: &mut RaftNode, entries: Vec<Entry>) {
    if let Err(error) = raft.propose(entries) {
        // Unexpected: `Proposer::room` checks every reason for this.
        tracing::warn!(%error, "raft dropped proposals");
        // Bound proposals that followed would leave a gap, so this term must end.
        raft.step_down();
    }
}
