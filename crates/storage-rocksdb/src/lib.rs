//! The default storage engine: RocksDB behind the [`storage::Backend`] trait. Only this crate links RocksDB. It does
//! not interpret keys, but its settings depend on how each column family is used: point reads, appends, or rarely.
//!
//! RocksDB's own WAL is off. Writes stay in memtables until a flush, which flushes all column families together and
//! atomically. After a crash the store is at its last flush, and the raft log has the rest.

mod copy;
mod cursor;
mod damaged_compactions;
mod db;
mod engine;
mod error;
mod info_log;
mod manifest;
mod memory;
mod options;
mod prefetch;
mod rate_limiter;
mod replaced_files;
mod tables;
mod verify;

pub use engine::open;
pub use options::Options;
