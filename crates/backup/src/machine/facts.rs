//! The inputs of the uploader's decisions.

use super::operation::View;
use crate::applied::state::State;
use crate::catalog::inventory::Inventory;
use crate::catalog::usage::compare_foundings;
use crate::{Options, Timeline};
use bytes::Bytes;
use std::sync::Arc;
use std::time::Duration;

/// Returns whether a command can change the data.
pub(crate) type IsWrite = Box<dyn Fn(&[u8]) -> bool + Send>;

/// The member, the time and the known objects. Each part of the machine reads them, and only the machine assigns them.
pub(super) struct Facts {
    pub(crate) cluster: u64,
    pub(crate) own: u64,
    pub(crate) options: Options,
    pub(crate) state: Arc<State>,
    pub(crate) is_write: IsWrite,
    pub(crate) now: Duration,
    /// Steady time of day at `now`.
    pub(crate) now_ms: u64,
    pub(crate) view: View,
    /// The encoded members of the cluster.
    pub(crate) members: Option<Bytes>,
    /// Time at which the member began to stop.
    pub(crate) stopped: Option<Duration>,
    pub(crate) inventory: Inventory,
}

impl Facts {
    /// Returns the time of day at an earlier monotonic time.
    pub(crate) fn time_ms_at(&self, then: Duration) -> u64 {
        self.now_ms.saturating_sub((self.now - then).as_millis() as u64)
    }

    /// Returns the time of the oldest applied entry that the destination lacks.
    pub(crate) fn pending_since(&self) -> Option<Duration> {
        self.state.buffer.lock().backlog.since()
    }

    /// Returns the start of the last complete listing.
    pub(crate) fn listed(&self) -> Duration {
        self.state.health.lock().listed
    }

    /// Returns the time without a new segment after which an uploader with a backlog counts as stalled.
    pub(crate) fn stall_time(&self) -> Duration {
        self.options.interval + Duration::from_secs(1)
    }

    /// Returns whether the timeline is known to belong to another cluster or founding.
    pub(crate) fn is_foreign(&self, timeline: Timeline) -> bool {
        let marks = self.inventory.usage.marks(timeline);
        timeline.cluster != self.cluster || marks.is_foreign(self.view.founding)
    }

    /// Returns whether the timeline is known to belong to the founding of this member.
    pub(crate) fn is_own(&self, timeline: Timeline) -> bool {
        let founding = self.inventory.usage.marks(timeline).founding();
        !self.is_foreign(timeline) && compare_foundings(self.view.founding, founding).is_one_history()
    }
}
