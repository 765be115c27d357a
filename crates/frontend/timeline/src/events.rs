//! The latest events of a cluster, in order of time.

use crate::rejections;
use model::pb::quorate::console::v1::ClusterEvent;
use model::pb::quorate::console::v1::cluster_event::Kind;

const EVENTS_MAX: usize = 500;
/// Limit for routine events, so that they do not displace an incident. Kubernetes compacts 288 times a day.
const ROUTINE_MAX: usize = 100;
/// Limit for events about rejected clients, which anyone can cause.
const REJECTIONS_MAX: usize = 100;
/// Length of a description in bytes. Other members send some of them.
const DESCRIPTION_MAX: usize = 400;

/// Events, oldest first.
#[derive(Default)]
pub struct Events(Vec<ClusterEvent>);

impl Events {
    /// Adds an event, unless it is known already.
    pub fn add(&mut self, mut event: ClusterEvent) {
        if event.description.len() > DESCRIPTION_MAX {
            let end =
                (0..=DESCRIPTION_MAX - '…'.len_utf8()).rfind(|at| event.description.is_char_boundary(*at));
            event.description = format!("{}…", &event.description[..end.unwrap_or(0)]);
        }
        if self.0.contains(&event) {
            return;
        }
        let at = self.0.partition_point(|old| old.time_ms <= event.time_ms);
        self.0.insert(at, event);
        rejections::trim(&mut self.0, REJECTIONS_MAX);
        let mut routine = (0..self.0.len()).filter(|at| is_routine(&self.0[*at]));
        if let Some(oldest) = routine.next().filter(|_| routine.count() >= ROUTINE_MAX) {
            self.0.remove(oldest);
        } else if self.0.len() > EVENTS_MAX {
            self.0.remove(0);
        }
    }

    /// Returns all events.
    pub fn all(&self) -> &[ClusterEvent] {
        &self.0
    }
}

fn is_routine(event: &ClusterEvent) -> bool {
    !event.is_warning && matches!(event.kind(), Kind::Compaction | Kind::Backup)
}

/// Creates an event.
pub(crate) fn event(
    time_ms: i64,
    kind: Kind,
    member: u64,
    is_warning: bool,
    description: String,
) -> ClusterEvent {
    ClusterEvent {
        time_ms,
        kind: kind as i32,
        member,
        description,
        is_warning,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_are_sorted_unique_and_bounded() {
        let mut events = Events::default();
        for time_ms in [2, 1, 2] {
            events.add(event(time_ms, Kind::Alarm, 0, true, "ä".repeat(1000)));
        }
        for time_ms in 3..1000 {
            events.add(event(time_ms, Kind::Compaction, 0, false, String::new()));
        }
        let times: Vec<i64> = events.all().iter().map(|event| event.time_ms).collect();
        assert_eq!((&times[..3], times.len()), (&[1, 2, 900][..], 2 + ROUTINE_MAX));
        assert!(events.all()[0].description.len() < DESCRIPTION_MAX + 4);
        for time_ms in 1000..2000 {
            events.add(event(time_ms, Kind::Election, 0, false, String::new()));
        }
        assert_eq!(events.all().len(), EVENTS_MAX);
    }
}
