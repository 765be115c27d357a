//! A leader's requests for a read index that wait for a round of heartbeats, and then for the commit of that index.
//!
//! Raft's own ReadIndex cannot be used. It takes the commit index, which a follower with a grant can be ahead of. It also
//! starts a round for each request, and sends it to learners too.
//!
//! Every heartbeat carries the number of the newest round, and its response returns that number. A response confirms only
//! the requests that had arrived before its heartbeat was sent, however late or often it is delivered.

use std::collections::VecDeque;

use bytes::Bytes;
use support::seeded_bugs::seeded_bug;

use super::messages::Response;
use super::recipients::Recipients;
use crate::RoundTripBug;
use crate::consensus::raft_node::RaftNode;

/// Maximum number of waiting requests. Further ones are dropped, and their senders retry.
const REQUESTS_MAX: usize = 4096;

struct Request {
    from: u64,
    context: Bytes,
    index: u64,
    /// The first round that began after it arrived.
    round: u64,
}

#[derive(Default)]
pub(crate) struct Confirmations {
    /// Number of the newest round.
    round: u64,
    /// In the order of arrival, so neither rounds nor indexes decrease.
    requests: VecDeque<Request>,
    /// The same for the leader's own requests. They wait for no commit here, because renewals need none.
    own: VecDeque<Request>,
    /// The heartbeats and responses of this term.
    recipients: Recipients,
}

impl Confirmations {
    pub(crate) fn round(&self) -> u64 {
        self.round
    }

    pub(crate) fn clear(&mut self) {
        self.requests.clear();
        self.own.clear();
        self.recipients = Recipients::default();
    }

    #[seeded_bug(RoundTripBug::EarlierRoundConfirms, self.round + 1 => self.round)]
    pub(crate) fn add(&mut self, raft: &RaftNode, from: u64, context: Bytes, index: u64) {
        let requests = match from == raft.id() {
            true => &mut self.own,
            false => &mut self.requests,
        };
        if requests.len() < REQUESTS_MAX {
            requests.push_back(Request {
                from,
                context,
                index,
                round: self.round + 1,
            });
        }
    }

    /// Sends the heartbeats that the newest request waits for. If they are lost, those of the next tick take their place.
    pub(crate) fn start_round(&mut self, raft: &mut RaftNode) {
        let newest = self.requests.back().into_iter().chain(self.own.back());
        let Some(round) = newest.map(|request| request.round).max() else {
            return;
        };
        self.round = self.round.max(round);
        let own = raft.id();
        let is_quorum = |others: &[u64]| raft.is_quorum(|id| id == own || others.contains(&id));
        let due = self
            .recipients
            .take_due(self.round, raft.voters_except([own, 0]), is_quorum);
        raft.send_heartbeats(&due);
    }

    /// Records the response to a heartbeat of the current term.
    pub(crate) fn responded(&mut self, from: u64, round: u64) {
        if round <= self.round {
            self.recipients.responded(from, round);
        }
    }

    /// Returns sender, context and response of the next request that is confirmed. Another member commits the index that
    /// it gets, so that must be committed here.
    #[seeded_bug(RoundTripBug::ResponseBeforeCommit, first.index <= raft.committed() => true)]
    pub(crate) fn take_confirmed(&mut self, raft: &RaftNode) -> Option<(u64, Bytes, Response)> {
        let is_confirmed = |request: &Request| {
            raft.is_quorum(|id| id == raft.id() || self.recipients.has_responded(id, request.round))
        };
        if self.own.front().is_some_and(is_confirmed) {
            let request = self.own.pop_front()?;
            let response = Response {
                index: request.index,
                ..Response::committed(raft.committed())
            };
            return Some((request.from, request.context, response));
        }
        let first = self.requests.front()?;
        (first.index <= raft.committed() && is_confirmed(first)).then_some(())?;
        let request = self.requests.pop_front()?;
        Some((request.from, request.context, Response::committed(request.index)))
    }
}
