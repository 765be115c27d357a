//! Decides what becomes of the files of released segments, and finds the retained ones at a start.

use super::{Wal, remove};
use crate::dir::{Dir, Disk, list};
use crate::segment::Index;
use crate::segment::pool::{Disposal, is_spare};
use crate::segment::retained::{self, Boundary, Retained, RetainedSegment};
use crate::{Error, Result};
use std::collections::{BTreeSet, VecDeque};
use std::path::Path;
use std::sync::Weak;

impl Wal {
    /// Removes the retained segments for which the disk has no room.
    #[doc(hidden)]
    pub fn trim_retained(&mut self) -> Result<()> {
        self.fail_stop(|wal| {
            let dropped = wal.index.write().trim_retained();
            wal.segment_pool.dispose(reuse_up_to(0, &dropped).collect())
        })
    }

    /// Removes the retained segments and the spare files of a log that is not open.
    #[doc(hidden)]
    pub fn remove_retained(path: &Path) -> Result<()> {
        let dir = Disk::open(path)?;
        remove(&dir, list(&dir)?.iter().filter(|name| is_spare(name)))
    }

    /// Takes the segments that hold only entries up to `last` out of the log, and retains as many as the limit allows.
    pub(super) fn release_segments(&self, last: u64) -> Result<Vec<Disposal>> {
        let releasable = self.index.read().releasable(last);
        // Before the lock, which the Raft loop takes too.
        let sizes = releasable
            .iter()
            .map(|(segment, _)| {
                segment
                    .file
                    .size()
                    .map_err(Error::during("measure", &segment.name))
            })
            .collect::<Result<Vec<u64>>>()?;
        let mut index = self.index.write();
        let released = index.release(last);
        let Some(oldest) = released.first() else {
            return Ok(Vec::new());
        };
        let mut dropped = Vec::new();
        for ((segment, entries), bytes) in releasable.into_iter().zip(sizes.iter().copied()) {
            if index.continues(&segment) {
                index.retained.push(&segment, bytes, entries);
            } else {
                dropped.extend(index.retained.clear());
            }
        }
        dropped.extend(index.trim_retained());
        dropped.retain(|segment| segment.sequence < oldest.sequence);

        let (mut disposals, mut retained_bytes) = (Vec::new(), 0);
        for (segment, bytes) in released.into_iter().zip(sizes) {
            if index.retained.contains(segment.sequence) {
                retained_bytes += bytes;
                disposals.push(Disposal::Retain(segment));
            } else {
                disposals.push(Disposal::Recycle(segment));
            }
        }
        disposals.extend(reuse_up_to(retained_bytes, &dropped));
        Ok(disposals)
    }
}

/// Gives the pool as many `bytes` as it would have got without retention. Segments differ in size, so with one file for
/// each, the log would have to fill the difference with zeros.
fn reuse_up_to(mut bytes: u64, dropped: &[RetainedSegment]) -> impl Iterator<Item = Disposal> {
    dropped.iter().map(move |segment| {
        let is_wanted = bytes > 0;
        bytes = bytes.saturating_sub(segment.bytes);
        match is_wanted {
            true => Disposal::Reuse(segment.sequence),
            false => Disposal::Remove(segment.sequence),
        }
    })
}

/// Returns the retained segments that lead up to the log without a gap, and takes them out of `names`.
pub(super) fn find_retained(dir: &dyn Dir, index: &Index, names: &mut Vec<String>) -> Retained {
    let oldest = index.segments_with_entries().next();
    let oldest = oldest.filter(|(segment, _)| index.continues(segment));
    let Some((sequence, Some(seed))) = oldest.map(|(segment, _)| (segment.sequence, segment.seed)) else {
        return Retained::default();
    };
    let mut others: BTreeSet<String> = names.iter().cloned().collect();
    let mut segments = VecDeque::new();
    for sequence in (0..sequence).rev() {
        let name = retained::name(sequence);
        let size = others.get(&name).map(|name| dir.open(name)?.size());
        let Some(Ok(bytes)) = size else { break };
        others.remove(&name);
        segments.push_front(RetainedSegment {
            sequence,
            bytes,
            open: Weak::new(),
            entries: None,
        });
    }
    names.retain(|name| others.contains(name));
    let first_index = index.first();
    Retained::found(segments, Boundary { first_index, seed })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: a long segment pushes out four short ones, of which three are deleted.
    #[test]
    fn dropped_files_are_reused_until_they_make_up_for_the_retained_ones() {
        let dropped = [0, 1, 2, 3, 4].map(|sequence| RetainedSegment {
            sequence,
            bytes: 4,
            open: Weak::new(),
            entries: None,
        });
        let reused = |bytes| {
            let disposals = reuse_up_to(bytes, &dropped);
            disposals.filter(|it| matches!(it, Disposal::Reuse(_))).count()
        };
        assert_eq!([0, 4, 6, 16, 64].map(reused), [0, 1, 2, 4, 5]);
    }
}
