//! Keeps the writes of entries away from the storage engine until this member's log has the entries on disk.
//!
//! The raft engine applies committed entries without waiting for the own disk. A storage engine may flush whatever it has,
//! at any time, and no version starts with a store that is ahead of its log. So these batches wait here, in order, and
//! readers see them on top of the engine's rows. A crash loses them, and the member gets the entries again.
//!
//! Hashes, backups and client snapshots may include entries that only other members have on disk, but those are committed
//! all the same. Membership changes and checkpoints for followers wait for the log.

mod cursor;
mod layers;
#[cfg(test)]
mod tests;

use bytes::Bytes;
use layers::{Layer, LayeredSnapshot};
use parking_lot::Mutex;
use raft_engine::{DelayBug, EntryRange};
use std::collections::VecDeque;
use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::Arc;
use storage::{Backend, Batch, ColumnFamily, Error, Extent, KeyFilter, Result, Sizes, Snapshot};
use support::seeded_bugs::{SeededBug, seeded_bug};

/// Number of held changes from which background work must not add more.
const OPS_MAX: usize = 100_000;

/// Number of batches that readers search as one layer. A log that hangs for seconds collects thousands.
const RUN_LEN: usize = 64;

/// The batches that wait for the log.
#[derive(Default)]
pub(crate) struct HeldWrites {
    /// The entries for which the next write must wait. Locked during each write to the engine, which keeps them in order.
    waits_for: Mutex<Option<EntryRange>>,
    /// Oldest first. A batch leaves only after the engine has it, so readers find it in at least one of both.
    batches: Mutex<VecDeque<HeldBatch>>,
}

#[derive(Clone)]
struct HeldBatch {
    entries: EntryRange,
    layer: Arc<Layer>,
    /// The changes of the [`RUN_LEN`] batches that begin with this one.
    run: Option<Arc<Layer>>,
    is_in_run: bool,
    engine: Arc<dyn Backend>,
}

/// Returns layers with the changes of all batches, oldest first.
#[seeded_bug(DelayBug::HeldWritesSkipped, RUN_LEN => 2 * RUN_LEN)]
fn layers_of(batches: &VecDeque<HeldBatch>) -> Vec<Arc<Layer>> {
    let (mut layers, mut next) = (Vec::new(), 0);
    while let Some(batch) = batches.get(next) {
        layers.push(batch.run.as_ref().unwrap_or(&batch.layer).clone());
        next += if batch.run.is_some() { RUN_LEN } else { 1 };
    }
    layers
}

/// Joins the newest batches in a run, if there are enough that belong to none.
fn join_run(batches: &mut VecDeque<HeldBatch>) {
    if let Some(first) = batches.len().checked_sub(RUN_LEN)
        && !batches[first].is_in_run
    {
        let run = Layer::joined(batches.range(first..).map(|batch| &*batch.layer));
        batches[first].run = Some(Arc::new(run));
        batches
            .range_mut(first..)
            .for_each(|batch| batch.is_in_run = true);
    }
}

impl HeldWrites {
    /// Returns the backend through which all writes to `engine` must go.
    pub(crate) fn wrap(self: &Arc<Self>, engine: Arc<dyn Backend>) -> Arc<dyn Backend> {
        let held = self.clone();
        Arc::new(HoldingBackend { held, engine })
    }

    /// Holds all further writes until `entries` are durable.
    #[seeded_bug(SeededBug::StoreAheadOfLog, return)]
    pub(crate) fn hold(&self, entries: EntryRange) {
        *self.waits_for.lock() = Some(entries);
    }

    /// Writes the batches that waited for entries up to `durable`.
    pub(crate) fn release(&self, durable: u64) -> Result<()> {
        let mut waits_for = self.waits_for.lock();
        loop {
            let oldest = self.batches.lock().front().cloned();
            let Some(oldest) = oldest.filter(|batch| batch.entries.last <= durable) else {
                break;
            };
            oldest.engine.write(oldest.layer.batch().clone())?;
            self.batches.lock().pop_front();
        }
        waits_for.take_if(|entries| entries.last <= durable);
        Ok(())
    }

    /// Returns the index up to which the engine has the writes of the entries up to `applied`.
    pub(crate) fn written(&self, applied: u64) -> u64 {
        let batches = self.batches.lock();
        batches
            .front()
            .map_or(applied, |oldest| applied.min(oldest.entries.first - 1))
    }

    /// Returns whether background work must wait. The raft engine limits only the writes of entries.
    pub(crate) fn is_full(&self) -> bool {
        let batches = self.batches.lock();
        batches
            .iter()
            .map(|batch| batch.layer.batch().ops().len())
            .sum::<usize>()
            >= OPS_MAX
    }
}

struct HoldingBackend {
    held: Arc<HeldWrites>,
    engine: Arc<dyn Backend>,
}

impl HoldingBackend {
    fn require_all_written(&self) -> Result<()> {
        match self.held.batches.lock().is_empty() {
            true => Ok(()),
            false => Err(Error::Engine("some writes still wait for the log".to_owned())),
        }
    }
}

impl Backend for HoldingBackend {
    fn get(&self, family: ColumnFamily, key: &[u8]) -> Result<Option<Bytes>> {
        let layers = layers_of(&self.held.batches.lock());
        let held = layers.iter().rev().find_map(|layer| layer.get(family, key));
        held.map_or_else(|| self.engine.get(family, key), Ok)
    }

    fn get_durable(&self, family: ColumnFamily, key: &[u8]) -> Result<Option<Bytes>> {
        self.engine.get_durable(family, key)
    }

    fn snapshot(&self) -> Result<Arc<dyn Snapshot>> {
        let batches = self.held.batches.lock();
        if batches.is_empty() {
            drop(batches);
            return self.engine.snapshot();
        }
        // Under the lock, the engine can get no batch after the oldest one. To see that one twice changes nothing.
        let base = self.engine.snapshot()?;
        let layers = layers_of(&batches);
        Ok(Arc::new(LayeredSnapshot { base, layers }))
    }

    fn write(&self, batch: Batch) -> Result<()> {
        let waits_for = self.held.waits_for.lock();
        let Some(entries) = *waits_for else {
            return self.engine.write(batch);
        };
        let mut batches = self.held.batches.lock();
        batches.push_back(HeldBatch {
            entries,
            layer: Arc::new(Layer::new(batch)),
            run: None,
            is_in_run: false,
            engine: self.engine.clone(),
        });
        join_run(&mut batches);
        Ok(())
    }

    fn flush(&self) -> Result<()> {
        self.require_all_written()?;
        self.engine.flush()
    }

    fn checkpoint(&self, dir: &Path) -> Result<()> {
        self.require_all_written()?;
        self.engine.checkpoint(dir)
    }

    fn defragment(&self) -> Result<()> {
        self.engine.defragment()
    }

    fn extents(&self, family: ColumnFamily) -> Result<Option<Vec<Extent>>> {
        self.engine.extents(family)
    }

    fn purge(
        &self,
        family: ColumnFamily,
        keys: &RangeInclusive<Bytes>,
        keep: Option<KeyFilter>,
    ) -> Result<()> {
        self.engine.purge(family, keys, keep)
    }

    fn try_purge(
        &self,
        family: ColumnFamily,
        keys: &RangeInclusive<Bytes>,
        keep: Option<KeyFilter>,
    ) -> Result<bool> {
        self.engine.try_purge(family, keys, keep)
    }

    fn sizes(&self) -> Result<Sizes> {
        self.engine.sizes()
    }

    fn reserve_memory(&self, bytes: usize) {
        self.engine.reserve_memory(bytes);
    }

    fn expect_burst(&self) {
        self.engine.expect_burst();
    }

    fn key_bytes_max(&self) -> usize {
        self.engine.key_bytes_max()
    }
}
