//! Durable changes of directories, and the errors of damaged files.

use std::fs::File;
use std::io;
use std::path::Path;

/// Error numbers with which a read reports lost data. A bad sector is EIO through the page cache, and ENODATA with
/// `O_DIRECT`. A wrong checksum of the device is EILSEQ. File systems report their own damage as EBADMSG or EUCLEAN.
#[cfg(target_os = "linux")]
pub const DAMAGE_ERRORS: &[i32] = &[5, 61, 84, 74, 117];
/// Error numbers with which a read reports lost data: EIO.
#[cfg(not(target_os = "linux"))]
pub const DAMAGE_ERRORS: &[i32] = &[5];

/// Returns whether the error of a read reports lost data. A short outage of a disk does too, so read again first.
pub fn reports_damage(error: &io::Error) -> bool {
    error
        .raw_os_error()
        .is_some_and(|number| DAMAGE_ERRORS.contains(&number))
}

/// Returns where a text has the system's message for one of [`DAMAGE_ERRORS`], for libraries that return only texts.
pub fn find_damage_message(text: &str) -> Option<usize> {
    DAMAGE_ERRORS.iter().find_map(|number| {
        let error = io::Error::from_raw_os_error(*number).to_string();
        text.find(error.split(" (os error").next()?)
    })
}

/// Returns whether a text has the system's message for a full disk or an exceeded disk quota.
pub fn mentions_full_disk(text: &str) -> bool {
    // glibc and musl word the second one differently.
    ["No space left on device", "Disk quota exceeded", "Quota exceeded"]
        .iter()
        .any(|message| text.contains(message))
}

/// Syncs a directory, which makes the names in it durable. An empty path is the current directory.
pub fn sync_dir(path: &Path) -> io::Result<()> {
    let path = if path.as_os_str().is_empty() {
        Path::new(".")
    } else {
        path
    };
    File::open(path)?.sync_all()
}

/// Syncs the directory that contains `path`, which makes its name durable.
pub fn sync_parent(path: &Path) -> io::Result<()> {
    sync_dir(path.parent().unwrap_or(Path::new("")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parents_of_relative_and_absolute_paths_are_synced() {
        for path in ["file", "./file", "/file", "/"] {
            sync_parent(Path::new(path)).expect(path);
        }
        assert!(sync_parent(Path::new("missing/file")).is_err());
    }
}
