//! Reads the log backward for a range of keys. For a few keys it follows their chains, so that the changes of other keys
//! cost nothing.

use super::chains::KeyHistory;
use crate::format::{first_key_of, log_revision};
use crate::read::version::missing_in_log;
use crate::{MvccBug, Result, View};
use model::{KeyRange, Revision, RevisionKey};
use std::collections::BinaryHeap;
use std::ops::{Bound, ControlFlow};
use storage::ColumnFamily;
use support::seeded_bugs::seeded_bug;

/// Every call looks up each of the keys first, and a step along a chain costs several rows of a scan.
const CHAINS_MAX: usize = 256;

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
        if let Some(keys) = self.few_keys(range)? {
            return self.follow_chains(&keys, oldest, before, visit);
        }
        let (oldest, before) = (oldest.encode(), before.encode());
        let bounds = (Bound::Included(&oldest[..]), Bound::Excluded(&before[..]));
        let mut cursor = self.snapshot.scan(ColumnFamily::Log, bounds)?;
        while let Some((row_key, row)) = cursor.prev()? {
            let at = log_revision(row_key)?;
            if visit(at, row)?.is_break() {
                return Ok(Some(at));
            }
        }
        Ok(None)
    }

    /// Returns the keys that have a history in a range, also deleted ones; `None` if a scan of the log is cheaper.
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
