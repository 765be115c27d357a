//! Finds the damage that fjall would hide when it opens a store.
//!
//! fjall deletes a keyspace whose file `current` is missing, and does not compare the checksum of its list of tables. It
//! continues without a missing journal, and cuts off a damaged one. Keyspaces write their tables at different times, so
//! the result would be a state that the store never had.

use crate::directory::{KEYSPACES, MARKER, journal_numbers};
use crate::error::open_error;
use crate::journal::Journal;
use crate::oldest_journal::remove_leftovers;
use fjall::{AbstractTree, Database, Keyspace};
use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::Duration;
use storage::{ColumnFamily, Error, Result};
use xxhash_rust::xxh3::xxh3_128;

/// File in `keyspaces` with damage whose traces the opening has removed. fjall ignores files there.
const VERDICT: &str = "corrupt";
/// Advice for leftover journals that no record names, as in the stores of earlier versions.
const IF_COPIED: &str = " (if this is a copy, repeat it with rsync --delete)";
/// Keyspace with the names of the others.
const META_KEYSPACE: &str = "0";

/// The state of the files before fjall has opened them.
#[derive(Default)]
pub(crate) struct Found {
    path: PathBuf,
    /// Whether anything was written. Until then, the creation of the store may be incomplete.
    has_rows: bool,
    /// Highest sequence number that a table may have, if the journals show it.
    journaled: Option<u64>,
}

/// Checks the files of a store that is not open. Removes leftover journals, and cuts off an incomplete batch at the end.
pub(crate) fn check_files(path: &Path) -> Result<Found> {
    let mut found = Found {
        path: path.to_owned(),
        ..Found::default()
    };
    if !path.join(MARKER).exists() {
        return Ok(found);
    }
    let lock = lock(path)?;
    let checked = found.read();
    // A child process may have inherited the descriptor, so closing it is not enough.
    lock.unlock().map_err(|e| open_error(path, e))?;
    match checked.map_err(|e| open_error(path, e))? {
        Some(damage) => Err(found.corrupt(&damage)),
        None => Ok(found),
    }
}

/// Takes fjall's lock, with as much patience as fjall has.
fn lock(path: &Path) -> Result<File> {
    // The file has no contents, so its loss is harmless.
    let file = File::options().append(true).create(true).open(path.join("lock"));
    let file = file.map_err(|e| open_error(path, e))?;
    for pause in [0, 100, 100] {
        #[expect(
            clippy::disallowed_methods,
            reason = "a file lock does not notify waiting processes"
        )]
        std::thread::sleep(Duration::from_millis(pause));
        match file.try_lock() {
            Ok(()) => return Ok(file),
            Err(TryLockError::WouldBlock) => {}
            Err(TryLockError::Error(e)) => return Err(open_error(path, e)),
        }
    }
    Err(Error::Locked {
        path: path.display().to_string(),
    })
}

impl Found {
    /// Returns a description of the first damage.
    fn read(&mut self) -> io::Result<Option<String>> {
        let keyspaces = self.path.join(KEYSPACES);
        if let Some(verdict) = existing(fs::read(keyspaces.join(VERDICT)))? {
            return Ok(Some(String::from_utf8_lossy(&verdict).into_owned()));
        }
        let mut trees = list(&keyspaces)?;
        trees.retain(|tree| tree.is_dir() && !tree.ends_with(META_KEYSPACE));
        for tree in &trees {
            self.has_rows |= !list(&tree.join("tables"))?.is_empty();
        }
        if let Some(damage) = self.read_journals()? {
            return Ok(Some(damage));
        }
        if !self.has_rows {
            return Ok(None);
        }
        trees.push(keyspaces.join(META_KEYSPACE));
        for tree in trees {
            if !has_intact_version(&tree)? {
                return Ok(Some(format!(
                    "the list of tables in {} is missing or damaged",
                    tree.display()
                )));
            }
        }
        Ok(None)
    }

    fn read_journals(&mut self) -> io::Result<Option<String>> {
        remove_leftovers(&self.path)?;
        let numbers = journal_numbers(&self.path)?;
        if numbers.is_empty() || numbers.windows(2).any(|pair| pair[0] + 1 != pair[1]) {
            return Ok(Some(format!("a journal is missing{IF_COPIED}")));
        }
        for number in &numbers {
            let file = self.path.join(format!("{number}.jnl"));
            let journal = Journal::read(&file, self.journaled)?;
            // A journal is synced before the next one begins, so only the last can have an incomplete write.
            let is_sealed = Some(number) != numbers.last();
            if journal.is_damaged || (is_sealed && (journal.has_rest || journal.last.is_none())) {
                return Ok(Some(format!("the journal {number}.jnl is damaged{IF_COPIED}")));
            }
            self.has_rows |= journal.last.is_some();
            let before_rest = journal.rest_number.map(|number| number.saturating_sub(1));
            self.journaled = journal.last.or(self.journaled).or(before_rest);
            if journal.has_rest {
                // fjall would allocate whatever length the damaged bytes claim.
                let file = File::options().write(true).open(file)?;
                file.set_len(journal.bytes).and_then(|()| file.sync_all())?;
            }
        }
        Ok(None)
    }

    /// Rejects a store that has lost a keyspace, before an empty one takes its place.
    pub(crate) fn check_keyspaces(&self, database: &Database) -> Result<()> {
        let is_lost = |family: &&ColumnFamily| self.has_rows && !database.keyspace_exists(family.name());
        match ColumnFamily::ALL.iter().find(is_lost) {
            Some(family) => Err(self.corrupt(&format!("the keyspace {} is missing", family.name()))),
            None => Ok(()),
        }
    }

    /// Rejects tables that are newer than the end of the journal. fjall syncs the journal before it writes a table, so the
    /// journal has lost batches that only some keyspaces have.
    pub(crate) fn check_tables(&self, keyspaces: &[Keyspace]) -> Result<()> {
        let newest = keyspaces
            .iter()
            .filter_map(|it| it.tree.get_highest_persisted_seqno())
            .max();
        if self.journaled.is_none() || newest <= self.journaled {
            return Ok(());
        }
        let (damage, verdict) = (
            "the journal ends before the newest table",
            self.path.join(KEYSPACES).join(VERDICT),
        );
        // The damage matters more than a failure to record it.
        let _ = fs::write(&verdict, damage).and_then(|()| support::fs::sync_parent(&verdict));
        Err(self.corrupt(damage))
    }

    fn corrupt(&self, damage: &str) -> Error {
        Error::Corrupt(format!("{}: {damage}", self.path.display()))
    }
}

/// Compares the list of a keyspace's tables with its checksum. `current` has the number of the list (8 bytes), and its
/// checksum (16).
fn has_intact_version(tree: &Path) -> io::Result<bool> {
    let current = existing(fs::read(tree.join("current")))?.unwrap_or_default();
    let Some((number, rest)) = current.split_first_chunk() else {
        return Ok(false);
    };
    let version = existing(fs::read(tree.join(format!("v{}", u64::from_le_bytes(*number)))))?;
    Ok(version.is_some_and(|version| rest.starts_with(&xxh3_128(&version).to_le_bytes())))
}

fn list(dir: &Path) -> io::Result<Vec<PathBuf>> {
    let entries = existing(fs::read_dir(dir))?.into_iter().flatten();
    entries.map(|entry| Ok(entry?.path())).collect()
}

fn existing<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}
