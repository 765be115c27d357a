//! Snapshots in etcd's format: the whole state at one point in time, as the bbolt database that an etcd with the same
//! contents would have. etcd and its tools can read them. The crates that own our rows convert them, and this one knows
//! nothing of the network.
//!
//! A backup is written sequentially, with memory for a few pages. Its first pages refer to later ones, so the store is
//! read twice; this needs neither a temporary file nor memory for the whole backup. The reader validates everything,
//! because a backup or any other bbolt file may be corrupt.
//!
//! Writing the backup to a temporary file first would slow down the log's syncs, and would fail on a full disk, which is
//! when you need a backup most.
//!
//! # Format
//!
//! `Maintenance/Snapshot` streams such a database. Its pages have 4096 bytes, and page 2 has an empty free list. The leaves
//! and branches of each bucket follow as they fill up, and the root comes last. Both meta pages are equal. The stream ends
//! with the SHA-256 checksum of the file.
//!
//! | Bucket | Key | Value | Source in the store |
//! | --- | --- | --- | --- |
//! | `key` | main (8), `_`, sub (8), `t` for a deletion | `KeyValue`; for a deletion only its key | `log` |
//! | `lease` | ID (8) | `leasepb.Lease` | `lease`, the same |
//! | `auth` | `authEnabled`, `authRevision` | one byte; 8 bytes | `auth`: `enabled`, `revision` |
//! | `authUsers`, `authRoles` | name | `authpb.User`, `authpb.Role` | `auth`: `user/` name, `role/` name |
//! | `members` | ID in hexadecimal | JSON | `members`: `m`, ID (8) |
//! | `members_removed` | ID in hexadecimal | `removed` | `members`: `r`, ID (8) |
//! | `cluster` | `clusterVersion`, `downgrade` | text; JSON | `meta`: `cluster/version`, `cluster/downgrade` |
//! | `alarm` | `AlarmMember` | empty | `meta`: `alarm/`, type (4), member (8) |
//! | `meta` | `consistent_index`, `term` | 8 bytes | `meta`: `applied_index`, `applied_term` |
//! | `meta` | `confState` | JSON | `meta`: `configuration` |
//! | `meta` | `storageVersion` | text | the cluster version |
//! | `meta` | `scheduledCompactRev` | `compacted`, as in `key` | `meta`: `mvcc/head` |
//! | `meta` | `finishedCompactRev` | `finished`, as in `key` | `meta`: `mvcc/sweep` |
//!
//! Missing rows and unknown numbers are omitted, but all buckets exist. A snapshot contains versions that are compacted but
//! not yet removed. An etcd that starts from it finishes that compaction. If the revision is higher than both the newest
//! version and the compacted revision, which only a tool can cause, the snapshot contains a deletion without a key at that
//! revision.
//!
//! # Restore
//!
//! A restore reads any database with these buckets, including etcd's own. Pages can have any size that bbolt supports,
//! small buckets can be inside other pages, and the free list can be missing. The rows are written to a new `member/store`,
//! which has a temporary name until it is complete. Keys are attached to leases according to their newest version.
//!
//! The member list is not restored. The new store lists the N initial members of the new cluster, and has applied index N
//! and term 1. Each member's log starts with N entries that add those members, a hard state that commits them, and a
//! snapshot marker at N. The `restored_from` row in `meta` has the hexadecimal IDs of the members in the snapshot, each
//! followed by a comma.
//!
//! An import of etcd's data directory keeps the members. It takes its position in the log from `consistent_index`, `term`
//! and `confState`, and opens the log as it is.
//!
//! Every member compares the destination with its own Raft log at least once a minute, and reports what it can restore in
//! `quorate_backup_restorable_timestamp_seconds`. With three members and the default interval, another member takes over
//! the uploads within 8 seconds. On storage without conditional writes, one write can get two timestamps. If only the most
//! recent upload is missing, a restore can't tell whether it was lost or never finished, so it only warns.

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
pub use trailer::{append_hash, hashed_bytes, verify_hash};
