//! The files of a member's volume.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};

/// The data directory.
pub(super) const DATA: &str = "data";
/// The data directory while it is prepared or deleted.
pub(super) const SCRATCH: &str = "data.new";
/// The snapshot to found the cluster from.
pub(super) const SNAPSHOT: &str = "restore.db";
/// Exists while the member is certainly a learner.
pub(super) const LEARNER: &str = "learner";
/// Exists while the member may have been promoted already, or not yet.
pub(super) const PROMOTING: &str = "promoting";
/// Flags for the first start, one on each line. Their presence means that the volume belongs to a member.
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

    fn sync(&self) -> io::Result<()> {
        File::open(&self.0)?.sync_all()
    }

    /// Fails if that cannot be determined: a volume that cannot be read is not empty.
    pub(super) fn has(&self, name: &str) -> Result<bool, String> {
        self.with(name, Path::try_exists)
    }

    pub(super) fn has_member(&self) -> Result<bool, String> {
        Ok(self.has(FIRST_FLAGS)? || self.has("data/member")?)
    }

    /// Writes a file so that it exists either completely or not at all, and survives a power failure.
    pub(super) fn write(&self, name: &str, text: &str) -> Result<(), String> {
        self.with(name, |path| {
            let draft = path.with_extension("new");
            let mut file = File::create(&draft)?;
            file.write_all(text.as_bytes())?;
            file.sync_all()?;
            fs::rename(draft, path)?;
            self.sync()
        })
    }

    /// Renames a file or a directory, if it exists.
    pub(super) fn rename(&self, from: &str, to: &str) -> Result<(), String> {
        self.with(from, |path| match fs::rename(path, self.path(to)) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            result => result.and_then(|()| self.sync()),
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
                result => result.and_then(|()| self.sync()),
            }
        })
    }

    pub(super) fn first_flags(&self) -> Result<Vec<String>, String> {
        if !self.has(FIRST_FLAGS)? {
            return Ok(Vec::new());
        }
        let text = self.with(FIRST_FLAGS, |path| fs::read_to_string(path))?;
        Ok(text.lines().map(str::to_owned).collect())
    }

    /// Gives the volume to the member that starts with these flags.
    pub(super) fn assign(&self, flags: &[String]) -> Result<(), String> {
        self.write(FIRST_FLAGS, &(flags.join("\n") + "\n"))
    }

    /// Deletes everything but the snapshot. A crash leaves the data directory either whole or gone.
    pub(super) fn forget_member(&self) -> Result<(), String> {
        self.remove(SCRATCH)?;
        self.remove(FIRST_FLAGS)?;
        self.rename(DATA, SCRATCH)?;
        [SCRATCH, LEARNER, PROMOTING]
            .iter()
            .try_for_each(|name| self.remove(name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: a pod replaces its member, or founds a cluster, because it cannot read its volume.
    #[test]
    fn an_unreadable_volume_is_not_empty() {
        let dir = tempfile::tempdir().unwrap();
        let volume = Volume(dir.path().into());
        assert_eq!(volume.has_member(), Ok(false));
        std::os::unix::fs::symlink(DATA, volume.path(DATA)).unwrap();
        assert!(volume.has_member().unwrap_err().contains("data/member"));
    }
}
