//! Queries behind the console service (`proto/console.proto`): search, history, differences, and the tree of keys; and
//! values in readable form.
//!
//! Each request becomes a [`Query`], which its [`Host`] runs in slices. Between two slices, the host can run other queries,
//! cancel, and check permissions. The code of a query is a future that gets its data only from `execution/reader.rs`. That module
//! charges the memory before it is used, and pauses when the time of the slice is over. The data comes from a [`Source`]: an
//! [`mvcc::View`], or a server with etcd's API. The crate knows nothing of users, threads or sockets, and reads no clock.
//!
//! The functions that take a view, such as [`Search::slice`], run one part of the same code without these limits.

// Only the allocator of the tests needs it.
#![forbid(unsafe_code)]

mod cursor;
mod error;
mod execution;
mod formats;
mod kubernetes;
mod matching;
mod problems;
mod queries;
mod ranges;
#[cfg(feature = "ui")]
pub mod ui;

pub use cursor::{Cursor, InvalidCursor};
pub use error::QueryError;
pub use execution::budget::Host;
pub use execution::query::{Query, Step};
pub use execution::source::{ChangeVisitor, HistoryRead, Leases, Source, Version, VersionVisitor};
pub use formats::decode::decode;
pub use formats::descriptors::{Descriptors, InvalidDescriptors};
pub use matching::matcher::{InvalidPattern, Matcher};
pub use problems::causes::shown_problems;
pub use problems::{describe_expiry, expires_soon, kinds_in_status, problems};
pub use queries::diff::{Diff, DiffSlice};
pub use queries::history::{ChangeForm, History, HistorySlice};
pub use queries::search::{Search, SearchSlice};
pub use queries::size::{SizeSlice, measure};
pub use queries::tree::{Tree, TreeSlice};
pub use ranges::with_prefix;

/// Messages of the service.
pub use model::pb::quorate::console::v1 as pb;
