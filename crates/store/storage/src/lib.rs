//! Storage interface of Quorate, with an in-memory engine, an engine that injects errors, and contract tests for all
//! engines. Independent of revisions, of the meaning of keys, and of raft.
//!
//! An engine implements [`Backend`] and must pass [`contract::suite`]. Writes are a [`Batch`], which is written as a
//! whole. Reads use a [`Snapshot`]. Tests use [`memory::MemoryBackend`], which can lose its newest batches like a
//! crash, and [`faulty::FaultyBackend`].

mod backend;
mod batch;
mod failstop;
mod family;
mod integrity;
mod purge;

pub mod contract;
pub mod faulty;
pub mod memory;
pub mod rows;

pub use backend::{Backend, Cursor, Error, Result, Sizes, Snapshot, ValueVisitor};
pub use batch::{Batch, Op};
pub use failstop::FailStop;
pub use family::ColumnFamily;
pub use integrity::{
    CheckpointVerifier, DamageRecord, Pace, Trouble, Verified, is_disk_error, read_with_retry, verify_rows,
};
pub use purge::{Extent, KeyFilter};
