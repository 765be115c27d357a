//! All that an uploader stores: the objects of a restore, and those that describe a timeline.
//!
//! ```text
//! TIMELINE/claim/INDEX           see `claim`
//! TIMELINE/founding/ID           names the founding that the timeline belongs to
//! TIMELINE/members/NAME          the members of the cluster
//! TIMELINE/request/SNAPSHOT      asks for a base snapshot after this one
//! ```

use crate::{Object, SegmentName, SnapshotName, Timeline};

/// Name of an object of any kind.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Item {
    pub timeline: Timeline,
    pub kind: Kind,
}

/// Name of an object in its timeline. Kinds have the order of their paths.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Kind {
    Claim(u64),
    Founding(u128),
    Segment(SegmentName),
    Members(MembersName),
    Request(SnapshotName),
    Snapshot(SnapshotName),
}

/// Name of a list of the members. The greatest one is valid.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct MembersName {
    /// Applied index of the uploader.
    pub index: u64,
    /// Orders the lists of one index.
    pub serial: u32,
    /// Checksum of the key's ID and the content.
    pub sum: u32,
}

/// A row of a listing.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Listed {
    pub item: Item,
    pub bytes: u64,
    /// Time at which it was stored, by the clock of the destination.
    pub stored_ms: u64,
}

impl Kind {
    pub fn of(self, timeline: Timeline) -> Item {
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
    pub fn path(&self) -> String {
        let timeline = self.timeline;
        match self.kind {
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
    pub fn parse(path: &str) -> Option<Item> {
        if let Some(object) = Object::parse(path) {
            return Some(object.into());
        }
        let (timeline, rest) = path.split_once('/')?;
        let kind = match rest.split_once('/')? {
            ("claim", index) => Kind::Claim(u64::from_str_radix(index, 16).ok()?),
            ("founding", id) => Kind::Founding(u128::from_str_radix(id, 16).ok()?),
            ("members", name) => {
                let [index, serial, sum] = hex_fields(name)?;
                let (serial, sum) = (serial as u32, sum as u32);
                Kind::Members(MembersName { index, serial, sum })
            }
            ("request", name) => Kind::Request(name.parse().ok()?),
            _ => return None,
        };
        Some(kind.of(timeline.parse().ok()?)).filter(|item| item.path() == path)
    }
}

fn hex_fields<const N: usize>(name: &str) -> Option<[u64; N]> {
    let fields = name.split('-').map(|field| u64::from_str_radix(field, 16).ok());
    fields.collect::<Option<Vec<u64>>>()?.try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_parsed_and_sort_like_items() {
        let paths = [
            "claim/000000000000001f",
            "founding/000000000000000000000000000000ab",
            "log/00000000000000ff-000000000000022b-12-1797611000123-00000abc-8e9e",
            "members/00000000000000ff-00000002-00000abc",
            "request/00000000000000ff-12-1797611000123-8e9e",
            "snapshot/00000000000000ff-12-1797611000123-8e9e",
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
