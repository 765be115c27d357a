//! Keeps the owner of a data directory when root runs a command on it.
//!
//! The tool cannot become that user instead: the volume of a container is often below a directory that only root may enter.

use crate::cli::{Command, Snapshot};
use crate::{Failure, Result};
use rustix::fd::{AsFd, BorrowedFd};
use rustix::fs::{AtFlags, Dir, FileType, Gid, Mode, OFlags, Uid, chownat, openat, statat};
use std::fs::File;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use support::member_dir;

/// A directory in which a command may create files, and its owner before that.
pub(crate) struct Ownership {
    path: PathBuf,
    user: Uid,
    group: Gid,
}

impl Ownership {
    /// Returns the directories of a command that belong to another user, if root runs it.
    pub(crate) fn before(command: &Command) -> Vec<Ownership> {
        let (data_dir, wal_dir) = match command {
            Command::Defrag(flags) => (Some(&flags.data_dir), None),
            Command::Passwd(flags) => (Some(&flags.data_dir), None),
            Command::Migrate(flags) => (Some(&flags.data_dir), None),
            Command::Hashkv(flags) => (flags.args.first(), None),
            Command::Revert(flags) => (Some(&flags.data_dir), flags.wal_dir.as_ref()),
            Command::Convert(flags) => (Some(&flags.member.data_dir), None),
            Command::Snapshot(Snapshot::Restore(flags)) => {
                (flags.member.data_dir.as_ref(), flags.member.wal_dir.as_ref())
            }
            Command::Restore(flags) => (flags.member.data_dir.as_ref(), flags.member.wal_dir.as_ref()),
            _ => (None, None),
        };
        let Some(data_dir) = data_dir.filter(|_| rustix::process::geteuid().is_root()) else {
            return Vec::new();
        };
        let paths = [member_dir::path(data_dir)].into_iter().chain(wal_dir.cloned());
        paths.filter_map(|path| Ownership::of(path, data_dir)).collect()
    }

    /// A directory that a restore creates gets the owner of the empty data directory.
    fn of(path: PathBuf, data_dir: &Path) -> Option<Ownership> {
        let found = path.metadata().or_else(|_| data_dir.metadata()).ok()?;
        (found.is_dir() && found.uid() != 0).then(|| Ownership {
            path,
            user: Uid::from_raw(found.uid()),
            group: Gid::from_raw(found.gid()),
        })
    }

    /// Returns the owner of a directory, if that is another user and root runs the command.
    pub(crate) fn of_other_user(dir: &Path) -> Option<Ownership> {
        Ownership::of(dir.to_owned(), dir).filter(|_| rustix::process::geteuid().is_root())
    }

    /// Returns the same owner for another directory.
    pub(crate) fn at(&self, dir: &Path) -> Ownership {
        Ownership {
            path: dir.to_owned(),
            ..*self
        }
    }

    /// Gives root's files in the directory to its owner.
    pub(crate) fn restore(&self) -> Result {
        let walk = || {
            let direct = rustix::fs::open(&self.path, OFlags::DIRECTORY | OFlags::NOFOLLOW, Mode::empty());
            let is_link = direct.is_err();
            let dir = direct.map(File::from).or_else(|_| File::open(&self.path))?;
            // The owner could have replaced the directory by a link to one of root.
            if is_link && dir.metadata()?.uid() != self.user.as_raw() {
                return Err(std::io::Error::other(
                    "it is a link to the directory of another user",
                ));
            }
            Ok(self.restore_in(dir.as_fd())?)
        };
        match walk() {
            Err(error) if self.path.exists() => Err(Failure::error(format!(
                "cannot keep the owner of {path}: {error}; run `chown -R {}:{} {path}`",
                self.user.as_raw(),
                self.group.as_raw(),
                path = self.path.display()
            ))),
            _ => Ok(()),
        }
    }

    /// Follows no links, because the owner can create them.
    fn restore_in(&self, dir: BorrowedFd<'_>) -> rustix::io::Result<()> {
        for entry in Dir::read_from(dir)? {
            let entry = entry?;
            let name = entry.file_name();
            if name == c".." || name == c"lost+found" {
                continue;
            }
            let found = statat(dir, name, AtFlags::SYMLINK_NOFOLLOW)?;
            if found.st_uid == 0 {
                chownat(
                    dir,
                    name,
                    Some(self.user),
                    Some(self.group),
                    AtFlags::SYMLINK_NOFOLLOW,
                )?;
            }
            if name != c"." && FileType::from_raw_mode(found.st_mode) == FileType::Directory {
                self.restore_in(
                    openat(dir, name, OFlags::DIRECTORY | OFlags::NOFOLLOW, Mode::empty())?.as_fd(),
                )?;
            }
        }
        Ok(())
    }
}
