//! Changes of files and directories.

use crate::bugs::{DataDirBug, LinkBug};
use crate::files::error::At;
use crate::files::{Error, Result};
use rustix::fs::{FlockOperation, flock};
use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use support::links::may_be_unsupported;
use support::seeded_bugs::seeded_bug;

/// An operation that has just been carried out.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Step<'a> {
    /// A file or directory has changed. The change may not survive a crash.
    Changed,
    /// The contents of this file, or the names in this directory, are durable.
    Synced(&'a Path),
}

type Observer = dyn Fn(Step<'_>) -> io::Result<()> + Send + Sync;

/// The file system, with an optional observer of all changes.
#[derive(Clone, Default)]
pub struct Disk {
    observer: Option<Arc<Observer>>,
    lacks_links: bool,
}

impl Disk {
    /// Returns a disk that calls `observer` after each operation. An error of it counts as that of the operation.
    pub fn observed(observer: impl Fn(Step<'_>) -> io::Result<()> + Send + Sync + 'static) -> Disk {
        Disk {
            observer: Some(Arc::new(observer)),
            lacks_links: false,
        }
    }

    /// Behaves as on a file system without hard and symbolic links.
    pub fn without_links(self) -> Disk {
        Disk {
            lacks_links: true,
            ..self
        }
    }

    fn report(&self, result: io::Result<()>, step: Step<'_>, path: &Path) -> Result<()> {
        let observe = |()| self.observer.as_ref().map_or(Ok(()), |observer| observer(step));
        result.and_then(observe).at(path)
    }

    /// Creates a private directory durably, unless it exists. Its parent must exist.
    pub(crate) fn create_dir(&self, path: &Path) -> Result<()> {
        if !path.is_dir() {
            self.report(
                fs::DirBuilder::new().mode(0o700).create(path),
                Step::Changed,
                path,
            )?;
        }
        // Also if it exists: the process that created it may have died before the sync.
        self.sync_parent(path)
    }

    /// Writes a private file with durable contents under the temporary name for `path`, and returns that name.
    #[seeded_bug(DataDirBug::FileNotSynced, self.report(file.sync_all(), Step::Synced(..), &unfinished) => Ok(()))]
    pub(crate) fn write_unfinished(
        &self,
        path: &Path,
        fill: impl FnOnce(&mut BufWriter<File>) -> io::Result<()>,
    ) -> Result<PathBuf> {
        let unfinished = unfinished_name(path);
        // A leftover may be a second link to a file in use, so it must not be overwritten.
        self.remove_file(&unfinished)?;
        let mut options = File::options();
        let file = options.write(true).create_new(true).mode(0o600).open(&unfinished);
        let mut file = BufWriter::new(file.at(&unfinished)?);
        let written = self.report(fill(&mut file), Step::Changed, &unfinished);
        let synced = written.and_then(|()| {
            let file = file.into_inner().at(&unfinished)?;
            self.report(file.sync_all(), Step::Synced(&unfinished), &unfinished)
        });
        if synced.is_err() {
            // Frees the space, because the likely cause is a full disk. The next attempt removes the file otherwise.
            let _ = self.remove_file(&unfinished);
        }
        synced.map(|()| unfinished)
    }

    /// Creates or replaces a small file durably. A crash leaves the previous contents or these.
    pub(crate) fn replace_file(&self, path: &Path, contents: &[u8]) -> Result<()> {
        let unfinished = self.write_unfinished(path, |file| file.write_all(contents))?;
        self.rename(&unfinished, path)
    }

    /// Renames within one directory, durably. Replaces a file at `to`.
    pub(crate) fn rename(&self, from: &Path, to: &Path) -> Result<()> {
        self.rename_unsynced(from, to)?;
        self.sync_parent(to)
    }

    /// Renames. The caller syncs the directory after its last change.
    pub(crate) fn rename_unsynced(&self, from: &Path, to: &Path) -> Result<()> {
        self.report(fs::rename(from, to), Step::Changed, to)
    }

    /// Returns false if the file system has no such links.
    fn try_link(&self, path: &Path, link: impl FnOnce() -> io::Result<()>) -> Result<bool> {
        match (!self.lacks_links).then(link) {
            Some(Err(error)) if may_be_unsupported(&error) => Ok(false),
            Some(result) => self.report(result, Step::Changed, path).map(|()| true),
            None => Ok(false),
        }
    }

    /// Creates a [pointer](support::links). The caller syncs the directory after its last change.
    #[seeded_bug(LinkBug::PointerNotSynced, self.sync_file(path)? => ())]
    pub(crate) fn create_pointer(&self, target: &str, path: &Path) -> Result<()> {
        if !self.try_link(path, || std::os::unix::fs::symlink(target, path))? {
            self.report(fs::write(path, target), Step::Changed, path)?;
            self.sync_file(path)?;
        }
        Ok(())
    }

    /// Gives a file a second name, or else a copy, durably. Fails if that name exists.
    pub(crate) fn link(&self, from: &Path, to: &Path) -> Result<()> {
        if self.try_link(to, || fs::hard_link(from, to))? {
            return self.sync_parent(to);
        }
        // A file with the temporary name is not needed afterwards.
        let copy = match from == unfinished_name(to) {
            true => from.to_owned(),
            false => self.write_unfinished(to, |file| io::copy(&mut File::open(from)?, file).map(drop))?,
        };
        match to.try_exists().at(to)? {
            true => Err(io::Error::from(io::ErrorKind::AlreadyExists)).at(to),
            false => self.rename(&copy, to),
        }
    }

    /// Removes a file or a symbolic link, if it exists.
    pub(crate) fn remove_file(&self, path: &Path) -> Result<()> {
        match fs::remove_file(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => self.report(removed, Step::Changed, path),
        }
    }

    /// Removes a directory with its contents, if it exists. Does not follow symbolic links.
    pub(crate) fn remove_tree(&self, path: &Path) -> Result<()> {
        match fs::remove_dir_all(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => self.report(removed, Step::Changed, path),
        }
    }

    pub(crate) fn sync_file(&self, path: &Path) -> Result<()> {
        let synced = File::open(path).and_then(|file| file.sync_all());
        self.report(synced, Step::Synced(path), path)
    }

    pub(crate) fn sync_dir(&self, path: &Path) -> Result<()> {
        self.report(support::fs::sync_dir(path), Step::Synced(path), path)
    }

    fn sync_parent(&self, path: &Path) -> Result<()> {
        self.sync_dir(path.parent().unwrap_or(Path::new("")))
    }
}

/// Returns the name of a file while it is written.
pub(crate) fn unfinished_name(path: &Path) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(".unfinished");
    name.into()
}

/// Locks a file or directory until it is closed. etcd holds this kind of lock on its database.
pub(crate) fn lock(file: &File, path: &Path) -> Result<()> {
    match flock(file, FlockOperation::NonBlockingLockExclusive) {
        Err(rustix::io::Errno::WOULDBLOCK) => Err(Error::InUse(path.to_owned())),
        locked => locked.at(path),
    }
}

/// Reads a small file. Returns `None` if it does not exist.
pub(crate) fn read_existing(path: &Path) -> Result<Option<Vec<u8>>> {
    match fs::read(path) {
        Err(error)
            if matches!(
                error.kind(),
                io::ErrorKind::NotFound | io::ErrorKind::NotADirectory
            ) =>
        {
            Ok(None)
        }
        read => read.map(Some).at(path),
    }
}

/// Opens a file or directory for reading. Returns `None` if it does not exist.
pub(crate) fn open_existing(path: &Path) -> Result<Option<File>> {
    match File::open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        opened => opened.map(Some).at(path),
    }
}
