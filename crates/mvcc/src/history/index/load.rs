//! Extends the index into the time before the store was opened, by reading `log` backward in steps.

use super::{HistoryIndex, Link, push};
use crate::format::kv::Fields;
use crate::format::{LogRow, log_revision};
use crate::{MvccBug, Result, View};
use model::{Revision, RevisionKey};
use std::collections::VecDeque;
use std::ops::Bound;
use std::sync::atomic::Ordering::Relaxed;
use storage::ColumnFamily;
use support::seeded_bugs::seeded_bug;

/// A step ends with the revision in which it reaches this many chunks' worth of changes, or these bytes.
const STEP_CHUNKS: u64 = 4;
const STEP_BYTES: usize = 8 << 20;

impl HistoryIndex {
    /// Loads the next earlier changes, if a client has read before them. `view` is the newest one, and `chunk_keys` the
    /// size of its chunks. Returns whether there was work. Only one thread may load.
    #[seeded_bug(MvccBug::RevisionLoadedInPart, is_whole => true)]
    pub(crate) fn load_step(&self, view: &View, chunk_keys: u64) -> Result<bool> {
        let wanted = Revision(self.wanted.load(Relaxed)).max(view.compacted);
        let state = self.state.read();
        let Some((last, mut counts)) = state.origin.clone().filter(|(revision, _)| wanted < *revision) else {
            return Ok(false);
        };
        let changes_max = self.bytes_max.saturating_sub(state.bytes) / size_of::<Link>();
        drop(state);

        let after = |revision: Revision| {
            let (main, sub) = (revision, i64::MAX);
            RevisionKey { main, sub }.encode()
        };
        let (start, end) = (after(wanted), after(last));
        let bounds = (Bound::Excluded(&start[..]), Bound::Included(&end[..]));
        let mut cursor = view.snapshot.scan(ColumnFamily::Log, bounds)?;
        let mut changes: Vec<(RevisionKey, Link)> = Vec::new();
        let (mut bytes, mut reached) = (0, wanted);
        while let Some((row_key, record)) = cursor.prev()? {
            let at = log_revision(row_key)?;
            let is_enough = changes.len() as u64 >= STEP_CHUNKS * chunk_keys || bytes >= STEP_BYTES;
            let is_whole = changes.last().is_some_and(|(later, _)| later.main != at.main);
            if is_enough && is_whole {
                reached = at.main;
                break;
            }
            if changes.len() >= changes_max {
                self.state.write().origin = None;
                return Ok(false);
            }
            bytes += record.len();
            let LogRow { replaced, row, .. } = LogRow::parse(record)?;
            if row.is_live() != replaced.is_some() {
                counts.add(Fields::parse(row.kv)?.key, if row.is_live() { -1 } else { 1 })?;
            }
            changes.push((at, Link::new(at, replaced)));
        }

        let mut blocks = VecDeque::new();
        let in_order = changes.iter().rev();
        let bytes: usize = in_order.map(|(at, link)| push(&mut blocks, *at, *link)).sum();
        let state = &mut *self.state.write();
        // The writer may have dropped blocks or added some meanwhile.
        if state.origin.take().is_none() || state.bytes + bytes > self.bytes_max {
            return Ok(false);
        }
        state.bytes += bytes;
        for block in blocks.into_iter().rev() {
            state.blocks.push_front(block);
        }
        state
            .counts
            .record_earlier(reached, &counts, changes.len() as u64);
        state.origin = Some((reached, counts));
        Ok(true)
    }
}
