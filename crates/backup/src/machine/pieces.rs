//! Merges small log segments. A segment every second would leave 86,400 objects a day.
//!
//! The pieces are deleted only after a listing has shown the merged segment.

use crate::applied::log_buffer::SEGMENT_BYTES_MAX;
use crate::{SegmentName, Timeline};
use bytes::Bytes;

/// Number of segments that are replaced by one.
const PIECES_MAX: usize = 60;

/// Uploaded segments that have not been merged.
#[derive(Default)]
pub(crate) struct Pieces {
    timeline: Option<Timeline>,
    names: Vec<SegmentName>,
    parts: Vec<Bytes>,
}

/// A segment that replaces others.
pub(crate) struct Merged {
    pub(crate) name: SegmentName,
    pub(crate) parts: Vec<Bytes>,
}

impl Pieces {
    /// Adds an uploaded segment. Returns a merged one if there are enough.
    pub(crate) fn add(&mut self, timeline: Timeline, name: SegmentName, parts: Vec<Bytes>) -> Option<Merged> {
        let continues = self.names.last().is_some_and(|last| last.last + 1 == name.first);
        if self.timeline != Some(timeline) || !continues {
            self.timeline = Some(timeline);
            self.names.clear();
            self.parts.clear();
        }
        self.names.push(name);
        self.parts.extend(parts);
        let bytes: usize = self.parts.iter().map(Bytes::len).sum();
        if self.names.len() < PIECES_MAX && bytes < SEGMENT_BYTES_MAX {
            return None;
        }
        let (names, parts) = (std::mem::take(&mut self.names), std::mem::take(&mut self.parts));
        let first = names.first().filter(|_| names.len() > 1)?.first;
        Some(Merged {
            name: SegmentName { first, ..name },
            parts,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMELINE: Timeline = Timeline {
        started_ms: 1,
        cluster: 2,
        member: 3,
    };

    fn segment(first: u64) -> SegmentName {
        SegmentName {
            first,
            last: first + 9,
            revision: first as i64,
            time_ms: first,
            link: 0,
            member: 3,
        }
    }

    #[test]
    fn consecutive_segments_are_merged() {
        let mut pieces = Pieces::default();
        let mut add = |first| pieces.add(TIMELINE, segment(first), vec![Bytes::from_static(b"x")]);
        assert!(add(1).is_none());
        // After a gap, earlier segments stay as they are.
        let merged = (10..70).map(|at| add(at * 10 + 1)).last().flatten().unwrap();
        assert_eq!((merged.name.first, merged.name.last), (101, 700));
        assert_eq!(merged.parts.len(), 60);
        let merged = (70..130).map(|at| add(at * 10 + 1)).last().flatten().unwrap();
        assert_eq!(merged.name.first, 701);
    }

    /// Fault: a large segment is uploaded twice, and deleted as a piece of itself.
    #[test]
    fn a_large_segment_stays_alone() {
        let mut pieces = Pieces::default();
        let large = vec![Bytes::from(vec![0; SEGMENT_BYTES_MAX])];
        assert!(pieces.add(TIMELINE, segment(1), large).is_none());
        assert!(pieces.add(TIMELINE, segment(11), vec![]).is_none());
    }
}
