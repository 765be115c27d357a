//! Slows the log down to the rate at which the members apply it.
//!
//! A commit needs only the members' disks, so entries can be committed faster than they are applied. The leader lets
//! proposals wait while it lags itself, or while a majority does. One slow follower therefore slows only its own clients.
//! A member whose state machine makes no progress at all does not count: waiting for it would stop the cluster.
//!
//! Followers report their lag in the `reject_hint` of heartbeat responses, which etcd ignores.

use std::collections::{BTreeMap, VecDeque};

use raft::eraftpb::Message;

use crate::consensus::raft_node::RaftNode;

/// Flag in the heartbeat responses of a follower that lags.
const LAGS: u64 = 1;

/// Ticks for which a committed entry may wait before a member lags; the first may be a fraction of an interval.
const LAG_TICKS: u64 = 3;

/// Ticks for which the report of a follower counts.
const REPORT_TICKS: u64 = 3;

/// Maximum number of samples. Only the oldest one matters.
const SAMPLES_MAX: usize = 1024;

#[derive(Default)]
pub(crate) struct ApplyLag {
    /// Ticks, with the index that could have been applied then. None of them is applied yet.
    samples: VecDeque<(u64, u64)>,
    progress_tick: u64,
    /// Followers that lag, with the tick of their report.
    followers: BTreeMap<u64, u64>,
}

impl ApplyLag {
    pub(crate) fn applied(&mut self, index: u64, now: u64) {
        self.progress_tick = now;
        while self.samples.front().is_some_and(|(_, sample)| *sample <= index) {
            self.samples.pop_front();
        }
    }

    pub(crate) fn read_report(&mut self, response: &Message, now: u64) {
        match response.reject_hint & LAGS {
            0 => self.followers.remove(&response.from),
            _ => self.followers.insert(response.from, now),
        };
    }

    pub(crate) fn tick(&mut self, now: u64, handed_out: u64, applied: u64) {
        let sampled = self.samples.back().map_or(applied, |(_, index)| *index);
        if handed_out > sampled && self.samples.len() < SAMPLES_MAX {
            self.samples.push_back((now, handed_out));
        }
        self.followers.retain(|_, tick| now - *tick < REPORT_TICKS);
    }

    /// Returns the ticks for which the oldest committed entry has waited for the state machine.
    pub(crate) fn delay(&self, now: u64) -> u64 {
        self.samples.front().map_or(0, |(tick, _)| now - tick)
    }

    pub(crate) fn lags(&self, raft: &RaftNode) -> bool {
        self.delay(raft.now()) >= LAG_TICKS && raft.now() - self.progress_tick < raft.election_ticks()
    }

    pub(crate) fn add_report(&self, raft: &RaftNode, response: &mut Message) {
        if self.lags(raft) {
            response.reject_hint = LAGS;
        }
    }

    /// Returns whether a leader must let proposals wait.
    pub(crate) fn holds_proposals(&self, raft: &RaftNode) -> bool {
        self.lags(raft)
            || (!self.followers.is_empty() && raft.holds_for_majority(|id| self.followers.contains_key(id)))
    }
}
