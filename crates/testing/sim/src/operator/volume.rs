//! A data directory that an operator can put aside, copy and mount elsewhere.

use super::checks::Writes;
use crate::bit_rot;
use crate::store::Stores;
use startup::data_dir::{self, NewMember, StoreOpener};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

/// A data directory, and what the checks know about it.
pub struct Volume {
    pub dir: PathBuf,
    pub stores: Arc<Stores>,
    /// The writes that a process on it has shown last.
    pub writes: Writes,
    /// Whether a process on it has had a quorum.
    pub has_served: bool,
    /// Whether it began as a further member of a running cluster.
    pub has_joined: bool,
    /// Whether it began as a first member of a cluster without data.
    pub has_founded: bool,
    /// Whether all starts since it was forced had the flag.
    pub has_force_flag: bool,
    /// Whether it was copied from a volume that has continued since.
    pub is_copy: bool,
    /// Whether its cluster has removed its member.
    pub was_removed: bool,
    /// The host whose address its cluster lists for its member.
    pub address: Option<usize>,
    /// The founding that it was forced from, at the address that it had there.
    pub forced_from: Option<u128>,
    /// The founding that a process on it has reported last.
    pub founding: Option<u128>,
    /// The number of changes of volumes at the time when it yielded to another history for good.
    pub yielded_at: Option<u64>,
}

impl Volume {
    pub fn empty(dir: PathBuf) -> io::Result<Volume> {
        fs::create_dir_all(&dir)?;
        fs::write(dir.join(bit_rot::ENABLED), "")?;
        Ok(Volume {
            dir,
            stores: Arc::default(),
            writes: Writes::default(),
            has_served: false,
            has_joined: false,
            has_founded: false,
            has_force_flag: false,
            is_copy: false,
            was_removed: false,
            address: None,
            forced_from: None,
            founding: None,
            yielded_at: None,
        })
    }

    /// Returns a copy as a disk snapshot makes it: the state after a crash.
    pub fn copy_to(&self, dir: PathBuf) -> io::Result<Volume> {
        copy_tree(&self.dir, &dir)?;
        Ok(Volume {
            dir,
            stores: Arc::new(self.stores.crashed(0)),
            writes: self.writes.clone(),
            ..*self
        })
    }

    pub fn is_damaged(&self) -> bool {
        let repair = startup::repair::Record::load(&self.dir).ok().flatten();
        self.dir.join("member/store").join(bit_rot::ROTTEN).exists()
            || repair.is_some_and(|it| it.is_pending())
    }

    pub fn opener(&self) -> StoreOpener {
        let stores = self.stores.clone();
        Arc::new(move |dir: &Path| {
            fs::create_dir_all(dir).map_err(|error| storage::Error::Engine(error.to_string()))?;
            bit_rot::open(&stores, dir)
        })
    }

    /// Does the work of `quorateutl snapshot restore` on an empty volume.
    pub fn restore(
        &mut self,
        snapshot: &Path,
        member: &NewMember,
        bump: u64,
    ) -> Result<(), Box<dyn std::error::Error>> {
        let (unfinished, store) = (
            self.dir.join("member/store.unfinished"),
            self.dir.join("member/store"),
        );
        data_dir::create_for_restore(&self.dir)?;
        member.fill_store(
            &backup::BboltReader::open(snapshot)?,
            self.opener()(&unfinished)?,
            bump,
        )?;
        fs::rename(unfinished, store)?;
        let options = wal::Options {
            segment_bytes: super::site::SEGMENT_BYTES,
            background: false,
            fsync: true,
        };
        member.create_log(&self.dir.join("member/wal"), options)?;
        Ok(())
    }
}

fn copy_tree(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let (kind, target) = (entry.file_type()?, to.join(entry.file_name()));
        if kind.is_symlink() {
            std::os::unix::fs::symlink(fs::read_link(entry.path())?, target)?;
        } else if kind.is_dir() {
            copy_tree(&entry.path(), &target)?;
        } else {
            fs::copy(entry.path(), target)?;
        }
    }
    Ok(())
}
