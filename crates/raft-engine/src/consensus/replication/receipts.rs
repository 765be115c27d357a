//! Keeps entries flowing to a follower whose log hangs, so that it can serve its clients.
//!
//! In raft, an acknowledgement both counts towards a quorum and lets the leader send more. Only the first needs a sync. So
//! a follower with a slow write puts a *receipt* into its heartbeat responses: the last entry in its memory, in `index` and
//! `log_term`. etcd ignores these fields.
//!
//! A receipt changes only which entries the leader sends next, never what it counts as durable. The follower checks each
//! append as always, so a wrong or late receipt can do no harm.
//!
//! Without receipts, Raft sends a follower at most 512 appends beyond its last acknowledgment, and only one after an
//! election. The alternative, forwarding client requests to a healthy member, would need a second code path for every call.

use std::collections::BTreeMap;

use raft::ProgressState;
use raft::eraftpb::{Message, MessageType};
use support::seeded_bugs::seeded_bug;

use crate::DelayBug;
use crate::consensus::log::writes::Writes;
use crate::consensus::raft_node::RaftNode;

/// Flag in the `reject_hint` of a heartbeat: the leader reads receipts, and sends new entries to this follower at once.
const IS_STREAMING: u64 = 1 << 5;

#[derive(Default)]
pub(crate) struct Receipts {
    /// For each follower of this leader, the index of its last receipt.
    received: BTreeMap<u64, u64>,
    /// Whether the last heartbeat to this follower had [`IS_STREAMING`].
    pub(crate) is_streaming: bool,
}

impl Receipts {
    /// Adds this module's fields to a heartbeat or its response.
    pub(crate) fn stamp(raft: &RaftNode, writes: &Writes, message: &mut Message) {
        match message.get_msg_type() {
            MessageType::MsgHeartbeat => {
                let peer = raft.peer(message.to);
                let streams =
                    peer.is_some_and(|peer| peer.state == ProgressState::Replicate && !peer.is_paused());
                message.reject_hint |= u64::from(streams) * IS_STREAMING;
            }
            MessageType::MsgHeartbeatResponse
                if writes.is_slow(raft.now()) && !writes.is_full(raft) && !writes.is_installing(raft) =>
            {
                (message.log_term, message.index) = raft.last_entry();
            }
            _ => {}
        }
    }

    pub(crate) fn read_heartbeat(&mut self, raft: &RaftNode, heartbeat: &Message) {
        if heartbeat.term >= raft.term() {
            self.is_streaming = heartbeat.reject_hint & IS_STREAMING != 0;
        }
    }

    /// Call before raft processes the heartbeat response, which sends the next entries.
    #[seeded_bug(DelayBug::ReceiptIgnored, return)]
    pub(crate) fn read_response(&mut self, raft: &mut RaftNode, response: &Message) {
        if response.log_term == 0 || !raft.is_leader() || response.term != raft.term() {
            return;
        }
        // If the follower's log ends with entries of a deposed leader, its committed ones still match.
        let index = match raft.has_entry(response.index, response.log_term) {
            true => response.index,
            false => response.commit,
        };
        if is_useful(raft, response.from, index) {
            self.received.insert(response.from, index);
            raft.stream_after(response.from, index);
        }
    }

    /// Probes a follower from its last receipt after messages were lost. Returns false if raft must handle the loss. Raft
    /// goes back to the last acknowledgement, which can be so old that it would send a snapshot.
    pub(crate) fn rewind(&mut self, raft: &mut RaftNode, follower: u64) -> bool {
        let streams = raft
            .peer(follower)
            .is_some_and(|peer| peer.state == ProgressState::Replicate);
        match self.received.remove(&follower) {
            Some(index) if streams && is_useful(raft, follower, index) => {
                raft.probe_after(follower, index);
                true
            }
            _ => false,
        }
    }
}

/// Returns whether a receipt is ahead of the acknowledgements, and the entries after it are in memory.
fn is_useful(raft: &RaftNode, follower: u64, index: u64) -> bool {
    (raft.log().first() - 1..=raft.last_index()).contains(&index)
        && raft.peer(follower).is_some_and(|peer| index > peer.matched)
}
