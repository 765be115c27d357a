//! Changes of a key or of all keys in some ranges.

use crate::decode::decode;
use crate::descriptors::Descriptors;
use crate::pb::Change;
use bytes::Bytes;
use model::pb::mvccpb::Event;
use model::{EventKind, KeyRange, Revision, RevisionKey};
use mvcc::{Kv, Result, View};

/// Changes of any keys that a slice reads: some milliseconds of work.
const SLICE_ROWS: usize = 5000;
/// Bytes of changes per slice, for the size of a response.
const SLICE_BYTES: usize = 1 << 20;

/// Form in which changes are returned.
#[derive(Clone, Default)]
pub struct ChangeForm {
    /// Omit all values.
    pub keys_only: bool,
    /// Decode the values for display.
    pub decode: bool,
    /// Types of Kubernetes objects.
    pub descriptors: Option<Descriptors>,
}

/// A query for changes, newest first.
pub struct History {
    /// A single key, of which also the version is returned that the compacted revision can still see.
    pub key: Option<Bytes>,
    /// Oldest revision to return.
    pub min_revision: Revision,
    /// Form of the changes.
    pub form: ChangeForm,
}

/// Result of a part of a query.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct HistorySlice {
    /// Changes, newest first.
    pub changes: Vec<Change>,
    /// Where older changes begin; `None` at the end.
    pub next: Option<RevisionKey>,
}

impl History {
    /// Returns the next changes before `before` of keys in the ranges, at most `changes_max`.
    pub fn slice(
        &self,
        view: &View,
        keys: &[KeyRange],
        before: RevisionKey,
        changes_max: usize,
    ) -> Result<HistorySlice> {
        let wanted = |key: &[u8]| keys.iter().any(|range| range.contains(key));
        let part = match &self.key {
            Some(key) if !wanted(key) => return Ok(HistorySlice::default()),
            Some(key) => view.key_history(key, before, changes_max, SLICE_BYTES)?,
            None => view.history_before(before, SLICE_ROWS, SLICE_BYTES, &wanted)?,
        };
        let mut slice = HistorySlice {
            changes: Vec::new(),
            next: part.next.filter(|next| next.main >= self.min_revision),
        };
        let mut last = None;
        for change in part.changes {
            let kv = Kv::decode(change.kv)?;
            if kv.modified < self.min_revision.0 {
                slice.next = None;
                break;
            }
            if slice.changes.len() == changes_max {
                slice.next = last;
                break;
            }
            last = Some(RevisionKey {
                main: Revision(kv.modified),
                sub: change.sub,
            });
            let prev_kv = (!change.prev_kv.is_empty()).then(|| Kv::decode(change.prev_kv));
            slice
                .changes
                .push(self.form.change(change.kind, Some(kv), prev_kv.transpose()?));
        }
        Ok(slice)
    }
}

impl ChangeForm {
    /// Returns a change in this form.
    pub(crate) fn change(&self, kind: EventKind, kv: Option<Kv>, prev_kv: Option<Kv>) -> Change {
        let decoded = |kv: &Option<Kv>| {
            let kv = kv.as_ref().filter(|_| self.decode && !self.keys_only)?;
            Some(decode(&kv.value, self.descriptors.as_ref()))
        };
        let encoded = |kv: &Option<Kv>| match kv {
            None => Bytes::new(),
            Some(kv) if self.keys_only => {
                model::encode_key_value(&kv.key, kv.create, kv.modified, kv.version, &[], kv.lease)
            }
            Some(kv) => kv.encoded.clone(),
        };
        Change {
            decoded: decoded(&kv).filter(|_| kind == EventKind::Put),
            prev_decoded: decoded(&prev_kv),
            event: Some(Event {
                r#type: kind as i32,
                kv: encoded(&kv),
                prev_kv: encoded(&prev_kv),
            }),
        }
    }
}
