//! A reference model of the store, and random operations that are compared with it.

use super::engine::Engine;
use crate::backend::{Backend, Snapshot};
use crate::{Batch, ColumnFamily, Op};
use std::collections::BTreeMap;
use std::ops::Bound::{self, Excluded, Included, Unbounded};
use std::path::Path;
use std::sync::Arc;
use support::SplitMix64;

type Rows = BTreeMap<Vec<u8>, Vec<u8>>;
type Bounds<'a> = (Bound<&'a [u8]>, Bound<&'a [u8]>);

/// A map for each column family.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub(super) struct Model(BTreeMap<ColumnFamily, Rows>);

impl Model {
    pub(super) fn apply(&mut self, batch: &Batch) {
        for op in batch.ops() {
            match op {
                Op::Put(family, key, value) => {
                    self.0
                        .entry(*family)
                        .or_default()
                        .insert(key.to_vec(), value.to_vec());
                }
                Op::Delete(family, key) => {
                    self.0.entry(*family).or_default().remove(&key[..]);
                }
                Op::DeleteRange(family, start, end) => {
                    let rows = self.0.entry(*family).or_default();
                    rows.retain(|key, _| key[..] < start[..] || key[..] >= end[..]);
                }
            }
            self.0.retain(|_, rows| !rows.is_empty());
        }
    }

    /// Returns all contents of a snapshot.
    pub(super) fn read(snapshot: &dyn Snapshot) -> Model {
        let mut model = Model::default();
        for family in ColumnFamily::ALL {
            let rows = forward(snapshot, family, (Unbounded, Unbounded));
            if !rows.is_empty() {
                model.0.insert(family, rows.into_iter().collect());
            }
        }
        model
    }

    /// Returns the rows within bounds, whose end may be before their start.
    fn range(&self, family: ColumnFamily, (low, high): Bounds<'_>) -> Vec<(Vec<u8>, Vec<u8>)> {
        let within = |key: &[u8]| {
            let above = match low {
                Unbounded => true,
                Included(low) => key >= low,
                Excluded(low) => key > low,
            };
            let below = match high {
                Unbounded => true,
                Included(high) => key <= high,
                Excluded(high) => key < high,
            };
            above && below
        };
        let rows = self.0.get(&family).into_iter().flatten();
        rows.filter(|(key, _)| within(key))
            .map(|(key, value)| (key.clone(), value.clone()))
            .collect()
    }

    /// Compares a range of a snapshot with the model, in both directions.
    pub(super) fn check_range(&self, snapshot: &dyn Snapshot, family: ColumnFamily, bounds: Bounds<'_>) {
        let mut expected = self.range(family, bounds);
        assert!(
            forward(snapshot, family, bounds) == expected,
            "{family:?} {bounds:?} forward"
        );
        expected.reverse();
        assert!(
            backward(snapshot, family, bounds) == expected,
            "{family:?} {bounds:?} backward"
        );
    }

    /// Compares the row after a seek with the model.
    fn check_seek(&self, snapshot: &dyn Snapshot, family: ColumnFamily, bounds: Bounds<'_>, to: &[u8]) {
        let expected = self
            .range(family, bounds)
            .into_iter()
            .find(|(key, _)| key[..] >= *to);
        let mut cursor = snapshot.scan(family, bounds).unwrap();
        cursor.seek(to).unwrap();
        assert_eq!(
            to_owned_row(cursor.next().unwrap()),
            expected,
            "{family:?} {bounds:?} seek {to:?}"
        );
    }
}

fn to_owned_row(row: Option<(&[u8], &[u8])>) -> Option<(Vec<u8>, Vec<u8>)> {
    row.map(|(key, value)| (key.to_vec(), value.to_vec()))
}

fn forward(snapshot: &dyn Snapshot, family: ColumnFamily, bounds: Bounds<'_>) -> Vec<(Vec<u8>, Vec<u8>)> {
    let mut cursor = snapshot.scan(family, bounds).unwrap();
    let rows = std::iter::from_fn(|| to_owned_row(cursor.next().unwrap())).collect();
    assert!(cursor.next().unwrap().is_none(), "the end stays the end");
    rows
}

fn backward(snapshot: &dyn Snapshot, family: ColumnFamily, bounds: Bounds<'_>) -> Vec<(Vec<u8>, Vec<u8>)> {
    let mut cursor = snapshot.scan(family, bounds).unwrap();
    let rows = std::iter::from_fn(|| to_owned_row(cursor.prev().unwrap())).collect();
    assert!(cursor.prev().unwrap().is_none(), "the start stays the start");
    rows
}

/// Compares a whole snapshot with the model, by scans in both directions and by point reads.
pub(super) fn assert_same(snapshot: &dyn Snapshot, model: &Model) {
    for family in ColumnFamily::ALL {
        model.check_range(snapshot, family, (Unbounded, Unbounded));
        for (key, value) in model.0.get(&family).into_iter().flatten() {
            assert_eq!(
                snapshot.get(family, key).unwrap().as_deref(),
                Some(&value[..]),
                "{family:?} {key:?}"
            );
        }
    }
}

/// Random requests.
struct Rng(SplitMix64);

impl Rng {
    fn below(&mut self, bound: u64) -> u64 {
        self.0.below(bound)
    }

    fn family(&mut self) -> ColumnFamily {
        ColumnFamily::ALL[self.below(ColumnFamily::ALL.len() as u64) as usize]
    }

    /// Returns keys that often collide, of several lengths, with bytes at both ends of their range.
    fn key(&mut self) -> Vec<u8> {
        let alphabet = [0, 1, b'a', b'b', b'm', 0xfe, 0xff];
        (0..1 + self.below(4))
            .map(|_| alphabet[self.below(alphabet.len() as u64) as usize])
            .collect()
    }

    fn bound(&mut self) -> Bound<Vec<u8>> {
        match self.below(4) {
            0 => Unbounded,
            1 => Excluded(self.key()),
            _ => Included(self.key()),
        }
    }

    fn batch(&mut self) -> Batch {
        let mut batch = Batch::new();
        for _ in 0..self.below(40) {
            let family = self.family();
            match self.below(20) {
                0 => batch.delete_range(family, self.key(), self.key()),
                1..=4 => batch.delete(family, self.key()),
                _ => {
                    let len = self.below(120) as usize;
                    batch.put(family, self.key(), vec![self.0.next() as u8; len]);
                }
            }
        }
        batch
    }
}

/// Runs random writes, snapshots, scans, flushes, restarts and copies, and compares the results with the model.
pub(super) fn random_operations(engine: &dyn Engine, scratch: &Path, seed: u64) {
    let mut rng = Rng(SplitMix64(seed));
    let mut dir = scratch.join("store");
    let mut store = engine.open(&dir).unwrap();
    let mut model = Model::default();
    let mut snapshots: Vec<(Arc<dyn Snapshot>, Model)> = Vec::new();
    for step in 0..250 {
        match rng.below(40) {
            0..=19 => {
                let batch = rng.batch();
                model.apply(&batch);
                store.write(batch).unwrap();
            }
            20..=23 => snapshots.push((store.snapshot().unwrap(), model.clone())),
            24..=25 if !snapshots.is_empty() => {
                let at = rng.below(snapshots.len() as u64) as usize;
                let (snapshot, model) = snapshots.swap_remove(at);
                assert_same(&*snapshot, &model);
            }
            26..=34 => {
                let at = rng.below(snapshots.len() as u64 + 1) as usize;
                let now = (store.snapshot().unwrap(), model.clone());
                let (snapshot, model) = snapshots.get(at).unwrap_or(&now);
                let (family, low, high) = (rng.family(), rng.bound(), rng.bound());
                let bounds = (low.as_ref().map(Vec::as_slice), high.as_ref().map(Vec::as_slice));
                model.check_range(&**snapshot, family, bounds);
                model.check_seek(&**snapshot, family, bounds, &rng.key());
            }
            35..=36 => store.flush().unwrap(),
            37 if step % 3 == 0 => store.defragment().unwrap(),
            38 if step % 2 == 0 => {
                snapshots.clear();
                store.flush().unwrap();
                store = reopen(engine, store, &dir);
                assert_same(&*store.snapshot().unwrap(), &model);
            }
            39 if step % 3 == 0 => {
                snapshots.clear();
                dir = scratch.join(format!("copy-{step}"));
                store.checkpoint(&dir).unwrap();
                store = engine.open(&dir).unwrap();
                assert_same(&*store.snapshot().unwrap(), &model);
            }
            _ => {
                let (family, key) = (rng.family(), rng.key());
                let expected = model.0.get(&family).and_then(|rows| rows.get(&key));
                let found = store.get(family, &key).unwrap();
                assert_eq!(
                    found.as_deref(),
                    expected.map(Vec::as_slice),
                    "{family:?} {key:?}"
                );
            }
        }
    }
    for (snapshot, model) in &snapshots {
        assert_same(&**snapshot, model);
    }
    assert_same(&*store.snapshot().unwrap(), &model);
}

/// Drop the old store first, because an engine cannot open a directory twice.
fn reopen(engine: &dyn Engine, store: Arc<dyn Backend>, dir: &Path) -> Arc<dyn Backend> {
    drop(store);
    engine.open(dir).unwrap()
}
