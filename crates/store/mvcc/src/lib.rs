//! Multi-version key-value store on a storage backend. Every write creates a new version of its keys. Reads can use any
//! revision that is not compacted, and watchers read the history. The crate knows nothing of raft, lease expiry, users
//! or clocks.
//!
//! One [`Writer`] collects the changes of many requests and commits them as one backend batch. Any number of readers
//! hold a [`View`], the immutable state of the store after one commit.

mod browse;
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
mod meta;
mod overlay;
mod range;
mod reader;
mod row_cache;
mod version_key;

mod count_index;
mod count_index_rows;
mod page_count_cache;
mod range_count;
mod scan_cost;
mod usage;

mod compaction;
mod export;
mod hash;
mod history;
mod import;
mod verify;

pub use browse::{FoundVersion, FullVersion, HistoryPart};
pub use change::{KeyChange, RevisionChanges};
pub use compaction::{FinishedCompaction, Progress};
pub use encoded_range::EncodedRange;
pub use error::{Error, Result};
pub use hash::HashKv;
pub use history::ChangesLimit;
pub use kv::Kv;
pub use read::Read;
pub use read_memory::{MeteredView, ReadMemory};
pub use store::{Options, Sizes, Store};
pub use tx::Tx;
pub use usage::{Usage, UsageChanges};
pub use version_key::row_key_bytes;
pub use view::{RangeChunk, View};
pub use writer::Writer;
