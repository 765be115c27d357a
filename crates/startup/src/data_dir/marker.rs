//! The marker `member/snap/.touch`, which keeps etcd from starting on a directory that has no `member/snap/db`.
//!
//! Backup jobs for etcd copy that file, so it must not exist. `cp -a`, rsync and tar would copy a directory or a link in its
//! place without an error, and version 0.6 could not start on either.
//!
//! Before etcd opens or creates its database, it tests `member/snap` by writing the file `.touch` there, and exits if that
//! fails. The marker is a directory with this name. The text file in it names the member, as a [placeholder](super::placeholder)
//! does.

use crate::data_dir::{Identity, placeholder};
use crate::files::disk::read_existing;
use crate::files::{Disk, Layout, Result};
use support::seeded_bugs::seeded_bug;

const FILE: &str = "README";
const TEXT: &str = "This data directory belongs to Quorate. The directory around this file keeps etcd from starting on it.\n\
                    Do not remove it. To go back to etcd, run quorateutl revert.\n";

support::seeded_bugs::declare! {
    /// Bugs that the simulator's operator must find.
    pub enum MarkerBug {
        /// The placeholder stays, so a backup job can copy it.
        PlaceholderStays,
        /// The placeholder is removed before the marker exists.
        PlaceholderRemovedFirst,
        /// The marker outlasts the rollback to etcd.
        MarkerStays,
    }
}

/// Returns the member that the marker names, if there is one.
pub(super) fn read(layout: &Layout) -> Result<Option<Identity>> {
    let text = read_existing(&layout.marker().join(FILE))?;
    Ok(text.and_then(|text| placeholder::parse_identity(&text)))
}

/// Creates the marker, and removes the placeholder. At least one of them survives a crash.
#[seeded_bug(MarkerBug::PlaceholderStays, disk.remove_file(&layout.database())? => ())]
#[seeded_bug(MarkerBug::PlaceholderRemovedFirst, disk.create_dir(&marker)? => {
    disk.remove_file(&layout.database())?;
    _
})]
pub(super) fn replace_placeholder(disk: &Disk, layout: &Layout, identity: Identity) -> Result<()> {
    let marker = layout.marker();
    // An etcd that was killed during its test leaves the file.
    if !marker.is_dir() {
        disk.remove_file(&marker)?;
    }
    disk.create_dir(&marker)?;
    let text = format!("{TEXT}{}", placeholder::identity_lines(identity));
    disk.replace_file(&marker.join(FILE), text.as_bytes())?;
    disk.remove_file(&layout.database())?;
    disk.sync_dir(&layout.snap())
}

/// Removes the marker durably. `member/snap/db` must be durable before.
#[seeded_bug(MarkerBug::MarkerStays, layout.marker().is_dir() => false)]
pub(super) fn remove(disk: &Disk, layout: &Layout) -> Result<()> {
    if layout.marker().is_dir() {
        disk.remove_tree(&layout.marker())?;
        disk.sync_dir(&layout.snap())?;
    }
    Ok(())
}
