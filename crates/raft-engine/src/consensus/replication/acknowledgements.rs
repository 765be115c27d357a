//! Leaves out responses that tell the leader nothing new.
//!
//! A leader announces each commit with an empty append, and raft acknowledges the same index a second time. With a single
//! client, these are two of the eight messages of a put. Raft tolerates the loss of any message. If the first response
//! was lost as well, the leader asks again after its next heartbeat. That append commits nothing, so it is answered.

use raft::eraftpb::{Message, MessageType};

use crate::consensus::raft_node::RaftNode;

#[derive(Default)]
pub(crate) struct Acknowledgements {
    /// Term, index and tick of the last successful response to an append.
    last: Option<(u64, u64, u64)>,
}

impl Acknowledgements {
    pub(crate) fn step_append(&mut self, raft: &mut RaftNode, append: Message) {
        let (queued, committed, now) = (raft.outbox().len(), raft.committed(), raft.now());
        let is_empty = append.entries.is_empty();
        raft.step(append);
        let Some([response]) = raft.outbox().get(queued..) else {
            return;
        };
        if response.get_msg_type() != MessageType::MsgAppendResponse || response.reject {
            return;
        }
        let acknowledgement = (response.term, response.index, now);
        let is_repeated = self.last.replace(acknowledgement) == Some(acknowledgement);
        if is_repeated && is_empty && raft.committed() > committed {
            raft.outbox().pop();
        }
    }
}
