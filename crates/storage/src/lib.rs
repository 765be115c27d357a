#![doc = include_str!("../README.md")]

mod backend;
mod batch;
mod error_kind;
mod failstop;
mod family;
mod integrity;
mod purge;

pub mod contract;
pub mod faulty;
pub mod memory;
pub mod rows;

pub use backend::{Backend, Cursor, Error, Result, Sizes, Snapshot, ValueVisitor, reservable_bytes};
pub use batch::{Batch, Op};
pub use error_kind::ErrorKind;
pub use failstop::FailStop;
pub use family::ColumnFamily;
pub use integrity::{
    CheckpointVerifier, DamageRecord, Pace, Trouble, Verified, is_disk_error, read_with_retry, verify_rows,
};
pub use purge::{Extent, KeyFilter};
