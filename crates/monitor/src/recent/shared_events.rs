//! The events that a member keeps for the others.

use crate::recent::event::{Audience, Event, EventList};
use crate::recent::{rejections, repeats};
use model::pb::quorate::attribution::v1::RejectedClient;
use model::pb::quorate::console::v1::ClusterEvent;
use model::pb::quorate::console::v1::cluster_event::Kind;

/// Events that a member keeps for the others, and for how long. They ask every ten seconds.
const RECENT_MAX: usize = 20;
const RECENT_MS: i64 = 120_000;
/// Events about rejected clients have their own room, because anyone can cause them.
const RECENT_REJECTIONS_MAX: usize = 40;
/// Time in which a warning or a compaction is not repeated.
const REPEAT_MS: i64 = 60_000;

/// The latest events of one member, oldest first.
#[derive(Default)]
pub struct RecentEvents(EventList);

impl RecentEvents {
    /// Creates an empty list.
    pub const fn new() -> RecentEvents {
        RecentEvents(EventList::new())
    }

    /// Adds an event, unless it is a warning or a compaction that repeats the last event of its kind. Returns whether it did.
    pub fn record(&mut self, event: Event) -> bool {
        let new = &event.shown;
        let last = self.0.shown().iter().rfind(|old| old.kind == new.kind);
        let is_repeated = last.is_some_and(|last| {
            last.description == new.description && (new.time_ms - last.time_ms).abs() < REPEAT_MS
        });
        if is_repeated && (new.is_warning || new.kind() == Kind::Compaction) {
            return false;
        }
        self.0.insert(self.0.shown().len(), event);
        rejections::trim(&mut self.0, RECENT_REJECTIONS_MAX);
        if self.0.patterns().count() > RECENT_MAX {
            repeats::make_room(&mut self.0, 1);
        }
        true
    }

    /// Removes and returns all events.
    #[cfg(test)]
    pub(crate) fn take(&mut self) -> Vec<ClusterEvent> {
        std::mem::take(&mut self.0).shown().to_vec()
    }

    /// Returns the events of the last minutes that an audience may see.
    pub fn visible_to(&self, audience: Audience, time_ms: i64) -> Vec<ClusterEvent> {
        let visible = self.0.iter().filter(|(_, topic)| topic.is_visible_to(audience));
        let recent = visible.filter(|(event, _)| is_recent(event, time_ms));
        recent.map(|(event, _)| event.clone()).collect()
    }

    /// Returns the clients that were rejected in the last minutes.
    pub(crate) fn rejected_clients(&self, time_ms: i64) -> Vec<RejectedClient> {
        let recent = self.0.iter().filter(|(event, _)| is_recent(event, time_ms));
        recent
            .filter_map(|(event, topic)| Some(rejections::encode(event, topic.party()?)))
            .collect()
    }
}

fn is_recent(event: &ClusterEvent, time_ms: i64) -> bool {
    time_ms - event.time_ms < RECENT_MS
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::MemberEvent;

    #[test]
    fn repeated_warnings_are_left_out() {
        let mut events = RecentEvents::new();
        for time_ms in (0..10_000_000).step_by(10_000) {
            events.record(Event::of_member(time_ms, &MemberEvent::SlowSync));
        }
        assert_eq!(events.visible_to(Audience::User, 10_000_000).len(), 2);
        assert_eq!(events.take().len(), RECENT_MAX);
    }
}
