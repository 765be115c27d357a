//! Forwards proposals so that the leader of one term appends each of them at most once, in order, and without gaps.
//!
//! The protocol uses fields that raft leaves empty in these messages, and that etcd ignores:
//!
//! | message | `reject_hint` | `log_term` | `index` | `commit` |
//! | --- | --- | --- | --- | --- |
//! | append | [`BINDS_PROPOSALS`] | | | |
//! | heartbeat, snapshot | [`BINDS_PROPOSALS`] | the follower's boot ID | last sequence number received | |
//! | bound proposal | | boot ID | sequence number of the first entry | oldest one that the follower still has |
//!
//! A follower sends everything again that a heartbeat should have confirmed. A bound proposal has a message type of its
//! own (`message`), so a member that was restarted with an older version cannot pass it on to another term.

use std::collections::BTreeMap;

use raft::ProgressState;
use raft::eraftpb::{Entry, Message, MessageType};
use support::seeded_bugs::{SeededBug, seeded_bug};

use super::queue::{BATCH_BYTES_MAX, BATCH_ENTRIES_MAX, ProposalQueue};
use super::sent::SentProposals;
use crate::PeerMessage;
use crate::consensus::event::Effects;
use crate::consensus::options::NARROW_BYTES_PER_TICK;
use crate::consensus::raft_node::RaftNode;

/// Flag in the messages of a leader that accepts bound proposals.
const BINDS_PROPOSALS: u64 = 1;

/// Ticks after which an unconfirmed proposal is sent again, besides the round trip and the time for its bytes. The first
/// may be a fraction of an interval.
const RESEND_TICKS: u64 = 2;

/// Maximum number of messages that are sent again after one heartbeat.
const RESENT_MESSAGES_MAX: usize = 4;

/// Boots of one follower that a leader remembers. No message is delayed for as many restarts.
const BOOTS_MAX: usize = 16;

/// Both sides of the protocol.
#[derive(Default)]
pub(super) struct Forwarding {
    /// An ID of this process that is not 0 and fits into a message.
    boot_id: u64,
    /// The latest term whose leader is known to accept bound proposals.
    binding_term: u64,
    /// Last sequence number used in that term.
    pub(crate) last_sequence: u64,
    /// Not all proposals that the leader has missed were sent again. It would drop new ones.
    has_gap: bool,
    /// The sequence number in the last heartbeat, and the tick at which that has last grown.
    confirmed: u64,
    confirmed_tick: u64,
    /// The term to which `received` belongs.
    received_term: u64,
    /// For each follower, its boot IDs with the last sequence number received. The one heard last is at the end.
    received: BTreeMap<u64, Vec<(u64, u64)>>,
}

impl Forwarding {
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            boot_id: seed % (1 << 61) + 1,
            ..Self::default()
        }
    }

    /// Adds the leader's part of the protocol to a message.
    pub(crate) fn stamp(&self, message: &mut Message) {
        let kind = message.get_msg_type();
        let confirms = matches!(kind, MessageType::MsgHeartbeat | MessageType::MsgSnapshot);
        if !(confirms || kind == MessageType::MsgAppend) || message.term < self.received_term {
            return;
        }
        message.reject_hint |= BINDS_PROPOSALS;
        if confirms
            && message.term == self.received_term
            && let Some(last) = self.received.get(&message.to).and_then(|boots| boots.last())
        {
            (message.log_term, message.index) = *last;
        }
    }

    /// Returns the last sequence number received from a boot of a follower.
    fn received(&mut self, term: u64, from: u64, boot: u64) -> &mut u64 {
        if self.received_term != term {
            self.received_term = term;
            self.received.clear();
        }
        let boots = self.received.entry(from).or_default();
        let known = boots.iter().position(|(other, _)| *other == boot);
        let newest = known.map_or((boot, 0), |at| boots.remove(at));
        if boots.len() == BOOTS_MAX {
            boots.remove(0);
        }
        let at = boots.len();
        boots.push(newest);
        &mut boots[at].1
    }

    /// Returns whether proposals that are forwarded now are bound to the current term.
    pub(crate) fn is_bound(&self, raft: &RaftNode) -> bool {
        self.binding_term == raft.term()
    }

    /// Returns whether a follower may forward more proposals.
    pub(crate) fn may_forward(&self, raft: &RaftNode, sent: &SentProposals) -> bool {
        !self.is_bound(raft) || !(self.has_gap || sent.is_full(raft.window_bytes()))
    }

    /// Returns a message with proposals for the leader. It need not wait for a write, because it promises nothing.
    pub(crate) fn message(
        &self,
        raft: &RaftNode,
        sent: &mut SentProposals,
        first_sequence: u64,
        entries: Vec<Entry>,
    ) -> PeerMessage {
        let oldest = sent.forwarded_after(raft.term(), 0).next();
        PeerMessage(Message {
            msg_type: MessageType::MsgPropose,
            from: raft.id(),
            to: raft.leader(),
            term: raft.term(),
            log_term: self.boot_id,
            index: first_sequence,
            commit: oldest.map_or(first_sequence, |oldest| oldest.sequence),
            entries: entries.into(),
            ..Message::default()
        })
    }

    /// Queues the proposals of a message that continue those received before. The follower repeats the others.
    #[seeded_bug(SeededBug::ProposalOfOldTerm, message.term == raft.term() => true)]
    #[seeded_bug(SeededBug::ProposalGapAccepted, message.index > *received + 1 => false)]
    #[seeded_bug(SeededBug::ResentProposalAppended, sequence > *received => true)]
    pub(crate) fn receive(&mut self, raft: &RaftNode, queue: &mut ProposalQueue, mut message: Message) {
        let is_current = raft.is_leader() && message.term == raft.term();
        let Some(peer) = raft.peer(message.from).filter(|_| is_current) else {
            return;
        };
        // A snapshot would hide these proposals from their sender.
        let needs_snapshot =
            peer.state == ProgressState::Snapshot || peer.next_idx <= raft.log().backlog().base();
        let received = self.received(raft.term(), message.from, message.log_term);
        *received = (*received).max(message.commit.saturating_sub(1));
        if needs_snapshot || message.index > *received + 1 {
            return;
        }
        for (entry, sequence) in message.take_entries().into_iter().zip(message.index..) {
            if sequence > *received {
                if !queue.add_bound(entry.data, raft.now()) {
                    return;
                }
                *received = sequence.max(*received);
            }
        }
    }

    /// Processes the leader's part of the protocol in an append, a heartbeat or a snapshot. Returns the last sequence
    /// number that it has received from this process, if the message tells.
    pub(crate) fn read_stamp(&mut self, message: &Message) -> Option<u64> {
        if message.reject_hint & BINDS_PROPOSALS == 0 {
            return None;
        }
        if message.term > self.binding_term {
            self.binding_term = message.term;
            self.last_sequence = 0;
            self.has_gap = false;
        }
        match message.log_term {
            _ if message.get_msg_type() == MessageType::MsgAppend => None,
            0 => Some(0),
            boot => (boot == self.boot_id).then_some(message.index),
        }
    }

    /// Sends the proposals again that the leader of `term` should have received by now.
    #[seeded_bug(SeededBug::ProposalNotResent, effects.messages.push(..) => ())]
    pub(crate) fn resend_after(
        &mut self,
        raft: &RaftNode,
        sent: &mut SentProposals,
        (term, received): (u64, u64),
        round_trip_ticks: u64,
        effects: &mut Effects,
    ) {
        if term != raft.term() || raft.leader() == 0 || raft.is_leader() || !self.is_bound(raft) {
            return;
        }
        let now = raft.now();
        if std::mem::replace(&mut self.confirmed, received) < received && !self.has_gap {
            self.confirmed_tick = now;
        }
        // On a full link, the next batch begins to travel only when the previous one has arrived.
        let batch = sent.forwarded_after(term, received).take(BATCH_ENTRIES_MAX);
        let bytes: usize = batch.map(|proposal| proposal.data.len()).sum();
        let patience =
            RESEND_TICKS + round_trip_ticks + (bytes.min(BATCH_BYTES_MAX) / NARROW_BYTES_PER_TICK) as u64;
        let mut missing = sent.forwarded_after(term, received).peekable();
        match missing.peek() {
            None => return self.has_gap = false,
            Some(first) if now - first.sent_tick.max(self.confirmed_tick) < patience => return,
            Some(_) => {}
        }
        let mut messages = Vec::new();
        while messages.len() < RESENT_MESSAGES_MAX
            && let Some(first) = missing.peek().map(|first| first.sequence)
        {
            let (mut entries, mut bytes) = (Vec::new(), 0);
            while entries.len() < BATCH_ENTRIES_MAX
                && let Some(next) =
                    missing.next_if(|next| bytes == 0 || bytes + next.data.len() <= BATCH_BYTES_MAX)
            {
                next.sent_tick = now;
                bytes += next.data.len();
                entries.push(Entry {
                    data: next.data.clone(),
                    ..Entry::default()
                });
            }
            messages.push((first, entries));
        }
        self.has_gap = missing.peek().is_some();
        drop(missing);
        for (first, entries) in messages {
            effects.messages.push(self.message(raft, sent, first, entries));
        }
    }
}
