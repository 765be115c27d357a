//! Finds and records damage of a store's files.

use crate::{ColumnFamily, Error, Result, Snapshot};
use std::ops::Bound::Unbounded;
use std::path::Path;
use std::sync::OnceLock;
use std::time::Duration;

/// Bytes between two pauses of a verification.
const STEP_BYTES: u64 = 1 << 20;

/// Speed of a verification, and the way to end it early.
#[derive(Clone, Copy)]
pub struct Pace<'a> {
    /// Maximum read rate; `None` for no limit.
    pub bytes_per_second: Option<u64>,
    /// Blocks for a time, which may be zero. Returns false if the verification must end.
    pub pause: &'a dyn Fn(Duration) -> bool,
}

impl Pace<'_> {
    /// As fast as possible, and to the end.
    pub const UNLIMITED: Pace<'static> = Pace {
        bytes_per_second: None,
        pause: &|_| true,
    };

    /// Pauses for as long as `bytes` may take. Returns false if the verification must end.
    pub fn after(&self, bytes: u64) -> bool {
        let seconds = |rate: u64| Duration::from_secs_f64(bytes as f64 / rate.max(1) as f64);
        (self.pause)(self.bytes_per_second.map_or(Duration::ZERO, seconds))
    }
}

/// Result of a verification that has found no damage.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[must_use]
pub enum Verified {
    /// Everything was read, and all checksums match.
    Intact {
        /// Size of what was read.
        bytes: u64,
    },
    /// The [`Pace`] has ended it, so nothing is known.
    Interrupted,
}

/// Verifies the checkpoint in a directory without changing it. Damage is [`Error::Corrupt`].
pub type CheckpointVerifier = fn(&Path, Pace<'_>) -> Result<Verified>;

/// Reads all rows, so that the engine compares their checksums.
pub fn verify_rows(rows: &dyn Snapshot, pace: Pace<'_>) -> Result<Verified> {
    let (mut bytes, mut paused_at) = (0, 0);
    for family in ColumnFamily::ALL {
        let mut cursor = rows.scan(family, (Unbounded, Unbounded))?;
        while let Some((key, value)) = cursor.next()? {
            bytes += (key.len() + value.len()) as u64;
            if bytes - paused_at >= STEP_BYTES {
                if !pace.after(bytes - paused_at) {
                    return Ok(Verified::Interrupted);
                }
                paused_at = bytes;
            }
        }
    }
    Ok(Verified::Intact { bytes })
}

/// Returns whether an error has a disk's report of damage that no second read has confirmed yet.
pub fn is_disk_error(error: &Error) -> bool {
    match error {
        Error::Engine(text) | Error::Open { reason: text, .. } => {
            support::fs::find_damage_message(text).is_some()
        }
        Error::Locked { .. } | Error::Corrupt(_) => false,
    }
}

/// Runs `read`, and again if the disk reports damage. The second report is [`Error::Corrupt`].
#[inline]
pub fn read_with_retry<T>(mut read: impl FnMut() -> Result<T>) -> Result<T> {
    match read() {
        Err(error) if is_disk_error(&error) => read().map_err(|error| match is_disk_error(&error) {
            true => Error::Corrupt(error.to_string()),
            false => error,
        }),
        result => result,
    }
}

/// The first damage that an engine has met, for [`Backend::damage`](crate::Backend::damage).
#[derive(Debug, Default)]
pub struct DamageRecord(OnceLock<String>);

impl DamageRecord {
    /// Records `error` if it is [`Error::Corrupt`], and returns it.
    pub fn note(&self, error: Error) -> Error {
        if let Error::Corrupt(reason) = &error {
            self.0.get_or_init(|| reason.clone());
        }
        error
    }

    /// Returns the description of the damage.
    pub fn get(&self) -> Option<String> {
        self.0.get().cloned()
    }
}

/// Trouble of an engine since it was opened.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct Trouble {
    /// Warnings, other than about write stalls.
    pub warnings: u64,
    /// Errors, mostly of flushes and compactions.
    pub errors: u64,
    /// Decisions to delay or stop writes.
    pub write_stalls: u64,
    /// Whether writes are delayed or stopped at present.
    pub is_stalled: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read_after(errors: &[i32]) -> Result<()> {
        let error = |number: &i32| Error::Engine(format!("{:?}", std::io::Error::from_raw_os_error(*number)));
        let mut errors = errors.iter().map(error);
        read_with_retry(|| errors.next().map_or(Ok(()), Err))
    }

    #[test]
    fn a_store_is_corrupt_if_the_disk_reports_damage_twice() {
        for &number in support::fs::DAMAGE_ERRORS {
            read_after(&[number]).unwrap();
            assert!(
                matches!(read_after(&[number; 2]), Err(Error::Corrupt(_))),
                "{number}"
            );
        }
        const ENOMEM: i32 = 12;
        assert!(matches!(read_after(&[ENOMEM]), Err(Error::Engine(_))));
    }
}
