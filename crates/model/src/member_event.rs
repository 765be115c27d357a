//! Events that only the member to which they happen can know, and the queue in which they wait for its monitor.

use crate::{MemberId, Revision};
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// A member takes its events every second, but not before it serves clients.
const QUEUED_MAX: usize = 100;

/// Something that has happened to a member. Every user may see it, so it must not name a client.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum MemberEvent {
    /// The leader transfers its role on request, or because it stops.
    TransferStarted,
    /// The leader hands over to a member with faster disks.
    HandoverForSpeed {
        to: MemberId,
        reason: &'static str,
        own_ms: u64,
        successor_ms: u64,
    },
    HandoverForPriority {
        to: MemberId,
    },
    StoreStalled,
    StoreRecovered,
    LogStalled,
    LogRecovered,
    SlowSync,
    Lagging,
    CaughtUp,
    /// The leader removes a member to replace it.
    RemovingMember {
        member: MemberId,
        reason: String,
    },
    AddingReplacement {
        member: MemberId,
        reason: &'static str,
    },
    /// An incomplete write was removed from the end of the log.
    TornWrite {
        what: String,
    },
    CorruptFiles {
        part: &'static str,
        reason: String,
    },
    Repairing {
        part: &'static str,
    },
    Repaired {
        part: &'static str,
        /// The pattern of the paths at which the corrupt files are kept.
        kept: String,
    },
    ForcedNewCluster,
    CompactingForQuota,
    SnapshotCreated {
        index: u64,
    },
    SnapshotInstalled {
        index: u64,
    },
    /// The installation of a snapshot continues after a restart.
    InstallationResumed,
    BaseSnapshotUploaded {
        revision: Revision,
    },
    BackupFailed {
        error: String,
    },
    BackupRecovered,
}

/// The events of one member, each with its time since 1970. Clones share them.
#[derive(Clone, Default, Debug)]
pub struct EventQueue(Arc<Mutex<VecDeque<(Duration, MemberEvent)>>>);

impl EventQueue {
    /// Adds an event. A full queue loses its oldest one.
    pub fn push(&self, time_of_day: Duration, event: MemberEvent) {
        let mut events = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        // Several tasks can fail for one cause.
        if events.back().is_some_and(|(_, last)| *last == event) {
            return;
        }
        if events.len() == QUEUED_MAX {
            events.pop_front();
        }
        events.push_back((time_of_day, event));
    }

    /// Removes and returns all events, oldest first.
    pub fn take(&self) -> Vec<(Duration, MemberEvent)> {
        let mut events = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        events.drain(..).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_queue_keeps_its_newest_events_once() {
        let event = |index| (Duration::from_secs(index), MemberEvent::SnapshotCreated { index });
        let (queue, other) = (EventQueue::default(), EventQueue::default());
        for (time, event) in (0..1000).flat_map(|index| [event(index), event(index)]) {
            queue.clone().push(time, event);
        }
        assert_eq!(other.take(), []);
        assert_eq!(queue.take(), Vec::from_iter((900..1000).map(event)));
        assert_eq!(queue.take(), []);
    }
}
