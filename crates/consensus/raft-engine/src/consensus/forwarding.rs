//! Forwards proposals so that the leader of one term appends each of them at most once, in order, and without gaps.
//!
//! The protocol uses fields that raft leaves empty in these messages, and that etcd and older versions ignore:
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
use seeded_bugs::SeededBug;

use super::RaftCore;
use super::proposals::{BATCH_BYTES_MAX, BATCH_ENTRIES_MAX};
use crate::PeerMessage;

/// Flag in the messages of a leader that accepts bound proposals.
const BINDS_PROPOSALS: u64 = 1;

/// Ticks after which an unconfirmed proposal is sent again; the first may be a fraction of an interval.
const RESEND_TICKS: u64 = 2;

/// Maximum number of messages that are sent again after one heartbeat.
const RESENT_MESSAGES_MAX: usize = 4;

/// Boots of one follower that a leader remembers. No message is delayed for as many restarts.
const BOOTS_MAX: usize = 16;

/// Both sides of the protocol.
#[derive(Default)]
pub(super) struct Forwarding {
    /// The latest term whose leader is known to accept bound proposals.
    binding_term: u64,
    /// Last sequence number used in that term.
    pub last_sequence: u64,
    /// Not all proposals that the leader has missed were sent again. It would drop new ones.
    has_gap: bool,
    /// The term to which `received` belongs.
    received_term: u64,
    /// For each follower, its boot IDs with the last sequence number received. The one heard last is at the end.
    received: BTreeMap<u64, Vec<(u64, u64)>>,
}

impl Forwarding {
    /// Adds the leader's part of the protocol to a message.
    pub fn stamp(&self, message: &mut Message) {
        let kind = message.get_msg_type();
        let confirms = matches!(kind, MessageType::MsgHeartbeat | MessageType::MsgSnapshot);
        if !(confirms || kind == MessageType::MsgAppend) || message.term < self.received_term {
            return;
        }
        message.reject_hint = BINDS_PROPOSALS;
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
}

impl RaftCore {
    /// Returns whether proposals that are forwarded now are bound to the current term.
    pub(super) fn leader_binds_proposals(&self) -> bool {
        self.forwarding.binding_term == self.raw.raft.term
    }

    /// Returns whether a follower may forward more proposals.
    pub(super) fn may_forward(&self) -> bool {
        !self.leader_binds_proposals() || !(self.forwarding.has_gap || self.sent.is_full())
    }

    /// Returns an ID of this process that is not 0 and fits into a message.
    fn boot_id(&self) -> u64 {
        self.options.seed % (1 << 61) + 1
    }

    /// Sends proposals to the leader. It need not wait for a write, because it promises nothing.
    pub(super) fn forward_bound(&mut self, first_sequence: u64, entries: Vec<Entry>) {
        let (term, leader) = (self.raw.raft.term, self.raw.raft.leader_id);
        let oldest = self
            .sent
            .forwarded_after(term, 0)
            .next()
            .map(|oldest| oldest.sequence);
        let mut message = Message {
            from: self.id,
            to: leader,
            term,
            log_term: self.boot_id(),
            index: first_sequence,
            commit: oldest.unwrap_or(first_sequence),
            entries: entries.into(),
            ..Message::default()
        };
        message.set_msg_type(MessageType::MsgPropose);
        self.effects.messages.push(PeerMessage(message));
    }

    /// Queues the proposals of a message that continue those received before. The follower repeats the others.
    pub(super) fn receive_bound(&mut self, mut message: Message) {
        let raft = &self.raw.raft;
        let is_current = message.term == raft.term || SeededBug::ProposalOfOldTerm.is_on();
        let Some(peer) = raft
            .prs()
            .get(message.from)
            .filter(|_| is_current && self.is_leader())
        else {
            return;
        };
        // A snapshot would hide these proposals from their sender.
        let needs_snapshot =
            peer.state == ProgressState::Snapshot || peer.next_idx <= self.log().backlog().base();
        let received = self
            .forwarding
            .received(raft.term, message.from, message.log_term);
        *received = (*received).max(message.commit.saturating_sub(1));
        if needs_snapshot || (message.index > *received + 1 && !SeededBug::ProposalGapAccepted.is_on()) {
            return;
        }
        for (entry, sequence) in message.take_entries().into_iter().zip(message.index..) {
            if sequence > *received || SeededBug::ResentProposalAppended.is_on() {
                if !self.proposals.add_bound(entry.data, self.now) {
                    return;
                }
                *received = sequence.max(*received);
            }
        }
    }

    /// Processes the leader's part of the protocol in an append, a heartbeat or a snapshot. Returns the last sequence
    /// number that it has received from this process, if the message tells.
    pub(super) fn read_stamp(&mut self, message: &Message) -> Option<u64> {
        if message.reject_hint & BINDS_PROPOSALS == 0 {
            return None;
        }
        if message.term > self.forwarding.binding_term {
            self.forwarding.binding_term = message.term;
            self.forwarding.last_sequence = 0;
            self.forwarding.has_gap = false;
        }
        match message.log_term {
            _ if message.get_msg_type() == MessageType::MsgAppend => None,
            0 => Some(0),
            boot => (boot == self.boot_id()).then_some(message.index),
        }
    }

    /// Sends the proposals again that the leader of `term` should have received by now.
    pub(super) fn resend_after(&mut self, term: u64, received: u64) {
        let raft = &self.raw.raft;
        if term != raft.term || raft.leader_id == 0 || self.is_leader() || !self.leader_binds_proposals() {
            return;
        }
        let now = self.now;
        let mut missing = self.sent.forwarded_after(term, received).peekable();
        match missing.peek() {
            None => return self.forwarding.has_gap = false,
            Some(first) if now - first.sent_tick < RESEND_TICKS => return,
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
        self.forwarding.has_gap = missing.peek().is_some();
        drop(missing);
        if !SeededBug::ProposalNotResent.is_on() {
            for (first, entries) in messages {
                self.forward_bound(first, entries);
            }
        }
    }
}
