//! Raft's persistent state: a member votes once per term and never returns to an earlier term, also after a crash (Raft
//! paper, §5.2).
//!
//! A violation rarely elects two leaders in one term, so this checks the messages themselves.

use super::Check;
use bytes::Bytes;
use prost::Message;
use std::collections::BTreeMap;

/// Fields of a raft message that depend on the sender's persistent state.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Promise {
    /// Message type.
    #[prost(int32, tag = "1")]
    pub kind: i32,
    /// Term of the sender.
    #[prost(uint64, tag = "4")]
    pub term: u64,
    /// In an append response: index up to which the log is durable.
    #[prost(uint64, tag = "6")]
    pub index: u64,
    /// The request was rejected.
    #[prost(bool, tag = "10")]
    pub reject: bool,
}

impl Promise {
    /// MsgAppendResponse.
    pub(crate) const APPEND_RESPONSE: i32 = 4;
    /// MsgRequestVote. The sender votes for itself.
    pub(crate) const VOTE_REQUEST: i32 = 5;
    /// MsgRequestVoteResponse.
    pub(crate) const VOTE_RESPONSE: i32 = 6;

    /// Decodes a message. Returns `None` for other types and for rejections.
    pub(crate) fn of(message: &Bytes) -> Option<Promise> {
        // An encoded raft message begins with its type, field 1.
        let &[0x08, kind, ..] = &message[..] else {
            return None;
        };
        if !matches!(
            i32::from(kind),
            Self::APPEND_RESPONSE | Self::VOTE_REQUEST | Self::VOTE_RESPONSE
        ) {
            return None;
        }
        let promise = Promise::decode(message.clone()).ok()?;
        (!promise.reject).then_some(promise)
    }
}

/// Checks terms and votes of all members.
#[derive(Debug, Default)]
pub(crate) struct DurabilityChecker {
    members: BTreeMap<u64, MemberState>,
}

#[derive(Debug, Default)]
struct MemberState {
    term: u64,
    /// Term at the last end of its process. Messages sent at one time may be in any order, so only this term is a lower
    /// bound.
    min_term: u64,
    /// Candidate that it voted for in each term.
    votes: BTreeMap<u64, u64>,
}

impl DurabilityChecker {
    /// Checks messages from one member to another. Returns whether a vote is among them.
    pub(crate) fn sent(&mut self, from: u64, to: u64, messages: &[Bytes]) -> Result<bool, super::Violation> {
        let mut votes = false;
        for promise in messages.iter().filter_map(Promise::of) {
            votes |= promise.kind == Promise::VOTE_RESPONSE;
            self.check(from, to, &promise)?;
        }
        Ok(votes)
    }

    /// Records that a member has lost its log.
    pub(crate) fn forget(&mut self, member: u64) {
        self.members.remove(&member);
    }

    /// Records that the process of a member has ended.
    pub(crate) fn ended(&mut self, member: u64) {
        let state = self.members.entry(member).or_default();
        state.min_term = state.term;
    }

    fn check(&mut self, from: u64, to: u64, promise: &Promise) -> Check {
        let state = self.members.entry(from).or_default();
        let term = promise.term;
        if term < state.min_term {
            return Err(format!(
                "m{from:x} sent a message of term {term}, but was in term {} before its restart",
                state.min_term
            ));
        }
        state.term = state.term.max(term);
        let candidate = match promise.kind {
            Promise::VOTE_REQUEST => from,
            Promise::VOTE_RESPONSE => to,
            _ => return Ok(()),
        };
        let first = *state.votes.entry(term).or_insert(candidate);
        match first == candidate {
            true => Ok(()),
            false => Err(format!(
                "m{from:x} voted for both m{first:x} and m{candidate:x} in term {term}"
            )),
        }
    }
}
