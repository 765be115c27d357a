//! The placeholder for etcd's database. It also names the member, which ties the store to its log.
//!
//! etcd and Quorate can continue the same log, but each has its own applied state. The placeholder keeps etcd from
//! starting, and renaming that one file hands the directory over in either direction. It is a text file with two fixed
//! lines, followed by the hexadecimal `member ID` and `cluster ID` once the log exists.

use crate::files::error::At;
use crate::files::{Disk, Layout, Result};
use backup::PLACEHOLDER_TEXT;
use model::{ClusterId, MemberId};
use std::fs::File;
use std::io::{Read, Write};
use std::path::Path;

/// More than any placeholder has.
const BYTES_MAX: u64 = 4096;

/// The member that a data directory belongs to.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Identity {
    /// The member.
    pub member: MemberId,
    /// Its cluster.
    pub cluster: ClusterId,
}

/// Returns the member that a placeholder names. It names none until the member's log exists.
pub(crate) fn read_identity(file: &File, path: &Path) -> Result<Option<Identity>> {
    let mut text = Vec::new();
    file.take(BYTES_MAX).read_to_end(&mut text).at(path)?;
    let text = String::from_utf8_lossy(&text);
    let field = |name: &str| {
        let digits = text.lines().find_map(|line| line.strip_prefix(name))?;
        u64::from_str_radix(digits, 16).ok()
    };
    let ids = field("member ").zip(field("cluster "));
    Ok(ids.map(|(member, cluster)| Identity {
        member: MemberId(member),
        cluster: ClusterId(cluster),
    }))
}

/// Replaces the file `member/snap/db` by a placeholder.
pub(crate) fn replace(disk: &Disk, layout: &Layout, identity: Option<Identity>) -> Result<()> {
    disk.replace_file(&layout.database(), text(identity).as_bytes())
}

/// Creates the placeholder. Fails if an etcd has created its database meanwhile.
pub(crate) fn create(disk: &Disk, layout: &Layout) -> Result<()> {
    disk.create_dir(&layout.member)?;
    disk.create_dir(&layout.snap())?;
    let database = layout.database();
    let unfinished = disk.write_unfinished(&database, |file| file.write_all(text(None).as_bytes()))?;
    disk.link(&unfinished, &database)?;
    disk.remove_file(&unfinished)
}

/// Marks the empty directory `data_dir` as Quorate's, before a snapshot is restored into `member/store.unfinished`. Until
/// store and log are complete, neither program starts there.
pub fn create_for_restore(data_dir: &Path) -> Result<()> {
    let (disk, layout) = (Disk::default(), Layout::new(data_dir, None));
    disk.create_dir(&layout.member)?;
    disk.create_dir(&layout.unfinished_store())?;
    create(&disk, &layout)
}

fn text(identity: Option<Identity>) -> String {
    match identity {
        Some(Identity { member, cluster }) => {
            format!(
                "{PLACEHOLDER_TEXT}member {:x}\ncluster {:x}\n",
                member.0, cluster.0
            )
        }
        None => PLACEHOLDER_TEXT.to_owned(),
    }
}
