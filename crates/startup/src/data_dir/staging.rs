//! A restored member that waits in an empty data directory until its cluster has agreed to start.
//!
//! ```text
//! member/store.restored        its store
//! member/restoring/wal         its log
//! member/restoring/digest      written when both are complete
//! member/restoring/decided     the same file, once the member is to start with them
//! ```
//!
//! The rename of the store is the last step of the installation. Before it, each start repeats the other steps.

use crate::data_dir::open::lock_member;
use crate::data_dir::{NewMember, StoreOpener, placeholder};
use crate::files::disk::{open_existing, unfinished_name};
use crate::files::error::{At, fail};
use crate::files::{Disk, Layout, Result};
use snapshot::BboltReader;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use support::member_dir;
use support::seeded_bugs::seeded_bug;
use wal::Wal;

support::seeded_bugs::declare! {
    /// Bugs in a restore on start, which the simulator must find.
    pub enum StagingBug {
        /// The digest is written before the log is durable.
        LogNotDurable,
        /// The store is removed before its digest.
        DigestOutlivesStore,
        /// The store gets its name before the log exists.
        StoreBeforeLog,
        /// etcd can start on the restored member.
        NoPlaceholder,
        /// The member is installed although another program has used the directory meanwhile.
        IgnoresOtherData,
        /// The log replaces that of another member.
        ReplacesOtherLog,
    }
}

/// Size of the first segment of the log, which is copied through memory.
const SEGMENT_BYTES: u64 = 16 << 10;

/// The data directory of a member that restores itself, locked against other processes.
pub struct Staging {
    layout: Layout,
    disk: Disk,
    _lock: Option<File>,
}

impl Staging {
    /// Completes an interrupted installation, and removes what a member does not need. Returns whether the directory has
    /// no member. Must run at each start, before any other code opens the store or the log.
    pub fn recover(data_dir: &Path, wal_dir: &Path, disk: Disk) -> Result<bool> {
        let layout = Layout::new(data_dir, Some(wal_dir));
        if !layout.restoring().exists() && !layout.restored_store().exists() {
            return is_empty(&layout);
        }
        let staging = Staging::open(data_dir, wal_dir, disk)?;
        if staging.marker("decided").exists() {
            staging.finish()?;
        }
        let is_empty = is_empty(&layout)?;
        if !is_empty {
            staging.remove()?;
        }
        Ok(is_empty)
    }

    /// Locks the directory.
    pub fn open(data_dir: &Path, wal_dir: &Path, disk: Disk) -> Result<Staging> {
        let layout = Layout::new(data_dir, Some(wal_dir));
        layout.check_wal_dir()?;
        disk.create_dir(&layout.member)?;
        Ok(Staging {
            _lock: lock_member(&layout)?,
            layout,
            disk,
        })
    }

    /// Returns the digest of a complete member that [`Staging::record`] has recorded with the same `origin`.
    pub fn digest(&self, origin: u64) -> Result<Option<u64>> {
        let path = self.marker("digest");
        let text = match fs::read(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            text => text.at(&path)?,
        };
        let text = String::from_utf8_lossy(&text);
        let digest = text.trim_end().strip_prefix(&format!("{origin:x} "));
        Ok(digest.and_then(|digest| u64::from_str_radix(digest, 16).ok()))
    }

    /// Removes an earlier attempt. Returns an empty directory for temporary files.
    pub fn reset(&self) -> Result<PathBuf> {
        self.remove()?;
        self.disk.create_dir(&self.layout.restoring())?;
        Ok(self.layout.restoring())
    }

    /// Creates the store and the log, after [`Staging::reset`]. `bump` is as in [`BboltReader::restore`].
    pub fn fill(
        &self,
        member: &NewMember,
        snapshot: &BboltReader,
        open_store: &StoreOpener,
        bump: u64,
    ) -> Result<()> {
        let store = self.store();
        member.fill_store(
            snapshot,
            open_store(&store).at(&store)?,
            bump,
            super::NextRevision::Settled,
        )?;
        self.add_log(member)
    }

    /// Returns where the restored store belongs.
    pub fn store(&self) -> PathBuf {
        self.layout.restored_store()
    }

    /// Does the rest of [`Staging::fill`] for a durable store that the caller has created.
    #[seeded_bug(StagingBug::LogNotDurable, self.segments()? => return Ok(()))]
    pub fn add_log(&self, member: &NewMember) -> Result<()> {
        let log = self.log();
        self.disk.sync_dir(&self.layout.member)?;
        self.disk.create_dir(&log)?;
        let options = wal::Options {
            segment_bytes: SEGMENT_BYTES,
            background: false,
            ..wal::Options::default()
        };
        member.create_log(&log, options)?;
        for name in self.segments()? {
            self.disk.sync_file(&log.join(name))?;
        }
        self.disk.sync_dir(&log)
    }

    /// Records that [`Staging::fill`] has succeeded. `origin` identifies the settings, and `digest` the restored state.
    pub fn record(&self, origin: u64, digest: u64) -> Result<()> {
        let text = format!("{origin:x} {digest:x}\n");
        self.disk.replace_file(&self.marker("digest"), text.as_bytes())
    }

    /// Makes the recorded member that of the directory. After a failure, [`Staging::recover`] continues.
    pub(crate) fn install(&self) -> Result<()> {
        self.disk
            .rename(&self.marker("digest"), &self.marker("decided"))?;
        self.finish()
    }

    /// Removes all files of the restore. The markers go first, so that they never describe a partial member.
    #[seeded_bug(StagingBug::DigestOutlivesStore, layout.restoring().exists() => false)]
    pub(crate) fn remove(&self) -> Result<()> {
        let (disk, layout) = (&self.disk, &self.layout);
        if layout.restoring().exists() {
            disk.remove_file(&self.marker("digest"))?;
            disk.remove_file(&self.marker("decided"))?;
            disk.sync_dir(&layout.restoring())?;
        }
        disk.remove_tree(&layout.restored_store())?;
        disk.remove_tree(&layout.restoring())?;
        disk.sync_dir(&layout.member)
    }

    #[seeded_bug(StagingBug::IgnoresOtherData, has_state(layout)? => false)]
    #[seeded_bug(StagingBug::NoPlaceholder, placeholder::create(..)? => ())]
    #[seeded_bug(StagingBug::StoreBeforeLog, self.copy_log(..)? => {
        disk.rename(&layout.restored_store(), &layout.store())?;
        return self.copy_log(&segments);
    })]
    fn finish(&self) -> Result<()> {
        let (disk, layout) = (&self.disk, &self.layout);
        // A program that ignores these files can have started here, as long as there was no placeholder.
        if !has_state(layout)? && layout.restored_store().exists() {
            // The process that wrote the marker may have died before the sync.
            disk.sync_dir(&layout.restoring())?;
            let segments = self.segments()?;
            self.check_log(&segments)?;
            if layout.database().exists() {
                disk.sync_dir(&layout.snap())?;
            } else {
                placeholder::create(disk, layout)?;
            }
            self.copy_log(&segments)?;
            disk.rename(&layout.restored_store(), &layout.store())?;
        }
        disk.sync_dir(&layout.member)?;
        self.remove()
    }

    /// Rejects any other log than an earlier copy of the restored one.
    #[seeded_bug(StagingBug::ReplacesOtherLog, !is_copy => false)]
    fn check_log(&self, segments: &[OsString]) -> Result<()> {
        let (wal, log) = (&self.layout.wal, self.log());
        let Some(first) = segments.first() else {
            fail!(
                "{} has lost its files; empty the data directory, and start again",
                log.display()
            );
        };
        let is_copy = fs::read(wal.join(first)).ok() == Some(fs::read(log.join(first)).at(&log)?);
        if Wal::exists(wal).at(wal)? && !is_copy {
            fail!(
                "{} has the raft log of another member than the one restored in {}; check --wal-dir",
                wal.display(),
                self.layout.member.display()
            );
        }
        Ok(())
    }

    /// Copies, because the log can belong on another file system.
    fn copy_log(&self, segments: &[OsString]) -> Result<()> {
        self.disk.create_dir(&self.layout.wal)?;
        for name in segments {
            let (from, to) = (self.log().join(name), self.layout.wal.join(name));
            self.disk.replace_file(&to, &fs::read(&from).at(&from)?)?;
        }
        Ok(())
    }

    fn segments(&self) -> Result<Vec<OsString>> {
        let mut names = names(&self.log())?;
        names.retain(|name| name.to_string_lossy().ends_with(".wal"));
        names.sort();
        Ok(names)
    }

    fn log(&self) -> PathBuf {
        self.layout.restoring().join(member_dir::WAL)
    }

    fn marker(&self, name: &str) -> PathBuf {
        self.layout.restoring().join(name)
    }
}

fn is_empty(layout: &Layout) -> Result<bool> {
    Ok(!has_state(layout)? && !Wal::exists(&layout.wal).at(&layout.wal)?)
}

/// Returns whether the directory has a store, or any of etcd's files beside the log.
fn has_state(layout: &Layout) -> Result<bool> {
    let database = layout.database();
    let has_database = match open_existing(&database)? {
        Some(file) => !snapshot::is_placeholder(&file).at(&database)?,
        None => false,
    };
    let own = [unfinished_name(&database), database];
    let is_other = |name: &OsString| !own.contains(&layout.snap().join(name));
    Ok(has_database
        || names(&layout.snap())?.iter().any(is_other)
        || layout.current_store()?.is_some()
        || layout.unfinished_store().exists())
}

/// Returns the names in a directory; none if it does not exist.
fn names(dir: &Path) -> Result<Vec<OsString>> {
    match fs::read_dir(dir) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        entries => entries
            .at(dir)?
            .map(|entry| Ok(entry.at(dir)?.file_name()))
            .collect(),
    }
}
