//! Removal of rows without tombstones; see [`Backend::purge`](crate::Backend::purge).

use bytes::Bytes;
use std::ops::RangeInclusive;
use std::sync::Arc;

/// Rows that an engine stores together and can only rewrite as a whole, such as a table file.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Extent {
    /// Its first and last key.
    pub keys: RangeInclusive<Bytes>,
    /// Number of its rows, if the engine knows it.
    pub rows: Option<u64>,
    /// Its size on disk.
    pub bytes: u64,
}

/// Returns whether the row with a key must stay.
pub type KeyFilter = Arc<dyn Fn(&[u8]) -> bool + Send + Sync>;
