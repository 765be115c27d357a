//! The files of a stopped member, and all changes of them.

use crate::files::{Disk, Layout, json};
use crate::repair::error::At;
use crate::repair::{Record, RepairBug, Result};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use support::member_dir;
use support::seeded_bugs::seeded_bug;

pub use crate::data_dir::StoreOpener;

/// The files of a stopped member.
#[derive(Clone)]
pub struct MemberFiles {
    pub(crate) data_dir: PathBuf,
    pub(crate) log: Arc<dyn wal::Dir>,
    pub(crate) log_options: wal::Options,
    pub(crate) open_store: StoreOpener,
    pub(crate) layout: Layout,
    pub(crate) disk: Disk,
}

impl MemberFiles {
    /// Describes a data directory. On disk, the lock of `log` keeps other processes out.
    pub fn new(data_dir: &Path, log: Arc<dyn wal::Dir>, open_store: StoreOpener) -> MemberFiles {
        MemberFiles {
            data_dir: data_dir.to_owned(),
            log,
            log_options: wal::Options {
                background: false,
                ..wal::Options::default()
            },
            open_store,
            layout: Layout::new(data_dir, None),
            disk: Disk::default(),
        }
    }

    /// Sets the length of new segments of the log.
    pub fn with_segment_bytes(mut self, bytes: u64) -> MemberFiles {
        self.log_options.segment_bytes = bytes;
        self
    }

    /// Returns the path of a name in `member`.
    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.layout.member.join(name)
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

    pub(crate) fn rename(&self, from: &str, to: &str) -> Result<()> {
        Ok(self.disk.rename_unsynced(&self.path(from), &self.path(to))?)
    }

    /// Removes a directory or a symbolic link, if it exists.
    pub(crate) fn remove(&self, name: &str) -> Result<()> {
        Ok(self.disk.remove_tree(&self.path(name))?)
    }

    /// Points `store` to `target`.
    pub(crate) fn link_store(&self, target: &str) -> Result<()> {
        self.disk.remove_file(&self.path(member_dir::NEW_STORE_LINK))?;
        self.disk
            .create_pointer(target, &self.path(member_dir::NEW_STORE_LINK))?;
        self.rename(member_dir::NEW_STORE_LINK, member_dir::STORE)
    }

    /// Makes all earlier changes durable, and then the record.
    #[seeded_bug(RepairBug::RenameNotSynced, self.disk.sync_dir(..)? => ())]
    pub(crate) fn save(&self, record: &Record) -> Result<()> {
        self.disk.sync_dir(&self.layout.member)?;
        let path = self.layout.repair();
        Ok(self
            .disk
            .replace_file(&path, json::encode(record).at(&path)?.as_bytes())?)
    }
}
