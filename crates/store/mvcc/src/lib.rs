//! Multi-version key-value store on a storage backend. Every write creates a new version of its keys. Reads can use any
//! revision that is not compacted, and watchers read the history. The crate knows nothing of raft, lease expiry, users
//! or clocks.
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
//! each record names the version that it replaced. `versions` has shortcuts into these chains (`key_history.rs`). Unlike
//! etcd, the store needs no index of all keys in memory, and a start does not have to build one. `format.rs` has the
//! bytes of each row.
//!
//! Three structures in memory make reads faster without changing their results. `row_cache.rs` keeps the rows of
//! `current`. `count_index.rs` keeps the number of keys in each chunk of the key space, because every page of a list
//! reports how many keys the whole range has. `count_history.rs` keeps copies of these numbers for old revisions.
//! `history_index.rs` keeps the links of the chains.
//!
//! # Compaction
//!
//! Compacting to revision T gives up all reads below T. That decision is a write like any other, and takes effect at
//! once. [`Store::compaction_step`] removes the rows later, in small steps that a crash can repeat. In the example, a
//! compaction to 4 removes `a=1`, but keeps `b=x`, which a read at 4 still returns. The work depends on the number
//! of changes and not on the number of keys. [`Store::purge_step`] then frees the space in `log`, by rewriting only the
//! files that are mostly obsolete.

mod browse;
mod bugs;
mod change;
mod error;
mod kv;
mod read;
mod read_memory;

mod store;
mod tx;
mod view;
mod writer;

mod encoded_range;
mod format;
mod key_history;
mod meta;
mod old_versions;
mod overlay;
mod prefetched;
mod range;
mod reader;
mod row_cache;
mod version_key;

mod count_history;
mod count_index;
mod count_index_rows;
mod page_count_cache;
mod range_count;
mod scan_cost;
mod usage;

mod compaction;
mod downgrade;
mod export;
mod hash;
mod history;
mod history_index;
mod history_size;
mod import;
mod purge;
mod retained;
mod revision_set;
mod verify;

pub use browse::{FoundVersion, FullVersion, HistoryPart};
pub use bugs::MvccBug;
pub use change::{KeyChange, RevisionChanges};
pub use compaction::{FinishedCompaction, Progress};
pub use downgrade::{downgrade, format_of};
pub use encoded_range::EncodedRange;
pub use error::{Error, Result};
pub use hash::HashKv;
pub use history::ChangesLimit;
pub use kv::Kv;
pub use meta::{FORMAT, FORMAT_INITIAL};
pub use purge::PurgeProgress;
pub use read::Read;
pub use read_memory::{MeteredView, ReadMemory};
pub use retained::NeededRows;
pub use store::{Options, Sizes, Store};
pub use tx::Tx;
pub use usage::{Usage, UsageChanges};
pub use version_key::row_key_bytes;
pub use view::{RangeChunk, View};
pub use writer::Writer;
