//! Reads a log without changing it, for tools that convert a data directory.

use crate::dir::{Dir, list};
use crate::persist_record::{End, LostTail};
use crate::recovery::replay;
use crate::segment::pool::is_spare;
use crate::{Recovered, Result, Wal, persist_record, segment};

/// A log, and the files that it consists of.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Inspection {
    /// Contents of the log.
    pub recovered: Recovered,
    /// Whether the last record has etcd's format. Opening a log for writing ends that.
    pub written_last_by_etcd: bool,
    /// Names of all segments, spare files and the persist record. Other files in the directory do not belong to the log.
    pub files: Vec<String>,
    /// Name for a segment that replaces the whole log. Its number leaves a gap, and segments before a gap are ignored.
    pub replacement_name: String,
    /// The lowest index to which [`Wal::rewind`] can go.
    pub replayable_from: u64,
}

impl Wal {
    /// Returns what [`Wal::lost_tail`] would return after the log in `dir` was opened, and changes nothing.
    pub fn inspect_lost_tail(dir: &dyn Dir) -> Result<Option<LostTail>> {
        let replay = replay(dir)?;
        Ok(replay.and_then(|replay| {
            let end = End::of(replay.index.tail()?, replay.end, &replay.recovered);
            persist_record::lost_tail(&*dir.open(persist_record::NAME).ok()?, end, replay.running_crc)
        }))
    }

    /// Reads the log in `dir` and changes nothing. Returns `None` if it has no segments.
    pub fn inspect(dir: &dyn Dir) -> Result<Option<Inspection>> {
        let Some(replay) = replay(dir)? else {
            return Ok(None);
        };
        let Some(tail) = replay.index.tail() else {
            return Ok(None);
        };
        let mut files = list(dir)?;
        files.retain(|name| {
            segment::parse_name(name).is_some() || is_spare(name) || name == persist_record::NAME
        });
        files.sort();
        Ok(Some(Inspection {
            written_last_by_etcd: tail.ends_with_etcd_frame(),
            replacement_name: segment::name(tail.sequence.saturating_add(2), 0),
            replayable_from: replay.index.replayable_from(),
            recovered: replay.recovered,
            files,
        }))
    }
}
