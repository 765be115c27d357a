//! Substitutes for links, which SMB shares, exFAT and the shared folders of virtual machines lack.
//!
//! A *pointer* is a symbolic link, or a regular file whose text is the target.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

/// Returns whether a link may have failed because of the file system. Drivers report that with many different errors, and a
/// substitute fails too if the cause is another one.
pub fn may_be_unsupported(error: &io::Error) -> bool {
    !matches!(
        error.kind(),
        ErrorKind::AlreadyExists | ErrorKind::NotFound | ErrorKind::StorageFull | ErrorKind::QuotaExceeded
    )
}

/// Returns the target of a pointer, or `None` for a directory.
pub fn read_pointer(path: &Path) -> io::Result<Option<PathBuf>> {
    let found = fs::symlink_metadata(path)?;
    if found.is_dir() {
        return Ok(None);
    }
    if found.is_symlink() {
        return fs::read_link(path).map(Some);
    }
    match fs::read_to_string(path)?.trim() {
        "" => Err(io::Error::new(
            ErrorKind::InvalidData,
            "the file is empty, but must name a directory",
        )),
        target => Ok(Some(target.into())),
    }
}

/// Creates a hard link, or else a copy with durable contents. The caller syncs the directory.
pub fn link_or_copy(from: &Path, to: &Path) -> io::Result<()> {
    match fs::hard_link(from, to) {
        Err(error) if may_be_unsupported(&error) => {
            let mut copy = File::create_new(to)?;
            io::copy(&mut File::open(from)?, &mut copy)?;
            copy.sync_all()
        }
        linked => linked,
    }
}
