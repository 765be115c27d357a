//! Events about rejected clients. Only administrators may see them, and anyone can cause them.

use crate::recent::event::{Event, EventList, Topic, event};
use model::pb::quorate::attribution::v1::RejectedClient;
use model::pb::quorate::console::v1::ClusterEvent;
use model::pb::quorate::console::v1::cluster_event::Kind;
use std::net::IpAddr;
use support::fair_table::{Sender, crowding};

/// Who has caused an event, as far as that is needed to tell a flood from other clients.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Party {
    /// A checksum, because a record in the file of events has no room for a second copy of the name.
    user: Option<u32>,
    address: Option<IpAddr>,
}

impl From<Sender<'_>> for Party {
    fn from(sender: Sender<'_>) -> Party {
        Party {
            user: sender.user.map(|name| crc32c::crc32c(name.as_bytes())),
            address: sender.address,
        }
    }
}

impl Event {
    /// Returns an event about a client whose credentials were rejected. [`Event::at`] adds the member.
    pub(crate) fn rejected_client(time_ms: i64, sender: Sender<'_>, description: String) -> Event {
        rejection(time_ms, sender.into(), description)
    }
}

impl From<RejectedClient> for Event {
    fn from(client: RejectedClient) -> Event {
        let v4 = <[u8; 4]>::try_from(&client.address[..]).map(IpAddr::from);
        let v6 = <[u8; 16]>::try_from(&client.address[..]).map(IpAddr::from);
        let (user, address) = (client.user, v4.or(v6).ok());
        rejection(client.time_ms, Party { user, address }, client.description)
    }
}

fn rejection(time_ms: i64, party: Party, description: String) -> Event {
    Event {
        topic: Topic::RejectedClient(party),
        ..event(time_ms, Kind::Availability, 0, true, description)
    }
}

pub(crate) fn encode(event: &ClusterEvent, party: Party) -> RejectedClient {
    let address = match party.address {
        Some(IpAddr::V4(address)) => address.octets().to_vec(),
        Some(IpAddr::V6(address)) => address.octets().to_vec(),
        None => Vec::new(),
    };
    RejectedClient {
        time_ms: event.time_ms,
        description: event.description.clone(),
        user: party.user,
        address: address.into(),
    }
}

/// Removes an event about a client if there are more than `max`: the oldest of the party that has most. The newest event
/// always stays, or old ones could keep it out.
pub(crate) fn trim(events: &mut EventList, max: usize) {
    let parties = events.iter().enumerate();
    let parties = Vec::from_iter(parties.filter_map(|(at, (_, topic))| Some((at, topic.party()?))));
    if parties.len() <= max {
        return;
    }
    let user = |(_, party): &(usize, Party)| party.user.map(|user| user.to_string());
    let users = Vec::from_iter(parties.iter().map(user));
    let crowding = crowding(parties.iter().zip(&users).map(|((_, party), user)| Sender {
        user: user.as_deref(),
        address: party.address,
    }));
    let older = parties.iter().zip(crowding).rev().skip(1);
    if let Some(((at, _), _)) = older.max_by_key(|(_, crowding)| *crowding) {
        events.remove(*at);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::recent::{Audience, Events, RecentEvents};
    use model::MemberEvent;

    /// Its description says nothing about its type.
    fn rejected(time_ms: i64, user: Option<&str>, address: &str) -> Event {
        let address = address.parse().ok();
        Event::rejected_client(time_ms, Sender { user, address }, format!("Event {time_ms}."))
    }

    #[test]
    fn a_flood_pushes_out_neither_other_clients_nor_other_events() {
        let floods: [fn(i64) -> Event; 3] = [
            |time| rejected(time, Some(&format!("user-{time}")), &format!("2001:db8::{time}")),
            |time| {
                rejected(
                    time,
                    Some("root"),
                    &format!("{}.{}.0.1", 20 + time % 200, time / 200),
                )
            },
            |time| rejected(time, None, "10.0.0.7"),
        ];
        let backup = Event::of_member(0, &MemberEvent::BackupRecovered);
        let others = [backup, rejected(1, Some("billing"), "10.0.0.7")];
        let shown = others.clone().map(|event| event.shown);
        for flood in floods {
            let (mut events, mut recent) = (Events::default(), RecentEvents::new());
            for event in others.iter().cloned().chain((2..700).map(flood)) {
                events.record(event.clone());
                recent.record(event);
            }
            for kept in [events.all(), &recent.take()] {
                assert!(kept.starts_with(&shown) && kept.ends_with(&[flood(699).shown]) && kept.len() <= 101);
            }
        }
    }

    /// Fault: a reworded event, or one that has passed through another member or the file, is shown to every user.
    #[test]
    fn only_administrators_see_a_rejected_client_whatever_its_description() {
        for (user, address) in [
            (Some("billing"), "10.0.0.7"),
            (None, "2001:db8::1"),
            (None, "unix"),
        ] {
            let (event, mut recent) = (rejected(1, user, address), RecentEvents::new());
            recent.record(event.clone());
            assert_eq!(recent.visible_to(Audience::User, 1), []);
            let received = Event::from(recent.rejected_clients(1).remove(0));
            assert_eq!(received, event);

            let (mut events, mut restarted) = (Events::default(), Events::default());
            events.record(received);
            assert!(!restarted.add_file(&events.to_file()));
            for events in [events, restarted] {
                assert_eq!(Vec::from_iter(events.iter()), [(&event.shown, event.topic)]);
                assert_eq!(events.visible_to(Audience::User), []);
                assert_eq!(events.visible_to(Audience::Administrator), events.all());
            }
        }
    }
}
