//! Slows the log down to the rate at which the members apply it.
//!
//! A commit needs only the members' disks, so entries can be committed faster than they are applied. The leader lets
//! proposals wait while it lags itself, or while a majority does. One slow follower therefore slows only its own clients.
//! A member whose state machine makes no progress at all does not count: waiting for it would stop the cluster.
//!
//! Followers report their lag in the `reject_hint` of heartbeat responses, which etcd and older versions ignore.

use std::collections::{BTreeMap, VecDeque};

use raft::eraftpb::{Message, MessageType};

use super::RaftCore;

/// Flag in the heartbeat responses of a follower that lags.
const LAGS: u64 = 1;

/// Ticks for which a committed entry may wait before a member lags; the first may be a fraction of an interval.
const LAG_TICKS: u64 = 3;

/// Ticks for which the report of a follower counts.
const REPORT_TICKS: u64 = 3;

/// Maximum number of samples. Only the oldest one matters.
const SAMPLES_MAX: usize = 1024;

#[derive(Default)]
pub(super) struct ApplyLag {
    /// Ticks, with the index that could have been applied then. None of them is applied yet.
    samples: VecDeque<(u64, u64)>,
    progress_tick: u64,
    /// Followers that lag, with the tick of their report.
    followers: BTreeMap<u64, u64>,
}

impl ApplyLag {
    pub fn applied(&mut self, index: u64, now: u64) {
        self.progress_tick = now;
        while self.samples.front().is_some_and(|(_, sample)| *sample <= index) {
            self.samples.pop_front();
        }
    }

    pub fn read_report(&mut self, response: &Message, now: u64) {
        match response.reject_hint & LAGS {
            0 => self.followers.remove(&response.from),
            _ => self.followers.insert(response.from, now),
        };
    }
}

impl RaftCore {
    pub(super) fn tick_apply_lag(&mut self) {
        let (lag, now) = (&mut self.apply_lag, self.now);
        let (index, applied) = (self.positions.handed_out, self.positions.applied);
        if index > lag.samples.back().map_or(applied, |(_, index)| *index) && lag.samples.len() < SAMPLES_MAX
        {
            lag.samples.push_back((now, index));
        }
        lag.followers.retain(|_, tick| now - *tick < REPORT_TICKS);
    }

    /// Returns the ticks for which the oldest committed entry has waited for the state machine.
    pub(crate) fn apply_delay(&self) -> u64 {
        let oldest = self.apply_lag.samples.front();
        oldest.map_or(0, |(tick, _)| self.now - tick)
    }

    pub(super) fn lags(&self) -> bool {
        self.apply_delay() >= LAG_TICKS
            && self.now - self.apply_lag.progress_tick < self.options.election_ticks as u64
    }

    pub(super) fn report_apply_lag(&self, message: &mut Message) {
        if message.get_msg_type() == MessageType::MsgHeartbeatResponse && self.lags() {
            message.reject_hint = LAGS;
        }
    }

    /// Returns whether a leader must let proposals wait.
    pub(super) fn waits_for_appliers(&self) -> bool {
        let followers = &self.apply_lag.followers;
        let majority_lags = || {
            let voters = self.raw.raft.prs().conf().voters().ids();
            2 * voters.iter().filter(|id| followers.contains_key(id)).count() > voters.len()
        };
        self.lags() || (!followers.is_empty() && majority_lags())
    }
}
