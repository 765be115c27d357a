//! Queries behind the console service (`proto/console.proto`): search, history, differences, and the tree of keys; and
//! values in readable form.
//!
//! Each request becomes a [`Query`], which its [`Host`] runs in slices. Between two slices, the host can run other queries,
//! cancel, and check permissions. The code of a query is a future that gets its data only from `reader.rs`. That module
//! charges the memory before it is used, and pauses when the time of the slice is over. The data comes from a [`Source`]: an
//! [`mvcc::View`], or a server with etcd's API. The crate knows nothing of users, threads or sockets, and reads no clock.
//!
//! The functions that take a view, such as [`Search::slice`], run one part of the same code without these limits.

mod automaton;
mod budget;
mod cursor;
mod decode;
mod descriptors;
mod diff;
mod document;
mod error;
mod excerpt;
mod history;
mod json;
mod kubernetes;
mod leaves;
mod locks;
mod matcher;
mod problems;
mod protobuf;
mod query;
mod ranges;
mod reader;
mod search;
mod size;
mod source;
mod text;
mod tree;
mod value;

pub use budget::Host;
pub use cursor::{Cursor, InvalidCursor};
pub use decode::decode;
pub use descriptors::{Descriptors, InvalidDescriptors};
pub use diff::{Diff, DiffSlice};
pub use error::QueryError;
pub use history::{ChangeForm, History, HistorySlice};
pub use matcher::{InvalidPattern, Matcher};
pub use problems::problems;
pub use query::{Query, Step};
pub use ranges::{starting_at, with_prefix};
pub use search::{Search, SearchSlice};
pub use size::{SizeSlice, measure};
pub use source::{ChangeVisitor, HistoryRead, Leases, Source, Version, VersionVisitor};
pub use tree::{Tree, TreeSlice, count};

/// Messages of the service.
pub use model::pb::quorate::console::v1 as pb;
