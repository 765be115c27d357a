#![doc = include_str!("../README.md")]
//!
//! # Revisions and versions
//!
//! The store has one counter, the revision. An empty store is at revision 1. Each request that changes something raises
//! it by one, however many keys it changes. A put adds a version of its key, and a deletion adds a tombstone:
//!
//! ```text
//! revision   request      a          b
//! 2          put a=1      1
//! 3          put b=x      |          x
//! 4          put a=2      2          |
//! 5          delete b     |          tombstone
//! ```
//!
//! A read at revision R returns, for each key, the newest version at or below R, unless that is a tombstone. At revision
//! 3 the store therefore has `a=1` and `b=x`, and always will. This lets a client list a large range in pages at one
//! revision, and then watch from the next revision without a gap.
//!
//! # One writer, many views
//!
//! Raft has already put all writes in order, so there are no conflicts, locks on keys or rollbacks. One [`Writer`] runs
//! each request as a [`Tx`], which sees all earlier ones, and commits many of them as one batch of the backend. Other
//! crates add their rows to the same batch, such as the index of the last applied entry. After a crash the store is
//! therefore at the end of some batch, and knows from which entry of the Raft log to continue.
//!
//! Each commit publishes a [`View`]: a snapshot of the backend with its revision. Readers hold a view for as long as
//! they like, and the writer does not wait for them.
//!
//! ```
//! use model::pb::etcdserverpb::RangeRequest;
//! use model::Revision;
//! use mvcc::{Options, Read, Store};
//! use std::sync::Arc;
//!
//! let backend = Arc::new(storage::memory::MemoryBackend::new());
//! let (store, mut writer) = Store::open(backend, Options::default())?;
//! for value in ["1", "2"] {
//!     writer.begin().put("a".into(), value.into(), 0)?;
//! }
//! let before = store.view();
//! writer.commit()?;
//! assert_eq!((before.revision(), store.view().revision()), (Revision(1), Revision(3)));
//!
//! let old = RangeRequest { key: "a".into(), revision: 2, ..Default::default() };
//! assert_eq!(mvcc::Kv::decode(store.view().range(&old)?.kvs[0].clone())?.value, "1");
//!
//! writer.compact(Revision(3))?;
//! writer.commit()?;
//! assert!(store.view().range(&old).is_err());
//! # Ok::<(), mvcc::Error>(())
//! ```
//!
//! # Three orders of the same data
//!
//! Clients ask three kinds of questions, and each has a column family in the order that answers it with one scan:
//!
//! | question | family | sorted by | the example has |
//! | --- | --- | --- | --- |
//! | the keys of a range, now | `current` | key | `a`: 2 at 4; `b`: tombstone at 5 |
//! | the changes since a revision | `log` | revision | all four changes, with their values |
//! | a key at an old revision | `versions` | key, then newest first | nothing yet: it has every eighth version |
//!
//! A read at an old revision scans `current` too. Only for a key that has changed since does it read `log`, where
//! each record names the version that it replaced. `versions` has shortcuts into these chains (`history/chains.rs`). Unlike
//! etcd, the store needs no index of all keys in memory, and a start does not have to build one. `format/mod.rs` has the
//! bytes of each row.
//!
//! Three structures in memory make reads faster without changing their results. `row_cache/` keeps the rows of
//! `current`. `counts/index.rs` keeps the number of keys in each chunk of the key space, because every page of a list
//! reports how many keys the whole range has. They also let a scan skip deleted keys (`read/deleted_runs.rs`).
//! `counts/copies.rs` keeps copies of these numbers for old revisions.
//! `history/index/` keeps the links of the chains.
//!
//! # Compaction
//!
//! Compacting to revision T gives up all reads below T. That decision is a write like any other, and takes effect at
//! once. [`Store::compaction_step`] removes the rows later, in small steps that a crash can repeat. In the example, a
//! compaction to 4 removes `a=1`, but keeps `b=x`, which a read at 4 still returns. The work depends on the number
//! of changes and not on the number of keys. [`Store::purge_step`] then frees the space in `log`, by rewriting only the
//! files that are mostly obsolete. The store can still tell when a range last changed before T, which lets a watcher
//! continue that has missed nothing (`compaction/search.rs`).

mod bugs;
mod change;
mod compaction;
mod counts;
mod error;
mod format;
mod history;
mod maintenance;
mod options;
mod read;
mod row_cache;
mod store;
mod write;

pub use bugs::{DeletedKeysBug, HistoryGapBug};
pub use bugs::{ImportBug, MvccBug};
pub use change::{KeyChange, RevisionChanges};
pub use compaction::purge::PurgeProgress;
pub use compaction::retained::NeededRows;
pub use compaction::search::CompactedSearch;
pub use compaction::step::{FinishedCompaction, Progress};
pub use counts::usage::{Usage, UsageChanges};
pub use error::{Error, Result};
pub use format::kv::Kv;
pub use format::meta::{FORMAT, META_PREFIX};
pub use format::sizes::Sizes;
pub use format::version_key::row_key_bytes;
pub use history::events::{ChangesLimit, EventReader, StoredEvent};
pub use history::gaps::Past;
pub use history::large_revision::LargeRevision;
pub use maintenance::hash_cache::HashKv;
pub use options::Options;
pub use read::browse::{FoundVersion, FullVersion};
pub use read::browse_history::HistoryPart;
pub use read::encoded_range::EncodedRange;
pub use read::metered_view::MeteredView;
pub use read::view::{RangeChunk, View};
pub use read::{Read, ReadMemory};
pub use store::Store;
pub use write::bulk_load::{BulkLoad, BulkLoadBug};
pub use write::tx::Tx;
pub use write::undo::SpillBug;
pub use write::writer::Writer;
