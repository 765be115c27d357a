//! Stores the objects that describe a timeline: its founding, and the members of the cluster.

use super::facts::Facts;
use super::operation::Operation;
use crate::Timeline;
use crate::format::item::{Kind, MembersName};

/// Returns the object that names the founding of a timeline, if the destination lacks it.
pub(super) fn missing_founding(facts: &Facts, timeline: Timeline) -> Option<Kind> {
    let is_missing = facts.inventory.usage.marks(timeline).foundings.is_empty();
    facts.view.founding.filter(|_| is_missing).map(Kind::Founding)
}

/// Returns the upload of the members, unless the timeline has the same or newer ones. They tell a restore which
/// machines can have newer data.
pub(super) fn store_members(facts: &Facts, timeline: Timeline) -> Option<Operation> {
    let members = facts.members.clone()?;
    // A member with another key stores them again.
    let key = facts.options.key.as_ref().map(|key| key.id()).unwrap_or_default();
    let sum = crc32c::crc32c_append(crc32c::crc32c(&key), &members);
    let newest = facts
        .inventory
        .timelines
        .get(&timeline)
        .and_then(|contents| contents.members);
    if newest.is_some_and(|newest| newest.sum == sum || newest.index > facts.view.applied) {
        return None;
    }
    let name = MembersName {
        index: facts.view.applied,
        serial: newest.map_or(0, |newest| newest.serial.saturating_add(1)),
        sum,
    };
    Some(Operation::Put(
        Kind::Members(name).of(timeline),
        vec![members],
        None,
    ))
}
