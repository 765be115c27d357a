//! Reads the entries before the snapshot marker again, for a store that was copied earlier than its log.

use super::Wal;
use crate::segment::Index;
use crate::{Recovered, Result, RewindBug, SnapshotMarker};
use support::seeded_bugs::seeded_bug;

impl Index {
    /// Returns the lowest index from which the entries alone lead to the present state.
    #[seeded_bug(RewindBug::RestoredDataIgnored, self.restored_at => 0)]
    pub(crate) fn replayable_from(&self) -> u64 {
        self.first().saturating_sub(1).max(self.restored_at)
    }
}

impl Wal {
    /// Like [`Wal::release`], but keeps the newest `segments` for [`Wal::rewind`].
    pub fn release_but_keep(&mut self, index: u64, segments: usize) -> Result<()> {
        let end = self.index.read().end_before_newest(segments);
        self.release(index.min(end))
    }

    /// Lets `recovered` begin at the earlier position `to`, if the segments still continue from there. Returns whether they
    /// do. Call right after opening the log, whose own marker stays.
    #[seeded_bug(RewindBug::TermNotCompared, entry.term == to.term => entry.term > 0)]
    pub fn rewind(&self, recovered: &mut Recovered, to: SnapshotMarker) -> Result<bool> {
        let end = recovered.marker.index;
        if !(self.index.read().replayable_from()..end).contains(&to.index) {
            return Ok(false);
        }
        let (first, mut entries) = (self.first_index().max(to.index), Vec::new());
        while first + (entries.len() as u64) <= end {
            entries.extend(
                self.reader()
                    .entries(first + entries.len() as u64, end + 1, u64::MAX)?,
            );
        }
        let continues = entries
            .first()
            .is_some_and(|entry| match entry.index == to.index {
                true => entry.term == to.term,
                false => entry.term >= to.term,
            });
        if continues {
            entries.retain(|entry| entry.index > to.index);
            entries.append(&mut recovered.entries);
            (recovered.marker, recovered.entries) = (to, entries);
        }
        Ok(continues)
    }
}
