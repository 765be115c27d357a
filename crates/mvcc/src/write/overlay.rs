//! Uncommitted versions.

use crate::Result;
use crate::format::Row;
use crate::read::version::{Bounds, VersionRef};
use bytes::Bytes;
use model::{Revision, RevisionKey};
use std::collections::{BTreeMap, btree_map};

/// Uncommitted versions by key. All versions of a key are kept, because a request may read at a revision that an
/// earlier request of the same batch created.
#[derive(Default)]
pub(crate) struct Overlay {
    keys: BTreeMap<Bytes, Versions>,
}

/// Uncommitted versions of one key.
pub(crate) struct Versions {
    newest: Version,
    /// Earlier versions, oldest first.
    older: Vec<Version>,
}

/// One uncommitted version.
pub(crate) struct Version {
    pub(crate) at: RevisionKey,
    /// Row of `current`, with its value.
    pub(crate) row: Bytes,
}

impl Overlay {
    pub(crate) fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    pub(crate) fn clear(&mut self) {
        self.keys.clear();
    }

    pub(crate) fn get(&self, key: &[u8]) -> Option<&Versions> {
        self.keys.get(key)
    }

    pub(crate) fn insert(&mut self, key: Bytes, version: Version) {
        match self.keys.entry(key) {
            btree_map::Entry::Vacant(entry) => {
                entry.insert(Versions {
                    newest: version,
                    older: Vec::new(),
                });
            }
            btree_map::Entry::Occupied(mut entry) => {
                let versions = entry.get_mut();
                let before = std::mem::replace(&mut versions.newest, version);
                versions.older.push(before);
            }
        }
    }

    /// Iterates over the changed keys within `bounds`, in order. The bounds must not be inverted.
    pub(crate) fn range(&self, bounds: Bounds<'_>) -> btree_map::Range<'_, Bytes, Versions> {
        self.keys.range::<[u8], _>(bounds)
    }

    /// Iterates over the newest row of each key, in key order.
    pub(crate) fn rows(&self) -> impl ExactSizeIterator<Item = (&Bytes, &Bytes)> {
        self.keys
            .iter()
            .map(|(key, versions)| (key, &versions.newest.row))
    }
}

impl Versions {
    pub(crate) fn newest(&self) -> &Version {
        &self.newest
    }

    /// Returns the version visible at `revision`; `None` if it is already committed.
    pub(crate) fn at(&self, revision: Revision) -> Option<&Version> {
        if self.newest.at.main <= revision {
            return Some(&self.newest);
        }
        self.older
            .iter()
            .rev()
            .find(|version| version.at.main <= revision)
    }
}

impl Version {
    pub(crate) fn is_tombstone(&self) -> bool {
        Row::parse(&self.row).is_ok_and(|row| !row.is_live())
    }

    /// Returns the version, or `None` if it is a tombstone.
    pub(crate) fn live(&self) -> Result<Option<VersionRef<'static>>> {
        let row = Row::parse(&self.row)?;
        Ok(row
            .is_live()
            .then(|| VersionRef::shared(self.row.slice_ref(row.kv), row.sub)))
    }
}
