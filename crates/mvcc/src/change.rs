//! Changes of a commit, encoded for watchers.

use bytes::Bytes;
use model::{EventKind, Revision};

/// All changes of one revision, that is, of one request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RevisionChanges {
    /// The revision.
    pub revision: Revision,
    /// In order of their sub revisions; never empty.
    pub changes: Vec<KeyChange>,
}

/// One changed key. All bytes but `prev_kv` share one allocation.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct KeyChange {
    /// The key.
    pub key: Bytes,
    /// Put or delete.
    pub kind: EventKind,
    /// Sub revision: index within the revision, from 0.
    pub sub: i64,
    /// Encoded `mvccpb.Event` without the previous version.
    pub event: Bytes,
    /// Encoded `mvccpb.KeyValue`: the new version, or key and revision of the delete.
    pub kv: Bytes,
    /// Encoded version that the key had before this revision. Empty if there was none or it is compacted. Also empty if
    /// this revision created the key, even after deleting it: etcd returns no previous version for a creation.
    pub prev_kv: Bytes,
}

impl KeyChange {
    /// Returns the encoded `mvccpb.Event`, including the previous version.
    pub fn event_with_prev(&self) -> Bytes {
        if self.prev_kv.is_empty() {
            return self.event.clone();
        }
        model::encode_event(self.kind, &self.kv, &self.prev_kv)
    }

    /// Returns the approximate memory use in bytes.
    pub fn bytes(&self) -> usize {
        size_of::<KeyChange>() + self.event.len() + self.prev_kv.len()
    }
}

/// Returns the version that `key` had before this revision, taken from an earlier change to it in the same revision.
/// Empty if the revision created the key.
pub(crate) fn earlier_prev_kv(changes: &[KeyChange], key: &[u8]) -> Bytes {
    let mut own = changes.iter().rev().filter(|change| change.key == key);
    own.find(|change| !change.prev_kv.is_empty())
        .map_or_else(Bytes::new, |change| change.prev_kv.clone())
}
