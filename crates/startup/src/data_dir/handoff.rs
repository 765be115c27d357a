//! The files that `quorateutl member` leaves for the next start of a member.

use crate::files::disk::read_existing;
use crate::files::error::fail;
use crate::files::{Disk, Layout, Result};
use model::Revision;
use std::path::{Path, PathBuf};

/// Returns the path of the file that exists while the tool swaps the data of a member.
pub fn swap_journal(data_dir: &Path) -> PathBuf {
    data_dir.join("restore.unfinished/journal")
}

/// Fails after an interrupted swap. The directory may look empty then, and its member could bootstrap a new cluster.
pub fn check_no_swap(data_dir: &Path) -> Result<()> {
    if swap_journal(data_dir).exists() {
        fail!(
            "`quorateutl member restore` or `set-aside` was interrupted in {}; run that command again",
            data_dir.display()
        );
    }
    Ok(())
}

/// Returns the revision of a pending [`request_force`](crate::request_force).
pub fn requested_force(data_dir: &Path) -> Result<Option<Revision>> {
    let path = Layout::new(data_dir, None).force();
    let Some(text) = read_existing(&path)? else {
        return Ok(None);
    };
    match String::from_utf8_lossy(&text).trim().parse() {
        // A higher revision would make the log entry undecodable.
        Ok(revision @ 1..) if revision < i64::MAX / 2 => Ok(Some(Revision(revision))),
        _ => fail!(
            "{} is damaged; delete it, or run `quorateutl member force` again",
            path.display()
        ),
    }
}

/// Removes the request durably. A repetition would remove the members that have joined since.
pub(crate) fn remove_force(disk: &Disk, layout: &Layout) -> Result<()> {
    if layout.force().exists() {
        disk.remove_file(&layout.force())?;
        disk.sync_dir(&layout.member)?;
        if layout.force_state().exists() {
            disk.remove_file(&layout.force_state())?;
        }
    }
    Ok(())
}
