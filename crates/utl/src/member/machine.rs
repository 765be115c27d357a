//! A member's settings, and exclusive access to its directories.

use super::cli;
use super::settings::{self, Settings};
use super::swap::{Dirs, Old, Swap, create_dir};
use crate::Result;
use crate::directory::lock;
use crate::ownership::Ownership;
use ctl::Failure;
use rustix::fs::FlockOperation::NonBlockingLockExclusive;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use storage_engines::Engines;
use support::member_dir;

/// The member on this machine.
pub(super) struct Machine {
    pub(crate) config: Settings,
    pub(crate) dirs: Dirs,
    pub(crate) timeout: Duration,
    pub(crate) engines: Engines,
}

/// Returns a function that adds a path to an error.
pub(crate) fn at(path: &Path) -> impl Fn(io::Error) -> Failure {
    move |error| Failure::io(format!("{}: {}", path.display(), ctl::go::io_error(&error)))
}

impl Machine {
    pub(crate) fn load(flags: &cli::Settings, timeout: Duration, engines: Engines) -> Result<Machine> {
        let config = settings::read(flags.config_file.as_deref(), engines)?;
        let data = resolve(&config.data_dir)?;
        let wal = match config.wal_dir.strip_prefix(member_dir::path(&config.data_dir)) {
            Ok(rest) => member_dir::path(&data).join(rest),
            Err(_) => resolve(&config.wal_dir)?,
        };
        Ok(Machine {
            config,
            dirs: Dirs { data, wal },
            timeout,
            engines,
        })
    }

    /// Keeps servers away from `dirs`. Quorate locks `member`, and etcd its database.
    pub(crate) fn lock_out_servers(&self, dirs: &Dirs) -> Result<Vec<File>> {
        let paths = [dirs.member(), dirs.member().join(member_dir::DATABASE)];
        let existing = paths.iter().filter(|path| path.exists());
        existing
            .map(|path| lock(path, NonBlockingLockExclusive, self.timeout))
            .collect()
    }

    /// Locks the directories, and completes or removes the work of an interrupted command.
    pub(crate) fn lock(&self) -> Result<Session<'_>> {
        let (dirs, work) = (&self.dirs, self.dirs.staged().data);
        // After a kill, `member` may be missing, or only just created by root.
        let previous = dirs.previous().map_err(at(&dirs.data))?;
        let mut models = [dirs.member(), dirs.data.clone()]
            .into_iter()
            .chain(previous.iter().map(Dirs::member));
        let owner = models.find_map(|path| Ownership::of_other_user(&path));
        for dir in [&*dirs.data]
            .into_iter()
            .chain(dirs.separate_wal())
            .chain([&*work])
        {
            if !dir.is_dir() {
                create_dir(dir).map_err(at(dir))?;
            }
        }
        let locks = vec![lock(&work, NonBlockingLockExclusive, self.timeout)?];
        let mut session = Session {
            dirs,
            owner,
            locks,
            has_member_lock: false,
        };
        // The server must be able to see the journal.
        session.keep_owner(&work)?;
        session.with_swap(|swap| swap.resume())?;
        if !dirs.member().exists() {
            create_dir(&dirs.member()).map_err(at(&dirs.data))?;
            session.keep_owner(&dirs.member())?;
        }
        session.locks.extend(self.lock_out_servers(dirs)?);
        session.has_member_lock = true;
        Ok(session)
    }
}

fn resolve(dir: &Path) -> Result<PathBuf> {
    match dir.canonicalize() {
        Err(error) if error.kind() == io::ErrorKind::NotFound && dir.is_relative() => {
            Err(Failure::error(format!(
                "the relative path {} does not exist here; run this command in the member's working directory, or create it",
                dir.display()
            )))
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(dir.to_owned()),
        resolved => resolved.map_err(at(dir)),
    }
}

/// Rejects directories that a rename would separate from their disk.
pub(super) fn check_movable(dirs: &Dirs) -> Result {
    let device = dirs.data.metadata().map_err(at(&dirs.data))?.dev();
    let member = dirs.member();
    let moved = [&member, &dirs.wal]
        .into_iter()
        .filter(|path| path.starts_with(&member));
    for path in moved {
        if path
            .symlink_metadata()
            .is_ok_and(|found| found.is_symlink() || found.dev() != device)
        {
            return Err(Failure::error(format!(
                "{} is a link or a mount point, and cannot be set aside; use data-dir or wal-dir to place it on that disk",
                path.display()
            )));
        }
    }
    Ok(())
}

/// Exclusive access to the directories of a member. Dropping it removes the temporary files.
pub(super) struct Session<'a> {
    dirs: &'a Dirs,
    /// `None` unless root works on the data of another user.
    owner: Option<Ownership>,
    locks: Vec<File>,
    has_member_lock: bool,
}

impl Session<'_> {
    /// Replaces the data by what is staged, or by nothing. Returns where the old data is.
    pub(crate) fn swap(&self, old: Old) -> Result<Option<Dirs>> {
        check_movable(self.dirs)?;
        // Another member may be running on this log.
        let _log = self
            .dirs
            .separate_wal()
            .map(wal::Disk::open)
            .transpose()
            .map_err(Failure::error)?;
        self.with_swap(|swap| swap.run(old))
    }

    pub(crate) fn keep_owner(&self, dir: &Path) -> Result {
        self.owner
            .as_ref()
            .map_or(Ok(()), |owner| owner.at(dir).restore())
    }

    /// Returns whether new files belong to root.
    pub(crate) fn is_roots(&self) -> bool {
        self.owner.is_none() && rustix::process::geteuid().is_root()
    }

    fn with_swap<T>(&self, work: impl FnOnce(&Swap<'_>) -> io::Result<T>) -> Result<T> {
        let swap = Swap {
            dirs: self.dirs,
            changed: &|| Ok(()),
            rename: &|from, to| fs::rename(from, to),
            keep_owner: &|dir| {
                self.keep_owner(dir)
                    .map_err(|failure| io::Error::other(failure.message.unwrap_or_default()))
            },
        };
        work(&swap).map_err(at(&self.dirs.data))
    }
}

impl Drop for Session<'_> {
    fn drop(&mut self) {
        // The next run removes what is left after an error.
        if matches!(self.dirs.journal().try_exists(), Ok(false)) {
            let _ = fs::remove_dir_all(self.dirs.staged().data);
        }
        if self.has_member_lock {
            // Succeeds only for the empty directory that was created for its lock.
            let _ = fs::remove_dir(self.dirs.member());
        }
    }
}
