//! Stores whose files rot. As with RocksDB, a checkpoint copies the damage, and only a verification is certain to find it.
//!
//! The damage is a file in the store's directory, so that it moves with the directory.

use crate::world::store::Stores;
use bytes::Bytes;
use std::fs;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use storage::{
    Backend, Batch, CheckpointVerifier, ColumnFamily, DamageRecord, Error, Extent, KeyFilter, Pace, Result,
    Sizes, Snapshot, Verified,
};

/// In the directory of a machine: its stores can rot.
pub(crate) const ENABLED: &str = "bit-rot";
/// In the directory of a machine: the next snapshot arrives damaged, as from a version that does not verify it.
pub(crate) const IN_TRANSIT: &str = "bit-rot-in-transit";
/// In the directory of a machine: a member has sent it damage.
pub(crate) const ARRIVED: &str = "bit-rot-arrived";
/// In a store: it is damaged. Has the ID of the machine on which that happened.
pub(crate) const ROTTEN: &str = "rotten";
/// In a store: the engine has met the damage, so writes fail.
pub(crate) const MET: &str = "rotten-met";

/// Opens the store in `dir`, which is in the directory `member` of a machine.
pub(crate) fn open(stores: &Stores, dir: &Path) -> Result<Arc<dyn Backend>> {
    let inner = stores.open(dir)?;
    if !dir
        .ancestors()
        .nth(2)
        .is_some_and(|machine| machine.join(ENABLED).exists())
    {
        return Ok(inner);
    }
    let (dir, damage) = (dir.to_owned(), DamageRecord::default());
    Ok(Arc::new(RottingStore { inner, dir, damage }))
}

/// Returns whether a member accepts the snapshot that it has received into `files`. `machine` is its directory.
pub(crate) fn accepts(node: &node::Handle, machine: &Path, files: &Path) -> bool {
    if !machine.join(ENABLED).exists() {
        return true;
    }
    if files.join(ROTTEN).exists() {
        let _ = fs::write(machine.join(ARRIVED), "");
    }
    let _ = fs::rename(machine.join(IN_TRANSIT), files.join(ROTTEN));
    node.maintenance().verify_received_snapshot(files).is_ok()
}

fn verify(dir: &Path, _pace: Pace<'_>) -> Result<Verified> {
    match dir.join(ROTTEN).exists() {
        true => Err(Error::Corrupt("a bit has flipped".to_owned())),
        false => Ok(Verified::Intact { bytes: 0 }),
    }
}

struct RottingStore {
    inner: Arc<dyn Backend>,
    dir: PathBuf,
    damage: DamageRecord,
}

impl Backend for RottingStore {
    fn get(&self, family: ColumnFamily, key: &[u8]) -> Result<Option<Bytes>> {
        self.inner.get(family, key)
    }

    fn get_durable(&self, family: ColumnFamily, key: &[u8]) -> Result<Option<Bytes>> {
        self.inner.get_durable(family, key)
    }

    fn snapshot(&self) -> Result<Arc<dyn Snapshot>> {
        self.inner.snapshot()
    }

    fn write(&self, batch: Batch) -> Result<()> {
        match self.dir.join(MET).exists() {
            true => Err(self
                .damage
                .note(Error::Corrupt("a compaction has failed".to_owned()))),
            false => self.inner.write(batch),
        }
    }

    fn flush(&self) -> Result<()> {
        self.inner.flush()
    }

    fn checkpoint(&self, dir: &Path) -> Result<()> {
        self.inner.checkpoint(dir)?;
        // An intact store has no such file.
        let _ = fs::copy(self.dir.join(ROTTEN), dir.join(ROTTEN));
        Ok(())
    }

    fn defragment(&self) -> Result<()> {
        self.inner.defragment()
    }

    fn extents(&self, family: ColumnFamily) -> Result<Option<Vec<Extent>>> {
        self.inner.extents(family)
    }

    fn purge(
        &self,
        family: ColumnFamily,
        keys: &RangeInclusive<Bytes>,
        keep: Option<KeyFilter>,
    ) -> Result<()> {
        self.inner.purge(family, keys, keep)
    }

    fn sizes(&self) -> Result<Sizes> {
        self.inner.sizes()
    }

    fn verify(&self, _scratch: &Path, pace: Pace<'_>) -> Result<Verified> {
        verify(&self.dir, pace)
    }

    fn checkpoint_verifier(&self) -> Option<CheckpointVerifier> {
        Some(verify)
    }

    fn damage(&self) -> Option<String> {
        self.damage.get()
    }
}
