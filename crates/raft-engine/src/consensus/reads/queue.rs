//! A member's own reads: batches them into rounds with one request each, and retries rounds.
//!
//! A round is identified by a context, and a response for that context can arrive at any time. If a
//! context were used twice, a response to its first use could confirm the second one, although it was sent before the
//! second request: a stale read (etcd #20418). So a context consists of member ID, boot ID and a counter, and is never
//! reused, not even for a retry. Responses to an abandoned context are ignored.
//!
//! A response also confirms all earlier rounds, because their reads began before its request. A retry is therefore just one
//! more round, and the first response counts, however long the round trip is.

use std::collections::VecDeque;

use bytes::Bytes;
use support::seeded_bugs::{SeededBug, seeded_bug};

use super::messages::Response;
use crate::consensus::replication::round_trips::READ_ROUNDS_MAX;
use crate::consensus::violation::{InvariantViolation, ensure};
use crate::{DelayBug, ReadError, RoundTripBug};

/// Ticks for which a round with the leader's response waits for those to its term queries; the first may be a fraction of
/// an interval. The followers may be unable to reach each other, so there are no queries for some ticks afterwards.
const TERM_QUERY_TICKS: u64 = 2;
const TERM_QUERY_PAUSE_TICKS: u64 = 100;

/// Maximum number of responses to the term queries of one round.
const TERM_RESPONSES_MAX: usize = 16;

/// Length of a context in bytes.
const CONTEXT_BYTES: usize = 24;

/// A group of reads that share one outcome.
#[derive(Clone, Copy, Debug)]
struct PendingRead {
    id: u64,
    since: u64,
    /// False if it only asks whether the leader still leads.
    needs_commit: bool,
}

struct Round {
    counter: u64,
    started: u64,
    reads: Vec<PendingRead>,
    /// The leader's response, with its tick.
    response: Option<(Response, u64)>,
    /// The members that have responded to the term query with the current term.
    same_term: Vec<u64>,
}

pub(crate) struct ReadIndexQueue {
    id: u64,
    boot_id: u64,
    /// Counter of the newest round.
    counter: u64,
    waiting: Vec<PendingRead>,
    rounds: VecDeque<Round>,
    /// Reads whose index is confirmed. It may never be committed if the leader changes, so they stay here until it is.
    uncommitted: Vec<(PendingRead, u64)>,
    /// Tick until which no term queries are sent.
    term_queries_paused_until: u64,
    /// The open rounds need a further one, even without new reads.
    is_retry_due: bool,
    retry_ticks: u64,
    timeout_ticks: u64,
    completed: Vec<(u64, Result<u64, ReadError>)>,
}

impl ReadIndexQueue {
    pub(crate) fn new(id: u64, boot: u64, retry_ticks: u64, timeout_ticks: u64) -> Self {
        Self {
            id,
            boot_id: boot,
            counter: 0,
            waiting: Vec::new(),
            rounds: VecDeque::new(),
            uncommitted: Vec::new(),
            term_queries_paused_until: 0,
            is_retry_due: false,
            retry_ticks,
            timeout_ticks,
            completed: Vec::new(),
        }
    }

    pub(crate) fn add(&mut self, number: u64, now: u64) {
        self.waiting.push(PendingRead {
            id: number,
            since: now,
            needs_commit: true,
        });
    }

    #[seeded_bug(DelayBug::RenewalWaitsForCommit, return self.add(number, now))]
    pub(crate) fn add_without_commit(&mut self, number: u64, now: u64) {
        self.waiting.push(PendingRead {
            id: number,
            since: now,
            needs_commit: false,
        });
    }

    pub(crate) fn trusts_term_queries(&self, now: u64) -> bool {
        now >= self.term_queries_paused_until
    }

    /// Starts a round for all waiting reads and returns its context; `None` if there are none or too many rounds.
    #[seeded_bug(SeededBug::ReadContextReused, self.counter += 1 => self.counter = 1)]
    #[seeded_bug(DelayBug::LateResponseIgnored, self.rounds.len() >= READ_ROUNDS_MAX => is_retry)]
    pub(crate) fn next_round(&mut self, now: u64, rounds_max: usize) -> Option<Bytes> {
        let is_retry = std::mem::take(&mut self.is_retry_due) && !self.rounds.is_empty();
        if !is_retry && (self.waiting.is_empty() || self.rounds.len() >= rounds_max) {
            return None;
        }
        while self.rounds.len() >= READ_ROUNDS_MAX {
            let Some(newest) = self.rounds.pop_back() else {
                break;
            };
            self.waiting.splice(0..0, newest.reads);
        }
        self.counter += 1;
        self.rounds.push_back(Round {
            counter: self.counter,
            started: now,
            reads: std::mem::take(&mut self.waiting),
            response: None,
            same_term: Vec::new(),
        });
        let context = [self.id, self.boot_id, self.counter].map(u64::to_be_bytes);
        Some(context.concat().into())
    }

    /// Records the leader's response for a round.
    pub(crate) fn responded(&mut self, context: &[u8], response: Response, now: u64) {
        self.update(context, |round| round.response = Some((response, now)));
    }

    /// Records that a member was in the current term after a round began.
    pub(crate) fn same_term(&mut self, context: &[u8], member: u64) {
        self.update(context, |round| {
            if round.same_term.len() < TERM_RESPONSES_MAX {
                round.same_term.push(member);
            }
        });
    }

    /// Changes a round, and ends it with all earlier ones if its read index is then confirmed.
    #[seeded_bug(DelayBug::LaterRoundsConfirmed, self.rounds.drain(..=at) => self.rounds.drain(0..))]
    #[seeded_bug(DelayBug::ReadSkipsGrants, read.needs_commit => false)]
    #[seeded_bug(RoundTripBug::ConditionIgnored, condition.is_met_by(..) => true)]
    fn update(&mut self, context: &[u8], change: impl FnOnce(&mut Round)) {
        let (id, boot_id, context) = (self.id, self.boot_id, parse(context));
        let is_meant = |round: &Round| context == Some([id, boot_id, round.counter]);
        let Some(at) = self.rounds.iter().position(is_meant) else {
            return;
        };
        let round = &mut self.rounds[at];
        change(round);
        let Some((response, _)) = &round.response else {
            return;
        };
        if (response.condition.as_ref()).is_none_or(|condition| condition.is_met_by(&round.same_term)) {
            let (index, committed) = (response.index, response.committed);
            for read in self.rounds.drain(..=at).flat_map(|round| round.reads) {
                match read.needs_commit && index > committed {
                    true => self.uncommitted.push((read, index)),
                    false => self.completed.push((read.id, Ok(index.min(committed)))),
                }
            }
        }
    }

    /// Completes the confirmed reads whose index is at most `committed`.
    pub(crate) fn complete_up_to(&mut self, committed: u64) {
        let done = self.uncommitted.extract_if(.., |(_, index)| *index <= committed);
        self.completed
            .extend(done.map(|(read, index)| (read.id, Ok(index))));
    }

    /// Abandons all current rounds because the leader or the term has changed: they may never get a response. Their reads
    /// wait for the new leader.
    pub(crate) fn leader_changed(&mut self) {
        let uncommitted = self.uncommitted.drain(..).map(|(read, _)| read);
        let unconfirmed = self.rounds.drain(..).flat_map(|round| round.reads);
        self.waiting.splice(0..0, uncommitted.chain(unconfirmed));
    }

    /// Fails the reads that wait for a leader.
    pub(crate) fn withdraw(&mut self) {
        let waiting = self.waiting.drain(..);
        self.completed
            .extend(waiting.map(|read| (read.id, Err(ReadError::NoLeader))));
    }

    /// Fails reads whose timeout has expired, and retries rounds that got no response.
    pub(crate) fn tick(&mut self, now: u64) {
        let is_unconfirmed = |round: &Round| {
            let response = round.response.as_ref();
            response.is_some_and(|(_, tick)| now - tick >= TERM_QUERY_TICKS)
        };
        let queries_failed = self.trusts_term_queries(now) && self.rounds.iter().any(is_unconfirmed);
        if queries_failed {
            self.term_queries_paused_until = now + TERM_QUERY_PAUSE_TICKS;
        }
        let newest = self.rounds.back();
        self.is_retry_due =
            queries_failed || newest.is_some_and(|round| now - round.started >= self.retry_ticks);
        let has_expired = |read: &PendingRead| now - read.since >= self.timeout_ticks;
        let uncommitted = self.uncommitted.extract_if(.., |(read, _)| has_expired(read));
        let waiting = self.waiting.extract_if(.., |read| has_expired(read));
        let rounds = self.rounds.iter_mut();
        let unconfirmed = rounds.flat_map(|round| round.reads.extract_if(.., |read| has_expired(read)));
        let expired = uncommitted
            .map(|(read, _)| read)
            .chain(unconfirmed)
            .chain(waiting);
        self.completed
            .extend(expired.map(|read| (read.id, Err(ReadError::TimedOut))));
        while self.rounds.front().is_some_and(|round| round.reads.is_empty()) {
            self.rounds.pop_front();
        }
    }

    /// Checks that no context is used twice: a late response could otherwise confirm a stale read.
    pub(crate) fn check(&self) -> Result<(), InvariantViolation> {
        let counters = || self.rounds.iter().map(|round| round.counter);
        ensure!(
            counters().is_sorted_by(|one, next| one < next)
                && counters().all(|counter| counter <= self.counter)
                && self.rounds.len() <= READ_ROUNDS_MAX,
            "read rounds {:?} are out of order, or beyond the newest one, {}",
            counters().collect::<Vec<_>>(),
            self.counter
        );
        Ok(())
    }

    pub(crate) fn take_completed(&mut self) -> Vec<(u64, Result<u64, ReadError>)> {
        std::mem::take(&mut self.completed)
    }
}

fn parse(context: &[u8]) -> Option<[u64; 3]> {
    let context: &[u8; CONTEXT_BYTES] = context.try_into().ok()?;
    let part = |at: usize| {
        let mut bytes = [0; 8];
        bytes.copy_from_slice(&context[8 * at..8 * at + 8]);
        u64::from_be_bytes(bytes)
    };
    Some([part(0), part(1), part(2)])
}

/// Returns the member that created a context.
pub(crate) fn owner(context: &[u8]) -> Option<u64> {
    parse(context).map(|[id, ..]| id)
}

#[cfg(test)]
mod tests {
    use super::super::messages::Condition;
    use super::*;

    #[test]
    fn retry_uses_a_new_context_and_a_late_response_confirms_only_earlier_reads() {
        let mut reads = ReadIndexQueue::new(7, 9, 5, 70);
        reads.add(1, 0);
        let first = reads.next_round(0, 2).unwrap();
        reads.tick(5);
        reads.add(2, 5);
        let second = reads.next_round(5, 2).unwrap();
        assert_ne!(first, second);
        reads.responded(&first, Response::committed(10), 0);
        assert_eq!(reads.take_completed(), [(1, Ok(10))]);
        reads.responded(&second, Response::committed(12), 0);
        assert_eq!(reads.take_completed(), [(2, Ok(12))]);
    }

    #[test]
    fn unanswered_rounds_stay_bounded_and_end_with_their_reads() {
        let mut reads = ReadIndexQueue::new(7, 9, 1, 500);
        reads.add(1, 0);
        for now in 0..500 {
            assert!(reads.next_round(now, 2).is_some());
            reads.tick(now + 1);
            reads.check().unwrap();
        }
        assert_eq!(reads.take_completed(), [(1, Err(ReadError::TimedOut))]);
        assert_eq!(reads.next_round(500, 2), None);
    }

    #[test]
    fn reads_share_rounds_and_at_most_two_run_at_once() {
        let mut reads = ReadIndexQueue::new(7, 9, 5, 70);
        reads.add(1, 0);
        let first = reads.next_round(0, 2).unwrap();
        reads.add(2, 0);
        let second = reads.next_round(0, 2).unwrap();
        reads.add(3, 0);
        reads.add(4, 0);
        assert_eq!(reads.next_round(0, 2), None);
        reads.responded(&second, Response::committed(8), 0);
        assert_eq!(reads.take_completed(), [(1, Ok(8)), (2, Ok(8))]);
        let third = reads.next_round(0, 2).unwrap();
        reads.responded(&first, Response::committed(7), 0);
        reads.responded(&third, Response::committed(9), 0);
        assert_eq!(reads.take_completed(), [(3, Ok(9)), (4, Ok(9))]);
    }

    #[test]
    fn reused_context_is_found() {
        let mut reads = ReadIndexQueue::new(7, 9, 5, 70);
        for id in 1..=2 {
            reads.add(id, 0);
            reads.next_round(0, 2).unwrap();
        }
        reads.check().unwrap();
        reads.rounds[1].counter = 1;
        reads.check().unwrap_err();
        reads.rounds[1].counter = 3;
        reads.check().unwrap_err();
    }

    #[test]
    fn reads_wait_for_the_next_leader() {
        let mut reads = ReadIndexQueue::new(7, 9, 5, 70);
        reads.add(1, 0);
        let first = reads.next_round(0, 2).unwrap();
        reads.add(2, 0);
        reads.leader_changed();
        reads.responded(&first, Response::committed(3), 0);
        assert_eq!(reads.take_completed(), []);
        let second = reads.next_round(1, 2).unwrap();
        reads.responded(&second, Response::committed(4), 0);
        assert_eq!(reads.take_completed(), [(1, Ok(4)), (2, Ok(4))]);
        reads.add(3, 0);
        reads.tick(70);
        assert_eq!(reads.take_completed(), [(3, Err(ReadError::TimedOut))]);
    }

    fn conditional(index: u64) -> Response {
        let condition = Condition {
            voters: vec![3, 4, 5, 6],
            needed: 2,
        };
        Response {
            committed: 8,
            index,
            is_grant: false,
            condition: Some(condition),
        }
    }

    #[test]
    fn only_different_listed_voters_meet_a_condition() {
        let mut reads = ReadIndexQueue::new(7, 9, 5, 70);
        reads.add(1, 0);
        let context = reads.next_round(0, 2).unwrap();
        reads.same_term(&context, 3);
        reads.responded(&context, conditional(8), 0);
        reads.same_term(&context, 3);
        reads.same_term(&context, 99);
        assert_eq!(reads.take_completed(), []);
        reads.same_term(&context, 5);
        assert_eq!(reads.take_completed(), [(1, Ok(8))]);
    }

    #[test]
    fn round_is_retried_without_term_queries_if_nobody_responds_to_them() {
        let mut reads = ReadIndexQueue::new(7, 9, 5, 70);
        reads.add(1, 0);
        let context = reads.next_round(0, 2).unwrap();
        reads.responded(&context, conditional(8), 0);
        reads.tick(1);
        assert!(reads.trusts_term_queries(1) && reads.next_round(1, 2).is_none());
        reads.tick(2);
        assert!(!reads.trusts_term_queries(2) && reads.next_round(2, 2).is_some());
        assert!(reads.trusts_term_queries(2 + TERM_QUERY_PAUSE_TICKS));
    }

    #[test]
    fn read_of_an_uncommitted_index_waits_for_the_commit_or_the_next_leader_or_its_timeout() {
        let mut reads = ReadIndexQueue::new(7, 9, 5, 70);
        for (id, index) in [(1, 9), (2, 10), (3, 11)] {
            reads.add(id, id);
            let context = reads.next_round(id, 2).unwrap();
            let response = Response {
                condition: None,
                ..conditional(index)
            };
            reads.responded(&context, response, id);
        }
        reads.complete_up_to(9);
        reads.tick(72);
        assert_eq!(
            reads.take_completed(),
            [(1, Ok(9)), (2, Err(ReadError::TimedOut))]
        );
        reads.leader_changed();
        let context = reads.next_round(72, 2).unwrap();
        reads.responded(&context, Response::committed(10), 72);
        assert_eq!(reads.take_completed(), [(3, Ok(10))]);
    }
}
