//! The timeline of the console, as far as this member has recorded it.

use crate::gauges::Gauges;
use crate::monitor::Monitor;
use crate::recent::{Changes, Event, Events, MemberSeries, RecentEvents, RevisionTimes, Series};
use crate::system::time_ms;
use console::pb::{Change, ClientLoad, RevisionTime};
use node::attribution::pb::RejectedClient;

#[derive(Default)]
pub(crate) struct Recorded {
    pub(crate) series: Series,
    pub(crate) member_series: MemberSeries,
    pub(crate) events: Events,
    pub(crate) changes: Changes,
    pub(crate) revisions: RevisionTimes,
    pub(crate) own_events: RecentEvents,
    pub(crate) gauges: Gauges,
    pub(crate) clients: Vec<ClientLoad>,
}

impl Recorded {
    /// Takes the events that wait in the node's queue.
    pub(crate) fn take_events(&mut self, node: &node::Handle) {
        for (time, event) in node.events().take() {
            self.add_own(node, Event::of_member(time.as_millis() as i64, &event));
        }
    }

    pub(crate) fn add_own(&mut self, node: &node::Handle, event: Event) {
        if self.own_events.record(event.clone()) {
            self.events.record(event.at(node.member_id().0));
        }
    }
}

impl Monitor {
    /// Returns the clients that this member has rejected lately, for the timelines of the others.
    pub fn rejected_clients(&self) -> Vec<RejectedClient> {
        self.recorded.lock().own_events.rejected_clients(time_ms())
    }

    /// Returns the time of a revision and its possible error, in milliseconds.
    pub fn revision_time(&self, revision: i64, now_ms: i64) -> Option<(i64, i64)> {
        self.recorded.lock().revisions.time(revision, now_ms)
    }

    /// Returns the times of changes, as far as they are known.
    pub fn times(&self, changes: &[Change]) -> Vec<RevisionTime> {
        let (recorded, now_ms) = (self.recorded.lock(), time_ms());
        let time = |change: &Change| {
            let revision = mvcc::Kv::decode(change.event.as_ref()?.kv.clone()).ok()?.modified;
            let (time_ms, error_ms) = recorded.revisions.time(revision, now_ms)?;
            Some(RevisionTime {
                revision,
                time_ms,
                error_ms,
            })
        };
        let mut times: Vec<RevisionTime> = changes.iter().filter_map(time).collect();
        times.dedup();
        times
    }
}
