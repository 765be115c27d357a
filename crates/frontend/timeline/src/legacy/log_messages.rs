//! Events that only the log of one member shows.

use crate::events::event;
use crate::rejections::{self, names_client};
use model::pb::quorate::console::v1::ClusterEvent;
use model::pb::quorate::console::v1::cluster_event::Kind::{
    self, Availability, Backup, Disk, Election, Membership, Repair, Snapshot,
};

/// Beginning of the description of a leader's transfer of its role.
pub(crate) const HANDOVER: &str = "Hands over the leadership";

/// Log message, kind, whether it is a warning, and the description with fields of the message in braces.
#[rustfmt::skip]
const MESSAGES: &[(&str, Kind, bool, &str)] = &[
    ("leadership transfer starting", Election, false, "Hands over the leadership."),
    ("handing over leadership to a faster member", Election, true, "Hands over the leadership to member {to}, because {reason}: {own_ms} ms instead of {successor_ms} ms."),
    ("handing over leadership to a member with a higher priority", Election, false, "Hands over the leadership to member {to}, which has a higher priority."),
    ("store stalled: no entry applied within two election timeouts", Disk, true, "The store has not applied an entry for two election timeouts."),
    ("store recovered", Disk, false, "The store applies entries again."),
    ("member lags behind the others", Disk, true, "Lags so far behind the leader that clients should use other members."),
    ("member has stopped lagging", Disk, false, "Has stopped lagging."),
    ("WAL disk stalled: no write completed within the election timeout", Disk, true, "The disk has not completed a write of the log for an election timeout."),
    ("WAL disk recovered", Disk, false, "The disk completes writes of the log again."),
    ("member replacement: removing member", Membership, true, "Removes member {member} to replace it: {reason}."),
    ("member replacement: adding learner", Membership, false, "Adds member {member} as a replacement: {reason}."),
    ("truncated an incomplete write at the end of the WAL", Repair, true, "Removed an incomplete write from the end of the log: {what}."),
    ("Recovering from snapshot backend: finishing an interrupted installation", Repair, true, "Finishes the installation of a snapshot that was interrupted."),
    ("found corrupt files; check the disk", Disk, true, "Found corrupt files in its {part}: {reason}."),
    ("repairing this member with the data of another one", Repair, true, "Stopped serving to repair its {part}."),
    ("repaired this member", Repair, false, "Repaired its {part} with the data of another member. The corrupt files are {kept}."),
    ("forcing a new cluster with this member only", Repair, true, "Was forced to form a new cluster alone."),
    ("rejected a client's credentials", Availability, true, rejections::NAMED),
    ("rejected the credentials of further clients", Availability, true, rejections::UNNAMED),
    ("compacting the oldest history to stay within the quota", Disk, true, "Discards the oldest history to stay within the quota."),
    ("created snapshot for follower", Snapshot, false, "Created a snapshot at index {index} for a member that is behind."),
    ("applied snapshot", Snapshot, false, "Replaced its data with the leader's snapshot at index {index}."),
    ("uploaded a base snapshot", Backup, false, "Uploaded a base snapshot at revision {revision}."),
    ("continuous backup failed; retrying", Backup, true, "Cannot upload the continuous backup: {error}."),
    ("continuous backup works again", Backup, false, "Uploads the continuous backup again."),
];

/// Returns the event of a log message, without time and member. The values of `fields` can be in quotes.
pub fn event_of_log(message: &str, fields: &[(&str, String)]) -> Option<ClusterEvent> {
    let (_, kind, is_warning, template) = MESSAGES.iter().find(|known| known.0 == message)?;
    let mut description = String::new();
    // Every second part is the name of a field.
    for (number, part) in template.split(['{', '}']).enumerate() {
        let value = || {
            fields
                .iter()
                .find(|(name, _)| *name == part)
                .map_or("?", |(_, value)| value)
        };
        description += if number % 2 == 0 {
            part
        } else {
            value().trim_matches('"')
        };
    }
    Some(event(0, *kind, 0, *is_warning, description))
}

/// Events that a member keeps for the others, and for how long. They ask every ten seconds.
const RECENT_MAX: usize = 20;
const RECENT_MS: i64 = 120_000;
/// Events about rejected clients have their own room, because anyone can cause them.
const RECENT_REJECTIONS_MAX: usize = 40;
/// Time in which a warning is not repeated.
const REPEAT_MS: i64 = 60_000;

/// The latest events of one member, oldest first.
#[derive(Default)]
pub struct RecentEvents(Vec<ClusterEvent>);

impl RecentEvents {
    /// Creates an empty list.
    pub const fn new() -> RecentEvents {
        RecentEvents(Vec::new())
    }

    /// Adds an event, unless it repeats the last warning of its kind.
    pub fn add(&mut self, event: ClusterEvent) {
        let last = self.0.iter().rfind(|old| old.kind == event.kind);
        let is_repeated = last.is_some_and(|last| {
            last.description == event.description && (event.time_ms - last.time_ms).abs() < REPEAT_MS
        });
        if !(event.is_warning && is_repeated) {
            self.0.push(event);
        }
        rejections::trim(&mut self.0, RECENT_REJECTIONS_MAX);
        let mut others = (0..self.0.len()).filter(|at| !names_client(&self.0[*at]));
        if let Some(oldest) = others.next().filter(|_| others.count() >= RECENT_MAX) {
            self.0.remove(oldest);
        }
    }

    /// Removes and returns all events.
    pub fn take(&mut self) -> Vec<ClusterEvent> {
        std::mem::take(&mut self.0)
    }

    /// Returns the events of the last minutes.
    pub fn recent(&self, time_ms: i64) -> Vec<ClusterEvent> {
        let recent = self.0.iter().filter(|event| time_ms - event.time_ms < RECENT_MS);
        recent.cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;

    #[test]
    fn fields_are_inserted_and_repeated_warnings_left_out() {
        let fields = [("error", "\"no {route}\"".to_owned())];
        let failed = event_of_log("continuous backup failed; retrying", &fields).unwrap();
        assert_eq!(
            failed.description,
            "Cannot upload the continuous backup: no {route}."
        );
        assert_eq!(event_of_log("request stats", &fields), None);
        let mut events = RecentEvents::new();
        for time_ms in (0..10_000_000).step_by(10_000) {
            events.add(ClusterEvent {
                time_ms,
                ..failed.clone()
            });
        }
        assert_eq!(events.recent(10_000_000).len(), 2);
        assert_eq!(events.take().len(), RECENT_MAX);
    }

    fn sources(directory: &Path, all: &mut String) {
        for entry in std::fs::read_dir(directory).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir()
                && !["timeline", "testing", "tests"]
                    .iter()
                    .any(|name| path.ends_with(name))
            {
                sources(&path, all);
            } else if path.extension().is_some_and(|extension| extension == "rs") {
                *all += &std::fs::read_to_string(path).unwrap();
            }
        }
    }

    /// Fault: a log message is reworded, and its event silently disappears.
    #[test]
    fn all_messages_are_logged_somewhere() {
        let mut all = String::new();
        sources(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../.."), &mut all);
        let messages = MESSAGES.iter().map(|known| known.0);
        let missing: Vec<&str> = messages
            .filter(|text| !all.contains(&format!("\"{text}\"")))
            .collect();
        assert_eq!(missing, [""; 0]);
    }
}
