//! Queries behind the console service (`proto/console.proto`): search, history, differences, and the tree of keys; and
//! values in readable form.
//!
//! All queries run in slices, so that the caller can pause, cancel, and check permissions between them. A slice reads a
//! bounded number of keys from one [`mvcc::View`]. The crate knows nothing of users, threads, sockets or clocks.

mod cursor;
mod decode;
mod descriptors;
mod diff;
mod document;
mod excerpt;
mod history;
mod json;
mod kubernetes;
mod matcher;
mod problems;
mod protobuf;
mod ranges;
mod search;
mod size;
mod text;
mod tree;

pub use cursor::{Cursor, InvalidCursor};
pub use decode::decode;
pub use descriptors::{Descriptors, InvalidDescriptors};
pub use diff::{Diff, DiffSlice};
pub use history::{ChangeForm, History, HistorySlice};
pub use matcher::{InvalidPattern, Matcher};
pub use problems::problems;
pub use ranges::{starting_at, with_prefix};
pub use search::{Search, SearchSlice};
pub use size::{SizeSlice, measure};
pub use tree::{Tree, TreeSlice, count};

/// Messages of the service.
pub use model::pb::quorate::console::v1 as pb;
