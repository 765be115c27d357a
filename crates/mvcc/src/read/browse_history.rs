//! Reads of the history in parts, for the console.

use super::browse::FullVersion;
use super::version::{missing_in_log, read_from_log};
use crate::format::LogRow;
use crate::format::kv::Fields;
use crate::history::chains::KeyHistory;
use crate::{KeyChange, Result, View};
use bytes::Bytes;
use model::{EventKind, KeyRange, Revision, RevisionKey};
use std::ops::{Bound, ControlFlow};
use storage::{ColumnFamily, Snapshot};

/// Part of a history, newest change first.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct HistoryPart {
    /// The changes, with their main revisions in `kv`.
    pub changes: Vec<KeyChange>,
    /// Continues the history if passed as `before`; `None` at its end.
    pub next: Option<RevisionKey>,
}

impl View {
    /// Returns the changes of one key before `before`, with the versions that they replaced. The last change is the one
    /// that the compacted revision can still see, if that is a put. Stops early after `max` changes, or after the change
    /// that reaches `bytes_max` bytes.
    pub fn key_history(
        &self,
        key: &[u8],
        before: RevisionKey,
        max: usize,
        bytes_max: usize,
    ) -> Result<HistoryPart> {
        let mut part = HistoryPart::default();
        let mut bytes = 0;
        if before.main <= self.compacted {
            return Ok(part);
        }
        let mut history = KeyHistory::new(&self.reader());
        let mut next = history.change_before(key, before)?;
        while let Some(at) = next {
            if part.changes.len() >= max || bytes >= bytes_max {
                part.next = part.changes.last().map(revision_key).transpose()?;
                return Ok(part);
            }
            // Older versions may have been removed, or will be.
            if at.main <= self.compacted {
                if let Some(found) = self.reader().get_at(key, self.compacted)? {
                    let sub = found.sub;
                    let kv = FullVersion(found.full()?).encoded();
                    part.changes.push(KeyChange {
                        key: Bytes::copy_from_slice(key),
                        kind: EventKind::Put,
                        sub,
                        event: model::encode_event(EventKind::Put, &kv, &[]),
                        kv,
                        prev_kv: Bytes::new(),
                    });
                }
                break;
            }
            let row = self.snapshot.get(ColumnFamily::Log, &at.encode())?;
            let row = row.ok_or_else(|| missing_in_log(at))?;
            let change = change(&*self.snapshot, at, &row)?;
            bytes += change.bytes();
            part.changes.push(change);
            next = history.predecessor(key, at)?;
        }
        Ok(part)
    }

    /// Returns the changes in `range` before `before` and after the compacted revision whose keys are `wanted`, with the
    /// versions that they replaced. `wanted` also gets keys outside the range. Stops early after `rows_max` changes of any
    /// keys, or after the wanted change that reaches `bytes_max` bytes.
    pub fn history_before(
        &self,
        range: &KeyRange,
        before: RevisionKey,
        rows_max: usize,
        bytes_max: usize,
        wanted: &dyn Fn(&[u8]) -> bool,
    ) -> Result<HistoryPart> {
        let (mut changes, mut rows, mut bytes) = (Vec::new(), 0, 0);
        let next = self.visit_backward(range, before, &mut |at, row| {
            rows += 1;
            if !self.gaps.ends_at(at.main) && wanted(Fields::parse(LogRow::parse(row)?.row.kv)?.key) {
                let change = change(&*self.snapshot, at, &Bytes::copy_from_slice(row))?;
                bytes += change.bytes();
                changes.push(change);
            }
            Ok(stop_if(rows >= rows_max || bytes >= bytes_max))
        })?;
        Ok(HistoryPart { changes, next })
    }

    /// Visits the key and size of each version in `range` that a change before `before` has replaced, and of each tombstone:
    /// what a compaction would remove. It may visit other keys too. Stops after `bytes_max` bytes of changes, and returns
    /// `before` for the rest.
    #[doc(hidden)]
    pub fn old_versions_before(
        &self,
        range: &KeyRange,
        before: RevisionKey,
        bytes_max: usize,
        visit: &mut dyn FnMut(&[u8], usize),
    ) -> Result<Option<RevisionKey>> {
        let mut bytes = 0;
        self.visit_backward(range, before, &mut |at, row| {
            if self.gaps.ends_at(at.main) {
                return Ok(ControlFlow::Continue(()));
            }
            let change = LogRow::parse(row)?;
            let key = Fields::parse(change.row.kv)?.key;
            if let Some(replaced) = change.replaced {
                visit(key, replaced.kv_len as usize);
            }
            if change.row.kind == EventKind::Delete {
                visit(key, change.row.kv.len());
            }
            bytes += RevisionKey::LEN + row.len();
            Ok(stop_if(bytes >= bytes_max))
        })
    }

    /// Returns the wanted keys that changed after revision `after`, up to and including `until`, in order. Returns `None`
    /// if this would take more than `rows_max` changes of any keys.
    ///
    /// `after` must not be compacted.
    pub fn changed_keys(
        &self,
        after: Revision,
        until: Revision,
        rows_max: usize,
        wanted: &dyn Fn(&[u8]) -> bool,
    ) -> Result<Option<Vec<Bytes>>> {
        let start = |main: Revision| RevisionKey { main, sub: 0 }.encode();
        let (first, end) = (start(after.next()), start(until.next()));
        if first >= end {
            return Ok(Some(Vec::new()));
        }
        let bounds = (Bound::Included(&first[..]), Bound::Excluded(&end[..]));
        let mut cursor = self.snapshot.scan(ColumnFamily::Log, bounds)?;
        let mut keys = std::collections::BTreeSet::new();
        let mut rows = 0;
        while let Some((_, row)) = cursor.next()? {
            rows += 1;
            if rows > rows_max {
                return Ok(None);
            }
            let key = Fields::parse(LogRow::parse(row)?.row.kv)?.key;
            if wanted(key) && !keys.contains(key) {
                keys.insert(Bytes::copy_from_slice(key));
            }
        }
        Ok(Some(keys.into_iter().collect()))
    }
}

fn stop_if(is_enough: bool) -> ControlFlow<()> {
    match is_enough {
        true => ControlFlow::Break(()),
        false => ControlFlow::Continue(()),
    }
}

/// Returns the position of a change in the history.
fn revision_key(change: &KeyChange) -> Result<RevisionKey> {
    Ok(RevisionKey {
        main: Revision(Fields::parse(&change.kv)?.modified),
        sub: change.sub,
    })
}

/// Returns the change in a log row, with the version that it replaced. Unlike for watchers, that can be a version of the
/// same transaction. The change must be newer than the compacted revision, because then that version still exists.
fn change(snapshot: &dyn Snapshot, at: RevisionKey, row: &Bytes) -> Result<KeyChange> {
    let parsed = LogRow::parse(row)?;
    let event = row.slice_ref(parsed.event);
    let kv = row.slice_ref(parsed.row.kv);
    Ok(KeyChange {
        key: kv.slice_ref(Fields::parse(&kv)?.key),
        kind: parsed.row.kind,
        sub: at.sub,
        event,
        prev_kv: match parsed.replaced {
            Some(replaced) => read_from_log(snapshot, replaced.at)?,
            None => Bytes::new(),
        },
        kv,
    })
}
