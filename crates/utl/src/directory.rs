//! Data directories and database files, and their locks.

use crate::Result;
use crate::engine::Engine;
use ctl::Failure;
use rustix::fs::FlockOperation;
use snapshot::BboltReader;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use storage::Backend;
use storage_engines::Engines;
use support::member_dir;

/// Interval between two attempts to get a lock.
const RETRY: Duration = Duration::from_millis(50);

/// A data directory of etcd or Quorate.
pub(crate) enum Directory {
    /// Data directory of etcd.
    Etcd {
        /// The bbolt file.
        database: PathBuf,
    },
    /// Data directory of Quorate.
    Quorate(StoreDir),
}

/// The store in a data directory of Quorate.
pub(crate) struct StoreDir {
    /// A running member locks this directory.
    member: PathBuf,
    path: PathBuf,
    engine: Engine,
}

impl Directory {
    /// Detects the kind of a data directory.
    pub(crate) fn find(data_dir: &Path, engines: Engines) -> Result<Directory> {
        let failed = |error: io::Error| Failure::error(format!("{}: {error}", data_dir.display()));
        if let Some(database) = snapshot::etcd_database(data_dir).map_err(failed)? {
            return Ok(Directory::Etcd { database });
        }
        let member = member_dir::path(data_dir);
        let Ok(Some(path)) = startup::data_dir::current_store(data_dir) else {
            let has_etcd_files = [member_dir::DATABASE, member_dir::ETCD_OBSTACLE]
                .iter()
                .any(|name| member.join(name).exists());
            let missing = member.join(if has_etcd_files {
                member_dir::STORE
            } else {
                member_dir::DATABASE
            });
            return Err(Failure::error(format!(
                "stat {}: no such file or directory",
                missing.display()
            )));
        };
        let engine = Engine::of(&path, engines).map_err(Failure::error)?;
        Ok(Directory::Quorate(StoreDir { member, path, engine }))
    }
}

impl StoreDir {
    /// Opens the store. Waits if another process has locked it.
    pub(crate) fn open(&self, timeout: Duration) -> Result<Arc<dyn Backend>> {
        wait(timeout, || match self.engine.open(&self.path) {
            Err(storage::Error::Locked { .. }) => Ok(None),
            Err(error) => Err(Failure::error(error)),
            Ok(backend) => Ok(Some(backend)),
        })?
        .map(|store| self.warn_if_behind(store))
        .ok_or_else(|| in_use(&self.path))
    }

    fn warn_if_behind(&self, store: Arc<dyn Backend>) -> Arc<dyn Backend> {
        if let Some(entries @ 1..) =
            startup::data_dir::entries_after_store(&self.member.join(member_dir::WAL), &*store)
        {
            let message =
                "the store lacks the last entries of the log; start and stop the member to include them";
            crate::log("warn", message, &[("entries", &entries.to_string())]);
        }
        store
    }

    /// Passes the store to `read`, and changes none of its files. Waits while its member runs.
    pub(crate) fn read<T>(
        &self,
        timeout: Duration,
        read: impl FnOnce(Arc<dyn Backend>) -> Result<T>,
    ) -> Result<T> {
        let _lock = lock(&self.member, FlockOperation::NonBlockingLockShared, timeout)?;
        match crate::shadow::create(&self.path, self.engine) {
            Ok(shadow) => read(self.warn_if_behind(self.engine.open(shadow.path()).map_err(Failure::error)?)),
            // Many containers have no place for temporary files.
            Err(error) => {
                let message =
                    "cannot prepare a temporary directory, and opens the store for writing; check TMPDIR";
                crate::log("warn", message, &[("error", &error.to_string())]);
                read(self.open(timeout)?)
            }
        }
    }
}

/// Opens a database file. Waits if etcd has locked it.
pub(crate) fn open_database(path: &Path, timeout: Duration) -> Result<BboltReader> {
    let file = lock(path, FlockOperation::NonBlockingLockShared, timeout)?;
    BboltReader::read(file).map_err(database_error)
}

/// Rewrites a database file without free pages, and with another storage version if one is given. The old file stays
/// until the new one is durable.
pub(crate) fn replace_database(path: &Path, version: Option<&str>, timeout: Duration) -> Result {
    let failed =
        |error: io::Error| Failure::error(format!("{}: {}", path.display(), ctl::go::io_error(&error)));
    let file = lock(path, FlockOperation::NonBlockingLockExclusive, timeout)?;
    let held = file.try_clone().map_err(failed)?;
    let database = BboltReader::read(file)
        .map_err(database_error)?
        .with_progress(crate::progress::bar("writing"));
    let dir = path.parent().unwrap_or(Path::new("."));
    let mut new = tempfile::NamedTempFile::new_in(dir).map_err(failed)?;
    database
        .rewrite(new.as_file_mut(), version)
        .map_err(Failure::error)?;
    ctl::inherit_access(path, new.as_file());
    new.as_file().sync_all().map_err(failed)?;
    new.persist(path).map_err(|error| failed(error.error))?;
    support::fs::sync_parent(path).map_err(failed)?;
    drop(held);
    Ok(())
}

/// Locks a file or a directory until the result is dropped.
pub(crate) fn lock(path: &Path, operation: FlockOperation, timeout: Duration) -> Result<File> {
    let failed = |error: io::Error| {
        let reason = ctl::go::io_error(&error);
        Failure::error(format!("open {}: {reason}", path.display()))
    };
    let file = File::open(path).map_err(failed)?;
    wait(timeout, || match rustix::fs::flock(&file, operation) {
        Ok(()) => Ok(Some(())),
        Err(rustix::io::Errno::WOULDBLOCK) => Ok(None),
        Err(error) => Err(failed(error.into())),
    })?
    .ok_or_else(|| in_use(path))?;
    Ok(file)
}

/// Retries until `attempt` returns a value. Returns `None` after the timeout, and waits forever if that is zero.
pub(crate) fn wait<T>(
    timeout: Duration,
    mut attempt: impl FnMut() -> Result<Option<T>>,
) -> Result<Option<T>> {
    #[expect(clippy::disallowed_methods, reason = "a person waits for this program")]
    let begin = Instant::now();
    loop {
        if let Some(got) = attempt()? {
            return Ok(Some(got));
        }
        if !timeout.is_zero() && begin.elapsed() >= timeout {
            return Ok(None);
        }
        #[expect(
            clippy::disallowed_methods,
            reason = "a file lock does not notify waiting processes"
        )]
        std::thread::sleep(RETRY);
    }
}

pub(crate) fn in_use(path: &Path) -> Failure {
    Failure::error(format!(
        "{} is in use: stop the server that runs on it, or set a longer --timeout",
        path.display()
    ))
}

fn database_error(error: snapshot::Error) -> Failure {
    match error {
        // bbolt's message, which scripts may look for.
        snapshot::Error::NoDatabase => Failure::error("invalid database"),
        error => Failure::error(error),
    }
}
