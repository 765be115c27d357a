//! Transfer of store checkpoints between members.
//!
//! The sender lists the files, the receiver reports how much of them it already has, and the sender continues from
//! there in parts with a checksum each. A lost connection therefore costs only the data in flight: the receiver keeps
//! the rest for a while. Once all files are durable and verified, the receiver passes the directory to raft and
//! reports `done`. Snapshots use separate connections, so that raft messages do not queue behind them.

pub(crate) mod fetch;
mod file_sync;
pub(crate) mod receive;
pub(crate) mod send;

use api::quorate::peer::SnapshotFile;
use std::path::{Component, Path, PathBuf};

/// Largest part sent, in bytes. Small enough that the parts buffered for two members do not matter.
const PART_BYTES_MAX: usize = 512 << 10;

/// Largest message, in bytes: one part, or the list of files.
pub(crate) const CHUNK_BYTES_MAX: usize = 64 << 20;

/// More files than any store has.
const FILES_MAX: usize = 100_000;

/// Longest file name, including its directories, in bytes.
const NAME_BYTES_MAX: usize = 1024;

/// Returns the path of a file in `dir`, or `None` if the name is invalid or would escape from `dir`.
fn file_path(dir: &Path, name: &str) -> Option<PathBuf> {
    let sound = !name.is_empty() && name.len() <= NAME_BYTES_MAX && !name.contains(['\0', '\\']);
    // `components` drops repeated and trailing slashes and dots. A name that this changes was not written by a sender.
    let relative = Path::new(name);
    let plain = relative
        .components()
        .all(|part| matches!(part, Component::Normal(_)));
    let same = relative.components().collect::<PathBuf>().as_os_str() == relative.as_os_str();
    (sound && plain && same).then(|| dir.join(relative))
}

/// Validates a list of files, and returns the reason if it is invalid.
fn check_files(files: &[SnapshotFile]) -> Result<(), String> {
    if files.len() > FILES_MAX {
        return Err(format!("too many files: {}", files.len()));
    }
    let mut names = std::collections::HashSet::new();
    let mut bytes = 0u64;
    for file in files {
        if file_path(Path::new(""), &file.name).is_none() {
            return Err(format!("{:?} is not a valid file name", file.name));
        }
        if !names.insert(&file.name) {
            return Err(format!("{:?} is listed twice", file.name));
        }
        bytes = bytes
            .checked_add(file.bytes)
            .ok_or("the total size of the files overflows")?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_names_outside_the_directory_are_rejected() {
        for name in ["a", "a/b.sst", "MANIFEST-000004", "..a", "a..b/c"] {
            assert_eq!(
                file_path(Path::new("/s"), name),
                Some(Path::new("/s").join(name)),
                "{name}"
            );
        }
        for name in [
            "", "/a", "..", "../a", "a/../b", "a/..", ".", "./a", "a/./b", "a//b", "a/", "a\\b", "a\0b",
        ] {
            assert_eq!(file_path(Path::new("/s"), name), None, "{name:?}");
        }
        assert_eq!(file_path(Path::new("/s"), &"a".repeat(NAME_BYTES_MAX + 1)), None);
    }

    #[test]
    fn invalid_file_lists_are_rejected() {
        let file = |name: &str, bytes| SnapshotFile {
            name: name.to_owned(),
            bytes,
        };
        assert!(check_files(&[]).is_ok());
        assert!(check_files(&[file("a", 1), file("b", 0)]).is_ok());
        assert!(check_files(&[file("a", 1), file("a", 1)]).is_err());
        assert!(check_files(&[file("a", u64::MAX), file("b", 1)]).is_err());
        assert!(check_files(&[file("../a", 1)]).is_err());
    }
}
