//! A record of the journals that fjall has deleted.
//!
//! A directory that was copied twice can still have such a journal, or its first part. That looks like damage, and a replay
//! could bring deleted rows back. The record has the number of the oldest journal, the version of each keyspace at that time,
//! and their XXH3, all as little-endian u64. It is not synced, because an old or missing record only leaves journals in place.

use crate::directory::{KEYSPACES, journal_numbers};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use xxhash_rust::xxh3::xxh3_64;

/// In the directory of a keyspace, where fjall and earlier versions ignore other files.
const RECORD: &str = "keyspaces/0/oldest-journal";

/// Keeps the record of an open store up to date, for the last time when it is dropped.
pub(crate) struct OldestJournal {
    path: PathBuf,
    recorded: AtomicU64,
}

impl OldestJournal {
    pub(crate) fn new(path: &Path) -> OldestJournal {
        OldestJournal {
            path: path.to_owned(),
            recorded: AtomicU64::new(0),
        }
    }

    pub(crate) fn update(&self) {
        // The store works without the record, and the next flush tries again.
        let _ = self.write();
    }

    fn write(&self) -> io::Result<()> {
        let oldest = journal_numbers(&self.path)?.first().copied().unwrap_or(0);
        if oldest > self.recorded.load(Ordering::Relaxed) {
            let numbers = [oldest].into_iter().chain(versions(&self.path)?);
            let mut bytes = Vec::from_iter(numbers.flat_map(u64::to_le_bytes));
            bytes.extend(xxh3_64(&bytes).to_le_bytes());
            fs::write(self.path.join(RECORD), bytes)?;
            self.recorded.store(oldest, Ordering::Relaxed);
        }
        Ok(())
    }
}

impl Drop for OldestJournal {
    fn drop(&mut self) {
        self.update();
    }
}

/// Removes the journals that fjall has deleted before. The store must be locked, and not open.
pub(crate) fn remove_leftovers(path: &Path) -> io::Result<()> {
    let numbers = journal_numbers(path)?;
    let oldest = read(path).filter(|oldest| numbers.last() >= Some(oldest));
    let mut leftovers = numbers.iter().filter(|number| Some(**number) < oldest);
    leftovers.try_for_each(|number| fs::remove_file(path.join(format!("{number}.jnl"))))
}

/// Returns the recorded journal, if the tables have all writes before it. In a copy, they can be older than the record.
fn read(path: &Path) -> Option<u64> {
    let bytes = fs::read(path.join(RECORD)).ok()?;
    let (bytes, checksum) = bytes.split_last_chunk()?;
    let (oldest, recorded) = bytes.as_chunks().0.split_first()?;
    let found = versions(path).ok()?;
    let is_valid = xxh3_64(bytes) == u64::from_le_bytes(*checksum)
        && found.len() == recorded.len()
        && found
            .iter()
            .zip(recorded)
            .all(|(found, recorded)| *found >= u64::from_le_bytes(*recorded));
    is_valid.then_some(u64::from_le_bytes(*oldest))
}

/// Returns the number of each keyspace's list of tables, in the order of their names. It grows with each change of the list.
fn versions(path: &Path) -> io::Result<Vec<u64>> {
    let entries = fs::read_dir(path.join(KEYSPACES))?.map(|entry| Ok(entry?.path()));
    let mut trees = entries.collect::<io::Result<Vec<_>>>()?;
    trees.retain(|tree| tree.is_dir());
    trees.sort();
    let version = |tree: &PathBuf| {
        let current = fs::read(tree.join("current"))?;
        Ok(u64::from_le_bytes(
            *current.first_chunk().ok_or(io::ErrorKind::InvalidData)?,
        ))
    };
    trees.iter().map(version).collect()
}
