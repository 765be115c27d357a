//! The log that is open for writing.

mod invariants;
mod retention;
mod rewind;

use crate::dir::{Dir, Disk, NoSync, list, sync_dir};
use crate::frame::{Encoder, RecordType};
use crate::persist_record::{End, LostTail, PersistRecord};
use crate::reader::Reader;
use crate::reader::retained::RetainedReader;
use crate::record::encode_entry_header;
use crate::recovery::replay;
use crate::segment::header::{END_MARKER_BYTES, SegmentHeader, pad, sync_file};
use crate::segment::pool::{SHORT_BYTES, SegmentPool, is_spare};
use crate::segment::{Index, SEGMENT_BYTES_MAX, Segment, is_segment_name};
use crate::{Error, Options, Record, Recovered, Result, SnapshotMarker, Stats, persist_record};
use parking_lot::RwLock;
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;
use support::seeded_bugs::{SeededBug, seeded_bug};

/// Upper bound for the size of the frame around an entry.
const FRAME_BYTES_MAX: u64 = 96;

/// A log of fewer segments gets short ones, so that it fills little space with zeros before it reuses its files. From then
/// on, each new segment is twice as long as the previous one, up to the full size.
const SHORT_SEGMENTS: usize = 8;

/// Average size of the groups from which new segments are not filled with zeros.
const LARGE_GROUP_BYTES: u64 = 64 << 10;

/// A log that is open for writing. On disk, its directory is locked against other processes until it is dropped.
///
/// A group commit is one [`Wal::append`] and one [`Wal::sync`]. After any error except [`Error::OutOfOrder`], it is
/// unknown what is on disk, and all further writes return [`Error::Poisoned`].
pub struct Wal {
    dir: Arc<dyn Dir>,
    segment_bytes: u64,
    metadata: Vec<u8>,
    hard_state: Vec<u8>,
    marker: SnapshotMarker,
    last_index: u64,
    last_term: u64,
    tail: Arc<Segment>,
    tail_bytes: u64,
    /// Offset of the first record after the header of the tail.
    records_start: u64,
    /// Moving average of the size of the writes.
    group_bytes: u64,
    encoder: Encoder,
    /// Buffer for the header of the entry being encoded.
    scratch: Vec<u8>,
    /// Index and offset of each entry in the group being written.
    entry_offsets: Vec<(u64, u64)>,
    index: Arc<RwLock<Index>>,
    segment_pool: SegmentPool,
    /// `None` without fsync, and before a new log is opened again.
    persist_record: Option<PersistRecord>,
    lost_tail: Option<LostTail>,
    poisoned: bool,
    stats: Stats,
}

impl Wal {
    /// Returns whether the directory contains a log. An interrupted creation leaves none.
    pub fn exists(path: &Path) -> Result<bool> {
        let failed = |source| Error::io("list", path.display().to_string(), source);
        let entries = match std::fs::read_dir(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(false),
            entries => entries.map_err(failed)?,
        };
        for entry in entries {
            let name = entry.map_err(failed)?.file_name();
            if name.to_str().is_some_and(is_segment_name) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Like [`Wal::exists`], for any directory.
    pub fn exists_in(dir: &dyn Dir) -> Result<bool> {
        let names = list(dir)?;
        Ok(names.iter().any(|name| is_segment_name(name)))
    }

    /// Creates a log on disk, and its directory. `metadata` is stored in every segment.
    pub fn create(path: &Path, metadata: &[u8], options: Options) -> Result<Wal> {
        Self::create_in(Arc::new(Disk::create(path)?), metadata, options)
    }

    /// Opens and reads a log on disk. A torn tail is truncated and reported. If the log is corrupt, returns
    /// [`Error::Corrupt`] and changes nothing.
    pub fn open(path: &Path, options: Options) -> Result<(Wal, Recovered)> {
        Self::open_in(Arc::new(Disk::open(path)?), options)
    }

    /// Reads a log on disk and changes nothing, so that etcd can still continue its own. `None` if it has no segments.
    pub fn read(path: &Path) -> Result<Option<Recovered>> {
        Ok(replay(&Disk::open(path)?)?.map(|replay| replay.recovered))
    }

    /// Like [`Wal::create`], for any directory.
    pub fn create_in(dir: Arc<dyn Dir>, metadata: &[u8], options: Options) -> Result<Wal> {
        let dir = with_fsync(dir, &options);
        let names = list(&*dir)?;
        if names.iter().any(|name| is_segment_name(name)) {
            return Err(Error::Exists { path: dir.path() });
        }
        let is_leftover = |name: &&String| is_spare(name) || *name == persist_record::NAME;
        remove(&*dir, names.iter().filter(is_leftover))?;
        let segment_bytes = options.segment_bytes();
        let segment_pool = SegmentPool::start(dir.clone(), segment_bytes, options.background)?;
        let preallocated = segment_pool.take(SHORT_BYTES.min(segment_bytes))?;
        let header = SegmentHeader {
            sequence: 0,
            index: 0,
            running_crc: 0,
            metadata,
            hard_state: &[],
            marker: &SnapshotMarker::default(),
        };
        let (tail, encoder) = header.create_segment(&*dir, &preallocated)?;
        let mut index = Index::new(1);
        index.push_segment(tail.clone());
        Ok(Wal {
            dir,
            segment_bytes,
            metadata: metadata.to_vec(),
            hard_state: Vec::new(),
            marker: SnapshotMarker::default(),
            last_index: 0,
            last_term: 0,
            persist_record: None,
            lost_tail: None,
            tail,
            tail_bytes: preallocated.bytes,
            records_start: encoder.start,
            group_bytes: 0,
            encoder,
            scratch: Vec::new(),
            entry_offsets: Vec::new(),
            index: Arc::new(RwLock::new(index)),
            segment_pool,
            poisoned: false,
            stats: Stats::default(),
        })
    }

    /// Like [`Wal::open`], for any directory.
    // The persist record would make up for these bugs, so that no simulation could show that it finds them.
    #[seeded_bug(SeededBug::SyncErrorIgnored, options.fsync => false)]
    #[seeded_bug(SeededBug::CorruptionTruncated, options.fsync => false)]
    pub fn open_in(dir: Arc<dyn Dir>, options: Options) -> Result<(Wal, Recovered)> {
        let dir = with_fsync(dir, &options);
        let missing = || Error::io("find segments in", dir.path(), ErrorKind::NotFound.into());
        let mut replay = replay(&*dir)?.ok_or_else(missing)?;
        let recovered = replay.recovered;
        let tail = replay.index.tail().ok_or_else(missing)?.clone();

        // If only the process died, the data and the newest segment's name may exist only in the page cache. Make them
        // durable before anything depends on them.
        if recovered.torn_tail.is_some() {
            zero_range(&tail, replay.end, replay.torn_end)?;
        }
        sync_file(&tail)?;
        // After a restart of the machine, reading the tail has put it into large folios, with the effect described in
        // `DiskFile::fill`.
        tail.file.drop_cache();
        let mut names = list(&*dir)?;
        replay.index.retained = retention::find_retained(&*dir, &replay.index, &mut names);
        let spares = names.iter().filter(|name| is_spare(name));
        remove(&*dir, replay.obsolete_segments.iter().chain(spares))?;
        let end = End::of(&tail, replay.end, &recovered);
        let (persist_record, lost_tail) = match options.fsync {
            true => PersistRecord::open(&*dir, end, replay.running_crc, &recovered.hard_state)?,
            false => (None, None),
        };
        sync_dir(&*dir)?;

        let segment_bytes = options.segment_bytes();
        let tail_bytes = tail.file.size().map_err(Error::during("measure", &tail.name))?;
        let encoder = Encoder {
            buf: Vec::new(),
            running_crc: replay.running_crc,
            seed: end.seed,
            start: replay.end,
            synced: replay.end,
        };
        let made_by_etcd = tail.ends_with_etcd_frame();
        let mut wal = Wal {
            segment_pool: SegmentPool::start(dir.clone(), segment_bytes, options.background)?,
            dir,
            segment_bytes,
            metadata: recovered.metadata.to_vec(),
            hard_state: recovered.hard_state.to_vec(),
            marker: recovered.marker.clone(),
            last_index: end.last.1,
            last_term: end.last.0,
            persist_record,
            lost_tail,
            tail,
            tail_bytes,
            records_start: 0,
            group_bytes: 0,
            encoder,
            scratch: Vec::new(),
            entry_offsets: Vec::new(),
            index: Arc::new(RwLock::new(replay.index)),
            poisoned: false,
            stats: Stats::default(),
        };
        if made_by_etcd {
            // etcd's frames lack two fields of ours, and ours must not follow them in a segment.
            wal.rotate(0)?;
        }
        wal.debug_check();
        Ok((wal, recovered))
    }

    /// Writes a group of records with one write. It is durable after the next [`Wal::sync`]. Starts a new segment first
    /// if the group does not fit into the current one.
    pub fn append(&mut self, group: &[Record<'_>]) -> Result<()> {
        let last_index = self.check_order(group)?;
        self.fail_stop(|wal| wal.write_group(group))?;
        self.last_index = last_index;
        debug_assert_eq!(self.index.read().end(), last_index + 1);
        Ok(())
    }

    /// Makes everything appended durable, with one fdatasync. Does nothing if nothing was appended since the last sync.
    pub fn sync(&mut self) -> Result<()> {
        self.fail_stop(Self::sync_tail)
    }

    /// Records durably that the state up to `marker.index` is durable elsewhere. Recovery then returns only the entries
    /// after it. Returns [`Error::OutOfOrder`] if the marker is before an earlier one, after the newest entry, or of
    /// another term than its entry.
    pub fn save_snapshot_marker(&mut self, marker: SnapshotMarker) -> Result<()> {
        if marker.index == self.marker.index && marker.term == self.marker.term {
            return Ok(());
        }
        if marker.index <= self.marker.index || marker.index > self.last_index {
            let (from, to) = (self.marker.index, self.last_index);
            return Err(Error::OutOfOrder(format!(
                "snapshot marker at {} is not in {from}..={to}",
                marker.index
            )));
        }
        // With a marker of another term, recovery would assume that the log was replaced.
        let entry = self.reader().entries(marker.index, marker.index + 1, 0)?;
        if let Some(entry) = entry.first()
            && entry.term != marker.term
        {
            let reason = format!(
                "entry {} has term {}, but the snapshot marker has {}",
                marker.index, entry.term, marker.term
            );
            return Err(Error::OutOfOrder(reason));
        }
        self.fail_stop(|wal| {
            let encoded = marker.encode();
            wal.make_room(encoded.len() as u64 + FRAME_BYTES_MAX)?;
            support::failpoint::point!("walBeforeMarker");
            wal.encoder.push(RecordType::Marker, &encoded, &[]);
            wal.write_out()?;
            wal.sync_tail()
        })?;
        support::failpoint::point!("walAfterMarker");
        self.marker = marker;
        Ok(())
    }

    /// Replaces the whole log by an installed snapshot, atomically and durably. A new segment begins with the marker
    /// and the hard state, and all earlier entries are removed. The snapshot itself must already be durable.
    pub fn reset_to_snapshot(&mut self, marker: SnapshotMarker, hard_state: &[u8]) -> Result<()> {
        if marker.index <= self.marker.index {
            let reason = format!(
                "snapshot at {} is not after the snapshot marker at {}",
                marker.index, self.marker.index
            );
            return Err(Error::OutOfOrder(reason));
        }
        self.fail_stop(|wal| {
            support::failpoint::point!("walBeforeReset");
            wal.sync_tail()?;
            wal.hard_state = hard_state.to_vec();
            (wal.last_term, wal.last_index) = (marker.term, marker.index);
            wal.marker = marker;
            wal.rotate(0)?;
            support::failpoint::point!("walAfterReset");
            wal.index.write().reset(wal.marker.index);
            let released = wal.release_segments(u64::MAX)?;
            wal.debug_check();
            wal.segment_pool.dispose(released)
        })
    }

    /// Releases segments that hold only entries up to `index` and up to the newest marker.
    pub fn release(&mut self, index: u64) -> Result<()> {
        self.fail_stop(|wal| {
            support::failpoint::point!("walBeforeRelease");
            let released = wal.release_segments(index.min(wal.marker.index))?;
            let first = wal.first_index();
            // A restart needs these entries, and their files are about to be overwritten.
            assert!(
                first <= wal.marker.index + 1,
                "released entries up to {}, which are after the snapshot marker at {}",
                first - 1,
                wal.marker.index
            );
            wal.debug_check();
            wal.segment_pool.dispose(released)
        })
    }

    /// Returns the index of the oldest entry that a [`Reader`] can still read, or one past the newest if there is none.
    pub fn first_index(&self) -> u64 {
        self.index.read().first()
    }

    /// Returns the index of the newest entry, or of the marker if there is no entry after it.
    pub fn last_index(&self) -> u64 {
        self.last_index
    }

    /// Returns the end that the log had before, if it was opened without records that had been synced. Later opens
    /// return it too, until the log has an entry that is as up to date.
    pub fn lost_tail(&self) -> Option<&LostTail> {
        self.lost_tail.as_ref()
    }

    /// Records durably a loss that only the caller can see: the log had entries up to the term and index `last`, and this
    /// hard state. Fails without fsync, and on a full disk.
    pub fn record_lost_tail(&mut self, last: (u64, u64), hard_state: &[u8]) -> Result<()> {
        let (end, hard_state) = (self.synced_end(), hard_state.to_vec().into());
        let lost = LostTail { last, hard_state };
        let missing = || Error::io("write to", persist_record::NAME, ErrorKind::NotFound.into());
        self.persist_record
            .as_mut()
            .ok_or_else(missing)?
            .write_loss(end, &lost)?;
        self.lost_tail = Some(lost);
        Ok(())
    }

    /// Returns the newest snapshot marker.
    pub fn marker(&self) -> &SnapshotMarker {
        &self.marker
    }

    /// Returns the counters since the log was opened.
    pub fn stats(&self) -> Stats {
        Stats {
            segments: self.index.read().segments() as u64,
            ..self.stats
        }
    }

    /// Returns a reader for use in other threads, e.g. for a follower that needs entries no longer held in memory.
    pub fn reader(&self) -> Reader {
        Reader::new(self.index.clone())
    }

    /// Returns a reader that also reads the retained segments.
    #[doc(hidden)]
    pub fn retained_reader(&self) -> RetainedReader {
        RetainedReader::new(self.reader(), Arc::downgrade(&self.dir))
    }

    /// Runs a write operation, unless an earlier one failed.
    fn fail_stop(&mut self, write: impl FnOnce(&mut Self) -> Result<()>) -> Result<()> {
        if self.poisoned || self.segment_pool.failed() {
            self.poisoned = true;
            return Err(Error::Poisoned);
        }
        // A panic counts as a failure as well.
        self.poisoned = true;
        let result = write(self);
        self.poisoned = result.is_err();
        result
    }

    /// Checks the order of the records. Returns the index of the newest entry after this group.
    fn check_order(&self, group: &[Record<'_>]) -> Result<u64> {
        let mut last = self.last_index;
        for record in group {
            if let Record::Entry { index, .. } = *record {
                if index <= self.marker.index || index > last + 1 {
                    let reason = format!(
                        "entry {index} cannot follow entry {last} and the snapshot marker at {}",
                        self.marker.index
                    );
                    return Err(Error::OutOfOrder(reason));
                }
                last = index;
            }
        }
        Ok(last)
    }

    fn write_group(&mut self, group: &[Record<'_>]) -> Result<()> {
        if group.is_empty() {
            return Ok(());
        }
        let bytes = |record: &Record<'_>| match record {
            Record::Entry { data, .. } | Record::State(data) => data.len() as u64 + FRAME_BYTES_MAX,
        };
        self.make_room(group.iter().map(bytes).sum())?;
        self.entry_offsets.clear();
        for record in group {
            match *record {
                Record::Entry {
                    kind,
                    index,
                    term,
                    data,
                } => {
                    self.last_term = term;
                    self.entry_offsets.push((index, self.encoder.offset()));
                    encode_entry_header(&mut self.scratch, kind, index, term, data.len());
                    self.encoder.push(RecordType::Entry, &self.scratch, data);
                }
                Record::State(state) => {
                    self.encoder.push(RecordType::State, state, &[]);
                    state.clone_into(&mut self.hard_state);
                }
            }
        }
        self.write_out()?;
        let mut index = self.index.write();
        for (entry, offset) in &self.entry_offsets {
            index.push_entry(*entry, *offset);
        }
        Ok(())
    }

    /// Starts a new segment if `bytes` more do not fit, unless the current one is still empty: then it grows.
    fn make_room(&mut self, bytes: u64) -> Result<()> {
        let fits = self.encoder.start + bytes + END_MARKER_BYTES <= self.tail_bytes;
        if fits || self.encoder.start == self.records_start {
            return Ok(());
        }
        self.rotate(bytes)
    }

    /// Writes the buffer after the existing records, followed by an end marker.
    fn write_out(&mut self) -> Result<()> {
        let encoder = &mut self.encoder;
        let frames = encoder.buf.len();
        pad(encoder, self.tail_bytes);
        // Recovery would regard a larger segment as corrupt.
        assert!(
            encoder.offset() <= SEGMENT_BYTES_MAX,
            "records for {} are too large for one segment",
            self.tail.name
        );
        support::failpoint::point!("walBeforeWrite");
        let written = self.tail.file.write_at(&encoder.buf, encoder.start);
        written.map_err(Error::during("write to", &self.tail.name))?;
        support::failpoint::point!("walAfterWrite");
        encoder.start += frames as u64;
        encoder.buf.clear();
        // Do not keep the memory of one group with very large values.
        encoder.buf.shrink_to(1 << 20);
        self.stats.written_bytes += frames as u64;
        let was_large = self.group_bytes >= LARGE_GROUP_BYTES;
        self.group_bytes = (7 * self.group_bytes + frames as u64) / 8;
        if was_large != (self.group_bytes >= LARGE_GROUP_BYTES) {
            self.segment_pool.expect_large_groups(!was_large);
        }
        if encoder.start > self.tail_bytes / 4 {
            self.segment_pool.prefetch(self.next_bytes());
        }
        Ok(())
    }

    fn debug_check(&self) {
        if cfg!(debug_assertions) {
            self.check_invariants();
        }
    }

    #[seeded_bug(SeededBug::SyncErrorIgnored, sync_file(&self.tail)? => sync_file(&self.tail))]
    fn sync_tail(&mut self) -> Result<()> {
        if self.encoder.synced != self.encoder.start {
            support::failpoint::point!("walBeforeSync");
            sync_file(&self.tail)?;
            self.encoder.synced = self.encoder.start;
            self.stats.syncs += 1;
            support::failpoint::point!("walAfterSync");
            self.record_sync()?;
        }
        Ok(())
    }

    fn synced_end(&self) -> End {
        End {
            sequence: self.tail.sequence,
            seed: self.encoder.seed,
            offset: self.encoder.synced,
            last: (self.last_term, self.last_index),
        }
    }

    fn record_sync(&mut self) -> Result<()> {
        let end = self.synced_end();
        let record = self.persist_record.as_mut();
        record.map_or(Ok(()), |record| record.write(&*self.dir, end, &self.hard_state))
    }

    fn next_bytes(&self) -> u64 {
        let bytes = match self.index.read().segments() < SHORT_SEGMENTS {
            true => SHORT_BYTES,
            false => self.tail_bytes * 2,
        };
        bytes.min(self.segment_bytes)
    }

    /// Syncs the tail and continues in a new segment, if possible with space for `bytes`.
    fn rotate(&mut self, bytes: u64) -> Result<()> {
        self.sync_tail()?;
        support::failpoint::point!("walBeforeRotate");
        let preallocated = self
            .segment_pool
            .take(self.next_bytes().max(bytes.min(self.segment_bytes)))?;
        let header = SegmentHeader {
            sequence: self.tail.sequence + 1,
            index: self.last_index + 1,
            running_crc: self.encoder.running_crc,
            metadata: &self.metadata,
            hard_state: &self.hard_state,
            marker: &self.marker,
        };
        let (tail, mut encoder) = header.create_segment(&*self.dir, &preallocated)?;
        std::mem::swap(&mut encoder.buf, &mut self.encoder.buf);
        encoder.buf.clear();
        self.index.write().push_segment(tail.clone());
        self.tail = tail;
        self.tail_bytes = preallocated.bytes;
        self.records_start = encoder.start;
        self.encoder = encoder;
        self.stats.rotations += 1;
        self.stats.recycled += u64::from(preallocated.recycled);
        support::failpoint::point!("walAfterRotate");
        self.record_sync()
    }
}

/// Overwrites the remains of a torn write with zeros, at least an end marker.
fn zero_range(segment: &Segment, from: u64, to: u64) -> Result<()> {
    let zeros = vec![0; (to - from).max(END_MARKER_BYTES) as usize];
    segment
        .file
        .write_at(&zeros, from)
        .map_err(Error::during("write to", &segment.name))
}

fn with_fsync(dir: Arc<dyn Dir>, options: &Options) -> Arc<dyn Dir> {
    if options.fsync { dir } else { Arc::new(NoSync(dir)) }
}

fn remove<'a>(dir: &dyn Dir, names: impl Iterator<Item = &'a String>) -> Result<()> {
    for name in names {
        dir.remove(name).map_err(Error::during("remove", name))?;
    }
    Ok(())
}
