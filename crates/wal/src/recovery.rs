//! Replays the log and tells a torn tail from corruption.
//!
//! After a crash, any subset of the sectors written since the last fsync may be on disk. Truncating that tail is safe:
//! nothing in it was acknowledged. A bad record before synced data is corruption: truncating there would lose
//! acknowledged entries. Each frame records how many bytes before it were unsynced when it was written. If a later
//! frame shows that the bad offset had been synced, the log is corrupt; otherwise the tail is torn.
//! Assumes that sector writes are atomic: the last durable sector is written again with the first records of the next
//! group. The loss of the last groups looks like a torn write here; `persist_record` detects it.
//!
//! A record is bad if it cannot be parsed or if a checksum is wrong. In a segment that is not the last, a bad record is
//! always corruption, because a segment is synced before the next one begins. A torn tail is truncated by writing zeros
//! from the bad position to the end of the last frame of the torn write.
//!
//! A corrupt segment is simply removed if it is followed by intact segments of the same log that contain all entries after
//! the newest marker. This happens in a directory that has been copied twice.
//!
//! Any other corruption is reported with its file and offset, and nothing is modified. Segments written by etcd follow
//! etcd's rule: a record is torn if it contains a sector of zeros or extends past the end of the file, and is corrupt
//! otherwise.

use crate::dir::{Dir, File, list};
use crate::error::read_with_retry;
use crate::frame::{ALIGN, ChecksumSeed, Frame, FrameError, RecordType};
use crate::replay::ReplayState;
use crate::segment::{Index, SEGMENT_BYTES_MAX, Segment};
use crate::{Entry, Error, LeftoverBug, Result, SnapshotMarker, WalBug, segment};
use bytes::Bytes;
use std::sync::{Arc, OnceLock};
use support::seeded_bugs::{SeededBug, seeded_bug};

/// Unit of a torn write according to etcd.
const SECTOR: usize = 512;

/// Contents of a log when it was opened.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Recovered {
    /// The metadata passed to [`crate::Wal::create`].
    pub metadata: Bytes,
    /// The newest snapshot marker; index 0 if there never was one.
    pub marker: SnapshotMarker,
    /// The entries after `marker`, without gaps and without overwritten ones.
    pub entries: Vec<Entry>,
    /// The newest hard state; empty if none was ever written. Its commit index may be before the marker, but never
    /// after the newest entry.
    pub hard_state: Bytes,
    /// Set if an incomplete write was truncated from the end.
    pub torn_tail: Option<TornTail>,
}

/// An incomplete write that was truncated from the end of the log. Nothing in it had been acknowledged.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TornTail {
    /// File name within the directory of the log.
    pub file: String,
    /// Offset at which the log now ends.
    pub offset: u64,
    /// Description of the incomplete record.
    pub reason: String,
}

/// Result of reading the log. Nothing was changed yet.
pub(crate) struct Replay {
    pub(crate) recovered: Recovered,
    pub(crate) index: Index,
    /// End of the last segment, and the running CRC there.
    pub(crate) end: u64,
    pub(crate) running_crc: u32,
    /// End of the torn write, or `end` if there is none.
    pub(crate) torn_end: u64,
    /// Segment files that were already released but not yet removed before a crash.
    pub(crate) obsolete_segments: Vec<String>,
}

/// Reads all segments. Returns `None` if there are none.
///
/// A directory that was copied twice can have the first part of a segment that was completed and released in between. So
/// segments that cannot be read count as released if the same log continues after them, and needs none of their entries.
#[seeded_bug(LeftoverBug::NeededSegmentSkipped, first <= rest.marker.index.saturating_add(1) => first > 0)]
pub(crate) fn replay(dir: &dyn Dir) -> Result<Option<Replay>> {
    let (mut names, mut obsolete) = list_segments(dir)?;
    let mut owner = None;
    let whole = replay_segments(dir, &names, &obsolete, &mut owner);
    let Err(Error::Corrupt { file, .. }) = &whole else {
        return whole;
    };
    let mut failed = file.clone();
    loop {
        // A missing end shows only in the next segment, so that one gets a second try as the first.
        let skipped = names
            .iter()
            .position(|(_, name)| *name == failed)
            .unwrap_or(0)
            .max(1);
        obsolete.extend(names.drain(..skipped).map(|(_, name)| name));
        match replay_segments(dir, &names, &obsolete, &mut None) {
            Err(Error::Corrupt { file, .. }) => failed = file,
            Ok(Some(replay)) => {
                let (rest, first) = (&replay.recovered, segment::first_index(&names[0].1));
                let is_complete = first.is_some_and(|first| first <= rest.marker.index.saturating_add(1));
                if !is_complete || owner.as_ref() != Some(&rest.metadata) {
                    return whole;
                }
                tracing::warn!(
                    files = ?obsolete,
                    "ignoring incomplete WAL segments that are no longer needed; check the disk, unless this is a copy"
                );
                return Ok(Some(replay));
            }
            Ok(None) | Err(_) => return whole,
        }
    }
}

/// Reads consecutive segments. Sets `owner` to their metadata, even if a later record is corrupt.
fn replay_segments(
    dir: &dyn Dir,
    names: &[(u64, String)],
    obsolete: &[String],
    owner: &mut Option<Bytes>,
) -> Result<Option<Replay>> {
    let Some(last) = names.len().checked_sub(1) else {
        return Ok(None);
    };
    let mut log = ReplayState::new();
    let mut tail = Tail {
        end: 0,
        running_crc: None,
        torn: None,
    };
    for (position, (sequence, name)) in names.iter().enumerate() {
        let file = read_with_retry(name, 0, || dir.open(name))?;
        let bytes = read(&*file, name)?;
        let scan = Scan {
            name,
            bytes: &bytes,
            sequence: *sequence,
            last: position == last,
        };
        let scanned = scan.run(file, tail.running_crc, &mut log);
        owner.clone_from(&log.metadata);
        tail = scanned?;
    }
    let (first, last) = (&names[0].1, &names[last].1);
    let (Some(metadata), Some(marker)) = (log.metadata, log.marker) else {
        return Err(Error::corrupt(
            first,
            0,
            "no metadata or no snapshot marker found",
        ));
    };
    if let Some(entry) = log.entries.first()
        && entry.index != marker.index + 1
    {
        let (from, to) = (marker.index + 1, entry.index - 1);
        return Err(Error::corrupt(
            first,
            0,
            format!("entries {from} to {to} are missing before this file"),
        ));
    }
    let (torn_tail, torn_end) = match tail.torn {
        Some(torn) => {
            let torn_tail = TornTail {
                file: last.clone(),
                offset: tail.end,
                reason: torn.reason,
            };
            (Some(torn_tail), torn.torn_end)
        }
        None => (None, tail.end),
    };
    Ok(Some(Replay {
        recovered: Recovered {
            metadata,
            marker,
            entries: log.entries,
            hard_state: log.state,
            torn_tail,
        },
        index: log.index,
        end: tail.end,
        running_crc: tail.running_crc.unwrap_or_default(),
        torn_end,
        obsolete_segments: obsolete.to_vec(),
    }))
}

/// Numbers and names of segments.
type NumberedNames = Vec<(u64, String)>;

/// Returns the newest segments without a gap in their numbers, oldest first, and the names of those before the gap.
fn list_segments(dir: &dyn Dir) -> Result<(NumberedNames, Vec<String>)> {
    let names = list(dir)?;
    let mut found: Vec<_> = names
        .into_iter()
        .filter_map(|name| segment::parse_name(&name).map(|number| (number, name)))
        .collect();
    found.sort();
    let mut start = found.len().saturating_sub(1);
    while start > 0 {
        let (before, this) = (found[start - 1].0, found[start].0);
        if before == this {
            return Err(Error::corrupt(
                &found[start].1,
                0,
                "two segments have this number",
            ));
        }
        if before + 1 != this {
            break;
        }
        start -= 1;
    }
    let current = found.split_off(start);
    Ok((current, found.into_iter().map(|(_, name)| name).collect()))
}

fn read(file: &dyn File, name: &str) -> Result<Vec<u8>> {
    let bytes = read_with_retry(name, 0, || file.size())?;
    if bytes > SEGMENT_BYTES_MAX {
        return Err(Error::corrupt(
            name,
            SEGMENT_BYTES_MAX,
            format!("the file has {bytes} bytes"),
        ));
    }
    let mut content = vec![0; bytes as usize];
    let read = read_with_retry(name, 0, || file.read_at(&mut content, 0))?;
    content.truncate(read);
    Ok(content)
}

/// End of a segment.
struct Tail {
    end: u64,
    running_crc: Option<u32>,
    torn: Option<Torn>,
}

struct Torn {
    reason: String,
    torn_end: u64,
}

/// A segment that is being read.
struct Scan<'a> {
    name: &'a str,
    bytes: &'a [u8],
    sequence: u64,
    last: bool,
}

impl Scan<'_> {
    fn run(&self, file: Arc<dyn File>, before: Option<u32>, log: &mut ReplayState) -> Result<Tail> {
        // A segment gets its name only after its header is durable, so the header is never torn.
        let first = Frame::parse(self.bytes)
            .ok()
            .filter(|frame| frame.kind == RecordType::Crc && frame.data.is_empty())
            .ok_or_else(|| self.corrupt(0, "the first record is not a checksum record"))?;
        let seed = first
            .checksum
            .is_some()
            .then(|| ChecksumSeed::new(self.sequence, first.crc));
        if let (Some(checksum), Some(seed)) = (first.checksum, seed)
            && !checksum.verify(seed, 0)
        {
            return Err(self.corrupt(0, "the first record does not match its checksum"));
        }
        if before.is_some_and(|before| before != first.crc) {
            return Err(self.corrupt(0, "its checksum does not continue that of the previous segment"));
        }
        let segment = Arc::new(Segment {
            sequence: self.sequence,
            name: self.name.to_owned(),
            seed,
            continued_by_etcd: OnceLock::new(),
            file,
        });
        log.begin_segment(segment.clone());

        let mut running_crc = first.crc;
        let mut at = first.bytes;
        let torn = loop {
            let seed = segment.seed_at(at as u64);
            match self.next(at, seed, &mut running_crc) {
                Ok(frame) => {
                    log.record(&frame, at as u64)
                        .map_err(|reason| self.corrupt(at, reason))?;
                    at += frame.bytes;
                }
                // etcd can read our frames, and appends its own. It may have acknowledged them.
                Err(FrameError::Malformed(_))
                    if seed.is_some() && log.header_complete && self.is_etcd_frame(at, running_crc) =>
                {
                    segment.continued_by_etcd.get_or_init(|| at as u64);
                }
                Err(FrameError::End) if !self.last => break None,
                Err(error) => break self.classify_tail(at, error, seed)?,
            }
        };
        // A segment header ends with a marker, except in etcd's files. If part of it is missing, the file is corrupt.
        if !log.header_complete && (seed.is_some() || log.metadata.is_none()) {
            return Err(self.corrupt(at, "the segment's header is incomplete"));
        }
        Ok(Tail {
            end: at as u64,
            running_crc: Some(running_crc),
            torn,
        })
    }

    /// Returns the frame at `at` if all its checksums match.
    fn next(
        &self,
        at: usize,
        seed: Option<ChecksumSeed>,
        running_crc: &mut u32,
    ) -> Result<Frame<'_>, FrameError> {
        let frame = Frame::parse(&self.bytes[at..])?;
        if !frame.is_valid(seed, at as u64, Some(*running_crc)) {
            return Err(FrameError::Malformed(frame.bytes));
        }
        *running_crc = frame.crc;
        Ok(frame)
    }

    /// Returns whether the frame at `at` has etcd's format and continues the running CRC.
    #[seeded_bug(WalBug::EtcdFramesTruncated, return false)]
    fn is_etcd_frame(&self, at: usize, mut running_crc: u32) -> bool {
        self.next(at, None, &mut running_crc).is_ok()
    }

    /// Classifies the end of the readable part: `None` for a clean end, a torn write, or an error for corruption.
    fn classify_tail(
        &self,
        at: usize,
        error: FrameError,
        seed: Option<ChecksumSeed>,
    ) -> Result<Option<Torn>> {
        let reason = match error {
            FrameError::End => "zeros before the remains of an incomplete write",
            FrameError::Short => "a record that extends beyond the end of the file",
            FrameError::Malformed(_) => "a record that does not match its checksum",
        };
        if !self.last {
            return Err(self.corrupt(at, format!("{reason}, and a later segment follows")));
        }
        let torn_end = match seed {
            Some(seed) => self.find_torn_tail_end(at, reason, seed)?,
            None => self.find_etcd_torn_tail_end(at, reason, error)?,
        };
        if error == FrameError::End && torn_end == at {
            return Ok(None);
        }
        Ok(Some(Torn {
            reason: reason.to_owned(),
            torn_end: torn_end as u64,
        }))
    }

    /// Searches for valid frames after the bad offset. If one proves that this offset had been durable, returns an
    /// error. Otherwise they belong to the torn write, and the result is its end.
    #[seeded_bug(SeededBug::CorruptionTruncated, was_durable => false)]
    fn find_torn_tail_end(&self, at: usize, reason: &str, seed: ChecksumSeed) -> Result<usize> {
        let mut end = at;
        let mut offset = at + ALIGN;
        while offset + ALIGN <= self.bytes.len() {
            if self.bytes[offset..offset + ALIGN] != [0; ALIGN]
                && let Ok(frame) = Frame::parse(&self.bytes[offset..])
                && let Some(checksum) = frame.checksum
                && checksum.verify(seed, offset as u64)
            {
                let was_durable = offset as u64 - checksum.unsynced_bytes > at as u64;
                if was_durable {
                    let reason =
                        format!("{reason}, but the record at offset {offset} shows that it was durable");
                    return Err(self.corrupt(at, reason));
                }
                end = end.max(offset + frame.bytes);
            }
            offset += ALIGN;
        }
        Ok(end)
    }

    /// Applies etcd's rule to a segment written by etcd. A record is torn if it has a sector of zeros or extends beyond
    /// the file. Zeros end the log, whatever follows them.
    fn find_etcd_torn_tail_end(&self, at: usize, reason: &str, error: FrameError) -> Result<usize> {
        let end = match error {
            FrameError::End => return Ok(at),
            FrameError::Short => self.bytes.len(),
            FrameError::Malformed(bytes) => {
                let mut start = at + ALIGN;
                let mut torn = false;
                while start < at + bytes {
                    let sector_end = (start / SECTOR + 1) * SECTOR;
                    let end = sector_end.min(at + bytes);
                    torn |= self.bytes[start..end].iter().all(|byte| *byte == 0);
                    start = end;
                }
                if !torn {
                    return Err(self.corrupt(at, reason));
                }
                at + bytes
            }
        };
        Ok(end)
    }

    fn corrupt(&self, at: usize, reason: impl Into<String>) -> Error {
        Error::corrupt(self.name, at as u64, reason)
    }
}
