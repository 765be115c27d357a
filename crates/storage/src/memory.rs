//! An in-memory engine, for tests, simulation and members whose data need not outlive the process.

mod file;
mod purge;
mod tree;

use crate::backend::{Backend, Cursor, Result, Sizes, Snapshot};
use crate::{Batch, ColumnFamily, Extent, KeyFilter, Op};
use bytes::Bytes;
use parking_lot::RwLock;
use purge::PurgedRows;
use std::collections::VecDeque;
use std::ops::{Bound, RangeInclusive};
use std::path::Path;
use std::sync::Arc;
use tree::{PersistentTree, Row, TreeCursor};

/// A [`Backend`] in memory. The cost of a snapshot does not depend on the size of the store, and snapshots do not slow
/// down writes.
///
/// Durability is simulated: [`MemoryBackend::crash`] returns the store as of the last flush. To keep data beyond the
/// process, use [`Backend::checkpoint`] and [`MemoryBackend::open`].
#[derive(Debug, Default)]
pub struct MemoryBackend {
    state: RwLock<State>,
}

#[derive(Debug, Default)]
struct State {
    current: Trees,
    flushed: Trees,
    /// States after each of the first batches since the last flush.
    unflushed: VecDeque<Trees>,
    unflushed_max: usize,
    /// `None` unless purges are simulated.
    purged: Option<PurgedRows>,
}

/// One tree per column family, in the order of `ColumnFamily::ALL`.
#[derive(Clone, Debug, Default)]
struct Trees([PersistentTree; ColumnFamily::ALL.len()]);

impl MemoryBackend {
    /// Creates an empty store.
    pub fn new() -> MemoryBackend {
        MemoryBackend::default()
    }

    /// Creates an empty store that keeps the states after the first `batches` batches following a flush, as possible
    /// crash points (see [`MemoryBackend::crash_after`]).
    pub fn with_crash_points(batches: usize) -> MemoryBackend {
        MemoryBackend::with_trees(Trees::default(), batches)
    }

    /// Makes the store simulate [`Backend::purge`], for tests. It remembers every purged key.
    pub fn with_purges(mut self) -> MemoryBackend {
        self.state.get_mut().purged = Some(PurgedRows::default());
        self
    }

    /// Opens a copy written to `dir` by [`Backend::checkpoint`], or an empty store if `dir` is empty or missing. Later
    /// writes do not change `dir`.
    pub fn open(dir: &Path) -> Result<MemoryBackend> {
        Ok(MemoryBackend::with_trees(file::read(dir)?, 0))
    }

    /// Returns the store after a crash now: everything up to the last flush. The store itself does not change.
    pub fn crash(&self) -> MemoryBackend {
        self.crash_after(0)
    }

    /// Like [`MemoryBackend::crash`], but `batches` written after the last flush have survived too, or as many as were
    /// kept.
    pub fn crash_after(&self, batches: usize) -> MemoryBackend {
        let state = self.state.read();
        let kept = batches.min(state.unflushed.len());
        let trees = if kept == 0 {
            &state.flushed
        } else {
            &state.unflushed[kept - 1]
        };
        let crashed = MemoryBackend::with_trees(trees.clone(), state.unflushed_max);
        match state.purged {
            Some(_) => crashed.with_purges(),
            None => crashed,
        }
    }

    fn with_trees(trees: Trees, unflushed_max: usize) -> MemoryBackend {
        let state = State {
            current: trees.clone(),
            flushed: trees,
            unflushed: VecDeque::new(),
            unflushed_max,
            purged: None,
        };
        MemoryBackend {
            state: RwLock::new(state),
        }
    }
}

impl Backend for MemoryBackend {
    fn name(&self) -> Option<&'static str> {
        Some("memory")
    }

    fn get(&self, family: ColumnFamily, key: &[u8]) -> Result<Option<Bytes>> {
        Ok(self.state.read().current.tree(family).get(key))
    }

    fn get_durable(&self, family: ColumnFamily, key: &[u8]) -> Result<Option<Bytes>> {
        Ok(self.state.read().flushed.tree(family).get(key))
    }

    fn snapshot(&self) -> Result<Arc<dyn Snapshot>> {
        let state = self.state.read();
        Ok(match &state.purged {
            Some(purged) => purged.snapshot(state.current.clone()),
            None => Arc::new(state.current.clone()),
        })
    }

    fn write(&self, batch: Batch) -> Result<()> {
        let mut state = self.state.write();
        for op in batch.ops() {
            state.current.apply(op);
        }
        if state.unflushed.len() < state.unflushed_max {
            let now = state.current.clone();
            state.unflushed.push_back(now);
        }
        Ok(())
    }

    fn flush(&self) -> Result<()> {
        let mut state = self.state.write();
        state.flushed = state.current.clone();
        state.unflushed.clear();
        Ok(())
    }

    fn checkpoint(&self, dir: &Path) -> Result<()> {
        let trees = self.state.read().current.clone();
        file::write(dir, &trees)
    }

    fn defragment(&self) -> Result<()> {
        Ok(())
    }

    fn extents(&self, family: ColumnFamily) -> Result<Option<Vec<Extent>>> {
        let state = self.state.read();
        Ok(state
            .purged
            .as_ref()
            .map(|_| purge::extents(state.flushed.tree(family))))
    }

    fn purge(
        &self,
        family: ColumnFamily,
        keys: &RangeInclusive<Bytes>,
        keep: Option<KeyFilter>,
    ) -> Result<()> {
        purge::purge(&mut self.state.write(), family, keys, keep);
        Ok(())
    }

    /// Counts the rows as disk space, so that a quota works as with other engines.
    fn sizes(&self) -> Result<Sizes> {
        let bytes = self
            .state
            .read()
            .current
            .0
            .iter()
            .map(PersistentTree::bytes)
            .sum();
        Ok(Sizes {
            disk: bytes,
            in_use: bytes,
            memory: bytes,
        })
    }
}

impl Trees {
    fn tree(&self, family: ColumnFamily) -> &PersistentTree {
        &self.0[family as usize]
    }

    fn tree_mut(&mut self, family: ColumnFamily) -> &mut PersistentTree {
        &mut self.0[family as usize]
    }

    fn apply(&mut self, op: &Op) {
        match op {
            Op::Put(family, key, value) => self.tree_mut(*family).insert(key, value),
            Op::Delete(family, key) => self.tree_mut(*family).remove(key),
            Op::DeleteRange(family, start, end) => self.tree_mut(*family).remove_range(start, end),
        }
    }
}

impl Snapshot for Trees {
    fn get(&self, family: ColumnFamily, key: &[u8]) -> Result<Option<Bytes>> {
        Ok(self.tree(family).get(key))
    }

    fn scan(
        &self,
        family: ColumnFamily,
        bounds: (Bound<&[u8]>, Bound<&[u8]>),
    ) -> Result<Box<dyn Cursor + '_>> {
        let (low, high) = (
            bounds.0.map(Bytes::copy_from_slice),
            bounds.1.map(Bytes::copy_from_slice),
        );
        Ok(Box::new(BoundedCursor {
            cursor: self.tree(family).cursor(),
            low,
            high,
            started: false,
        }))
    }
}

/// A cursor within bounds.
struct BoundedCursor<'a> {
    cursor: TreeCursor<'a>,
    low: Bound<Bytes>,
    high: Bound<Bytes>,
    /// Whether the first call or a seek has positioned the cursor.
    started: bool,
}

impl Cursor for BoundedCursor<'_> {
    fn next(&mut self) -> Result<Option<(&[u8], &[u8])>> {
        if !self.started {
            self.cursor.seek(as_slice(&self.low));
            self.started = true;
        }
        let row = self.cursor.next().filter(|row| match &self.high {
            Bound::Unbounded => true,
            Bound::Included(high) => row.key() <= high,
            Bound::Excluded(high) => row.key() < high,
        });
        Ok(row.map(pair))
    }

    fn prev(&mut self) -> Result<Option<(&[u8], &[u8])>> {
        if !self.started {
            self.cursor.seek_back(as_slice(&self.high));
            self.started = true;
        }
        Ok(self
            .cursor
            .prev()
            .filter(|row| within_low(&self.low, row.key()))
            .map(pair))
    }

    fn seek(&mut self, key: &[u8]) -> Result<()> {
        let start = if within_low(&self.low, key) {
            Bound::Included(key)
        } else {
            as_slice(&self.low)
        };
        self.cursor.seek(start);
        self.started = true;
        Ok(())
    }
}

fn within_low(low: &Bound<Bytes>, key: &[u8]) -> bool {
    match low {
        Bound::Unbounded => true,
        Bound::Included(low) => key >= &low[..],
        Bound::Excluded(low) => key > &low[..],
    }
}

fn as_slice(bound: &Bound<Bytes>) -> Bound<&[u8]> {
    bound.as_ref().map(|key| &key[..])
}

fn pair(row: &Row) -> (&[u8], &[u8]) {
    (row.key(), row.value())
}
