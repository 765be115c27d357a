//! All that an uploader stores: the objects of a restore, and those that describe a timeline.
//!
//! ```text
//! TIMELINE/chosen/TIME                  an operator has made it the timeline in use
//! TIMELINE/claim/INDEX                  see `claim`
//! TIMELINE/continues/INDEX-TIMELINE     it has the history of that timeline up to the index
//! TIMELINE/fork/TIMELINE                it has another history than that timeline, which was in use
//! TIMELINE/founding/ID                  names the founding that the timeline belongs to
//! TIMELINE/members/NAME                 the members of the cluster
//! TIMELINE/outlives/TIME                its cluster was running while another history had this rank
//! TIMELINE/request/SNAPSHOT             asks for a base snapshot after this one
//! TIMELINE/untimed/FIRST-LAST-FROM-TO   these entries were written at unknown times in this span
//! ```

use crate::format::names::{fields, hex};
use crate::{Object, SegmentName, SnapshotName, Timeline};

/// Name of an object of any kind.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Item {
    pub(crate) timeline: Timeline,
    pub(crate) kind: Kind,
}

/// Name of an object in its timeline. Kinds have the order of their paths, except for the last two.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Kind {
    Chosen(u64),
    Claim(u64),
    Continues(Timeline, u64),
    Fork(Timeline),
    Founding(u128),
    Segment(SegmentName),
    Members(MembersName),
    Outlives(u64),
    Request(SnapshotName),
    Snapshot(SnapshotName),
    Untimed(Untimed),
    /// The file of an unfinished upload to a directory, with its number.
    PartialSegment(SegmentName, u32),
    PartialSnapshot(SnapshotName, u32),
}

/// Entries that were committed between two times, and have later times in the log.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Untimed {
    pub(crate) first: u64,
    pub(crate) last: u64,
    pub(crate) from_ms: u64,
    pub(crate) to_ms: u64,
}

/// Name of a list of the members. The greatest one is valid.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct MembersName {
    /// Applied index of the uploader.
    pub(crate) index: u64,
    /// Orders the lists of one index.
    pub(crate) serial: u32,
    /// Checksum of the key's ID and the content.
    pub(crate) sum: u32,
}

/// A row of a listing.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Listed {
    pub(crate) item: Item,
    pub(crate) bytes: u64,
    /// Time at which it was stored, by the clock of the destination.
    pub(crate) stored_ms: u64,
}

impl Kind {
    pub(crate) fn is_partial(self) -> bool {
        matches!(self, Kind::PartialSegment(..) | Kind::PartialSnapshot(..))
    }

    pub(crate) fn of(self, timeline: Timeline) -> Item {
        Item { timeline, kind: self }
    }
}

impl From<Object> for Item {
    fn from(object: Object) -> Item {
        match object {
            Object::Snapshot(timeline, name) => Kind::Snapshot(name).of(timeline),
            Object::Segment(timeline, name) => Kind::Segment(name).of(timeline),
        }
    }
}

impl Item {
    /// Returns the path, relative to the destination.
    pub(crate) fn path(&self) -> String {
        let timeline = self.timeline;
        match self.kind {
            Kind::Chosen(time_ms) => format!("{timeline}/chosen/{time_ms}"),
            Kind::Continues(other, index) => format!("{timeline}/continues/{index:016x}-{other}"),
            Kind::Fork(other) => format!("{timeline}/fork/{other}"),
            Kind::Outlives(time_ms) => format!("{timeline}/outlives/{time_ms}"),
            Kind::Untimed(span) => format!(
                "{timeline}/untimed/{:016x}-{:016x}-{}-{}",
                span.first, span.last, span.from_ms, span.to_ms
            ),
            Kind::PartialSegment(name, number) => format!("{timeline}/log/{name}#{number}"),
            Kind::PartialSnapshot(name, number) => format!("{timeline}/snapshot/{name}#{number}"),
            Kind::Claim(index) => format!("{timeline}/claim/{index:016x}"),
            Kind::Founding(id) => format!("{timeline}/founding/{id:032x}"),
            Kind::Segment(name) => Object::Segment(timeline, name).path(),
            Kind::Members(MembersName { index, serial, sum }) => {
                format!("{timeline}/members/{index:016x}-{serial:08x}-{sum:08x}")
            }
            Kind::Request(name) => format!("{timeline}/request/{name}"),
            Kind::Snapshot(name) => Object::Snapshot(timeline, name).path(),
        }
    }

    /// Parses a path. Returns `None` for other files.
    pub(crate) fn parse(path: &str) -> Option<Item> {
        if let Some(object) = Object::parse(path) {
            return Some(object.into());
        }
        let (timeline, rest) = path.split_once('/')?;
        let kind = match rest.split_once('/')? {
            ("claim", index) => Kind::Claim(u64::from_str_radix(index, 16).ok()?),
            ("founding", id) => Kind::Founding(u128::from_str_radix(id, 16).ok()?),
            ("chosen", time) => Kind::Chosen(time.parse().ok()?),
            ("continues", name) => {
                let (index, other) = name.split_once('-')?;
                Kind::Continues(other.parse().ok()?, hex(index).ok()?)
            }
            ("fork", other) => Kind::Fork(other.parse().ok()?),
            ("outlives", time) => Kind::Outlives(time.parse().ok()?),
            ("untimed", name) => {
                let [first, last, from_ms, to_ms] = fields(name).ok()?;
                Kind::Untimed(Untimed {
                    first: hex(first).ok()?,
                    last: hex(last).ok()?,
                    from_ms: from_ms.parse().ok()?,
                    to_ms: to_ms.parse().ok()?,
                })
            }
            ("log", name) => {
                let (name, number) = name.split_once('#')?;
                Kind::PartialSegment(name.parse().ok()?, number.parse().ok()?)
            }
            ("snapshot", name) => {
                let (name, number) = name.split_once('#')?;
                Kind::PartialSnapshot(name.parse().ok()?, number.parse().ok()?)
            }
            ("members", name) => {
                let [index, serial, sum] = fields(name).ok()?.map(|field| hex(field).ok());
                let (index, serial, sum) = (index?, serial? as u32, sum? as u32);
                Kind::Members(MembersName { index, serial, sum })
            }
            ("request", name) => Kind::Request(name.parse().ok()?),
            _ => return None,
        };
        Some(kind.of(timeline.parse().ok()?)).filter(|item| item.path() == path)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_parsed_and_sort_like_items() {
        let paths = [
            "chosen/1797611000123",
            "claim/000000000000001f",
            "continues/000000000000001f-0000000000000006-4-7",
            "fork/0000000000000006-4-7",
            "founding/000000000000000000000000000000ab",
            "log/00000000000000ff-000000000000022b-12-1797611000123-00000abc-8e9e",
            "members/00000000000000ff-00000002-00000abc",
            "outlives/1797611000123",
            "request/00000000000000ff-12-1797611000123-8e9e",
            "snapshot/00000000000000ff-12-1797611000123-8e9e",
            "untimed/000000000000001f-00000000000000ff-1797611000123-1797611000456",
        ]
        .map(|path| format!("0000000000000006-5-7/{path}"));
        let items = paths.clone().map(|path| Item::parse(&path).unwrap());
        assert!(paths.is_sorted() && items.is_sorted());
        assert_eq!(items.map(|item| item.path()), paths);
        for other in ["claim/1f", "claim/000000000000001f#1", "notes/1"] {
            assert_eq!(Item::parse(&format!("0000000000000006-5-7/{other}")), None);
        }
    }
}
