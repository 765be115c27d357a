//! Continuous backup: base snapshots and the Raft log after them, as objects in a directory or in cloud storage.
//!
//! Every member keeps the newest applied entries in a [`LogBuffer`]. One of them uploads. A state machine decides which
//! one, and what to do next. Objects are only ever added under new names, so that two uploaders cannot damage anything.
//! [`Catalog`] finds the objects that restore a point in time, and those that have expired. Both are pure: they get names
//! and times as arguments. [`Uploader`] and [`Reader`] do the I/O through [`Destination`].
//!
//! Does not know the meaning of an entry, nor how a snapshot is made. Docs: docs/development/design.md.

mod backlog;
mod bugs;
mod checksums;
mod claim;
mod expiry;
mod inventory;
mod item;
mod machine;
#[cfg(test)]
mod sim;
mod state;
mod timing;

mod entry;
mod log_buffer;
mod names;
mod point;

mod catalog;
mod clock;
mod restorable;
mod schedule;
mod usage;

mod compress;
mod key;
mod seal;
mod trailer;

#[cfg(feature = "cloud")]
mod cloud;
#[cfg(feature = "cloud")]
mod credentials;
mod destination;
mod directory;
mod download;
mod error;
mod executor;
#[cfg(feature = "cloud")]
mod https;
mod location;
mod memory;
mod metrics;
mod pieces;
mod reload;
mod request;
mod retry;
mod snapshot;
mod snapshot_parts;
mod uploader;

mod reader;

pub use bugs::{HistoryBug, UploadBug};
pub use catalog::{Catalog, Object, Plan, PlanError, Target, TimelineObjects};
pub use destination::Destination;
pub use entry::{Entry, decode_entries};
pub use error::{Error, Result};
pub use expiry::{Expiry, SnapshotEvidence, expired_objects};
pub use key::Key;
pub use location::Location;
pub use log_buffer::{LogBuffer, Segment};
#[doc(hidden)]
pub use memory::MemoryDestination;
pub use names::{SegmentName, SnapshotName, Timeline};
pub use point::{Point, format_time};
pub use reader::{Linked, Reader};
pub use request::request_snapshot;
pub use restorable::{PruneBug, RestorableRange};
pub use schedule::{Role, Schedule, Step, Tail};
pub use seal::{Opener, Sealer};
pub use snapshot::{KvHash, Snapshot, WriteDatabase};
pub use state::RestorablePoint;
pub use uploader::{Archive, DestinationOpener, Member, Options, Uploader};
pub use usage::{Conflict, Extent, Usage};
