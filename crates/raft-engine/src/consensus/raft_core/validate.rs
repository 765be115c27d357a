//! Validates messages as far as this depends on the member's state. See `message` for the other checks.
//!
//! Each rejection here prevents a failed assertion, an unwrap or an out-of-bounds slice in the `raft` crate. A rejected
//! message is dropped. To raft that is a lost message, which it must tolerate anyway.

use raft::eraftpb::{Message, MessageType};

use crate::consensus::log::writes::Writes;
use crate::consensus::raft_node::RaftNode;
use crate::consensus::reads;

/// Maximum number of elections that a member can have missed: at a thousand per second it would take seven weeks.
const TERM_JUMP_MAX: u64 = 1 << 32;

/// Checks whether raft may process `m`; otherwise returns the reason.
pub(crate) fn check(
    m: &Message,
    raft: &RaftNode,
    writes: &Writes,
    may_campaign: impl Fn() -> bool,
) -> Result<(), &'static str> {
    use MessageType::*;
    if m.to != raft.id() {
        return Err("addressed to another member");
    }
    // Terms never decrease, so a term close to the maximum would leave the whole cluster without further terms.
    if raft.term() > 0 && m.term > raft.term().saturating_add(TERM_JUMP_MAX) {
        return Err("term too far ahead of the local term");
    }
    let last = raft.last_index();
    match m.get_msg_type() {
        MsgAppend => {
            // A slow member must not use unbounded memory. The leader keeps probing with every heartbeat.
            if !m.entries.is_empty() && writes.is_full(raft) {
                return Err("too many entries wait for the disk or the state machine");
            }
            Ok(())
        }
        MsgAppendResponse if raft.is_leader() && m.term == raft.term() && m.index > last => {
            Err("acknowledges entries that do not exist")
        }
        // Winning an election with writes in flight would violate raft's assertion that a new leader's log is
        // durable. A correct vote arrives after the request was sent, and therefore after those writes.
        MsgRequestVoteResponse | MsgRequestPreVoteResponse | MsgTimeoutNow if !may_campaign() => {
            Err("election while writes or a snapshot are under way")
        }
        // Contexts are identified by their owner, so a member may only use its own.
        MsgReadIndex if m.entries.first().and_then(|e| reads::owner(&e.data)) != Some(m.from) => {
            Err("read context of another member")
        }
        MsgReadIndexResp if m.entries.first().and_then(|e| reads::owner(&e.data)) != Some(raft.id()) => {
            Err("response to another member's read")
        }
        MsgSnapshot => {
            let metadata = m.get_snapshot().get_metadata();
            let (index, term) = (metadata.index, metadata.term);
            if writes.is_installing(raft) {
                return Err("another snapshot is being installed");
            }
            let committed = raft.committed();
            if index == committed && raft.log().term_of(index) != Some(term) {
                return Err("snapshot contradicts a committed entry");
            }
            Ok(())
        }
        _ => Ok(()),
    }
}
