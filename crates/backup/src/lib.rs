//! Continuous backup: base snapshots and the Raft log after them, as objects in a directory or in cloud storage.
//!
//! Every member keeps the newest applied entries in a [`LogBuffer`]. One of them uploads. A state machine decides which
//! one, and what to do next. Objects are only ever added under new names, so that two uploaders cannot damage anything.
//! [`Catalog`] finds the objects that restore a point in time, and those that have expired. Both are pure: they get names
//! and times as arguments. [`Uploader`] and [`Reader`] do the I/O through [`Destination`].
//!
//! | module | job |
//! | --- | --- |
//! | `format` | the names and the contents of objects |
//! | `catalog` | the meaning of a listing: restorable ranges, the timeline in use, and expired objects |
//! | `applied` | the applied log in memory |
//! | `machine` | the decisions of the uploader, without I/O |
//! | `upload` | runs the operations of that machine |
//! | `destination` | requests to a directory or to cloud storage |
//! | `reader` | reads objects for a restore |
//! | `restore` | selects and replays a point in time |
//! | `source` | connects a node to the uploader |
//! | `bootstrap` | creates a cluster from its backup when the members start |
//!
//! Does not know the meaning of an entry, nor how a snapshot is made.
//!
//! # Design
//!
//! The backup contains applied entries rather than the Raft log's files. Applied entries are committed, so any member can
//! take over from another, whereas those files also contain entries that may still be replaced. A restore applies the
//! entries with the members' own code.
//!
//! Cloud storage can neither rename nor append, and a member can stop at any moment, so the backup has to survive two
//! members uploading at once. After a restore, the log has different entries at the same indexes, so it starts a new
//! timeline. The apply thread never waits for the destination.
//!
//! A cloned disk has the same IDs, indexes and revisions as the original, so only `state_machine::lineage::compare` can decide whether a
//! timeline belongs to a member. If its evidence is inconclusive, the backup starts a new timeline. The most recent writer
//! doesn't decide which timeline is in use, because a test machine can outlive production, and deliberately returning to an
//! old directory looks the same as starting it by accident. Instead, a cluster records that it ran alongside another
//! history, and an operator chooses.
//!
//! The Raft log uses etcd's format, which has no timestamps, so an entry is stamped with the time at which its uploader
//! applied it. Read barriers give each member a lower bound for the time of the commit. If the two are too far apart, the
//! backup marks the span as untimed.

mod applied;
#[cfg(target_os = "linux")]
pub mod bootstrap;
mod bugs;
mod catalog;
mod destination;
mod error;
mod format;
mod machine;
mod member;
mod options;
mod reader;
pub mod restore;
#[cfg(test)]
mod sim;
#[cfg(target_os = "linux")]
pub mod source;
mod upload;

pub use applied::log_buffer::{LogBuffer, Segment};
pub use applied::state::RestorablePoint;
pub use bugs::HistoryBug;
#[cfg(test)]
pub(crate) use bugs::UploadBug;
pub use catalog::expiry::{Expiry, SnapshotEvidence, expired_objects};
pub use catalog::point::{Point, format_time};
pub use catalog::restorable::{PruneBug, RestorableRange};
pub use catalog::usage::{Conflict, Extent, Usage};
pub use catalog::{Catalog, Object, PlanError, Target, TimelineObjects};
pub use destination::location::Location;
pub use destination::memory::MemoryDestination;
pub use destination::{Destination, DestinationOpener};
pub use error::{Error, Result};
pub use format::entry::Entry;
pub(crate) use format::entry::decode_entries;
pub use format::key::Key;
pub use format::names::{SegmentName, SnapshotName, Timeline};
pub use format::seal::lacks_key;
pub use format::seal::{Opener, Sealer};
pub use format::snapshot::{KvHash, Snapshot, WriteDatabase};
pub use member::Notice;
pub use member::{Member, Role};
pub use options::Options;
pub(crate) use reader::Linked;
pub use reader::Reader;
pub use upload::request::request_snapshot;
pub use upload::uploader::{Archive, Uploader};
