//! Claims give each entry one time, whichever member uploads it.
//!
//! Each member applies an entry at another time, and a request can arrive long after its sender has given up. So before
//! a member uploads a segment, it creates an object that is named after the first index that the log lacks. The
//! destination accepts only one. Any member that uploads from that index uses the name and the times in this claim.

use crate::format::entry::{decode, encode};
use crate::{Segment, SegmentName};
use bytes::Bytes;
use support::varint;

/// The next segment of a timeline. It can begin after the index of the claim, which leaves a gap.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Claim {
    pub(crate) name: SegmentName,
    /// Index and time of each entry whose time differs from that before. Empty if no segment follows, because only a base
    /// snapshot has the entries.
    pub(crate) times: Vec<(u64, u64)>,
}

impl Claim {
    /// Proposes a segment. Its times do not decrease, and are at least `floor_ms` and otherwise at most `now_ms`.
    pub(crate) fn new(segment: &Segment, member: u64, floor_ms: u64, now_ms: u64) -> Claim {
        let (mut times, mut time_ms) = (Vec::new(), floor_ms);
        for entry in entries(segment) {
            let before = time_ms;
            time_ms = time_ms.max(entry.time_ms.min(now_ms));
            if times.is_empty() || time_ms != before {
                times.push((entry.index, time_ms));
            }
        }
        let name = SegmentName {
            first: segment.first,
            last: segment.last,
            revision: segment.revision,
            time_ms,
            link: segment.link,
            member,
        };
        Claim { name, times }
    }

    /// Returns the claimed entries with their times, or `None` if `segment` lacks one.
    pub(crate) fn content(&self, segment: &Segment) -> Option<Bytes> {
        let (mut out, mut times) = (Vec::with_capacity(segment.bytes()), self.times.iter().peekable());
        let (mut next, mut time_ms) = (self.name.first, self.times.first()?.1);
        let claimed = self.name.first..=self.name.last;
        for entry in entries(segment).filter(|entry| claimed.contains(&entry.index)) {
            if let Some((_, time)) = times.next_if(|(index, _)| *index == entry.index) {
                time_ms = *time;
            }
            encode(
                &mut out,
                entry.index,
                entry.term,
                time_ms,
                entry.command.as_deref(),
            );
            next += 1;
        }
        (next > self.name.last).then(|| out.into())
    }

    /// Returns the name of the segment, a line break, and the differences between the indexes and times as varints.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut out = format!("{}\n", self.name).into_bytes();
        let mut before = (0, 0);
        for &(index, time_ms) in &self.times {
            varint::put(&mut out, index - before.0);
            varint::put(&mut out, time_ms - before.1);
            before = (index, time_ms);
        }
        out
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Claim> {
        let end = bytes.iter().position(|byte| *byte == b'\n')?;
        let name = str::from_utf8(&bytes[..end]).ok()?.parse().ok()?;
        let (mut at, mut times, mut last) = (end + 1, Vec::new(), (0u64, 0u64));
        while at < bytes.len() {
            last.0 = last.0.checked_add(varint::get(bytes, &mut at)?)?;
            last.1 = last.1.checked_add(varint::get(bytes, &mut at)?)?;
            times.push(last);
        }
        Some(Claim { name, times })
    }
}

pub(crate) fn entries(segment: &Segment) -> impl Iterator<Item = crate::Entry> {
    segment.parts.iter().flat_map(|part| {
        let mut at = 0;
        std::iter::from_fn(move || decode(part, &mut at))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{LogBuffer, decode_entries};

    fn segment(times: &[u64]) -> Segment {
        let mut buffer = LogBuffer::new(1 << 20);
        for (index, time_ms) in (1..).zip(times) {
            buffer.append(index, 1, Some(b"put"), 1, *time_ms);
        }
        buffer.read(1, usize::MAX).unwrap()
    }

    #[test]
    fn another_member_uploads_the_claimed_times() {
        let claim = Claim::new(&segment(&[5, 20, 20, 900]), 7, 10, 30);
        let claim = Claim::decode(&claim.encode()).unwrap();
        let content = claim.content(&segment(&[1, 2, 3, 4, 5])).unwrap();
        let entries = decode_entries("x", &content).unwrap();
        let times: Vec<u64> = entries.iter().map(|entry| entry.time_ms).collect();
        assert_eq!((times, claim.name.time_ms), (vec![10, 20, 20, 30], 30));
        assert_eq!(claim.content(&segment(&[1, 2, 3])), None);
    }
}
