//! Reads backups with a separate reader that shares no code with the writer, and compares them with the rows that the
//! owning crates store. Also restores backups, intact and corrupt, with the crate's own reader.

mod buckets;
mod database;
mod keys;
mod restore;
mod trees;
