//! Write-ahead log for Raft: segments, checksums, group commit, torn tails, recovery.
//!
//! The files use etcd's framing, so etcd's log tools can read them. docs/development/formats.md describes the format.
//! The log does not depend on Raft or on keys: an entry is an index, a term and opaque data, and the hard state is
//! opaque data. It never waits on purpose and reads no clock: the caller of [`Wal::append`] and [`Wal::sync`] groups
//! entries and measures time.
//!
//! [`Wal::open`] returns the log and what it contains ([`Recovered`]). [`MemoryDir`] and [`FaultyDir`] replace the disk
//! in tests of crashes and errors.

mod bugs;
mod dir;
mod error;
mod export;
mod frame;
mod inspect;
mod options;
mod persist_record;
mod reader;
mod record;
mod recovery;
mod replay;
mod segment;
mod wal;

pub use bugs::{LeftoverBug, RewindBug, WalBug};
pub use dir::{CrashPolicy, FaultyDir, MemoryDir};
pub use dir::{Dir, Disk, File};
pub use error::{Error, Result};
pub use inspect::Inspection;
pub use options::{Options, Stats};
pub use persist_record::LostTail;
pub use reader::Reader;
pub use record::{Entry, Metadata, Record, SnapshotMarker};
pub use recovery::{Recovered, TornTail};
pub use segment::is_segment_name;
pub use wal::Wal;
