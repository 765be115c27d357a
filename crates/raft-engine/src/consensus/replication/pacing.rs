//! Sends the backlog no faster than a follower applies it.
//!
//! A follower acknowledges entries once they are on its disk, and drops appends when two windows wait for its state
//! machine. The leader would read and send those again and again. So from one window on, the follower sets a flag in its
//! responses, and the second window takes the appends in flight. etcd ignores the flag.

use std::collections::BTreeSet;

use raft::eraftpb::{Message, MessageType};
use support::seeded_bugs::seeded_bug;

use crate::BacklogBug;
use crate::consensus::raft_node::RaftNode;

/// Flag in the `reject_hint` of an acknowledgement or a heartbeat response.
const IS_BUSY: u64 = 1 << 6;

/// The followers whose last response had the flag.
#[derive(Default)]
pub(crate) struct Pacing(BTreeSet<u64>);

impl Pacing {
    pub(crate) fn stamp(raft: &RaftNode, message: &mut Message) {
        if has_flag_field(message) && raft.log().bytes(raft.applied(), raft.committed()) > raft.window_bytes()
        {
            message.reject_hint |= IS_BUSY;
        }
    }

    pub(crate) fn read(&mut self, raft: &RaftNode, message: &Message) {
        if !has_flag_field(message) {
            return;
        }
        if message.reject_hint & IS_BUSY != 0 && raft.peer(message.from).is_some() {
            self.0.insert(message.from);
        } else {
            self.0.remove(&message.from);
        }
    }

    #[seeded_bug(BacklogBug::SentFasterThanApplied, return false)]
    pub(crate) fn is_busy(&self, follower: u64) -> bool {
        self.0.contains(&follower)
    }
}

fn has_flag_field(message: &Message) -> bool {
    use MessageType::{MsgAppendResponse, MsgHeartbeatResponse};
    matches!(message.get_msg_type(), MsgAppendResponse | MsgHeartbeatResponse) && !message.reject
}
