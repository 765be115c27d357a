//! Stores the members of the cluster, so that a restore knows which machines can have newer data.

use super::{Machine, Operation};
use crate::Timeline;
use crate::item::{Kind, MembersName};
use bytes::Bytes;

impl Machine {
    /// Records the encoded members. They must not be older than the applied index of the next poll.
    pub fn set_members(&mut self, members: Option<Bytes>) {
        self.members = members;
    }

    /// Returns the upload of the members, unless the timeline has the same or newer ones.
    pub(super) fn store_members(&self, timeline: Timeline) -> Option<Operation> {
        let members = self.members.clone()?;
        // A member with another key stores them again.
        let key = self.options.key.as_ref().map(|key| key.id()).unwrap_or_default();
        let sum = crc32c::crc32c_append(crc32c::crc32c(&key), &members);
        let newest = self.contents().and_then(|contents| contents.members);
        if newest.is_some_and(|newest| newest.sum == sum || newest.index > self.view.applied) {
            return None;
        }
        let name = MembersName {
            index: self.view.applied,
            serial: newest.map_or(0, |newest| newest.serial.saturating_add(1)),
            sum,
        };
        Some(Operation::Put(
            Kind::Members(name).of(timeline),
            vec![members],
            None,
        ))
    }
}
