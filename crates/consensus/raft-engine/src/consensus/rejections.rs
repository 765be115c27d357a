//! Ignores a late rejection of entries that its sender has acknowledged since.
//!
//! Raft 0.7 would go back behind those entries. It would send them again, one message per heartbeat, or a snapshot if they
//! are compacted. Later versions never go back, but then a follower that has lost the end of its log stays stuck. So only
//! the first such rejection is ignored: a follower that means it repeats it after the next heartbeat.

use raft::ProgressState;
use raft::eraftpb::Message;

use super::RaftCore;

impl RaftCore {
    pub(super) fn is_late_rejection(&mut self, response: &Message) -> bool {
        let raft = &self.raw.raft;
        if !response.reject || !self.is_leader() || response.term != raft.term {
            return false;
        }
        let Some(peer) = raft.prs().get(response.from) else {
            return false;
        };
        let goes_back = peer.state == ProgressState::Probe
            && response.index + 1 == peer.next_idx
            && response.index.min(response.reject_hint + 1) <= peer.matched;
        let position = (raft.term, peer.matched);
        goes_back && self.ignored_rejections.insert(response.from, position) != Some(position)
    }
}
