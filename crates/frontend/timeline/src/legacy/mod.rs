//! Texts that earlier releases send, store or read. They are formats, so they can never be reworded.
//!
//! The released `MemberStatus` and `ClusterEvent` cannot get another field. Facts that came later therefore travel in their
//! texts, and this module is the only one that knows how.

mod faults;
mod latencies;
#[cfg(test)]
mod tests;

pub use faults::{add_faults, take_faults};
pub use latencies::Latency;
pub(crate) use latencies::sample_latencies;

use crate::event::{Event, Topic};
use fair_table::Sender;
use model::pb::quorate::console::v1::ClusterEvent;

/// Begins the description of a handover, by which the other members explain the next election.
pub(crate) const HANDOVER: &str = "Hands over the leadership";
/// Begins the description of a rejected client in the status and the file of version 0.5.
const REJECTION: &str = "Rejected a ";
/// Stands in for a rejected client where earlier versions read the file. Version 0.4 shows all events to every user.
pub(crate) const REDACTED: &str = "Rejected a client's credentials.";

/// Gives an event from a status or a file its topic.
pub(crate) fn read(shown: ClusterEvent) -> Event {
    let topic = match &shown.description {
        text if text.starts_with(REJECTION) => Topic::RejectedClient(sender(text).unwrap_or_default().into()),
        text if text.starts_with(HANDOVER) => Topic::Handover,
        _ => Topic::Other,
    };
    Event { shown, topic }
}

/// Returns whether an event of version 0.5 is about a rejected client.
pub fn names_client(event: &ClusterEvent) -> bool {
    event.description.starts_with(REJECTION)
}

fn sender(description: &str) -> Option<Sender<'_>> {
    let (_, rest) = description.split_once(" by user ")?;
    let (user, rest) = rest.rsplit_once(" from ")?;
    let (address, _) = rest.split_once(": ")?;
    Some(Sender {
        user: Some(user),
        address: address.parse().ok(),
    })
}
