//! A state in a timeline, and its text for operators.

use crate::{SegmentName, SnapshotName};
use std::fmt;

/// A state in a timeline.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Point {
    /// Index of the last entry that it includes.
    pub index: u64,
    /// Revision of the store.
    pub revision: i64,
    /// Time in milliseconds since 1970.
    pub time_ms: u64,
}

impl From<&SnapshotName> for Point {
    fn from(snapshot: &SnapshotName) -> Point {
        Point {
            index: snapshot.index,
            revision: snapshot.revision,
            time_ms: snapshot.time_ms,
        }
    }
}

impl From<&SegmentName> for Point {
    fn from(segment: &SegmentName) -> Point {
        Point {
            index: segment.last,
            revision: segment.revision,
            time_ms: segment.time_ms,
        }
    }
}

impl fmt::Display for Point {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "revision {} ({})", self.revision, format_time(self.time_ms))
    }
}

/// Formats milliseconds since 1970 without rounding, so that the text selects the same state as the number.
pub fn format_time(time_ms: u64) -> String {
    let time = i64::try_from(time_ms).ok();
    let time = time.and_then(|time| jiff::Timestamp::from_millisecond(time).ok());
    time.map_or_else(|| "unknown".to_owned(), |time| format!("{time:.3}"))
}
