//! Removes replaced files only now and then.
//!
//! `cp -r` and `tar` fail if a file that they have listed is gone, and `kubeadm upgrade` copies a running member in that way.
//!
//! With at least 4 GiB free, obsolete files are therefore deleted only every five minutes, or sooner if they add up to the
//! size of the store (at least 16 and at most 256 MiB). A copy still can't start if the store added a file meanwhile, or
//! was being defragmented.

use crate::db::Db;
use crate::error::runtime_error;
use parking_lot::Mutex;
use storage::Result;

/// Turns between two removals: five minutes in a member.
const TURNS_MAX: u32 = 60;
/// Between these, as many bytes are kept as the store has.
const BYTES_MIN: u64 = 16 << 20;
const BYTES_MAX: u64 = 256 << 20;
/// Far more than compactions write between two turns.
const FREE_BYTES_MIN: u64 = 4 << 30;

/// The turns for which files have been kept; `None` while RocksDB removes them at once.
#[derive(Default)]
pub(crate) struct ReplacedFiles(Mutex<Option<u32>>);

impl ReplacedFiles {
    /// Keeps the files until the next turn, as far as the bounds allow.
    pub(crate) fn turn(&self, db: &Db) -> Result<()> {
        let Some(mut turns) = self.0.try_lock() else {
            return Ok(());
        };
        let disk = rustix::fs::statvfs(db.rocks().path());
        let has_room = disk.is_ok_and(|disk| disk.f_bavail.saturating_mul(disk.f_frsize) >= FREE_BYTES_MIN);
        // RocksDB reports the first for the whole database, and the second for one column family.
        let replaced = db
            .rocks()
            .property_int_value("rocksdb.obsolete-sst-files-size")
            .ok()
            .flatten();
        let live = db.families().map(|family| {
            db.rocks()
                .property_int_value_cf(family, "rocksdb.live-sst-files-size")
                .ok()?
        });
        let sizes = replaced.zip(live.sum::<Option<u64>>());
        let is_small = sizes.is_some_and(|(replaced, live)| may_keep(replaced, live));
        if !has_room || !is_small || *turns >= Some(TURNS_MAX) {
            return release(&mut turns, db);
        }
        if turns.is_none() {
            db.rocks().disable_file_deletions().map_err(runtime_error)?;
        }
        *turns.get_or_insert(0) += 1;
        Ok(())
    }

    /// Removes the files, and keeps none while `work` runs.
    pub(crate) fn without<T>(&self, db: &Db, work: impl FnOnce() -> Result<T>) -> Result<T> {
        let mut turns = self.0.lock();
        release(&mut turns, db)?;
        work()
    }
}

fn may_keep(replaced: u64, live: u64) -> bool {
    replaced < live.clamp(BYTES_MIN, BYTES_MAX)
}

/// RocksDB counts the calls, so a checkpoint that is being made keeps its files.
fn release(turns: &mut Option<u32>, db: &Db) -> Result<()> {
    match turns.take() {
        Some(_) => db.rocks().enable_file_deletions().map_err(runtime_error),
        None => Ok(()),
    }
}

/// Fault: a store of 3 MB keeps 200 MB of compacted history on its disk.
#[cfg(test)]
#[test]
fn a_small_store_keeps_little() {
    assert!(may_keep(10 << 20, 3 << 20) && !may_keep(20 << 20, 3 << 20));
    assert!(may_keep(200 << 20, 1 << 30) && !may_keep(300 << 20, 1 << 30));
}
