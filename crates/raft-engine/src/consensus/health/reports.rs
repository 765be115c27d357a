//! The reports of members about their speed, and the own observations of a leader.
//!
//! Reports are in the `reject_hint` of heartbeats and their responses, which etcd leaves empty and
//! ignores. Its lowest bit belongs to `forwarding` and `apply_lag`.

use std::collections::{BTreeMap, VecDeque};

use super::lagging::LeaderHealth;

/// Flag in both directions: the other bits are a report.
const REPORTS: u64 = 1 << 1;
/// Flags of a leader.
const LEADER_HEALTHY: u64 = 1 << 2;
pub(super) const NEEDS_RECEIVER: u64 = 1 << 3;
/// Flags and positions of the fields of a [`Report`].
const IN_COOLDOWN: u64 = 1 << 2;
const TRANSFERRED_ON_REQUEST: u64 = 1 << 3;
const IS_BLOCKED: u64 = 1 << 4;
const PRIORITY_SHIFT: u32 = 12;
const DELAY_SHIFT: u32 = 28;

/// Ticks for which a leader remembers the end of its log.
const HISTORY_TICKS: usize = 64;

/// Ticks with entries in flight over which the delay of acknowledgements is observed.
const ACKNOWLEDGEMENT_TICKS: usize = 10;

/// The state of a follower.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Report {
    /// Expected duration of its syncs and applies.
    pub(crate) delay_ms: u32,
    pub(crate) priority: u16,
    /// It has transferred leadership lately because its disks were slow.
    pub(crate) in_cooldown: bool,
    /// Its last term as leader ended with a requested transfer.
    pub(crate) transferred_on_request: bool,
    /// It cannot process more entries or a snapshot.
    pub(crate) is_blocked: bool,
}

impl Report {
    pub(crate) fn encode(self) -> u64 {
        REPORTS
            | (u64::from(self.in_cooldown) * IN_COOLDOWN)
            | (u64::from(self.transferred_on_request) * TRANSFERRED_ON_REQUEST)
            | (u64::from(self.is_blocked) * IS_BLOCKED)
            | (u64::from(self.priority) << PRIORITY_SHIFT)
            | (u64::from(self.delay_ms) << DELAY_SHIFT)
    }

    pub(crate) fn decode(hint: u64) -> Option<Report> {
        (hint & REPORTS != 0).then_some(Report {
            delay_ms: (hint >> DELAY_SHIFT) as u32,
            priority: (hint >> PRIORITY_SHIFT) as u16,
            in_cooldown: hint & IN_COOLDOWN != 0,
            transferred_on_request: hint & TRANSFERRED_ON_REQUEST != 0,
            is_blocked: hint & IS_BLOCKED != 0,
        })
    }
}

/// Encodes the report of a leader: whether it commits and applies in time.
pub(super) fn encode_leader(is_healthy: bool) -> u64 {
    REPORTS | (u64::from(is_healthy) * LEADER_HEALTHY)
}

pub(super) fn decode_leader(hint: u64) -> LeaderHealth {
    match (hint & REPORTS != 0, hint & LEADER_HEALTHY != 0) {
        (false, _) => LeaderHealth::Unknown,
        (true, true) => LeaderHealth::Healthy,
        (true, false) => LeaderHealth::Unhealthy,
    }
}

/// A leader's knowledge of a follower.
#[derive(Default)]
pub(super) struct Follower {
    /// Tick of its last heartbeat response.
    pub(crate) heard_tick: u64,
    /// Last tick at which the leader may have repeated an unanswered probe.
    pub(crate) probed_tick: Option<u64>,
    /// `None` if it runs etcd.
    pub(crate) report: Option<Report>,
    /// Ticks for which its oldest unacknowledged entry had waited, at the last ticks with entries in flight.
    waits: VecDeque<u64>,
}

impl Follower {
    pub(crate) fn observe_wait(&mut self, ticks: u64) {
        if self.waits.len() == ACKNOWLEDGEMENT_TICKS {
            self.waits.pop_front();
        }
        self.waits.push_back(ticks);
    }

    /// Returns the most whole ticks that an acknowledgement has taken lately.
    pub(crate) fn longest_wait(&self) -> u64 {
        self.waits.iter().copied().max().unwrap_or(0)
    }
}

/// The observations of one leader in one term.
#[derive(Default)]
pub(super) struct Observations {
    pub(crate) followers: BTreeMap<u64, Follower>,
    /// Ticks at which the log had grown, with its last index.
    history: VecDeque<(u64, u64)>,
}

impl Observations {
    /// Records the end of the log at a tick. Returns whether it has grown.
    pub(crate) fn observe_log(&mut self, now: u64, last_index: u64) -> bool {
        let has_grown = self.history.back().is_none_or(|(_, last)| *last < last_index);
        if has_grown {
            if self.history.len() == HISTORY_TICKS {
                self.history.pop_front();
            }
            self.history.push_back((now, last_index));
        }
        has_grown
    }

    /// Returns the whole ticks for which the entry after `index` has been in the log.
    pub(crate) fn age_after(&self, index: u64, now: u64) -> u64 {
        let first = self.history.iter().find(|(_, last)| *last > index);
        first.map_or(0, |(tick, _)| now - tick)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Older versions close the connection for numbers from 2^62 on.
    #[test]
    fn reports_survive_encoding_and_fit_into_a_message() {
        let largest = Report {
            delay_ms: u32::MAX,
            priority: u16::MAX,
            in_cooldown: true,
            transferred_on_request: true,
            is_blocked: true,
        };
        for report in [
            Report::default(),
            largest,
            Report {
                priority: 0,
                in_cooldown: false,
                ..largest
            },
        ] {
            assert_eq!(Report::decode(report.encode() | 1), Some(report));
            assert!(report.encode() < 1 << 62 && report.encode() & 1 == 0);
        }
        assert_eq!(Report::decode(1), None);
    }
}
