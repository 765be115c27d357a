//! The files of a member's volume.

use super::rules::start::Contents;
use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

/// The data directory.
pub(super) const DATA: &str = "data";
/// A data directory that is being prepared, or a member's files that are being deleted.
pub(super) const SCRATCH: &str = "data.new";
/// The snapshot to found the cluster from.
pub(super) const SNAPSHOT: &str = "restore.db";
/// Exists while the member is certainly a learner.
pub(super) const LEARNER: &str = "learner";
/// Exists while the member may have been promoted already, or not yet.
pub(super) const PROMOTING: &str = "promoting";
/// Flags for the first start, one on each line. Their presence means that the volume has had a member.
const FIRST_FLAGS: &str = "first-flags";

/// The directory on which the volume is mounted.
pub(super) struct Volume(pub PathBuf);

impl Volume {
    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }

    /// Runs an operation on a file, and names the file in its error.
    fn with<T>(&self, name: &str, operation: impl FnOnce(&Path) -> io::Result<T>) -> Result<T, String> {
        let path = self.path(name);
        operation(&path).map_err(|error| format!("cannot use {}: {error}", path.display()))
    }

    /// Makes the creation or removal of a file durable.
    fn sync(&self, path: &Path) -> io::Result<()> {
        File::open(path.parent().unwrap_or(&self.0))?.sync_all()
    }

    /// Fails if that cannot be determined: a volume that cannot be read is not empty.
    pub(super) fn has(&self, name: &str) -> Result<bool, String> {
        self.with(name, Path::try_exists)
    }

    /// Returns whether the member has a log or a store, which are directories. A server that is running while its data is
    /// deleted, or that starts without any, can leave plain files behind.
    pub(super) fn has_data(&self) -> Result<bool, String> {
        self.with(&member_in(DATA), |path| {
            let entries = match fs::read_dir(path) {
                Err(error) if error.kind() == ErrorKind::NotFound && !path.is_symlink() => return Ok(false),
                entries => entries?,
            };
            for entry in entries {
                if !entry?.file_type()?.is_file() {
                    return Ok(true);
                }
            }
            Ok(false)
        })
    }

    pub(super) fn contents(&self) -> Result<Contents, String> {
        let first_flags = self.with(FIRST_FLAGS, |path| match fs::read_to_string(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            text => Ok(Some(text?.lines().map(str::to_owned).collect())),
        })?;
        Ok(Contents {
            has_data: self.has_data()?,
            first_flags,
        })
    }

    /// Writes a file so that it exists either completely or not at all, and survives a power failure.
    pub(super) fn write(&self, name: &str, text: &str) -> Result<(), String> {
        self.with(name, |path| {
            let draft = path.with_extension("new");
            let mut file = File::create(&draft)?;
            file.write_all(text.as_bytes())?;
            file.sync_all()?;
            fs::rename(draft, path)?;
            self.sync(path)
        })
    }

    /// Renames a file or a directory, if it exists.
    pub(super) fn rename(&self, from: &str, to: &str) -> Result<(), String> {
        let to = self.path(to);
        self.with(from, |path| match fs::rename(path, &to) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            result => result
                .and_then(|()| self.sync(&to))
                .and_then(|()| self.sync(path)),
        })
    }

    /// Deletes a file or a directory, if it exists.
    pub(super) fn remove(&self, name: &str) -> Result<(), String> {
        self.with(name, |path| {
            let result = if path.is_dir() {
                fs::remove_dir_all(path)
            } else {
                fs::remove_file(path)
            };
            match result {
                Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
                result => result.and_then(|()| self.sync(path)),
            }
        })
    }

    /// Gives the volume to the member that starts with these flags.
    pub(super) fn assign(&self, flags: &[String]) -> Result<(), String> {
        self.write(FIRST_FLAGS, &(flags.join("\n") + "\n"))
    }

    /// Moves the member that was prepared in [`SCRATCH`] into the data directory.
    pub(super) fn install(&self) -> Result<(), String> {
        self.with(DATA, |path| {
            DirBuilder::new().recursive(true).mode(0o700).create(path)?;
            self.sync(path)
        })?;
        self.rename(&member_in(SCRATCH), &member_in(DATA))?;
        self.remove(SCRATCH)
    }

    /// Deletes the member, but neither the snapshot nor data that was set aside. A crash leaves it either whole or gone.
    pub(super) fn forget_member(&self) -> Result<(), String> {
        self.remove(SCRATCH)?;
        self.rename(&member_in(DATA), SCRATCH)?;
        [SCRATCH, FIRST_FLAGS, LEARNER, PROMOTING]
            .iter()
            .try_for_each(|name| self.remove(name))
    }
}

/// Returns the directory of the member's files below a data directory of the volume.
fn member_in(data_dir: &str) -> String {
    format!("{data_dir}/{}", support::member_dir::NAME)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: a pod replaces its member, or founds a cluster, because it cannot read its volume.
    #[test]
    fn an_unreadable_volume_is_not_empty() {
        let dir = tempfile::tempdir().unwrap();
        let volume = Volume(dir.path().into());
        assert_eq!(volume.has_data(), Ok(false));
        std::os::unix::fs::symlink(DATA, volume.path(DATA)).unwrap();
        assert!(volume.has_data().unwrap_err().contains("data/member"));
    }

    /// Fault: a pod starts a server on what is left of deleted data, or deletes the data that an operator has set aside.
    #[test]
    fn leftovers_are_no_member_and_data_that_was_set_aside_stays() {
        let dir = tempfile::tempdir().unwrap();
        let volume = Volume(dir.path().into());
        let create = |name| fs::create_dir_all(volume.path(name)).unwrap();
        create("data/set-aside-1/member/wal");
        create("data/member");
        volume.write("data/member/history", "").unwrap();
        assert_eq!(volume.has_data(), Ok(false));
        volume.forget_member().unwrap();
        create("data.new/member/wal");
        volume.install().unwrap();
        assert_eq!(volume.has_data(), Ok(true));
        volume.forget_member().unwrap();
        assert_eq!(volume.has_data(), Ok(false));
        assert_eq!(volume.has("data/set-aside-1/member/wal"), Ok(true));
    }
}
