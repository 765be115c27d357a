//! Leaves out responses that tell the leader nothing new.
//!
//! A leader announces each commit with an empty append, and raft acknowledges the same index a second time. With a single
//! client, these are two of the eight messages of a put. Raft tolerates the loss of any message. If the first response
//! was lost as well, the leader asks again after its next heartbeat. That append commits nothing, so it is answered.

use super::RaftCore;
use raft::eraftpb::{Message, MessageType};

/// A successful response to an append.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Acknowledgement {
    term: u64,
    index: u64,
    tick: u64,
}

impl RaftCore {
    pub(super) fn step_append(&mut self, append: Message) {
        let raft = &self.raw.raft;
        let (queued, committed, is_empty) = (
            raft.msgs.len(),
            raft.raft_log.committed,
            append.entries.is_empty(),
        );
        self.step(append);
        let raft = &mut self.raw.raft;
        let Some([response]) = raft.msgs.get(queued..) else {
            return;
        };
        if response.get_msg_type() != MessageType::MsgAppendResponse || response.reject {
            return;
        }
        let acknowledgement = Acknowledgement {
            term: response.term,
            index: response.index,
            tick: self.now,
        };
        let is_repeated = self.last_acknowledgement.replace(acknowledgement) == Some(acknowledgement);
        if is_repeated && is_empty && raft.raft_log.committed > committed {
            raft.msgs.pop();
        }
    }
}
