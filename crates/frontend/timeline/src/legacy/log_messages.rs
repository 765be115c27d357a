//! The events that version 0.5 made from log messages. Members now report a `MemberEvent` instead.

use crate::event::event;
use model::pb::quorate::console::v1::ClusterEvent;
use model::pb::quorate::console::v1::cluster_event::Kind::{
    self, Availability, Backup, Disk, Election, Membership, Repair, Snapshot,
};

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
    ("rejected a client's credentials", Availability, true, "Rejected a {request} by user {user} from {address}: {reason}."),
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
    Some(event(0, *kind, 0, *is_warning, description).shown)
}
