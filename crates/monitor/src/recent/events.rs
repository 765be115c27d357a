//! The latest events of a cluster, in order of time.

use crate::recent::event::{Audience, Event, EventList, Topic};
use crate::recent::{rejections, repeats};
use model::pb::etcdserverpb::Member;
use model::pb::quorate::console::v1::ClusterEvent;

const EVENTS_MAX: usize = 500;
/// Limit for the repetitions of one event, so that they do not bury an incident. Kubernetes compacts 288 times a day.
const REPEATS_MAX: usize = 100;
/// Repetitions that a full list keeps, because how often something happened is part of an incident.
const REPEATS_KEPT: usize = 20;
/// Limit for events about rejected clients, which anyone can cause.
const REJECTIONS_MAX: usize = 100;
/// Length of a description in bytes. Other members send some of them.
const DESCRIPTION_MAX: usize = 400;

/// Events, oldest first.
#[derive(Default)]
pub struct Events(EventList);

impl Events {
    /// Adds an event, unless it is known already.
    pub(crate) fn record(&mut self, mut event: Event) {
        let description = &mut event.shown.description;
        if description.len() > DESCRIPTION_MAX {
            let end = (0..=DESCRIPTION_MAX - '…'.len_utf8()).rfind(|at| description.is_char_boundary(*at));
            *description = format!("{}…", &description[..end.unwrap_or(0)]);
        }
        let new = &event.shown;
        let is_same = |old: &ClusterEvent| {
            (old.time_ms, old.member, &old.description) == (new.time_ms, new.member, &new.description)
        };
        if self.all().iter().any(is_same) {
            return;
        }
        let at = self
            .all()
            .partition_point(|old| old.time_ms <= event.shown.time_ms);
        self.0.insert(at, event);
        rejections::trim(&mut self.0, REJECTIONS_MAX);
        repeats::trim(&mut self.0, REPEATS_MAX);
        if self.all().len() > EVENTS_MAX {
            repeats::make_room(&mut self.0, REPEATS_KEPT);
        }
    }

    /// Adds an event from the status of a member, unless it is known already.
    pub(crate) fn add(&mut self, event: ClusterEvent) {
        self.record(Event {
            shown: event,
            topic: Topic::Other,
        });
    }

    /// Adds the events of another list.
    pub(crate) fn merge(&mut self, other: &Events) {
        for (shown, topic) in other.iter() {
            let shown = shown.clone();
            self.record(Event { shown, topic });
        }
    }

    /// Returns all events, including those that only administrators may see.
    pub fn all(&self) -> &[ClusterEvent] {
        self.0.shown()
    }

    /// Returns the events that an audience may see.
    pub(crate) fn visible_to(&self, audience: Audience) -> Vec<ClusterEvent> {
        let visible = self.iter().filter(|(_, topic)| topic.is_visible_to(audience));
        visible.map(|(event, _)| event.clone()).collect()
    }

    /// Writes the names of members into their events, which outlast their membership.
    pub(crate) fn name(&mut self, members: &[Member]) {
        for member in members.iter().filter(|member| !member.name.is_empty()) {
            self.0.name(member.id, &member.name);
        }
    }

    pub(crate) fn iter(&self) -> impl DoubleEndedIterator<Item = (&ClusterEvent, Topic)> {
        self.0.iter()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::recent::event::event;
    use model::pb::quorate::console::v1::cluster_event::Kind;

    #[test]
    fn events_are_sorted_unique_and_bounded() {
        let mut events = Events::default();
        for time_ms in [2, 1, 2] {
            events.record(event(time_ms, Kind::Alarm, 0, true, "ä".repeat(1000)));
        }
        for time_ms in 3..1000 {
            events.record(event(time_ms, Kind::Compaction, 0, false, String::new()));
        }
        let times: Vec<i64> = events.all().iter().map(|event| event.time_ms).collect();
        assert_eq!((&times[..3], times.len()), (&[1, 2, 900][..], 2 + REPEATS_MAX));
        assert!(events.all()[0].description.len() < DESCRIPTION_MAX + 4);
        for time_ms in 1000..2000 {
            events.record(event(
                time_ms,
                Kind::Election,
                time_ms as u64,
                false,
                String::new(),
            ));
        }
        assert_eq!(events.all().len(), EVENTS_MAX);
    }
}
