#![doc = include_str!("../README.md")]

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
