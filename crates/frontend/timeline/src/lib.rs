//! The recent past of a cluster, as one member has observed it: an hour of load, the latest events, and the times of
//! revisions.
//!
//! Everything is in memory and has a fixed limit. The crate reads no clock and does no I/O: the member passes in what it
//! observes, with the time in milliseconds since 1970, and writes the file of events.

mod changes;
mod events;
mod file;
mod log;
mod members;
mod rejections;
mod revisions;
mod series;

pub use changes::{Changes, ClusterState};
pub use events::Events;
pub use log::{RecentEvents, event_of_log};
pub use members::{Latency, MemberSeries};
pub use rejections::{NO_SUCH_USER, names_client};
pub use revisions::RevisionTimes;
pub use series::Series;
