//! Keys that differ between two revisions.

use crate::history::ChangeForm;
use crate::pb::Change;
use crate::ranges;
use bytes::Bytes;
use model::{EventKind, KeyRange, Revision};
use mvcc::{Kv, Read, Result, View};
use std::cmp::Ordering;
use std::ops::ControlFlow;

/// Changes of any keys that are read to find the changed ones. If there are more, all keys are compared.
const CHANGES_MAX: usize = 50_000;
/// Keys that a slice compares.
const SLICE_KEYS: usize = 2000;
/// Bytes of differences per slice, for the size of a response.
const SLICE_BYTES: usize = 1 << 20;

/// A comparison of two revisions.
pub struct Diff {
    /// Older or newer revision, to which `prev_kv` belongs.
    pub from: i64,
    /// Revision to which `kv` belongs.
    pub to: i64,
    /// Form of the differences.
    pub form: ChangeForm,
    /// All keys that changed between the revisions, once determined. `None` if there are too many.
    changed: Option<Option<Vec<Bytes>>>,
}

/// Result of a part of a comparison.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct DiffSlice {
    /// Differences in order of keys.
    pub changes: Vec<Change>,
    /// First key that has not been compared; `None` at the end.
    pub next: Option<Bytes>,
}

/// Keys that may differ, and the first key after them.
type Candidates = (Vec<Bytes>, Option<Bytes>);

impl Diff {
    /// Prepares a comparison.
    pub fn new(from: i64, to: i64, form: ChangeForm) -> Diff {
        Diff {
            from,
            to,
            form,
            changed: None,
        }
    }

    /// Compares the next keys of sorted ranges, from `start` on. Returns at most `changes_max` differences.
    pub fn slice(
        &mut self,
        view: &View,
        keys: &[KeyRange],
        start: &Bytes,
        changes_max: usize,
    ) -> Result<DiffSlice> {
        view.check_revision(self.from)?;
        view.check_revision(self.to)?;
        let (candidates, next) = self.candidates(view, &ranges::starting_at(keys, start), start)?;
        let mut slice = DiffSlice::default();
        let mut bytes = 0;
        for key in candidates {
            if slice.changes.len() >= changes_max || bytes >= SLICE_BYTES {
                slice.next = Some(key);
                return Ok(slice);
            }
            let version = |revision| view.version_at(&key, revision)?.map(Kv::decode).transpose();
            let (before, after) = (version(self.from)?, version(self.to)?);
            let contents = |kv: &Kv| (kv.value.clone(), kv.lease);
            if before.as_ref().map(contents) == after.as_ref().map(contents) {
                continue;
            }
            bytes += [&before, &after]
                .into_iter()
                .flatten()
                .map(|kv| kv.encoded.len())
                .sum::<usize>();
            slice.changes.push(match after {
                Some(after) => self.form.change(EventKind::Put, Some(after), before),
                None => {
                    let deleted = Kv::decode(model::encode_key_value(&key, 0, 0, 0, &[], 0))?;
                    self.form.change(EventKind::Delete, Some(deleted), before)
                }
            });
        }
        slice.next = next;
        Ok(slice)
    }

    fn candidates(&mut self, view: &View, keys: &[KeyRange], start: &Bytes) -> Result<Candidates> {
        let (first, last) = (self.from.min(self.to), self.from.max(self.to));
        if self.changed.is_none() {
            let wanted = |key: &[u8]| keys.iter().any(|range| range.contains(key));
            self.changed = Some(view.changed_keys(Revision(first), Revision(last), CHANGES_MAX, &wanted)?);
        }
        if let Some(Some(changed)) = &self.changed {
            let begin = changed.partition_point(|key| key < start);
            let end = changed.len().min(begin + SLICE_KEYS);
            // Permissions can change between two slices.
            let allowed = changed[begin..end]
                .iter()
                .filter(|key| keys.iter().any(|range| range.contains(key)));
            return Ok((allowed.cloned().collect(), changed.get(end).cloned()));
        }
        let (before, next_before) = versions(view, keys, self.from)?;
        let (after, next_after) = versions(view, keys, self.to)?;
        let next = match (next_before, next_after) {
            (Some(a), Some(b)) => Some(a.min(b)),
            (a, b) => a.or(b),
        };
        let mut differing = merge(before, after);
        if let Some(next) = &next {
            differing.retain(|key| key < next);
        }
        Ok((differing, next))
    }
}

/// Keys with the revisions of their latest puts.
type Versions = Vec<(Bytes, Revision)>;

/// Returns the first versions at a revision, and the key after them.
fn versions(view: &View, keys: &[KeyRange], revision: i64) -> Result<(Versions, Option<Bytes>)> {
    let (mut found, mut next) = (Versions::new(), None);
    for range in keys {
        view.visit(range, revision, &mut |version| {
            let key = Bytes::copy_from_slice(version.key());
            if found.len() == SLICE_KEYS {
                next = Some(key);
                return Ok(ControlFlow::Break(()));
            }
            found.push((key, version.modified()?));
            Ok(ControlFlow::Continue(()))
        })?;
        if next.is_some() {
            break;
        }
    }
    Ok((found, next))
}

/// Returns the keys that are in one list only, or have different revisions.
fn merge(before: Versions, after: Versions) -> Vec<Bytes> {
    let (mut before, mut after) = (before.into_iter().peekable(), after.into_iter().peekable());
    let mut differing = Vec::new();
    loop {
        let order = match (before.peek(), after.peek()) {
            (Some(a), Some(b)) => a.0.cmp(&b.0),
            (Some(_), None) => Ordering::Less,
            (None, Some(_)) => Ordering::Greater,
            (None, None) => return differing,
        };
        match order {
            Ordering::Less => differing.extend(before.next().map(|(key, _)| key)),
            Ordering::Greater => differing.extend(after.next().map(|(key, _)| key)),
            Ordering::Equal => {
                let (old, new) = (before.next(), after.next());
                differing.extend(old.filter(|old| Some(old) != new.as_ref()).map(|(key, _)| key));
            }
        }
    }
}
