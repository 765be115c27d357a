//! Queries behind the console service (`proto/console.proto`): search, history, differences, and the tree of keys; and
//! values in readable form.
//!
//! Each request becomes a [`Query`], which its [`Host`] runs in slices. Between two slices, the host can run other queries,
//! cancel, and check permissions. The code of a query is a future that gets its data only from `execution/reader.rs`. That module
//! charges the memory before it is used, and pauses when the time of the slice is over. The data comes from a [`Source`]: an
//! [`mvcc::View`], or a server with etcd's API. The crate knows nothing of users, threads or sockets, and reads no clock.
//!
//! The functions that take a view, such as [`Search::slice`], run one part of the same code without these limits.

#[cfg(feature = "queries")]
mod cursor;
#[cfg(feature = "queries")]
mod error;
#[cfg(feature = "queries")]
mod execution;
#[cfg(feature = "queries")]
mod formats;
#[cfg(feature = "queries")]
mod kubernetes;
#[cfg(feature = "queries")]
mod matching;
mod problems;
#[cfg(feature = "queries")]
mod queries;
#[cfg(feature = "queries")]
mod ranges;

pub use problems::{kinds_in_status, problems, problems_with_health};
#[cfg(feature = "queries")]
pub use {
    cursor::{Cursor, InvalidCursor},
    error::QueryError,
    execution::budget::Host,
    execution::query::{Query, Step},
    execution::source::{ChangeVisitor, HistoryRead, Leases, Source, Version, VersionVisitor},
    formats::decode::decode,
    formats::descriptors::{Descriptors, InvalidDescriptors},
    matching::matcher::{InvalidPattern, Matcher},
    queries::diff::{Diff, DiffSlice},
    queries::history::{ChangeForm, History, HistorySlice},
    queries::search::{Search, SearchSlice},
    queries::size::{SizeSlice, measure},
    queries::tree::{Tree, TreeSlice, count},
    ranges::{starting_at, with_prefix},
};

/// Messages of the service.
pub use model::pb::quorate::console::v1 as pb;
