//! Reads the log backward for a range of keys. If a few keys have a long run of other keys' changes before them, it
//! follows their chains instead.

use super::chains::KeyHistory;
use crate::format::kv::Fields;
use crate::format::{LogRow, first_key_of, log_revision};
use crate::read::version::missing_in_log;
use crate::{MvccBug, Result, View};
use model::{KeyRange, Revision, RevisionKey};
use std::collections::BinaryHeap;
use std::ops::{Bound, ControlFlow};
use storage::ColumnFamily;
use support::seeded_bugs::seeded_bug;

/// Following chains begins with a lookup for each key, and each call does that again.
const CHAINS_MAX: usize = 64;
/// Small rows of other keys that cost a scan about as much as one such lookup.
const ROWS_PER_CHAIN: usize = if cfg!(debug_assertions) { 1 } else { 32 };
/// The same for a step along a chain, which each of their own rows saves the scan.
const ROWS_PER_STEP: usize = ROWS_PER_CHAIN / 4;
/// A row counts once more for each this many bytes.
const ROW_BYTES: usize = 4 << 10;

/// Receives a change with its row of `log`.
type Visitor<'a> = dyn FnMut(RevisionKey, &[u8]) -> Result<ControlFlow<()>> + 'a;

impl View {
    /// Visits the changes in `range` before `before` and after the compacted revision, newest first. It may visit those of
    /// other keys too. Returns the change at which `visit` has stopped.
    pub(crate) fn visit_backward(
        &self,
        range: &KeyRange,
        before: RevisionKey,
        visit: &mut Visitor<'_>,
    ) -> Result<Option<RevisionKey>> {
        let oldest = first_key_of(Revision(self.compacted.0.max(0)).next());
        if before <= oldest {
            return Ok(None);
        }
        let (keys, mut passed) = (self.few_keys(range)?, 0usize);
        let (first, end) = (oldest.encode(), before.encode());
        let bounds = (Bound::Included(&first[..]), Bound::Excluded(&end[..]));
        let mut cursor = self.snapshot.scan(ColumnFamily::Log, bounds)?;
        while let Some((row_key, row)) = cursor.prev()? {
            let at = log_revision(row_key)?;
            if let Some(keys) = &keys
                && !range.contains(Fields::parse(LogRow::parse(row)?.row.kv)?.key)
            {
                passed += 1 + row.len() / ROW_BYTES;
                if passed >= ROWS_PER_CHAIN * keys.len() {
                    return self.follow_chains(keys, oldest, at, visit);
                }
            } else if visit(at, row)?.is_break() {
                return Ok(Some(at));
            } else {
                passed = passed.saturating_sub(ROWS_PER_STEP);
            }
        }
        Ok(None)
    }

    /// Returns the keys that have a history in a range, also deleted ones; `None` if there are many.
    fn few_keys(&self, range: &KeyRange) -> Result<Option<Vec<Vec<u8>>>> {
        if *range == KeyRange::all() {
            return Ok(None);
        }
        let mut cursor = self.snapshot.scan(ColumnFamily::Current, range.bounds())?;
        let mut keys = Vec::new();
        while let Some((key, _)) = cursor.next()? {
            if keys.len() == CHAINS_MAX {
                return Ok(None);
            }
            keys.push(key.to_vec());
        }
        Ok(Some(keys))
    }

    #[seeded_bug(MvccBug::ChainsFollowedIntoCompaction, *at >= oldest => true)]
    fn follow_chains(
        &self,
        keys: &[Vec<u8>],
        oldest: RevisionKey,
        before: RevisionKey,
        visit: &mut Visitor<'_>,
    ) -> Result<Option<RevisionKey>> {
        let mut history = KeyHistory::new(&self.reader());
        let mut next = BinaryHeap::new();
        for key in keys {
            next.extend(history.change_before(key, before)?.map(|at| (at, key)));
        }
        while let Some((at, key)) = next.pop().filter(|(at, _)| *at >= oldest) {
            let row = self.snapshot.get(ColumnFamily::Log, &at.encode())?;
            if visit(at, &row.ok_or_else(|| missing_in_log(at))?)?.is_break() {
                return Ok(Some(at));
            }
            next.extend(history.predecessor(key, at)?.map(|at| (at, key)));
        }
        Ok(None)
    }
}
