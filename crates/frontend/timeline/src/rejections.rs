//! Events about rejected clients, which only administrators may see.
//!
//! The released `ClusterEvent` can get neither a field nor a kind, and version 0.5 recognizes these events by their first
//! words. So their wording is a format between members, and this file is the only one that knows it.

use fair_table::{Sender, crowding};
use model::pb::quorate::console::v1::ClusterEvent;

const PREFIX: &str = "Rejected a ";
pub(crate) const NAMED: &str = "Rejected a {request} by user {user} from {address}: {reason}.";
pub(crate) const UNNAMED: &str =
    "Rejected a further {failures} requests from clients that are too many to name.";
/// Stands in for such an event where a version that would show it to everyone can read it.
pub(crate) const REDACTED: &str = "Rejected a client's credentials.";
/// Ends the reason if the user does not exist.
#[doc(hidden)]
pub const NO_SUCH_USER: &str = " (no such user)";

/// Returns whether an event is about a rejected client.
#[doc(hidden)]
pub fn names_client(event: &ClusterEvent) -> bool {
    event.description.starts_with(PREFIX)
}

fn sender(event: &ClusterEvent) -> Option<Sender<'_>> {
    let (_, rest) = event.description.split_once(" by user ")?;
    let (user, rest) = rest.rsplit_once(" from ")?;
    let (address, reason) = rest.split_once(": ")?;
    Some(Sender {
        user: (!reason.contains(NO_SUCH_USER)).then_some(user),
        address: address.parse().ok(),
    })
}

/// Removes an event about a client if there are more than `max`: the oldest of the party that has most. The newest event
/// always stays, or old ones could keep it out.
pub(crate) fn trim(events: &mut Vec<ClusterEvent>, max: usize) {
    let positions = Vec::from_iter((0..events.len()).filter(|at| names_client(&events[*at])));
    if positions.len() <= max {
        return;
    }
    let crowding = crowding(
        positions
            .iter()
            .map(|at| sender(&events[*at]).unwrap_or_default()),
    );
    let older = positions.iter().zip(crowding).rev().skip(1);
    if let Some((at, _)) = older.max_by_key(|(_, crowding)| *crowding) {
        events.remove(*at);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Events, RecentEvents, event_of_log};

    fn rejection(time_ms: i64, user: &str, address: &str, reason: &str) -> ClusterEvent {
        let fields = [
            ("request", "login"),
            ("user", user),
            ("address", address),
            ("reason", reason),
        ];
        let fields = fields.map(|(name, value)| (name, value.to_owned()));
        let event = event_of_log("rejected a client's credentials", &fields).unwrap();
        ClusterEvent { time_ms, ..event }
    }

    #[test]
    fn a_flood_pushes_out_neither_other_clients_nor_other_events() {
        let floods: [fn(i64) -> ClusterEvent; 3] = [
            |time| {
                rejection(
                    time,
                    &format!("user-{time}"),
                    &format!("2001:db8::{time}"),
                    "wrong",
                )
            },
            |time| {
                rejection(
                    time,
                    "root",
                    &format!("{}.{}.0.1", 20 + time % 200, time / 200),
                    "wrong",
                )
            },
            |time| rejection(time, &format!("nobody-{time}"), "10.0.0.7", NO_SUCH_USER),
        ];
        let backup = event_of_log("uploaded a base snapshot", &[]).unwrap();
        let others = [backup, rejection(1, "billing", "10.0.0.7", "wrong")];
        for flood in floods {
            let (mut events, mut recent) = (Events::default(), RecentEvents::new());
            for event in others.iter().cloned().chain((2..700).map(flood)) {
                events.add(event.clone());
                recent.add(event);
            }
            for kept in [events.all(), &recent.take()] {
                assert!(kept.starts_with(&others) && kept.ends_with(&[flood(699)]) && kept.len() <= 101);
            }
        }
    }

    /// Fault: after a rollback, version 0.4 shows the names in the file to every user.
    #[test]
    fn released_versions_find_no_names_in_the_file() {
        let mut events = Events::default();
        events.add(rejection(1, "billing", "10.0.0.7", "wrong"));
        let file = events.to_file();
        let released: ClusterEvent = prost::Message::decode(&file[14..]).unwrap();
        assert_eq!(released.description, REDACTED);
        let mut read = Events::default();
        assert!(!read.add_file(&file));
        assert_eq!(read.all(), events.all());
    }
}
