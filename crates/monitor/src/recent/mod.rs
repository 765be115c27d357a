//! The recent past of a cluster, as one member has observed it: an hour of load, the latest events, and the times of
//! revisions.
//!
//! Everything is in memory and has a fixed limit. The module reads no clock and does no I/O: the member passes in what it
//! observes, with the time in milliseconds since 1970, and writes the file of events.
//!
//! An event has a type, which decides who may see it and what it explains. Its description is only for people.

mod availability;
mod changes;
mod descriptions;
mod elections;
mod event;
mod events;
mod file;
mod members;
mod rejections;
mod repeats;
mod revisions;
mod series;
mod shared_events;

pub use changes::{Changes, ClusterState};
pub use event::{Audience, Event};
pub use events::Events;
pub(crate) use members::MemberSeries;
pub(crate) use revisions::RevisionTimes;
pub(crate) use series::Series;
pub use shared_events::RecentEvents;
