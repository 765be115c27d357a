//! Simulated purges. As with a real engine, they reach existing snapshots and the state after a crash.

use super::tree::PersistentTree;
use super::{State, Trees};
use crate::{ColumnFamily, Cursor, Extent, KeyFilter, Result, Snapshot};
use bytes::Bytes;
use parking_lot::RwLock;
use std::collections::BTreeSet;
use std::ops::{Bound, RangeInclusive};
use std::sync::Arc;

/// Few enough that small tests have several extents.
const EXTENT_ROWS: u64 = 6;

/// The keys that snapshots must not find.
#[derive(Clone, Debug, Default)]
pub(super) struct PurgedRows(Arc<RwLock<BTreeSet<(ColumnFamily, Bytes)>>>);

impl PurgedRows {
    pub(super) fn snapshot(&self, trees: Trees) -> Arc<dyn Snapshot> {
        let purged = self.clone();
        Arc::new(PurgeableSnapshot { trees, purged })
    }
}

/// Lookups miss purged rows. Scans still find them, which a purge allows.
struct PurgeableSnapshot {
    trees: Trees,
    purged: PurgedRows,
}

impl Snapshot for PurgeableSnapshot {
    fn get(&self, family: ColumnFamily, key: &[u8]) -> Result<Option<Bytes>> {
        let purged = self.purged.0.read();
        if !purged.is_empty() && purged.contains(&(family, Bytes::copy_from_slice(key))) {
            return Ok(None);
        }
        self.trees.get(family, key)
    }

    fn scan(
        &self,
        family: ColumnFamily,
        bounds: (Bound<&[u8]>, Bound<&[u8]>),
    ) -> Result<Box<dyn Cursor + '_>> {
        self.trees.scan(family, bounds)
    }
}

pub(super) fn extents(tree: &PersistentTree) -> Vec<Extent> {
    let mut extents: Vec<Extent> = Vec::new();
    let mut cursor = tree.cursor();
    cursor.seek(Bound::Unbounded);
    while let Some(row) = cursor.next() {
        let key = Bytes::copy_from_slice(row.key());
        let bytes = (key.len() + row.value().len()) as u64;
        match extents.last_mut() {
            Some(last) if last.rows < Some(EXTENT_ROWS) => {
                last.keys = last.keys.start().clone()..=key;
                last.rows = last.rows.map(|rows| rows + 1);
                last.bytes += bytes;
            }
            _ => extents.push(Extent {
                keys: key.clone()..=key,
                rows: Some(1),
                bytes,
            }),
        }
    }
    extents
}

pub(super) fn purge(
    state: &mut State,
    family: ColumnFamily,
    keys: &RangeInclusive<Bytes>,
    keep: Option<KeyFilter>,
) {
    let Some(purged) = state.purged.clone() else {
        return;
    };
    let flushed = state.flushed.tree(family).clone();
    let mut cursor = flushed.cursor();
    cursor.seek(Bound::Included(keys.start()));
    while let Some(row) = cursor.next().filter(|row| row.key() <= &keys.end()[..]) {
        if keep.as_ref().is_some_and(|keep| keep(row.key())) {
            continue;
        }
        purged
            .0
            .write()
            .insert((family, Bytes::copy_from_slice(row.key())));
        for trees in [&mut state.current, &mut state.flushed]
            .into_iter()
            .chain(&mut state.unflushed)
        {
            trees.tree_mut(family).remove(row.key());
        }
    }
}
