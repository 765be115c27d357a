//! Linearizable reads: batches requests into rounds of raft's ReadIndex, and retries rounds.
//!
//! Raft identifies a round by a context that we choose, and accepts a response for a context whenever it arrives. If a
//! context were used twice, a response to its first use could confirm the second one, although it was sent before the
//! second request: a stale read (etcd #20418). So a context consists of member ID, boot ID and a counter, and is never
//! reused, not even for a retry. Responses to an abandoned context are ignored.

use std::collections::VecDeque;

use raft::ReadState;
use seeded_bugs::{SeededBug, seeded_bug};

use super::raft_node::RaftNode;
use super::violation::{InvariantViolation, ensure};
use crate::{EngineBug, ReadError};

/// Maximum number of concurrent rounds. With one, a request that just misses a round waits for two; more than two only
/// add heartbeats.
const ROUNDS_MAX: usize = 2;

/// Length of a context in bytes.
const CONTEXT_BYTES: usize = 24;

/// A group of reads that share one outcome.
#[derive(Clone, Copy, Debug)]
struct PendingRead {
    id: u64,
    since: u64,
}

struct Round {
    counter: u64,
    started: u64,
    reads: Vec<PendingRead>,
}

pub(super) struct ReadIndexQueue {
    id: u64,
    boot_id: u64,
    /// Counter of the newest round.
    counter: u64,
    waiting: Vec<PendingRead>,
    rounds: VecDeque<Round>,
    retry_ticks: u64,
    timeout_ticks: u64,
    completed: Vec<(u64, Result<u64, ReadError>)>,
}

impl ReadIndexQueue {
    pub fn new(id: u64, boot: u64, retry_ticks: u64, timeout_ticks: u64) -> Self {
        Self {
            id,
            boot_id: boot,
            counter: 0,
            waiting: Vec::new(),
            rounds: VecDeque::new(),
            retry_ticks,
            timeout_ticks,
            completed: Vec::new(),
        }
    }

    pub fn add(&mut self, number: u64, now: u64) {
        self.waiting.push(PendingRead {
            id: number,
            since: now,
        });
    }

    /// Passes the waiting reads to raft. Before its first commit, a leader silently drops reads, also those of followers.
    #[seeded_bug(EngineBug::ReadBeforeFirstCommit, raft.has_committed_in_term() => _ || !raft.is_leader())]
    pub fn flush(&mut self, raft: &mut RaftNode) {
        if raft.leader() != 0
            && raft.has_committed_in_term()
            && let Some(context) = self.next_round(raft.now())
        {
            raft.read_index(context);
        }
    }

    /// Starts a round for all waiting reads and returns its context; `None` if there are none or too many rounds. Call
    /// only when raft would not drop it.
    #[seeded_bug(SeededBug::ReadContextReused, self.counter += 1 => self.counter = 1)]
    fn next_round(&mut self, now: u64) -> Option<Vec<u8>> {
        if self.waiting.is_empty() || self.rounds.len() >= ROUNDS_MAX {
            return None;
        }
        self.counter += 1;
        let reads = std::mem::take(&mut self.waiting);
        self.rounds.push_back(Round {
            counter: self.counter,
            started: now,
            reads,
        });
        Some(
            [self.id, self.boot_id, self.counter]
                .map(u64::to_be_bytes)
                .concat(),
        )
    }

    pub fn confirmed_all(&mut self, rounds: Vec<ReadState>) {
        for round in rounds {
            self.confirmed(&round.request_ctx, round.index);
        }
    }

    /// Completes the reads of a round that was confirmed at `index`.
    fn confirmed(&mut self, context: &[u8], index: u64) {
        let Some([id, boot, counter]) = parse(context) else {
            return;
        };
        if (id, boot) != (self.id, self.boot_id) {
            return;
        }
        if let Some(at) = self.rounds.iter().position(|round| round.counter == counter)
            && let Some(round) = self.rounds.remove(at)
        {
            self.completed
                .extend(round.reads.iter().map(|read| (read.id, Ok(index))));
        }
    }

    /// Abandons all current rounds because the leader or the term has changed: they may never get a response. Their reads
    /// wait for the new leader.
    pub fn leader_changed(&mut self) {
        let reads = self.rounds.drain(..).flat_map(|round| round.reads);
        self.waiting.splice(0..0, reads);
    }

    /// Fails the reads that wait for a leader.
    pub fn withdraw(&mut self) {
        let waiting = self.waiting.drain(..);
        self.completed
            .extend(waiting.map(|read| (read.id, Err(ReadError::NoLeader))));
    }

    /// Fails reads whose timeout has expired, and retries rounds that got no response.
    pub fn tick(&mut self, now: u64) {
        let Self {
            waiting,
            rounds,
            completed: done,
            ..
        } = self;
        if rounds.iter().any(|round| now - round.started >= self.retry_ticks) {
            waiting.splice(0..0, rounds.drain(..).flat_map(|round| round.reads));
        }
        waiting.retain(|read| {
            let expired = now - read.since >= self.timeout_ticks;
            if expired {
                done.push((read.id, Err(ReadError::TimedOut)));
            }
            !expired
        });
    }

    /// Checks that no context is used twice: a late response could otherwise confirm a stale read.
    pub fn check(&self) -> Result<(), InvariantViolation> {
        let counters = || self.rounds.iter().map(|round| round.counter);
        ensure!(
            counters().is_sorted_by(|one, next| one < next)
                && counters().all(|counter| counter <= self.counter)
                && self.rounds.len() <= ROUNDS_MAX,
            "read rounds {:?} are out of order, or beyond the newest one, {}",
            counters().collect::<Vec<_>>(),
            self.counter
        );
        Ok(())
    }

    pub fn take_completed(&mut self) -> Vec<(u64, Result<u64, ReadError>)> {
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
pub(super) fn owner(context: &[u8]) -> Option<u64> {
    parse(context).map(|[id, ..]| id)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_uses_a_new_context_and_ignores_responses_to_the_old_one() {
        let mut reads = ReadIndexQueue::new(7, 9, 5, 70);
        reads.add(1, 0);
        let first = reads.next_round(0).unwrap();
        reads.tick(5);
        let second = reads.next_round(5).unwrap();
        assert_ne!(first, second);
        reads.confirmed(&first, 10);
        assert_eq!(reads.take_completed(), []);
        reads.confirmed(&second, 12);
        assert_eq!(reads.take_completed(), [(1, Ok(12))]);
    }

    #[test]
    fn reads_share_rounds_and_at_most_two_run_at_once() {
        let mut reads = ReadIndexQueue::new(7, 9, 5, 70);
        reads.add(1, 0);
        let first = reads.next_round(0).unwrap();
        reads.add(2, 0);
        let second = reads.next_round(0).unwrap();
        reads.add(3, 0);
        reads.add(4, 0);
        assert_eq!(reads.next_round(0), None);
        reads.confirmed(&second, 8);
        assert_eq!(reads.take_completed(), [(2, Ok(8))]);
        let third = reads.next_round(0).unwrap();
        reads.confirmed(&first, 7);
        reads.confirmed(&third, 9);
        assert_eq!(reads.take_completed(), [(1, Ok(7)), (3, Ok(9)), (4, Ok(9))]);
    }

    #[test]
    fn reused_context_is_found() {
        let mut reads = ReadIndexQueue::new(7, 9, 5, 70);
        for id in 1..=2 {
            reads.add(id, 0);
            reads.next_round(0).unwrap();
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
        let first = reads.next_round(0).unwrap();
        reads.add(2, 0);
        reads.leader_changed();
        reads.confirmed(&first, 3);
        assert_eq!(reads.take_completed(), []);
        let second = reads.next_round(1).unwrap();
        reads.confirmed(&second, 4);
        assert_eq!(reads.take_completed(), [(1, Ok(4)), (2, Ok(4))]);
        reads.add(3, 0);
        reads.tick(70);
        assert_eq!(reads.take_completed(), [(3, Err(ReadError::TimedOut))]);
    }
}
