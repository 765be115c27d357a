//! Keeps a leader from repeating a large probe that is still on its way.
//!
//! Raft repeats a probe after each heartbeat response. Heartbeats overtake entries, so on a narrow link many responses
//! arrive before the first probe does.

use std::collections::BTreeMap;

use raft::ProgressState;
use raft::eraftpb::{Message, MessageType};

use crate::consensus::options::NARROW_BYTES_PER_TICK;
use crate::consensus::raft_node::RaftNode;

#[derive(Default)]
pub(crate) struct Probes {
    /// For each follower, the tick by which its last probe has arrived.
    arrivals: BTreeMap<u64, u64>,
}

impl Probes {
    pub(crate) fn sent(&mut self, raft: &RaftNode, message: &Message) {
        if message.get_msg_type() == MessageType::MsgAppend
            && raft
                .peer(message.to)
                .is_some_and(|peer| peer.state == ProgressState::Probe)
        {
            let bytes: usize = message.entries.iter().map(|entry| entry.data.len()).sum();
            // The limit is for a probe that is lost without a report.
            let ticks = ((bytes / NARROW_BYTES_PER_TICK) as u64).min(2 * raft.election_ticks());
            self.arrivals.insert(message.to, raft.now() + ticks);
        }
    }

    pub(crate) fn lost(&mut self, to: u64) {
        self.arrivals.remove(&to);
    }

    pub(crate) fn is_under_way(&self, to: u64, now: u64) -> bool {
        self.arrivals.get(&to).is_some_and(|arrival| now < *arrival)
    }
}
