//! Converts RocksDB's errors into those of the storage interface. RocksDB's C interface returns only a text, which
//! begins with the kind.

use rocksdb::ErrorKind;
use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::FileExt;
use std::path::Path;
use storage::Error;
use support::fs::{find_damage_message, reports_damage};

/// Converts an error of a running store.
pub(crate) fn runtime_error(error: rocksdb::Error) -> Error {
    error_of_text(error.into_string())
}

/// Converts the text of a status.
pub(crate) fn error_of_text(text: String) -> Error {
    match is_damage(&text) {
        true => Error::Corrupt(text),
        false => Error::Engine(text),
    }
}

/// Converts the text of a status within [`storage::read_with_retry`], which confirms a disk's report of damage itself.
pub(crate) fn unconfirmed_error(text: String) -> Error {
    match find_damage_message(&text) {
        Some(_) => Error::Engine(text),
        None => error_of_text(text),
    }
}

/// Returns whether a text has a status that means lost data: a wrong checksum, a missing table or manifest, or a file
/// that a second read cannot read either. A failed write or sync alone does not.
pub(crate) fn is_damage(text: &str) -> bool {
    if let Some(at) = find_damage_message(text) {
        return match read_again(&text[..at]) {
            Ok(()) => false,
            // Without a second read, the first one counts.
            Err(error) => reports_damage(&error) || text.contains(PREAD),
        };
    }
    let is_opened =
        text.contains("While open a file for random read") || text.contains("for sequentially reading");
    let is_data = text.contains(".sst") || text.contains("MANIFEST-");
    text.contains("Corruption: ") || (is_opened && is_data && text.contains("No such file or directory"))
}

const PREAD: &str = "While pread offset ";

/// Reads the file of a status like `While pread offset 5 len 9: FILE: `. Reads all of it if the status has no offset.
/// RocksDB cannot repeat the read of an iterator or a compaction.
fn read_again(status: &str) -> io::Result<()> {
    let mut parts = status.trim_end_matches([':', ' ']).rsplit(": ");
    let mut file = File::open(parts.next().unwrap_or_default())?;
    let range = parts.next().and_then(|operation| {
        let (offset, len) = operation.strip_prefix(PREAD)?.split_once(" len ")?;
        Some((offset.parse::<u64>().ok()?, len.parse::<u64>().ok()?))
    });
    let mut buffer = vec![0; 64 << 10];
    let Some((mut offset, len)) = range else {
        while file.read(&mut buffer)? > 0 {}
        return Ok(());
    };
    let end = offset.saturating_add(len);
    while offset < end {
        let part = (end - offset).min(buffer.len() as u64) as usize;
        match file.read_at(&mut buffer[..part], offset)? {
            0 => break,
            read => offset += read as u64,
        }
    }
    Ok(())
}

/// Converts an error that occurred while opening a store.
pub(crate) fn classify_open_error(path: &Path, error: rocksdb::Error) -> Error {
    let text: &str = error.as_ref();
    // "While lock file: …" from another process, "lock hold by current process …" from this one.
    if error.kind() == ErrorKind::IOError && (text.contains("lock file") || text.contains("lock hold")) {
        return Error::Locked {
            path: path.display().to_string(),
        };
    }
    match is_damage(text) {
        true => Error::Corrupt(format!("{}: {text}", path.display())),
        false => open_error(path, text),
    }
}

pub(crate) fn open_error(path: &Path, reason: impl ToString) -> Error {
    Error::Open {
        path: path.display().to_string(),
        reason: reason.to_string(),
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn a_report_of_the_disk_is_damage_only_if_a_second_read_fails() {
        let intact = tempfile::NamedTempFile::new().unwrap();
        let intact = intact.path().to_str().unwrap();
        // No process maps the address 0, so this file fails with EIO.
        let unreadable = "/proc/self/mem";
        for number in [
            libc::EIO,
            libc::ENODATA,
            libc::EILSEQ,
            libc::EBADMSG,
            libc::EUCLEAN,
        ] {
            let error = io::Error::from_raw_os_error(number).to_string();
            let message = error.split(" (").next().unwrap();
            for operation in [
                "IO error: While pread offset 0 len 53",
                "IO error: While reading file sequentially",
                "Corruption: IO error: While open a file for random read",
                "IO error: While fsync",
            ] {
                let text = |file| format!("Compaction error: {operation}: {file}: {message}, counts: 1");
                assert!(is_damage(&text(unreadable)), "{}", text(unreadable));
                assert!(!is_damage(&text(intact)), "{}", text(intact));
            }
        }
    }
}
