//! The steps with which `quorateutl history` shows two histories, and keeps one.
//!
//! The tool uses the data directory instead of the API, because a member may have stopped, and the two sides can have
//! different passwords.

use super::{Kept, Rivals, Superseded};
use crate::Error;
use crate::files::error::At;
use crate::files::{self, Disk, Layout};
use crate::history::file::{self, load};
use std::io::Write;
use std::os::unix::fs::{MetadataExt, fchown};
use std::path::Path;

impl Kept {
    fn store(&self, disk: &Disk, layout: &Layout) -> files::Result<()> {
        let (path, owner) = (layout.kept(), layout.member.metadata().at(&layout.member)?);
        let text = file::encode(self).at(&path)?;
        let unfinished = disk.write_unfinished(&path, |out| {
            // The member must be able to read the file after `sudo`.
            if out.get_ref().metadata()?.uid() != owner.uid() {
                fchown(out.get_ref(), Some(owner.uid()), Some(owner.gid()))?;
            }
            out.write_all(text.as_bytes())
        })?;
        disk.rename(&unfinished, &path)
    }
}

impl Rivals {
    /// Reads what a running or stopped member has recorded last. `None` if it knows of no other history.
    pub fn load(data_dir: &Path) -> Result<Option<Rivals>, Error> {
        let layout = Layout::new(data_dir, None);
        std::fs::read_dir(&layout.member).at(&layout.member)?;
        let Some(superseded) = Superseded::load(&layout)? else {
            return Ok(load(&layout.rivals())?.flatten());
        };
        Ok(Some(Rivals {
            has_yielded: true,
            ..superseded.rivals.unwrap_or_default()
        }))
    }
}

/// Keeps the history of a running or stopped member instead of those that it has met, and lets it start again if it has
/// yielded. Returns the sides of that choice. `now_ms` is the time of day.
pub fn keep_history(data_dir: &Path, now_ms: u64) -> Result<Option<Rivals>, Error> {
    let (disk, layout) = (Disk::default(), Layout::new(data_dir, None));
    let Some(rivals) = Rivals::load(data_dir)? else {
        return Ok(None);
    };
    if let Some(kept) = rivals.kept.clone() {
        Kept {
            at_ms: now_ms,
            ..kept
        }
        .store(&disk, &layout)?;
    }
    disk.remove_file(&layout.superseded())?;
    disk.sync_dir(&layout.member)?;
    Ok(Some(rivals))
}
