//! Names of objects. They contain all that is needed to plan a restore, so that a listing replaces a manifest.
//!
//! ```text
//! TIMELINE                       CLUSTER-TIME-MEMBER
//! TIMELINE/snapshot/NAME         INDEX-REVISION-TIME-MEMBER
//! TIMELINE/log/NAME              FIRST-LAST-REVISION-TIME-CHECKSUM-MEMBER
//! ```
//!
//! Times are milliseconds since 1970 and revisions are decimal. The other numbers are hexadecimal, and indexes have 16
//! digits, so that names sort by index.

use std::fmt;
use std::str::FromStr;

/// One unbroken history of the Raft log. A restored cluster begins a new one, because its log has other entries at the
/// same indexes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Timeline {
    /// Time of creation in milliseconds since 1970.
    pub started_ms: u64,
    /// ID of the cluster.
    pub cluster: u64,
    /// Member that created it.
    pub member: u64,
}

/// Name of a base snapshot.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct SnapshotName {
    /// Log index of the last entry that it includes.
    pub index: u64,
    /// Revision of the store.
    pub revision: i64,
    /// Time in milliseconds since 1970.
    pub time_ms: u64,
    /// Member that uploaded it.
    pub member: u64,
}

/// Name of a log segment.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct SegmentName {
    /// Index of the first entry.
    pub first: u64,
    /// Index of the last entry.
    pub last: u64,
    /// Revision after the last entry, or later.
    pub revision: i64,
    /// Time of the last entry in milliseconds since 1970.
    pub time_ms: u64,
    /// Checksum of the log at the last entry.
    pub link: u32,
    /// Member that uploaded it.
    pub member: u64,
}

impl fmt::Display for Timeline {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}-{}-{:x}", self.cluster, self.started_ms, self.member)
    }
}

impl fmt::Display for SnapshotName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (revision, time_ms) = (self.revision, self.time_ms);
        write!(f, "{:016x}-{revision}-{time_ms}-{:x}", self.index, self.member)
    }
}

impl fmt::Display for SegmentName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{:016x}-{:016x}-{}-{}-{:08x}-{:x}",
            self.first, self.last, self.revision, self.time_ms, self.link, self.member
        )
    }
}

/// The text is not the name of an object of this crate.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("not the name of a timeline, as `quorateutl backup list` prints it")]
pub struct ParseNameError;

impl FromStr for Timeline {
    type Err = ParseNameError;

    fn from_str(text: &str) -> Result<Timeline, ParseNameError> {
        let [cluster, started_ms, member] = fields(text)?;
        let timeline = Timeline {
            cluster: hex(cluster)?,
            started_ms: decimal(started_ms)?,
            member: hex(member)?,
        };
        exact(timeline, text)
    }
}

impl FromStr for SnapshotName {
    type Err = ParseNameError;

    fn from_str(text: &str) -> Result<SnapshotName, ParseNameError> {
        let [index, revision, time_ms, member] = fields(text)?;
        let name = SnapshotName {
            index: hex(index)?,
            revision: decimal(revision)?,
            time_ms: decimal(time_ms)?,
            member: hex(member)?,
        };
        exact(name, text)
    }
}

impl FromStr for SegmentName {
    type Err = ParseNameError;

    fn from_str(text: &str) -> Result<SegmentName, ParseNameError> {
        let [first, last, revision, time_ms, link, member] = fields(text)?;
        let name = SegmentName {
            first: hex(first)?,
            last: hex(last)?,
            revision: decimal(revision)?,
            time_ms: decimal(time_ms)?,
            link: u32::from_str_radix(link, 16).map_err(|_| ParseNameError)?,
            member: hex(member)?,
        };
        exact(name, text).and_then(|name| match name.first <= name.last {
            true => Ok(name),
            false => Err(ParseNameError),
        })
    }
}

pub(crate) fn fields<const N: usize>(text: &str) -> Result<[&str; N], ParseNameError> {
    let fields: Vec<&str> = text.split('-').collect();
    fields.try_into().map_err(|_| ParseNameError)
}

pub(crate) fn hex(text: &str) -> Result<u64, ParseNameError> {
    u64::from_str_radix(text, 16).map_err(|_| ParseNameError)
}

fn decimal<T: FromStr>(text: &str) -> Result<T, ParseNameError> {
    text.parse().map_err(|_| ParseNameError)
}

/// Rejects other spellings of the same numbers, because objects are addressed by the printed name.
fn exact<T: fmt::Display>(name: T, text: &str) -> Result<T, ParseNameError> {
    match name.to_string() == text {
        true => Ok(name),
        false => Err(ParseNameError),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_survive_printing_and_sort_by_index() {
        let segment = |first| SegmentName {
            first,
            last: first + 300,
            revision: 12,
            time_ms: 1_797_611_000_123,
            link: 0xabc,
            member: 0x8e9e,
        };
        let text = segment(255).to_string();
        assert_eq!(
            text,
            "00000000000000ff-000000000000022b-12-1797611000123-00000abc-8e9e"
        );
        assert_eq!(text.parse(), Ok(segment(255)));
        assert!(segment(4096).to_string() > text);
        let snapshot = SnapshotName {
            index: 17,
            revision: 12,
            time_ms: 1,
            member: 2,
        };
        assert_eq!(snapshot.to_string().parse(), Ok(snapshot));
        let timeline = Timeline {
            started_ms: 5,
            cluster: 6,
            member: 7,
        };
        assert_eq!(timeline.to_string().parse(), Ok(timeline));
    }

    #[test]
    fn other_files_are_not_objects() {
        for text in [
            "",
            "a",
            "-",
            "1-2-3-4-5-6",
            "00000000000000ff-1-+2-3",
            "lost+found",
        ] {
            assert!(text.parse::<SegmentName>().is_err(), "{text}");
            assert!(text.parse::<SnapshotName>().is_err(), "{text}");
            assert!(text.parse::<Timeline>().is_err(), "{text}");
        }
    }
}
