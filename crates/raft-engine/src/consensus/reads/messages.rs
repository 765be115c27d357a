//! The messages of reads, in raft's `MsgReadIndex` and `MsgReadIndexResp`.
//!
//! etcd sends and reads only the context and `index`. It also commits `index`, so it is always a true
//! commit index.

use bytes::Bytes;
use raft::eraftpb::{Entry, Message, MessageType};

use crate::consensus::raft_node::RaftNode;

/// Flags in `reject_hint`.
const ABOUT_TERM: u64 = 1;
const HAS_QUERIED_TERMS: u64 = 1 << 1;
const IS_GRANT: u64 = 1 << 2;

/// Number of IDs that fit into the `context` of a message.
const LISTED_MAX: usize = 8;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ReadMessage {
    /// Asks the leader for a read index.
    Request {
        /// The reader's term after its reads began. Not in `term`, which all releases reject in a request.
        term: Option<u64>,
        has_queried_terms: bool,
    },
    Response(Response),
    /// Asks another follower for its term.
    TermQuery,
    TermResponse,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Response {
    /// A commit index of the leader.
    pub(crate) committed: u64,
    /// The read index. It may be above `committed`, and may never be committed.
    pub(crate) index: u64,
    /// Whether the reader may take `index` as a grant.
    pub(crate) is_grant: bool,
    pub(crate) condition: Option<Condition>,
}

/// The read index is valid once `needed` of `voters` have responded to the term query with the leader's term.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Condition {
    pub(crate) voters: Vec<u64>,
    pub(crate) needed: usize,
}

impl Response {
    pub(crate) fn committed(index: u64) -> Self {
        Self {
            committed: index,
            index,
            is_grant: false,
            condition: None,
        }
    }
}

impl Condition {
    /// Returns what this leader and a reader lack for a quorum, if a number of other voters can express that.
    pub(crate) fn for_quorum(raft: &RaftNode, reader: u64) -> Option<Self> {
        let voters = raft.voters_except([raft.id(), reader]);
        let are_voters = raft.is_voter(raft.id()) && raft.is_voter(reader);
        // Of n + 2 voters, a majority is n / 2 + 2.
        let needed = voters.len() / 2;
        (are_voters && !raft.is_joint() && voters.len() <= LISTED_MAX).then_some(Self { voters, needed })
    }

    pub(crate) fn is_met_by(&self, members: &[u64]) -> bool {
        self.voters.iter().filter(|id| members.contains(id)).count() >= self.needed
    }
}

impl ReadMessage {
    /// Returns the message and the context of its round.
    pub(crate) fn decode(message: &Message) -> Option<(Self, Bytes)> {
        let has = |flag: u64| message.reject_hint & flag != 0;
        let decoded = match (message.get_msg_type(), has(ABOUT_TERM)) {
            (MessageType::MsgReadIndex, true) => Self::TermQuery,
            (MessageType::MsgReadIndex, false) => Self::Request {
                term: (message.log_term > 0).then_some(message.log_term),
                has_queried_terms: has(HAS_QUERIED_TERMS),
            },
            (_, true) => Self::TermResponse,
            (_, false) => Self::Response(Response {
                committed: message.index,
                index: message.index.max(message.commit),
                is_grant: has(IS_GRANT),
                condition: (message.log_term > 0).then(|| Condition {
                    voters: (message.context.as_chunks().0.iter())
                        .map(|id| u64::from_be_bytes(*id))
                        .collect(),
                    needed: usize::try_from(message.log_term).unwrap_or(usize::MAX),
                }),
            }),
        };
        Some((decoded, message.entries.first()?.data.clone()))
    }

    pub(crate) fn send(self, raft: &mut RaftNode, to: u64, context: Bytes) {
        let mut message = self.encode(raft.term(), context);
        (message.from, message.to) = (raft.id(), to);
        raft.outbox().push(message);
    }

    fn encode(self, own_term: u64, context: Bytes) -> Message {
        let entry = Entry {
            data: context,
            ..Entry::default()
        };
        let mut message = Message {
            msg_type: MessageType::MsgReadIndex,
            entries: vec![entry].into(),
            ..Message::default()
        };
        if matches!(self, Self::Response(_) | Self::TermResponse) {
            (message.msg_type, message.term) = (MessageType::MsgReadIndexResp, own_term);
        }
        match self {
            Self::Request {
                term,
                has_queried_terms,
            } => {
                message.log_term = term.unwrap_or(0);
                message.reject_hint = u64::from(has_queried_terms) * HAS_QUERIED_TERMS;
            }
            Self::Response(response) => {
                message.index = response.committed;
                if response.index > response.committed {
                    message.commit = response.index;
                }
                message.reject_hint = u64::from(response.is_grant) * IS_GRANT;
                if let Some(Condition { voters, needed }) = response.condition {
                    message.log_term = needed as u64;
                    message.context = voters.into_iter().flat_map(u64::to_be_bytes).collect();
                }
            }
            Self::TermQuery | Self::TermResponse => message.reject_hint = ABOUT_TERM,
        }
        message
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::PeerMessage;

    #[test]
    fn messages_pass_the_checks_of_the_wire() {
        let request = |term, has_queried_terms| ReadMessage::Request {
            term,
            has_queried_terms,
        };
        let conditional = Response {
            committed: 4,
            index: 6,
            is_grant: true,
            condition: Some(Condition {
                voters: vec![u64::MAX; LISTED_MAX],
                needed: 4,
            }),
        };
        for message in [
            request(None, false),
            request(Some(3), true),
            ReadMessage::Response(Response::committed(5)),
            ReadMessage::Response(conditional),
            ReadMessage::TermQuery,
            ReadMessage::TermResponse,
        ] {
            let context = Bytes::from_static(b"context");
            let mut encoded = message.clone().encode(3, context.clone());
            (encoded.from, encoded.to) = (1, 2);
            let received = PeerMessage::decode(PeerMessage(encoded).encode()).unwrap();
            assert_eq!(ReadMessage::decode(&received.0), Some((message, context)));
        }
    }
}
