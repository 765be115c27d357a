//! The directories that a restore creates. However it ends, they are complete or the same command can run again.
//!
//! Store and log are written under temporary names, and renamed in this order. No member starts before the second rename.

#[cfg(test)]
mod tests;

use crate::Result;
use crate::directory::lock;
use ctl::Failure;
use rustix::fs::FlockOperation;
use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use support::fs::{sync_dir, sync_parent};
use support::member_dir::{self, SNAP, STORE, UNFINISHED_STORE, WAL};
use support::seeded_bugs::seeded_bug;

const UNFINISHED_LOG_SUFFIX: &str = ".restore-unfinished";
/// A killed process can hold its lock for a moment longer.
const LOCK_TIMEOUT: Duration = Duration::from_secs(1);

support::seeded_bugs::declare! {
    /// Bugs that the tests of this module must find.
    pub(crate) enum TargetBug {
        /// A store counts as unfinished although its log may be elsewhere.
        FinishedStoreRemoved,
        /// The database of etcd, or the placeholder of a member that has run, counts as unused.
        UsedDatabaseRemoved,
        /// The remains of an interrupted restore become part of the next one.
        RemainsKept,
    }
}

/// Directories that have no data of a member.
pub(super) struct Target {
    pub(super) data_dir: PathBuf,
    pub(super) wal_dir: PathBuf,
    member: PathBuf,
    unfinished_log: PathBuf,
}

impl Target {
    /// Fails if a directory has data. Changes nothing.
    pub(super) fn new(data_dir: PathBuf, wal_dir: Option<PathBuf>) -> Result<Target> {
        let member = member_dir::path(&data_dir);
        let wal_dir = wal_dir.unwrap_or_else(|| member.join(WAL));
        let mut name = wal_dir.file_name().unwrap_or_default().to_owned();
        name.push(UNFINISHED_LOG_SUFFIX);
        let target = Target {
            unfinished_log: wal_dir.with_file_name(name),
            data_dir,
            wal_dir,
            member,
        };
        target.check()?;
        Ok(target)
    }

    /// Lets `store` and `log` fill the directories that they get, durably. Removes everything after an error.
    #[seeded_bug(TargetBug::RemainsKept, self.remove_unfinished().map_err(io_failure)? => ())]
    pub(super) fn create<T>(
        &self,
        store: impl FnOnce(&Path) -> Result<T>,
        log: impl FnOnce(&Path) -> Result,
    ) -> Result<T> {
        let is_missing = |dir: &&Path| !dir.as_os_str().is_empty() && !dir.exists();
        let missing = Vec::from_iter(self.data_dir.ancestors().take_while(is_missing));
        make_dir(&self.data_dir)?;
        make_dir(&self.member)?;
        // Another restore may be running, or may have finished since the first check.
        let _lock = lock(
            &self.member,
            FlockOperation::NonBlockingLockExclusive,
            LOCK_TIMEOUT,
        )?;
        self.check()?;
        self.remove_unfinished().map_err(io_failure)?;
        let created = self.fill(store, log);
        // Best effort, because the next attempt also removes them.
        if created.is_err() && !self.wal_dir.exists() && self.remove_unfinished().is_ok() {
            for dir in [&*self.member].into_iter().chain(missing) {
                let _ = fs::remove_dir(dir);
            }
        }
        created
    }

    fn fill<T>(
        &self,
        store: impl FnOnce(&Path) -> Result<T>,
        log: impl FnOnce(&Path) -> Result,
    ) -> Result<T> {
        startup::data_dir::create_for_restore(&self.data_dir).map_err(Failure::io)?;
        let unfinished = self.member.join(UNFINISHED_STORE);
        let result = store(&unfinished)?;
        if let Some(parent) = self.wal_dir.parent().filter(|dir| !dir.as_os_str().is_empty()) {
            make_dir(parent)?;
        }
        log(&self.unfinished_log)?;
        sync_parent(&self.unfinished_log)
            .and_then(|()| fs::rename(&unfinished, self.member.join(STORE)))
            .and_then(|()| sync_dir(&self.member))
            .and_then(|()| sync_dir(&self.data_dir))
            .and_then(|()| fs::rename(&self.unfinished_log, &self.wal_dir))
            .and_then(|()| sync_parent(&self.wal_dir))
            .map_err(io_failure)?;
        Ok(result)
    }

    fn check(&self) -> Result {
        // A new file system has the first, and `member restore` sets data aside.
        let is_free = has_only(&self.data_dir, |name, path| match name {
            "lost+found" => true,
            member_dir::NAME => self.has_only_unfinished(),
            _ => crate::member::aside_number(name).is_some() || path == self.unfinished_log,
        });
        if !is_free {
            return Err(Failure::error(format!(
                "data-dir {:?} not empty or could not be read",
                self.data_dir.display().to_string()
            )));
        }
        if self.wal_dir.exists() {
            return Err(Failure::error(format!(
                "wal-dir {:?} exists",
                self.wal_dir.display().to_string()
            )));
        }
        Ok(())
    }

    /// Returns whether `member` has nothing but the remains of an interrupted restore.
    #[seeded_bug(TargetBug::FinishedStoreRemoved, self.unfinished_log.exists() => true)]
    #[seeded_bug(TargetBug::UsedDatabaseRemoved, has_only(path, is_unused_placeholder) => _ || true)]
    fn has_only_unfinished(&self) -> bool {
        // The placeholder names its member from the first start on. etcd's database has the same name, and can be large.
        let is_unused_placeholder = |name: &str, path: &Path| {
            let text = snapshot::PLACEHOLDER_TEXT.as_bytes();
            let is_short = fs::metadata(path).is_ok_and(|file| file.len() <= text.len() as u64);
            name.starts_with("db") && is_short && fs::read(path).is_ok_and(|found| text.starts_with(&found))
        };
        has_only(&self.member, |name, path| match name {
            SNAP => has_only(path, is_unused_placeholder),
            UNFINISHED_STORE => true,
            STORE => self.unfinished_log.exists(),
            _ => path == self.unfinished_log,
        })
    }

    /// The store goes first, because only the unfinished log shows that it is unused.
    fn remove_unfinished(&self) -> io::Result<()> {
        let [store, unfinished, snap] = [STORE, UNFINISHED_STORE, SNAP].map(|name| self.member.join(name));
        for dir in [&store, &unfinished, &self.unfinished_log, &snap] {
            match fs::remove_dir_all(dir) {
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                removed => removed.and_then(|()| sync_parent(dir))?,
            }
        }
        Ok(())
    }
}

/// Returns whether a directory is missing, or `accepts` the name and the path of each entry.
fn has_only(dir: &Path, accepts: impl Fn(&str, &Path) -> bool) -> bool {
    match fs::read_dir(dir) {
        Ok(mut entries) => entries.all(|entry| {
            entry.is_ok_and(|entry| accepts(&entry.file_name().to_string_lossy(), &entry.path()))
        }),
        Err(_) => !dir.exists(),
    }
}

/// Creates a directory that only its owner can read.
fn make_dir(path: &Path) -> Result {
    let made = fs::DirBuilder::new().recursive(true).mode(0o700).create(path);
    made.map_err(|error| {
        let reason = ctl::go::io_error(&error);
        Failure::io(format!("mkdir {}: {reason}", path.display()))
    })
}

fn io_failure(error: io::Error) -> Failure {
    Failure::io(ctl::go::io_error(&error))
}
