//! Segment headers, and the padding after writes.

use super::Segment;
use super::pool::PreallocatedFile;
use crate::dir::{Dir, sync_dir};
use crate::frame::{ChecksumSeed, Encoder, RecordType};
use crate::{Error, Result, SnapshotMarker, segment};
use std::sync::Arc;

/// Writes end at a page boundary where possible. Otherwise the kernel would have to read the rest of the page first.
pub(crate) const PAGE: u64 = 4096;

/// Size of the end marker, a zero length after the last record. It ends the segment, whatever follows in a recycled
/// file.
pub(crate) const END_MARKER_BYTES: u64 = 8;

/// The first records of a segment. They make it independent of all previous segments.
pub(crate) struct SegmentHeader<'a> {
    pub(crate) sequence: u64,
    pub(crate) index: u64,
    pub(crate) running_crc: u32,
    pub(crate) metadata: &'a [u8],
    pub(crate) hard_state: &'a [u8],
    pub(crate) marker: &'a SnapshotMarker,
}

impl SegmentHeader<'_> {
    /// Turns a preallocated file into a segment. The file gets its new name only after the header is durable, so there
    /// is never a segment without a header.
    pub(crate) fn create_segment(
        &self,
        dir: &dyn Dir,
        preallocated: &PreallocatedFile,
    ) -> Result<(Arc<Segment>, Encoder)> {
        let salt = ChecksumSeed::new(self.sequence, self.running_crc);
        let mut encoder = Encoder {
            buf: Vec::new(),
            running_crc: self.running_crc,
            seed: salt,
            start: 0,
            synced: 0,
        };
        encoder.push(RecordType::Crc, &[], &[]);
        encoder.push(RecordType::Metadata, self.metadata, &[]);
        if !self.hard_state.is_empty() {
            encoder.push(RecordType::State, self.hard_state, &[]);
        }
        // The marker must be last: recovery regards the header as complete when it finds one.
        encoder.push(RecordType::Marker, &self.marker.encode(), &[]);
        let frames = encoder.buf.len() as u64;
        pad(&mut encoder, preallocated.bytes);

        let name = segment::name(self.sequence, self.index);
        support::failpoint::point!("walBeforeHead");
        preallocated
            .file
            .write_at(&encoder.buf, 0)
            .map_err(Error::during("write to", &name))?;
        let segment = Segment {
            sequence: self.sequence,
            name,
            seed: Some(salt),
            continued_by_etcd: std::sync::OnceLock::new(),
            file: preallocated.file.clone(),
        };
        sync_file(&segment)?;
        support::failpoint::point!("walAfterHead");
        dir.rename(&preallocated.name, &segment.name)
            .map_err(Error::during("rename", &preallocated.name))?;
        support::failpoint::point!("walAfterHeadNamed");
        sync_dir(dir)?;
        encoder.buf.clear();
        encoder.start = frames;
        encoder.synced = frames;
        Ok((Arc::new(segment), encoder))
    }
}

/// Appends zeros up to the end of the page, at least an end marker. Extends the file only if the end marker does not
/// fit.
pub(crate) fn pad(encoder: &mut Encoder, file_bytes: u64) {
    let end = encoder.offset() + END_MARKER_BYTES;
    let padded = end.next_multiple_of(PAGE).min(file_bytes.max(end));
    encoder.buf.resize((padded - encoder.start) as usize, 0);
}

pub(crate) fn sync_file(segment: &Segment) -> Result<()> {
    segment.file.sync().map_err(Error::during("sync", &segment.name))
}
