//! The files of a stopped member, and all changes of them.

use crate::error::At;
use crate::{Record, RepairBug, Result};
use std::fs;
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use storage::Backend;

/// Opens or creates the store in a directory.
pub type StoreOpener = Arc<dyn Fn(&Path) -> storage::Result<Arc<dyn Backend>> + Send + Sync>;

/// An operation in the directory `member` that has just been carried out.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Change {
    /// A name has changed. That may not survive a crash.
    Changed,
    /// All names are durable.
    Synced,
}

type Observer = dyn Fn(Change) -> io::Result<()> + Send + Sync;

/// The files of a stopped member.
#[derive(Clone)]
pub struct Site {
    pub(crate) data_dir: PathBuf,
    pub(crate) log: Arc<dyn wal::Dir>,
    pub(crate) log_options: wal::Options,
    pub(crate) open_store: StoreOpener,
    observer: Option<Arc<Observer>>,
}

impl Site {
    /// Describes a data directory. On disk, the lock of `log` keeps other processes out.
    pub fn new(data_dir: &Path, log: Arc<dyn wal::Dir>, open_store: StoreOpener) -> Site {
        Site {
            data_dir: data_dir.to_owned(),
            log,
            log_options: wal::Options {
                background: false,
                ..wal::Options::default()
            },
            open_store,
            observer: None,
        }
    }

    /// Sets the length of new segments of the log.
    pub fn with_segment_bytes(mut self, bytes: u64) -> Site {
        self.log_options.segment_bytes = bytes;
        self
    }

    /// Calls `observer` after each operation, so that tests can crash there. Its error counts as that of the operation.
    pub fn observed(mut self, observer: impl Fn(Change) -> io::Result<()> + Send + Sync + 'static) -> Site {
        self.observer = Some(Arc::new(observer));
        self
    }

    /// Returns the path of a name in `member`.
    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.data_dir.join("member").join(name)
    }

    /// Returns the names in `member`, in order.
    pub(crate) fn names(&self) -> Result<Vec<String>> {
        let member = self.path("");
        let mut names = Vec::new();
        for entry in fs::read_dir(&member).at(&member)? {
            names.extend(entry.at(&member)?.file_name().into_string());
        }
        names.sort();
        Ok(names)
    }

    fn report(&self, result: io::Result<()>, change: Change, name: &str) -> Result<()> {
        let observe = |()| self.observer.as_ref().map_or(Ok(()), |observer| observer(change));
        result.and_then(observe).at(self.path(name))
    }

    pub(crate) fn rename(&self, from: &str, to: &str) -> Result<()> {
        self.report(fs::rename(self.path(from), self.path(to)), Change::Changed, from)
    }

    /// Removes a directory or a symbolic link, if it exists.
    pub(crate) fn remove(&self, name: &str) -> Result<()> {
        match fs::remove_dir_all(self.path(name)) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            removed => self.report(removed, Change::Changed, name),
        }
    }

    /// Points the symbolic link `store` to `target`.
    pub(crate) fn link_store(&self, target: &str) -> Result<()> {
        const NEW: &str = "store.link";
        self.remove(NEW)?;
        self.report(
            std::os::unix::fs::symlink(target, self.path(NEW)),
            Change::Changed,
            NEW,
        )?;
        self.rename(NEW, "store")
    }

    fn sync(&self) -> Result<()> {
        self.report(support::fs::sync_dir(&self.path("")), Change::Synced, "")
    }

    /// Makes all earlier changes durable, and then the record.
    pub(crate) fn save(&self, record: &Record) -> Result<()> {
        const NEW: &str = "repair.tmp";
        if !RepairBug::RenameNotSynced.is_on() {
            self.sync()?;
        }
        let write = || {
            let mut file = fs::File::create(self.path(NEW))?;
            file.write_all(&serde_json::to_vec(record)?)?;
            file.sync_all()
        };
        self.report(write(), Change::Changed, NEW)?;
        self.rename(NEW, "repair")?;
        self.sync()
    }
}
