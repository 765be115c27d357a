//! Backups in etcd's format: the whole state at one point in time, as the bbolt database that an etcd with the same
//! contents would have. etcd and its tools can read them. The crate knows the stored rows of all other crates, but not
//! how they are created, nor the network. docs/development/formats.md shows the mapping.
//!
//! A backup is written sequentially, with memory for a few pages. Its first pages refer to later ones, so the store is
//! read twice; this needs neither a temporary file nor memory for the whole backup. The reader validates everything,
//! because a backup or any other bbolt file may be corrupt.

mod error;
mod pages;
mod schema;
mod snap_file;
mod tree;

mod check;
mod database;
mod history;
mod import_etcd;
mod page;
mod placeholder;
mod restore;
mod rewrite;
mod trailer;

pub use database::{BboltReader, Progress, Rows, Steps};
pub use error::{Error, Result};
pub use history::Status;
pub use import_etcd::etcd_database;
pub use pages::FileLayout;
pub use placeholder::{PLACEHOLDER_TEXT, is_placeholder};
pub use restore::Restored;
pub use schema::{Source, Versions, compute_layout, write, write_with_progress, write_with_versions};
pub use snap_file::{SnapFile, snap_file, snap_file_name};
pub use trailer::{
    append_hash, append_hash_with_progress, hashed_bytes, verify_hash, verify_hash_with_progress,
};
