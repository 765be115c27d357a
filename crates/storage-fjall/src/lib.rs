//! A storage engine without C++: fjall behind the [`storage::Backend`] trait, for builds that cannot or should not
//! include RocksDB. It does not interpret keys, but its settings depend on how each column family is used.
//!
//! Differences from the default engine:
//!
//! - fjall has a journal. A flush is one fsync of the journal, and memtables are written out later. A batch is written
//!   to the journal as a whole, and the journal reaches the disk before any table with the same rows. So a crash leaves
//!   a prefix of the batches.
//! - There are no range tombstones. Deleting a range reads it and deletes each key.
//! - There are no hard-linked checkpoints. A copy is written from a snapshot, row by row, in sorted order.
//! - fjall trusts most of its files when it opens a store, so `integrity.rs` checks them first.
//! - Keys of more than 65,534 bytes share rows, and are slow.

mod cursor;
mod directory;
mod engine;
mod error;
mod integrity;
mod journal;
mod key;
mod long_keys;
mod oldest_journal;
mod options;
mod snapshots;

pub use engine::open;
pub use options::Options;
