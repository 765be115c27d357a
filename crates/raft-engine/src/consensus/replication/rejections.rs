//! Ignores a late rejection of entries that its sender has acknowledged since.
//!
//! Raft 0.7 would go back behind those entries. It would send them again, one message per heartbeat, or a snapshot if they
//! are compacted. Later versions never go back, but then a follower that has lost the end of its log stays stuck. So only
//! the first such rejection is ignored: a follower that means it repeats it after the next heartbeat.

use std::collections::BTreeMap;

use raft::ProgressState;
use raft::eraftpb::Message;

use crate::consensus::raft_node::RaftNode;

#[derive(Default)]
pub(crate) struct Rejections {
    /// For each follower, the term and its matched index when a rejection was last ignored.
    ignored: BTreeMap<u64, (u64, u64)>,
}

impl Rejections {
    pub(crate) fn is_late(&mut self, raft: &RaftNode, response: &Message) -> bool {
        if !response.reject || !raft.is_leader() || response.term != raft.term() {
            return false;
        }
        let Some(peer) = raft.peer(response.from) else {
            return false;
        };
        let goes_back = peer.state == ProgressState::Probe
            && response.index + 1 == peer.next_idx
            && response.index.min(response.reject_hint + 1) <= peer.matched;
        let position = (raft.term(), peer.matched);
        goes_back && self.ignored.insert(response.from, position) != Some(position)
    }
}
