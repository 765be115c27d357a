#![doc = include_str!("../README.md")]
//!
//! # Files
//!
//! A member keeps its log in `member/wal`. This crate can also open a log that etcd wrote, and continues it in a new
//! segment. If etcd has appended frames to one of Quorate's segments, they are part of the log. As in etcd, a snapshot
//! marker written by etcd only counts once the commit index has reached it.
//!
//! | Name | Content |
//! | --- | --- |
//! | `%016x-%016x.wal` | a segment: its number, counted from 0 without gaps, and the index expected for its first entry |
//! | `synced.tmp` | how far the log was synced (`persist_record.rs`); earlier versions ignore it |
//! | `spare-N.tmp` | a file prepared for a later segment; removed when the log is opened |
//! | `spare-%020d.tmp` | a released segment with this number, retained for followers; earlier versions remove it |
//!
//! The writer locks the directory with `flock`. While the log has fewer than eight segments, new ones are 4,000,000 bytes.
//! After that, each is twice as large as the previous one, up to 16,000,000 bytes. Released segments are reused without
//! being cleared, so a segment can have any size in this range. A file is only given its name once its head is durable, and
//! the directory is synced before any of its entries are acknowledged. New files are filled with zeros, so that syncing
//! them doesn't change any metadata.
//!
//! # Segments
//!
//! The head consists of a checksum record with the running checksum, the metadata, the hard state if there is one, and the
//! newest snapshot marker. A segment can therefore be read without the ones before it. Groups of records follow. Each group
//! is written by one `pwrite` and made durable by one `fdatasync`. It is padded to the end of the page with at least 8
//! zeros, which mark the end of the log. `frame.rs` has the bytes of a record, and `recovery.rs` the rules for bad ones.
//!
//! # Replay
//!
//! - An entry replaces the entry with the same index and all later ones.
//! - A marker at an existing entry with the same term states that everything up to it is durable in the store. Any other
//!   marker beyond the previous one replaces the log: a snapshot was installed.
//! - Recovered entries begin after the newest marker. The existing segments must reach back to it.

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

pub use bugs::{LeftoverBug, RetentionBug, RewindBug, WalBug};
pub use dir::{CrashPolicy, FaultyDir, MemoryDir};
pub use dir::{Dir, Disk, File};
pub use error::{Error, Result};
pub use inspect::Inspection;
pub use options::{Options, Stats};
pub use persist_record::LostTail;
pub use reader::Reader;
pub use reader::retained::RetainedReader;
pub use record::{Entry, Metadata, Record, SnapshotMarker};
pub use recovery::{Recovered, TornTail};
pub use segment::is_segment_name;
pub use segment::retained::RetentionLimit;
pub use wal::Wal;
