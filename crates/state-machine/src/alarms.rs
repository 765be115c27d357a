//! Alarms. Each is raised for one member and restricts the requests that the whole cluster accepts.

use bytes::Bytes;
use model::MemberId;
use model::pb::etcdserverpb::{AlarmMember, AlarmType};
use std::collections::BTreeSet;

/// Active alarms, by type and member.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Alarms(BTreeSet<(i32, MemberId)>);

impl Alarms {
    /// Prefix of alarm rows in the meta column family. Their values are empty.
    pub const PREFIX: &[u8] = b"alarm/";

    /// Returns the alarms of one type, or of all types for `AlarmType::None`.
    pub fn list(&self, alarm: i32) -> Vec<AlarmMember> {
        self.0
            .iter()
            .filter(|(set, _)| alarm == AlarmType::None as i32 || *set == alarm)
            .map(|&(alarm, member)| AlarmMember {
                member_id: member.0,
                alarm,
            })
            .collect()
    }

    /// Returns whether a NOSPACE alarm is active.
    pub fn no_space(&self) -> bool {
        self.any(AlarmType::Nospace)
    }

    /// Returns whether a CORRUPT alarm is active.
    pub fn corrupt(&self) -> bool {
        self.any(AlarmType::Corrupt)
    }

    /// Returns whether no alarm is active.
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn any(&self, alarm: AlarmType) -> bool {
        self.0
            .range((alarm as i32, MemberId(0))..)
            .next()
            .is_some_and(|(set, _)| *set == alarm as i32)
    }

    /// Activates an alarm. Returns whether it was inactive.
    pub(crate) fn activate(&mut self, alarm: i32, member: MemberId) -> bool {
        self.0.insert((alarm, member))
    }

    /// Deactivates an alarm. Returns whether it was active.
    pub(crate) fn deactivate(&mut self, alarm: i32, member: MemberId) -> bool {
        self.0.remove(&(alarm, member))
    }

    /// Returns the row key of an alarm.
    pub fn row(alarm: i32, member: MemberId) -> Bytes {
        let mut key = Alarms::PREFIX.to_vec();
        key.extend(alarm.to_be_bytes());
        key.extend(member.0.to_be_bytes());
        key.into()
    }

    /// Returns the alarm of a row key, unless the key is invalid.
    pub fn decode_row(key: &[u8]) -> Option<AlarmMember> {
        let (alarm, member) = key.strip_prefix(Alarms::PREFIX)?.split_first_chunk()?;
        Some(AlarmMember {
            alarm: i32::from_be_bytes(*alarm),
            member_id: u64::from_be_bytes(member.try_into().ok()?),
        })
    }

    /// Adds the alarm of a row key. Returns false if the key is invalid.
    pub(crate) fn load(&mut self, key: &[u8]) -> bool {
        Alarms::decode_row(key).is_some_and(|row| self.activate(row.alarm, MemberId(row.member_id)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn alarms_survive_encoding() {
        let mut alarms = Alarms::default();
        alarms.activate(AlarmType::Corrupt as i32, MemberId(7));
        let mut loaded = Alarms::default();
        assert!(loaded.load(&Alarms::row(AlarmType::Corrupt as i32, MemberId(7))));
        assert!(!loaded.load(b"alarm/"));
        assert_eq!(alarms, loaded);
        assert!(loaded.corrupt() && !loaded.no_space());
    }
}
