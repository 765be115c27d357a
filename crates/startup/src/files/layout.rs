//! The paths of one data directory, with the names of [`member_dir`].

use crate::files::Result;
use crate::files::error::{At, fail};
use std::path::{Component, Path, PathBuf};
use std::{fs, io};
use support::member_dir;

/// Paths of a data directory.
#[derive(Clone, Debug)]
pub(crate) struct Layout {
    pub(crate) member: PathBuf,
    pub(crate) wal: PathBuf,
}

impl Layout {
    pub(crate) fn new(data_dir: &Path, wal_dir: Option<&Path>) -> Layout {
        let member = member_dir::path(data_dir);
        Layout {
            wal: wal_dir.map_or_else(|| member.join(member_dir::WAL), Path::to_owned),
            member,
        }
    }

    pub(crate) fn data_dir(&self) -> &Path {
        self.member.parent().unwrap_or(&self.member)
    }

    /// Returns the data directory as a word of a command that works in any directory.
    pub(crate) fn shell_word(&self) -> String {
        let path = std::path::absolute(self.data_dir()).unwrap_or_else(|_| self.data_dir().to_owned());
        let text = path.to_string_lossy();
        match text.chars().all(|c| c.is_alphanumeric() || "/._-".contains(c)) {
            true => text.into_owned(),
            false => format!("'{}'", text.replace('\'', r"'\''")),
        }
    }

    /// Returns the directory of etcd's database and `.snap` files.
    pub(crate) fn snap(&self) -> PathBuf {
        self.member.join(member_dir::SNAP)
    }

    /// Returns the path of etcd's database, or of the placeholder.
    pub(crate) fn database(&self) -> PathBuf {
        self.member.join(member_dir::DATABASE)
    }

    /// Returns the path of the directory that keeps etcd from starting without a database.
    pub(crate) fn marker(&self) -> PathBuf {
        self.member.join(member_dir::ETCD_OBSTACLE)
    }

    /// Returns the name under which etcd's database is kept after the import.
    pub(crate) fn imported_database(&self) -> PathBuf {
        self.member.join(member_dir::IMPORTED_DATABASE)
    }

    /// Returns the path of the database that etcd has received with the snapshot at `index`, until it is installed.
    pub(crate) fn received_database(&self, index: u64) -> PathBuf {
        self.snap().join(format!("{index:016x}.snap.db"))
    }

    /// Returns the path of the store: a directory, or a symbolic link to a numbered store.
    pub(crate) fn store(&self) -> PathBuf {
        self.member.join(member_dir::STORE)
    }

    /// Returns the path of a store that is being filled.
    pub(crate) fn unfinished_store(&self) -> PathBuf {
        self.member.join(member_dir::UNFINISHED_STORE)
    }

    /// Returns the path of a store that is being removed.
    pub(crate) fn discarded_store(&self) -> PathBuf {
        self.member.join(member_dir::DISCARDED_STORE)
    }

    /// Returns the path of a store that waits for the decision to start with it.
    pub(crate) fn restored_store(&self) -> PathBuf {
        self.member.join(member_dir::RESTORED_STORE)
    }

    /// Returns the directory with the other files of such a restore.
    pub(crate) fn restoring(&self) -> PathBuf {
        self.member.join(member_dir::RESTORING)
    }

    /// Returns the path of the member's founding.
    pub(crate) fn founding(&self) -> PathBuf {
        self.member.join(member_dir::FOUNDING)
    }

    /// Returns the path of the member's origin, lineage and last known peers.
    pub(crate) fn history(&self) -> PathBuf {
        self.member.join(member_dir::HISTORY)
    }

    /// Returns the path of the file that keeps a member from starting after it has yielded to another history.
    pub(crate) fn superseded(&self) -> PathBuf {
        self.member.join(member_dir::SUPERSEDED)
    }

    /// Returns the path of the request for a new password of `root`.
    pub(crate) fn root_password(&self) -> PathBuf {
        self.member.join(member_dir::ROOT_PASSWORD)
    }

    /// Returns the path of the times at which other members were absent.
    pub(crate) fn absences(&self) -> PathBuf {
        self.member.join(member_dir::ABSENCES)
    }

    /// Returns the path of the other histories that the member meets.
    pub(crate) fn rivals(&self) -> PathBuf {
        self.member.join(member_dir::RIVALS)
    }

    /// Returns the path of an operator's choice for the member's history.
    pub(crate) fn kept(&self) -> PathBuf {
        self.member.join(member_dir::KEPT)
    }

    /// Returns the path of a promotion that has begun.
    pub(crate) fn promotion(&self) -> PathBuf {
        self.member.join(member_dir::PROMOTION)
    }

    /// Returns the path of the request of `quorateutl member force`.
    pub(crate) fn force(&self) -> PathBuf {
        self.member.join(member_dir::FORCE)
    }

    /// Returns the path of the state for which that request was made.
    pub(crate) fn force_state(&self) -> PathBuf {
        self.member.join(member_dir::FORCE_STATE)
    }

    /// Returns the path of the peer URLs at which a member without data has met its cluster.
    pub(crate) fn peers(&self) -> PathBuf {
        self.member.join(member_dir::PEERS)
    }

    /// Returns the path of the state of the last repair.
    pub(crate) fn repair(&self) -> PathBuf {
        self.member.join(member_dir::REPAIR)
    }

    /// Returns the numbered stores, oldest first.
    pub(crate) fn numbered_stores(&self) -> Result<Vec<PathBuf>> {
        let entries = match fs::read_dir(&self.member) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries.at(&self.member)?,
        };
        let mut stores = Vec::new();
        for entry in entries {
            let entry = entry.at(&self.member)?;
            if let Some(number) = entry.file_name().to_str().and_then(member_dir::store_number) {
                stores.push((number, entry.path()));
            }
        }
        stores.sort();
        Ok(stores.into_iter().map(|(_, path)| path).collect())
    }

    /// Returns the store that a member would open. It does not exist if the link is broken.
    pub(crate) fn current_store(&self) -> Result<Option<PathBuf>> {
        let store = self.store();
        match support::links::read_pointer(&store) {
            Ok(Some(target)) => Ok(Some(self.member.join(target))),
            Ok(None) => Ok(Some(store)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(self.numbered_stores()?.pop()),
            Err(error) => Err(error).at(&store),
        }
    }

    /// Rejects a log inside a directory that is removed as a whole.
    pub(crate) fn check_wal_dir(&self) -> Result<()> {
        let resolve = |path: &Path| {
            path.canonicalize()
                .or_else(|_| std::path::absolute(path))
                .at(path)
        };
        let (wal, member) = (resolve(&self.wal)?, resolve(&self.member)?);
        let first = wal
            .strip_prefix(member)
            .ok()
            .and_then(|rest| rest.components().next());
        let Some(Component::Normal(name)) = first else {
            return Ok(());
        };
        let name = name.to_string_lossy();
        let replaced = [
            member_dir::STORE,
            member_dir::UNFINISHED_STORE,
            member_dir::DISCARDED_STORE,
            member_dir::RESTORED_STORE,
            member_dir::RESTORING,
        ];
        if replaced.contains(&&*name)
            || member_dir::store_number(&name).is_some()
            || member_dir::SCRATCH.contains(&&*name)
        {
            fail!(
                "--wal-dir {} is inside member/{name}, which Quorate replaces; move the log to another directory",
                self.wal.display()
            );
        }
        Ok(())
    }
}

/// Returns the directory of the store that a member would open in `data_dir`, if there is one.
pub fn current_store(data_dir: &Path) -> Result<Option<PathBuf>> {
    Layout::new(data_dir, None).current_store()
}
