//! The persist record: a second file that says how far the log was synced.
//!
//! In a segment, the loss of the last groups looks like a write that never completed. The record tells them apart, as in
//! "Protocol-Aware Recovery for Consensus-Based Storage". It is written after each sync, but is not synced itself. So it
//! never promises too much, and after a power failure it is as old as the kernel's last writeback.
//!
//! The file has 128 bytes, and its numbers are little-endian:
//!
//! | Bytes | Field |
//! | --- | --- |
//! | 4 | CRC-32C of the rest. A damaged or missing record is ignored |
//! | 4, 8, 8 | checksum seed and number of the last segment, and the offset up to which it was synced |
//! | 8, 8 | term and index of the last entry |
//! | 1 | 1 if that entry was lost, and the log hasn't caught up with it since |
//! | 1, N | length of the hard state, and the hard state |
//!
//! Records are lost if the log ends before that offset, or directly before that segment. There is no persist record if
//! fsync is disabled. A lost entry with index 0 means that the log ended at an unknown point before that term.

use crate::dir::{Dir, File};
use crate::frame::ChecksumSeed;
use crate::segment::Segment;
use crate::{Error, Recovered, Result};
use bytes::{Buf, BufMut, Bytes};
use std::io::{self, ErrorKind};
use std::sync::Arc;

/// etcd and its tools silently ignore files with this extension.
pub(crate) const NAME: &str = "synced.tmp";

/// Writes after which the file is created again if it is gone. Its name invites a cleanup.
const WRITES_PER_CHECK: u64 = 32;

/// Size of the file. It is within one sector, so a write is atomic.
const BYTES: usize = 128;
const HARD_STATE_BYTES_MAX: usize = BYTES - 4 * 8 - 2 * 4 - 2;

/// The end that a log had before it lost synced records.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct LostTail {
    /// Term and index of the last entry.
    pub last: (u64, u64),
    /// The hard state.
    pub hard_state: Bytes,
}

/// A position in the files of a log.
#[derive(Clone, Copy)]
pub(crate) struct End {
    pub(crate) sequence: u64,
    pub(crate) seed: ChecksumSeed,
    pub(crate) offset: u64,
    /// Term and index of the last entry before it.
    pub(crate) last: (u64, u64),
}

/// The open file.
pub(crate) struct PersistRecord {
    file: Arc<dyn File>,
    /// Term and index of a lost entry, until the log is as up to date again.
    lost: Option<(u64, u64)>,
    writes: u64,
}

impl End {
    /// Returns the end of a log whose last segment has records up to `offset`.
    pub(crate) fn of(tail: &Segment, offset: u64, log: &Recovered) -> End {
        let last = log.entries.last().map(|entry| (entry.term, entry.index));
        End {
            sequence: tail.sequence,
            seed: tail.seed.unwrap_or(ChecksumSeed::new(0, 0)),
            offset,
            last: last.unwrap_or((log.marker.term, log.marker.index)),
        }
    }
}

/// Compares the record in `file` with the `end` that was read.
pub(crate) fn lost_tail(file: &dyn File, end: End, running_crc: u32) -> Option<LostTail> {
    let mut bytes = [0; BYTES];
    // The record only adds knowledge, so an unreadable one counts as missing.
    let stored = file.read_at(&mut bytes, 0).ok().and_then(|_| decode(&bytes));
    stored.and_then(|(synced, was_lost, hard_state)| {
        // Any other segment belongs to an earlier time, or to a log that another program has replaced.
        let is_cut = (synced.sequence, synced.seed) == (end.sequence, end.seed) && synced.offset > end.offset;
        let next = end.sequence.wrapping_add(1);
        let lacks_segment = (synced.sequence, synced.seed) == (next, ChecksumSeed::new(next, running_crc));
        let last = synced.last;
        (is_cut || lacks_segment || (was_lost && last > end.last)).then_some(LostTail { last, hard_state })
    })
}

impl PersistRecord {
    /// Opens or creates the file, and compares it with the `end` that was read. Returns no file on a full disk, because a
    /// member must still start there.
    pub(crate) fn open(
        dir: &dyn Dir,
        end: End,
        running_crc: u32,
        hard_state: &[u8],
    ) -> Result<(Option<PersistRecord>, Option<LostTail>)> {
        let file = match dir.open(NAME) {
            Err(error) if error.kind() == ErrorKind::NotFound => dir.create(NAME),
            opened => opened,
        };
        let Some(file) = unless_full("open", file)? else {
            return Ok((None, None));
        };
        let lost = lost_tail(&*file, end, running_crc);
        let mut record = PersistRecord {
            file,
            lost: lost.as_ref().map(|lost| lost.last),
            writes: 0,
        };
        match &lost {
            None => record.write(dir, end, hard_state)?,
            // The log is about to grow, after which its length no longer shows the loss.
            Some(lost) => {
                let beyond = End {
                    offset: end.offset + 1,
                    last: lost.last,
                    ..end
                };
                record.write_at(beyond, &lost.hard_state)?;
                unless_full("sync", record.file.sync())?;
            }
        }
        Ok((Some(record), lost))
    }

    /// Records that the log is synced up to `end`.
    pub(crate) fn write(&mut self, dir: &dyn Dir, end: End, hard_state: &[u8]) -> Result<()> {
        self.writes += 1;
        let is_missing = || {
            dir.open(NAME)
                .is_err_and(|error| error.kind() == ErrorKind::NotFound)
        };
        if self.writes.is_multiple_of(WRITES_PER_CHECK)
            && is_missing()
            && let Some(file) = unless_full("create", dir.create(NAME))?
        {
            self.file = file;
        }
        self.lost.take_if(|lost| *lost <= end.last);
        let last = self.lost.unwrap_or(end.last);
        self.write_at(End { last, ..end }, hard_state)
    }

    /// Records durably that the log, which ends at `end`, has lost entries. Fails on a full disk too.
    pub(crate) fn write_loss(&mut self, end: End, lost: &LostTail) -> Result<()> {
        self.lost = Some(lost.last);
        let bytes = encode(
            End {
                last: lost.last,
                ..end
            },
            true,
            &lost.hard_state,
        );
        let written = self.file.write_at(&bytes, 0).and_then(|()| self.file.sync());
        written.map_err(Error::during("write to", NAME))
    }

    fn write_at(&self, end: End, hard_state: &[u8]) -> Result<()> {
        let bytes = encode(end, self.lost.is_some(), hard_state);
        unless_full("write to", self.file.write_at(&bytes, 0)).map(drop)
    }
}

fn unless_full<T>(operation: &'static str, result: io::Result<T>) -> Result<Option<T>> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(error) if matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded) => Ok(None),
        Err(source) => Err(Error::io(operation, NAME, source)),
    }
}

fn encode(end: End, is_lost: bool, hard_state: &[u8]) -> [u8; BYTES] {
    let hard_state = if hard_state.len() <= HARD_STATE_BYTES_MAX {
        hard_state
    } else {
        &[]
    };
    let mut bytes = [0; BYTES];
    let mut out = &mut bytes[4..];
    out.put_u32_le(end.seed.0);
    for number in [end.sequence, end.offset, end.last.0, end.last.1] {
        out.put_u64_le(number);
    }
    out.put_u8(is_lost.into());
    out.put_u8(hard_state.len() as u8);
    out.put_slice(hard_state);
    let crc = crc32c::crc32c(&bytes[4..]);
    bytes[..4].copy_from_slice(&crc.to_le_bytes());
    bytes
}

fn decode(bytes: &[u8; BYTES]) -> Option<(End, bool, Bytes)> {
    let mut rest = &bytes[..];
    if rest.get_u32_le() != crc32c::crc32c(rest) {
        return None;
    }
    let end = End {
        seed: ChecksumSeed(rest.get_u32_le()),
        sequence: rest.get_u64_le(),
        offset: rest.get_u64_le(),
        last: (rest.get_u64_le(), rest.get_u64_le()),
    };
    let (is_lost, length) = (rest.get_u8() != 0, rest.get_u8());
    Some((end, is_lost, Bytes::copy_from_slice(rest.get(..length.into())?)))
}
