//! Linearizable reads: finds an index that covers every write that any member has committed before the read began.
//!
//! The leader names that index. It is valid if a quorum was still in the leader's term after the read began, because no
//! later leader had been elected then. The request of a follower proves that for the follower itself. So there are three
//! ways, of which only the leader chooses, since a follower's view of the voters can be stale:
//!
//! | the reader and the leader are | terms of the other members | round trips at a follower |
//! | --- | --- | --- |
//! | a quorum | not needed | one |
//! | part of a quorum, and far apart | the reader's term queries, sent with its request | one |
//! | anything else, and for the leader's own reads | a round of heartbeats (`confirmations`) | two |
//!
//! Term queries work with four to ten voters. The leader responds immediately, naming the voters and how many of them must
//! be in its term. No clock is involved in any of the three ways.
//!
//! The index is the leader's commit index or its highest grant (`replication::grants`), whichever is higher, because no
//! member has committed more. A granted index may never be committed, so reads start over when the leader changes. etcd and
//! older versions treat the index in a response as committed, so they only get one once it is.
//!
//! A follower's request only confirms itself. Heartbeat rounds are numbered, and only confirm the reads that arrived before
//! them. An unanswered round is repeated every 500 ms. Each response also confirms all earlier rounds, so this works with
//! any round-trip time.

mod confirmations;
mod messages;
mod queue;
mod recipients;

use bytes::Bytes;
use raft::eraftpb::Message;
use support::seeded_bugs::seeded_bug;

use self::confirmations::Confirmations;
use self::messages::{Condition, ReadMessage, Response};
use self::queue::ReadIndexQueue;
pub(super) use self::queue::owner;
use super::options::CoreOptions;
use super::raft_node::RaftNode;
use super::replication::grants::Grants;
use super::replication::round_trips::RoundTrips;
use crate::{EngineBug, RoundTripBug};

pub(super) struct Reads {
    /// This member's own reads.
    pub(crate) queue: ReadIndexQueue,
    /// The requests that it serves as leader.
    pub(crate) confirmations: Confirmations,
    /// The highest commit index in a response of the current leader. The response can overtake these entries.
    leader_commit: u64,
}

impl Reads {
    pub(crate) fn new(options: &CoreOptions) -> Self {
        Self {
            queue: ReadIndexQueue::new(
                options.id,
                options.seed,
                options.read_retry_ticks,
                options.request_ticks,
            ),
            confirmations: Confirmations::default(),
            leader_commit: 0,
        }
    }

    pub(crate) fn leader_changed(&mut self) {
        self.queue.leader_changed();
        self.confirmations.clear();
        self.leader_commit = 0;
    }

    /// Sends the requests, heartbeats and responses that are due, and completes reads.
    #[seeded_bug(EngineBug::ReadBeforeFirstCommit, raft.has_committed_in_term() => _ || !raft.is_leader())]
    pub(crate) fn advance(&mut self, raft: &mut RaftNode, grants: &Grants, round_trips: &RoundTrips) {
        if self.leader_commit > raft.committed() {
            raft.commit_in_term(self.leader_commit.min(raft.last_index()));
        }
        while let Some((from, context, response)) = self.confirmations.take_confirmed(raft) {
            self.respond(raft, from, context, response);
        }
        // Before its first commit, a leader drops requests.
        if raft.leader() != 0
            && raft.has_committed_in_term()
            && let Some(context) = self.queue.next_round(raft.now(), round_trips.read_rounds_max())
        {
            self.request(raft, grants, round_trips, context);
        }
        self.confirmations.start_round(raft);
        self.queue.complete_up_to(raft.committed());
    }

    fn request(&mut self, raft: &mut RaftNode, grants: &Grants, round_trips: &RoundTrips, context: Bytes) {
        let (id, leader) = (raft.id(), raft.leader());
        if raft.is_leader() {
            let index = grants.read_index(raft);
            return match raft.is_quorum(|voter| voter == id) {
                true => self
                    .queue
                    .responded(&context, Response::committed(index), raft.now()),
                false => self.confirmations.add(raft, id, context, index),
            };
        }
        let has_queried_terms =
            round_trips.may_query_terms() && raft.is_voter(id) && self.queue.trusts_term_queries(raft.now());
        let request = ReadMessage::Request {
            term: round_trips.is_enabled.then(|| raft.term()),
            has_queried_terms,
        };
        request.send(raft, leader, context.clone());
        if has_queried_terms {
            for voter in raft.voters_except([id, leader]) {
                ReadMessage::TermQuery.send(raft, voter, context.clone());
            }
        }
    }

    fn respond(&mut self, raft: &mut RaftNode, to: u64, context: Bytes, response: Response) {
        match to == raft.id() {
            true => self.queue.responded(&context, response, raft.now()),
            false => ReadMessage::Response(response).send(raft, to, context),
        }
    }

    /// Processes a `MsgReadIndex` or a `MsgReadIndexResp`.
    #[seeded_bug(RoundTripBug::TermResponseOfLaterTerm, message.term == raft.term() => message.term >= raft.term())]
    pub(crate) fn receive(
        &mut self,
        raft: &mut RaftNode,
        grants: &mut Grants,
        is_enabled: bool,
        message: &Message,
    ) {
        let Some((read_message, context)) = ReadMessage::decode(message) else {
            return;
        };
        let from = message.from;
        match read_message {
            // Forwarding a request could create a loop. Its sender retries.
            ReadMessage::Request { .. } if !raft.is_leader() || !raft.has_committed_in_term() => {}
            ReadMessage::Request {
                term,
                has_queried_terms,
            } => {
                let index = grants.read_index(raft);
                let may_respond = is_enabled && term == Some(raft.term());
                match may_respond.then(|| immediate_response(raft, from, index, has_queried_terms)) {
                    Some(Some(response)) => self.respond(raft, from, context, response),
                    _ => self.confirmations.add(raft, from, context, index),
                }
            }
            ReadMessage::Response(response) if (from, message.term) == (raft.leader(), raft.term()) => {
                raft.commit_in_term(response.committed);
                self.leader_commit = self.leader_commit.max(response.committed);
                if response.is_grant {
                    grants.accept(raft, response.index);
                }
                self.queue.responded(&context, response, raft.now());
            }
            ReadMessage::TermQuery if raft.term() > 0 => ReadMessage::TermResponse.send(raft, from, context),
            ReadMessage::TermResponse if message.term == raft.term() => self.queue.same_term(&context, from),
            _ => {}
        }
    }
}

/// Returns the response to a reader in the leader's term, unless it needs a round of heartbeats.
#[seeded_bug(RoundTripBug::ReadIndexCommitted, raft.committed() => index)]
#[seeded_bug(RoundTripBug::ResponseWithoutQuorum, Some(Condition::for_quorum(raft, reader)?) => None)]
fn immediate_response(raft: &RaftNode, reader: u64, index: u64, has_queried_terms: bool) -> Option<Response> {
    let is_grant = raft.is_partner(reader);
    let condition = match is_grant {
        true => None,
        false if has_queried_terms => Some(Condition::for_quorum(raft, reader)?),
        false => return None,
    };
    Some(Response {
        committed: raft.committed(),
        index,
        is_grant,
        condition,
    })
}
