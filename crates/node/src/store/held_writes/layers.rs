//! A snapshot of the storage engine with batches on top of it.

use super::cursor::MergingCursor;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::ops::{Bound, Range, RangeBounds};
use std::sync::{Arc, OnceLock};
use storage::{Batch, ColumnFamily, Cursor, Op, Result, Snapshot, ValueVisitor};

/// The net effect of batches on one column family.
#[derive(Default)]
pub(super) struct Changes {
    /// `None` for a deleted key. These are newer than `deleted`.
    pub(crate) rows: BTreeMap<Bytes, Option<Bytes>>,
    pub(crate) deleted: Vec<Range<Bytes>>,
}

impl Changes {
    fn delete(&mut self, range: Range<Bytes>) {
        self.rows.retain(|key, _| !range.contains(key));
        self.deleted.push(range);
    }
}

/// Returns whether one of the ranges contains the key.
pub(super) fn covers(ranges: &[Range<Bytes>], key: &[u8]) -> bool {
    ranges
        .iter()
        .any(|range| &range.start[..] <= key && key < &range.end[..])
}

/// A batch that can be searched.
pub(super) struct Layer {
    batch: Batch,
    /// Built by the first reader. Most batches are written before any reader needs them.
    families: [OnceLock<Changes>; ColumnFamily::ALL.len()],
}

impl Layer {
    pub(crate) fn new(batch: Batch) -> Layer {
        let families = Default::default();
        Layer { batch, families }
    }

    /// Returns one layer with the effect of several, which come oldest first.
    pub(crate) fn joined<'a>(layers: impl Iterator<Item = &'a Layer>) -> Layer {
        let mut batch = Batch::new();
        for op in layers.flat_map(|layer| layer.batch.ops()) {
            match op.clone() {
                Op::Put(family, key, value) => batch.put(family, key, value),
                Op::Delete(family, key) => batch.delete(family, key),
                Op::DeleteRange(family, start, end) => batch.delete_range(family, start, end),
            }
        }
        Layer::new(batch)
    }

    pub(crate) fn batch(&self) -> &Batch {
        &self.batch
    }

    fn changes(&self, family: ColumnFamily) -> &Changes {
        self.families[family as usize].get_or_init(|| {
            let mut changes = Changes::default();
            for op in self.batch.ops() {
                match op {
                    Op::Put(of, key, value) if *of == family => {
                        changes.rows.insert(key.clone(), Some(value.clone()));
                    }
                    Op::Delete(of, key) if *of == family => {
                        changes.rows.insert(key.clone(), None);
                    }
                    Op::DeleteRange(of, start, end) if *of == family => {
                        changes.delete(start.clone()..end.clone())
                    }
                    _ => {}
                }
            }
            changes
        })
    }

    /// Returns the value of a key after this batch, or `None` if the batch does not change it.
    pub(crate) fn get(&self, family: ColumnFamily, key: &[u8]) -> Option<Option<Bytes>> {
        let changes = self.changes(family);
        let row = changes.rows.get(key).cloned();
        row.or_else(|| covers(&changes.deleted, key).then_some(None))
    }
}

pub(super) struct LayeredSnapshot {
    pub(crate) base: Arc<dyn Snapshot>,
    /// Oldest first.
    pub(crate) layers: Vec<Arc<Layer>>,
}

impl LayeredSnapshot {
    fn held(&self, family: ColumnFamily, key: &[u8]) -> Option<Option<Bytes>> {
        self.layers.iter().rev().find_map(|layer| layer.get(family, key))
    }
}

impl Snapshot for LayeredSnapshot {
    fn get(&self, family: ColumnFamily, key: &[u8]) -> Result<Option<Bytes>> {
        self.held(family, key)
            .map_or_else(|| self.base.get(family, key), Ok)
    }

    fn get_many(&self, family: ColumnFamily, keys: &[&[u8]], visit: &mut ValueVisitor<'_>) {
        self.base.get_many(
            family,
            keys,
            &mut |position, stored| match self.held(family, keys[position]) {
                Some(value) => visit(position, Ok(value.as_deref())),
                None => visit(position, stored),
            },
        );
    }

    fn waits_for_disk(&self) -> bool {
        self.base.waits_for_disk()
    }

    fn scan(
        &self,
        family: ColumnFamily,
        bounds: (Bound<&[u8]>, Bound<&[u8]>),
    ) -> Result<Box<dyn Cursor + '_>> {
        let mut merged = Changes::default();
        for layer in &self.layers {
            let changes = layer.changes(family);
            changes
                .deleted
                .iter()
                .for_each(|range| merged.delete(range.clone()));
            // The end is checked apart, because `range` panics if it is before the start.
            let rows = changes.rows.range::<[u8], _>((bounds.0, Bound::Unbounded));
            let rows = rows.take_while(|(key, _)| RangeBounds::<[u8]>::contains(&bounds, &key[..]));
            merged
                .rows
                .extend(rows.map(|(key, value)| (key.clone(), value.clone())));
        }
        let base = self.base.scan(family, bounds)?;
        if merged.rows.is_empty() && merged.deleted.is_empty() {
            return Ok(base);
        }
        Ok(Box::new(MergingCursor::new(base, merged)))
    }
}
