//! Contents of the file in which a member keeps its events: a header, and then for each event its length (2 bytes), its
//! CRC-32C (4) and the encoded `ClusterEvent`. Integers are big endian.
//!
//! The header is `QRTEVNT1`. An event about a rejected client has its description in field 101, a `RejectedClient` message.

use crate::recent::event::{Event, Topic};
use crate::recent::events::Events;
use crate::recent::rejections::{self, Party};
use model::pb::quorate::attribution::v1::RejectedClient;
use model::pb::quorate::console::v1::ClusterEvent;
use prost::Message;

const HEADER: &[u8] = b"QRTEVNT1";
/// Length of an encoded event, whose description is limited.
const EVENT_BYTES_MAX: usize = 500;
/// Version 0.5 wrote a rejected client without field 101. Only this start of its description marks it.
const REJECTION_OF_0_5: &str = "Rejected a ";

impl Events {
    /// Size that no file of events exceeds.
    pub(crate) const FILE_BYTES_MAX: usize = 256 << 10;

    /// Returns the contents of the file.
    pub fn to_file(&self) -> Vec<u8> {
        let mut file = HEADER.to_vec();
        for (event, topic) in self.iter() {
            let event = encode(event, topic);
            file.extend((event.len() as u16).to_be_bytes());
            file.extend(crc32c::crc32c(&event).to_be_bytes());
            file.extend(event);
        }
        file
    }

    /// Adds all intact events of a file. Returns whether a part of it was damaged.
    pub fn add_file(&mut self, file: &[u8]) -> bool {
        let mut rest = file.strip_prefix(HEADER).unwrap_or(file);
        let mut is_damaged = rest.len() == file.len();
        while !rest.is_empty() {
            // After damage, the next event can begin at any byte.
            let found = first_event(rest);
            is_damaged |= found.is_none();
            rest = found.as_ref().map_or(&rest[1..], |(_, after)| after);
            if let Some((event, _)) = found {
                self.record(event);
            }
        }
        is_damaged
    }
}

/// The part of an event that only administrators may see.
#[derive(Message)]
struct Restricted {
    /// Without its time.
    #[prost(message, optional, tag = "101")]
    client: Option<RejectedClient>,
}

fn encode(event: &ClusterEvent, topic: Topic) -> Vec<u8> {
    let mut event = event.clone();
    let client = topic.party().map(|party| RejectedClient {
        time_ms: 0,
        ..rejections::encode(&event, party)
    });
    if client.is_some() {
        event.description.clear();
    }
    let restricted = Restricted { client };
    if event.encoded_len() + restricted.encoded_len() > EVENT_BYTES_MAX {
        event.member_name.clear();
    }
    [event.encode_to_vec(), restricted.encode_to_vec()].concat()
}

fn decode(bytes: &[u8]) -> Option<Event> {
    let shown = ClusterEvent::decode(bytes).ok()?;
    let topic = match shown.description.starts_with(REJECTION_OF_0_5) {
        true => Topic::RejectedClient(Party::default()),
        false => Topic::Other,
    };
    let mut event = Event { shown, topic };
    if let Some(client) = Restricted::decode(bytes).ok()?.client.map(Event::from) {
        (event.shown.description, event.topic) = (client.shown.description, client.topic);
    }
    Some(event)
}

fn first_event(bytes: &[u8]) -> Option<(Event, &[u8])> {
    let (len, rest) = bytes.split_first_chunk()?;
    let (checksum, rest) = rest.split_first_chunk()?;
    // Not empty, because zeros would be an event with a valid checksum.
    let len =
        Some(usize::from(u16::from_be_bytes(*len))).filter(|len| (1..=EVENT_BYTES_MAX).contains(len))?;
    let (event, rest) = rest.split_at_checked(len)?;
    let is_intact = crc32c::crc32c(event) == u32::from_be_bytes(*checksum);
    Some((is_intact.then(|| decode(event))??, rest))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::recent::event::event;
    use model::pb::quorate::console::v1::cluster_event::Kind;

    fn read(file: &[u8]) -> (Vec<ClusterEvent>, bool) {
        let mut events = Events::default();
        let is_damaged = events.add_file(file);
        (events.all().to_vec(), is_damaged)
    }

    /// Fault: damage invents or changes an event, goes unnoticed, or takes other events with it.
    #[test]
    fn damage_at_any_byte_loses_at_most_one_event() {
        let mut events = Events::default();
        for time_ms in 1..=5 {
            events.record(event(time_ms, Kind::Disk, 7, true, format!("Event {time_ms}.")));
        }
        let (file, all) = (events.to_file(), events.all());
        assert_eq!(read(&file), (all.to_vec(), false));
        for at in 0..file.len() {
            for bit in 0..8 {
                let mut damaged = file.clone();
                damaged[at] ^= 1 << bit;
                let (left, is_damaged) = read(&damaged);
                assert!(is_damaged && left.len() >= 4, "byte {at}");
                assert!(left.iter().all(|event| all.contains(event)), "byte {at}");
            }
            assert!(all.starts_with(&read(&file[..at]).0));
        }
        assert_eq!(read(&[0; 4096]), (Vec::new(), true));
    }

    /// Fault: after an upgrade, every user sees the names in the file.
    #[test]
    fn a_rejected_client_of_version_0_5_is_hidden_from_users() {
        let mut written = Events::default();
        for text in [
            "Rejected a login by user billing from 10.0.0.7: authentication failed.",
            "Restarted.",
        ] {
            written.record(event(1, Kind::Availability, 7, true, text.into()));
        }
        let mut events = Events::default();
        events.add_file(&written.to_file());
        assert_eq!(events.all(), written.all());
        assert_eq!(
            events.visible_to(crate::recent::Audience::User),
            written.all()[1..]
        );
    }

    /// Fault: a full list is longer than what a member reads, or an event changes at each restart.
    #[test]
    fn the_largest_list_fits() {
        let mut events = Events::default();
        for time_ms in i64::MIN..i64::MIN + 600 {
            let member = u64::MAX - time_ms.unsigned_abs() % 10;
            events.record(event(time_ms, Kind::Disk, member, true, "aä".repeat(1000)));
        }
        let (user, address) = (Some("billing"), "2001:db8::1".parse().ok());
        let client = Event::rejected_client(
            -1,
            support::fair_table::Sender { user, address },
            "a".repeat(1000),
        );
        events.record(client.at(u64::MAX));
        assert!(events.to_file().len() <= Events::FILE_BYTES_MAX);
        let unnamed = events.all().to_vec();
        events.name(&[model::pb::etcdserverpb::Member {
            id: u64::MAX,
            name: "m".repeat(1000),
            ..Default::default()
        }]);
        assert_eq!(read(&events.to_file()), (unnamed, false));
    }
}
