//! The placeholder for etcd's database. It also names the member, which ties the store to its log.
//!
//! etcd and Quorate can continue the same log, but each has its own applied state. The placeholder keeps etcd from
//! starting, and renaming that one file hands the directory over. It is a text file with two fixed lines, which the
//! hexadecimal `member ID` and `cluster ID` may follow. Once the log exists, the [marker](super::marker) replaces it.

use crate::files::error::At;
use crate::files::{Disk, Layout, Result};
use model::{ClusterId, MemberId};
use snapshot::PLACEHOLDER_TEXT;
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
    Ok(parse_identity(&text))
}

pub(super) fn parse_identity(text: &[u8]) -> Option<Identity> {
    let text = String::from_utf8_lossy(text);
    let field = |name: &str| {
        let digits = text.lines().find_map(|line| line.strip_prefix(name))?;
        u64::from_str_radix(digits, 16).ok()
    };
    Some(Identity {
        member: MemberId(field("member ")?),
        cluster: ClusterId(field("cluster ")?),
    })
}

pub(super) fn identity_lines(Identity { member, cluster }: Identity) -> String {
    format!("member {:x}\ncluster {:x}\n", member.0, cluster.0)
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
    PLACEHOLDER_TEXT.to_owned() + &identity.map(identity_lines).unwrap_or_default()
}
