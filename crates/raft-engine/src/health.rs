//! The speed of a member's disks, and what follows from it.

use std::time::Duration;

/// Leader priority of a member that has not set one, or that runs etcd.
pub const DEFAULT_LEADER_PRIORITY: u16 = 100;

/// State of a member's log and state machine, as of the last tick or change of its role.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Health {
    /// Typical duration of a write of the log with its sync, or that of the running one if it is longer.
    pub sync_time: Duration,
    /// The same for applying a group of entries.
    pub apply_time: Duration,
    /// Whether the member is far behind, while the leader serves its clients in time.
    pub is_lagging: bool,
    /// Leader priority of this member.
    pub priority: u16,
    /// The voter to which this leader would hand over. `None` on other members, and if no voter has caught up.
    pub successor: Option<u64>,
    /// Whether the leader could commit nothing without this member. False under a leader that does not report it.
    pub is_needed: bool,
    /// Whether so many processes of voters seem to be gone that the others are not a quorum without this voter.
    pub others_lack_quorum: bool,
    /// The last term in which this member has campaigned because the leader asked it to take over; 0 if there is none.
    pub asked_term: u64,
    /// The tick of the last heartbeat from a leader.
    pub heartbeat_tick: u64,
}

/// Reasons why a leader hands over by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum HandoverReason {
    /// A write of the log does not complete.
    StalledLog,
    /// The state machine does not return.
    StalledStore,
    /// Another member syncs its log much faster.
    SlowLog,
    /// Another member applies entries much faster.
    SlowStore,
    /// Another member has a higher priority.
    Priority,
}

impl HandoverReason {
    /// All reasons.
    pub const ALL: &[HandoverReason] = &[
        Self::StalledLog,
        Self::StalledStore,
        Self::SlowLog,
        Self::SlowStore,
        Self::Priority,
    ];

    /// Returns the name for metrics.
    pub fn name(self) -> &'static str {
        match self {
            Self::StalledLog => "stalled_log",
            Self::StalledStore => "stalled_store",
            Self::SlowLog => "slow_log",
            Self::SlowStore => "slow_store",
            Self::Priority => "priority",
        }
    }

    /// Returns the text for the log.
    pub fn description(self) -> &'static str {
        match self {
            Self::StalledLog => "the disk of its log has stalled",
            Self::StalledStore => "its store has stalled",
            Self::SlowLog => "the disk of its log is slow",
            Self::SlowStore => "its store is slow",
            Self::Priority => "the successor has a higher priority",
        }
    }

    pub(crate) fn is_stall(self) -> bool {
        matches!(self, Self::StalledLog | Self::StalledStore)
    }
}
