//! The data directory: `<data-dir>/member` with the WAL in `wal`, transferred snapshots in `snapshots`, and the store
//! in `store`.
//!
//! `store` is a symbolic link to `store.N`, or a file with that text if the file system has no links.
//! An installed snapshot becomes `store.N+1`, and one rename of the link
//! activates it, so a crash leaves either the old or the new store. The old files keep their names, because the old
//! engine may still open some of them; renaming directories would break that. They are removed when they have no
//! readers, or at the next start.

use std::ffi::OsStr;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use support::fs::sync_dir;
use support::links::{link_or_copy, may_be_unsupported, read_pointer};
use support::member_dir;

/// Paths of the data directory.
#[derive(Clone, Debug)]
pub(crate) struct DataDir {
    member: PathBuf,
}

impl DataDir {
    /// Creates missing directories, and removes what an interrupted snapshot installation left.
    pub(crate) fn prepare(path: &Path) -> io::Result<DataDir> {
        let data_dir = DataDir {
            member: member_dir::path(path),
        };
        if !data_dir.member.exists() {
            create_private(&data_dir.member)?;
            sync_dir(path)?;
        }
        make_private(&data_dir.member);
        data_dir.migrate_unversioned_store()?;
        let current = data_dir.current()?;
        // Check this before removing anything: if the link is broken, another store may hold the data.
        if let Some(number) = current
            && !data_dir.store_path(number).is_dir()
        {
            let text = format!(
                "{} points to store.{number}, which does not exist; make it a symbolic link to the store.N that holds the \
                 data, or rebuild this member from the others: run `quorateutl member set-aside`, remove the member from \
                 the cluster and add it again, and start it with --initial-cluster-state=existing",
                data_dir.member.join(member_dir::STORE).display()
            );
            return Err(io::Error::new(io::ErrorKind::InvalidData, text));
        }
        for (number, path) in data_dir.stores()? {
            if Some(number) != current {
                // The process that changed the link may have died before the sync.
                sync_dir(&data_dir.member)?;
                fs::remove_dir_all(path)?;
            }
        }
        if current.is_none() {
            create_private(&data_dir.store_path(1))?;
            data_dir.link_store(1)?;
        }
        // The directory may have moved to a file system with links, and earlier versions need one.
        if let Some(number) = current.filter(|_| data_dir.member.join(member_dir::STORE).is_file()) {
            data_dir.link_store(number)?;
        }
        Ok(data_dir)
    }

    /// Returns the directory of the WAL.
    pub(crate) fn wal(&self) -> PathBuf {
        self.member.join(member_dir::WAL)
    }

    /// Returns the directory of checkpoints being sent and snapshots being received.
    pub(crate) fn snapshots(&self) -> PathBuf {
        self.member.join(member_dir::SNAPSHOTS)
    }

    /// Returns the current store with the link resolved: the path stays valid for its readers when another store
    /// replaces it.
    pub(crate) fn store(&self) -> io::Result<PathBuf> {
        match self.current()? {
            Some(number) => Ok(self.store_path(number)),
            None => Err(io::Error::new(io::ErrorKind::NotFound, "no store directory")),
        }
    }

    /// Links the files of `received` into the directory of the next store, without activating it. Leaves `received`
    /// unchanged.
    pub(crate) fn stage_snapshot(&self, received: &Path) -> io::Result<PathBuf> {
        let next = self.store_path(self.current()?.unwrap_or(0) + 1);
        if next.exists() {
            fs::remove_dir_all(&next)?;
        }
        support::failpoint::point!("storeBeforeStage");
        link_tree(received, &next)?;
        support::failpoint::point!("storeAfterStage");
        sync_dir(&self.member)?;
        Ok(next)
    }

    /// Makes a staged store the current one. Returns the path of the previous one.
    pub(crate) fn activate(&self, staged: &Path) -> io::Result<PathBuf> {
        let old = self.store()?;
        let number = staged.file_name().and_then(store_number).ok_or_else(|| {
            let text = format!("{} is not a staged store", staged.display());
            io::Error::new(io::ErrorKind::InvalidInput, text)
        })?;
        self.link_store(number)?;
        Ok(old)
    }

    /// Converts a directory named `store`, as created by a restore tool or an administrator, to a numbered store.
    fn migrate_unversioned_store(&self) -> io::Result<()> {
        let unversioned = self.member.join(member_dir::STORE);
        let Ok(found) = fs::symlink_metadata(&unversioned) else {
            return Ok(());
        };
        if !found.is_dir() {
            return Ok(());
        }
        let number = self
            .stores()?
            .into_iter()
            .map(|(number, _)| number)
            .max()
            .unwrap_or(0)
            + 1;
        // A crash between the two steps leaves a numbered store without a link, which `current` repairs.
        fs::rename(&unversioned, self.store_path(number))?;
        self.link_store(number)
    }

    fn current(&self) -> io::Result<Option<u64>> {
        match read_pointer(&self.member.join(member_dir::STORE)).map(Option::unwrap_or_default) {
            Ok(target) => match store_number(target.as_os_str()) {
                Some(number) => Ok(Some(number)),
                None => {
                    let text = format!(
                        "{} points to {}, which is not the name of a store; make it a symbolic link to the store.N that holds \
                         the data",
                        self.member.join(member_dir::STORE).display(),
                        target.display()
                    );
                    Err(io::Error::new(io::ErrorKind::InvalidData, text))
                }
            },
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                let Some(number) = self.stores()?.into_iter().map(|(number, _)| number).max() else {
                    return Ok(None);
                };
                self.link_store(number)?;
                Ok(Some(number))
            }
            Err(error) => Err(error),
        }
    }

    fn stores(&self) -> io::Result<Vec<(u64, PathBuf)>> {
        let mut stores = Vec::new();
        for entry in fs::read_dir(&self.member)? {
            let entry = entry?;
            if let Some(number) = store_number(&entry.file_name()) {
                stores.push((number, entry.path()));
            }
        }
        Ok(stores)
    }

    fn store_path(&self, number: u64) -> PathBuf {
        self.member.join(member_dir::numbered_store(number))
    }

    fn link_store(&self, number: u64) -> io::Result<()> {
        let new = self.member.join(member_dir::NEW_STORE_LINK);
        match fs::remove_file(&new) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        let target = member_dir::numbered_store(number);
        match std::os::unix::fs::symlink(&target, &new) {
            Err(error) if may_be_unsupported(&error) => {
                fs::write(&new, target)?;
                fs::File::open(&new)?.sync_all()?;
            }
            linked => linked?,
        }
        support::failpoint::point!("storeBeforeSwitch");
        fs::rename(&new, self.member.join(member_dir::STORE))?;
        support::failpoint::point!("storeAfterSwitch");
        sync_dir(&self.member)
    }
}

fn store_number(name: &OsStr) -> Option<u64> {
    member_dir::store_number(name.to_str()?)
}

/// Creates a directory that only the owner can access, because keys and values are confidential.
fn create_private(path: &Path) -> io::Result<()> {
    use std::os::unix::fs::DirBuilderExt;
    fs::DirBuilder::new().recursive(true).mode(0o700).create(path)
}

/// Removes the access of other users to a directory that an earlier version or an administrator left open. This
/// protects everything below it.
fn make_private(path: &Path) {
    use std::os::unix::fs::PermissionsExt;
    let Ok(found) = fs::metadata(path) else { return };
    if found.permissions().mode() & 0o077 == 0 {
        return;
    }
    // Fails if another user owns the directory, as with volumes that grant access by group. The data stays usable.
    if let Err(error) = fs::set_permissions(path, fs::Permissions::from_mode(0o700)) {
        tracing::warn!(path = %path.display(), %error, "other users can read the data directory; run chmod 0700 on it");
    }
}

/// Creates hard links to all files below `from`, or copies of them.
pub(crate) fn link_tree(from: &Path, to: &Path) -> io::Result<()> {
    create_private(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            link_tree(&entry.path(), &target)?;
        } else {
            link_or_copy(&entry.path(), &target)?;
        }
    }
    sync_dir(to)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn content(data_dir: &DataDir) -> String {
        fs::read_to_string(data_dir.store().unwrap().join("file")).unwrap()
    }

    fn received(dir: &Path, content: &str) -> PathBuf {
        let received = dir.join("received");
        fs::create_dir_all(&received).unwrap();
        fs::write(received.join("file"), content).unwrap();
        received
    }

    #[test]
    fn a_crash_before_activation_keeps_the_old_store() {
        let dir = tempfile::tempdir().unwrap();
        let data_dir = DataDir::prepare(dir.path()).unwrap();
        fs::write(data_dir.store().unwrap().join("file"), "old").unwrap();
        let received = received(dir.path(), "new");

        data_dir.stage_snapshot(&received).unwrap();
        let data_dir = DataDir::prepare(dir.path()).unwrap();
        assert_eq!(content(&data_dir), "old");
        assert!(received.join("file").exists(), "the installation can be repeated");

        let staged = data_dir.stage_snapshot(&received).unwrap();
        let old = data_dir.activate(&staged).unwrap();
        assert_eq!(content(&data_dir), "new");
        assert!(old.exists(), "readers may still need it");
        let data_dir = DataDir::prepare(dir.path()).unwrap();
        assert_eq!(content(&data_dir), "new");
        assert!(!old.exists());
    }

    /// Catches files readable by other users that an earlier start left open.
    #[test]
    fn access_of_other_users_is_removed() {
        use std::os::unix::fs::PermissionsExt;
        let dir = tempfile::tempdir().unwrap();
        let member = dir.path().join("member");
        fs::create_dir(&member).unwrap();
        fs::set_permissions(&member, fs::Permissions::from_mode(0o755)).unwrap();
        DataDir::prepare(dir.path()).unwrap();
        assert_eq!(fs::metadata(&member).unwrap().permissions().mode() & 0o777, 0o700);
    }

    #[test]
    fn a_broken_link_is_an_error_and_removes_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let data_dir = DataDir::prepare(dir.path()).unwrap();
        fs::write(data_dir.store().unwrap().join("file"), "kept").unwrap();
        let link = dir.path().join("member/store");
        for target in [
            "store.2",
            "stose.1",
            "store.x",
            "../store.1",
            "/store.1",
            "store.1/file",
            "sub/store.1",
        ] {
            fs::remove_file(&link).unwrap();
            std::os::unix::fs::symlink(target, &link).unwrap();
            let error = DataDir::prepare(dir.path()).expect_err(target);
            assert!(
                error.to_string().contains(target.rsplit('/').next().unwrap()),
                "{error}"
            );
        }
        fs::remove_file(&link).unwrap();
        assert_eq!(content(&DataDir::prepare(dir.path()).unwrap()), "kept");
    }

    #[test]
    fn a_restored_store_is_migrated() {
        let dir = tempfile::tempdir().unwrap();
        let unversioned = dir.path().join("member/store");
        fs::create_dir_all(&unversioned).unwrap();
        fs::write(unversioned.join("file"), "restored").unwrap();
        assert_eq!(content(&DataDir::prepare(dir.path()).unwrap()), "restored");

        fs::remove_file(dir.path().join("member/store")).unwrap();
        let again = DataDir::prepare(dir.path()).unwrap();
        assert_eq!(content(&again), "restored", "a lost link is found again");
    }
}
