//! Errors of the log.

use std::io;
use support::fs::reports_damage;
use thiserror::Error;

/// Result of a log operation.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// An error of a log operation.
#[derive(Debug, Error)]
pub enum Error {
    /// Another process uses the directory.
    #[error("the log in {path} is in use by another process")]
    Locked {
        /// Directory of the log.
        path: String,
    },
    /// [`crate::Wal::create`] was called on a directory that already holds a log.
    #[error("{path} already holds a log")]
    Exists {
        /// Directory of the log.
        path: String,
    },
    /// Data that had been durable has changed. Nothing was written. The member must be rebuilt from its peers or a
    /// backup: truncating the log here would lose entries that it has acknowledged.
    #[error(
        "WAL is corrupt: {file} at offset {offset}: {reason}. Nothing was changed. Check the disk. If the member \
         doesn't repair itself, keep its files and rebuild this member from the others (see \
         docs/operate/members.md#replace-one-member); if there is no other member, restore it from a backup"
    )]
    Corrupt {
        /// File name within the directory of the log.
        file: String,
        /// Offset of the corrupt frame in bytes.
        offset: u64,
        /// Description of the corruption.
        reason: String,
    },
    /// An I/O error. After a failed write or fsync, the log is poisoned.
    #[error("WAL cannot {operation} {file}")]
    Io {
        /// The failed operation, as a verb.
        operation: &'static str,
        /// File name within the directory of the log, or the directory itself.
        file: String,
        /// The error of the operating system.
        #[source]
        source: io::Error,
    },
    /// An earlier write or fsync failed. It is unknown what is on disk, because the kernel may have dropped the dirty
    /// pages. Only a restart, which reads the log again, can find out.
    #[error("an earlier WAL write failed; restart the member to recover what is durable")]
    Poisoned,
    /// Entries are not in sequence, or a snapshot marker goes backwards. Nothing was written.
    #[error("log records out of order: {0}")]
    OutOfOrder(String),
    /// The requested entry was released or overwritten.
    #[error("entry {0} is no longer in the log")]
    Released(u64),
}

/// Runs `read`, and again if the disk reports damage. The second report is [`Error::Corrupt`].
pub(crate) fn read_with_retry<T>(
    file: &str,
    offset: u64,
    mut read: impl FnMut() -> io::Result<T>,
) -> Result<T> {
    let result = match read() {
        Err(error) if reports_damage(&error) => read(),
        result => result,
    };
    result.map_err(|error| match reports_damage(&error) {
        true => Error::corrupt(file, offset, format!("the disk cannot read the file: {error}")),
        false => Error::io("read", file, error),
    })
}

impl Error {
    pub(crate) fn io(operation: &'static str, file: impl Into<String>, source: io::Error) -> Self {
        Self::Io {
            operation,
            file: file.into(),
            source,
        }
    }

    /// Returns the conversion of an I/O error, for `map_err`.
    pub(crate) fn during(operation: &'static str, file: &str) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::io(operation, file, source)
    }

    pub(crate) fn corrupt(file: impl Into<String>, offset: u64, reason: impl Into<String>) -> Self {
        Self::Corrupt {
            file: file.into(),
            offset,
            reason: reason.into(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustix::io::Errno;

    fn read_after(errors: &[Errno]) -> Result<()> {
        let mut errors = errors.iter();
        read_with_retry("file", 8, || {
            errors.next().map_or(Ok(()), |errno| Err((*errno).into()))
        })
    }

    #[test]
    fn a_file_is_corrupt_if_the_disk_reports_damage_twice() {
        for errno in [
            Errno::IO,
            Errno::NODATA,
            Errno::ILSEQ,
            Errno::BADMSG,
            Errno::UCLEAN,
        ] {
            read_after(&[errno]).unwrap();
            assert!(
                matches!(read_after(&[errno; 2]), Err(Error::Corrupt { offset: 8, .. })),
                "{errno}"
            );
        }
        assert!(matches!(read_after(&[Errno::NOMEM]), Err(Error::Io { .. })));
    }
}
