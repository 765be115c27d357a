//! Compares the checksums of a log while it is being written.

use super::{Reader, Window};
use crate::Result;
use crate::frame::ALIGN;
use crate::segment::Segment;

/// Bytes between two calls of the caller's function.
const STEP_BYTES: u64 = 1 << 20;

impl Reader {
    /// Reads all segments up to the newest entry from the disk, as the next start would. Returns their size, or
    /// [`crate::Error::Corrupt`].
    ///
    /// `proceed` gets the bytes that were read since its last call, and may block. If it returns false, the result is
    /// `None`.
    pub fn verify(&self, proceed: &dyn Fn(u64) -> bool) -> Result<Option<u64>> {
        let (segments, newest) = {
            let index = self.index.read();
            let newest = index.end().checked_sub(1).and_then(|entry| index.find(entry));
            (index.all_segments(), newest)
        };
        let (mut bytes, mut running_crc) = (0, None);
        for (position, segment) in segments.iter().enumerate() {
            // Records after the newest entry of the tail may be incomplete.
            let last_offset = (position + 1 == segments.len()).then(|| match &newest {
                Some((holder, offset)) if holder.sequence == segment.sequence => *offset,
                _ => 0,
            });
            segment.file.drop_cache();
            let verified = verify_segment(segment, last_offset, &mut running_crc, proceed);
            segment.file.drop_cache();
            match verified {
                // The file of a released segment is overwritten.
                _ if self.is_released(segment) => running_crc = None,
                Ok(Some(end)) => bytes += end,
                Ok(None) => return Ok(None),
                Err(error) => return Err(error),
            }
        }
        Ok(Some(bytes))
    }

    fn is_released(&self, segment: &Segment) -> bool {
        let kept = self.index.read().all_segments();
        !kept.iter().any(|kept| kept.sequence == segment.sequence)
    }
}

/// Verifies the frames up to the one at `last_offset`, or else up to the end marker. Returns where they end.
fn verify_segment(
    segment: &Segment,
    last_offset: Option<u64>,
    running_crc: &mut Option<u32>,
    proceed: &dyn Fn(u64) -> bool,
) -> Result<Option<u64>> {
    let mut window = Window::new(segment, 0)?;
    let (mut at, mut reported) = (0, 0);
    loop {
        let is_end = match last_offset {
            Some(last) => at > last,
            // If zeros have replaced records, the next segment does not continue the checksum.
            None => at > 0 && window.slice(at, ALIGN)?.iter().all(|byte| *byte == 0),
        };
        if is_end {
            return Ok(Some(at));
        }
        at += window.frame(at, running_crc)?.bytes as u64;
        if at - reported >= STEP_BYTES {
            if !proceed(at - reported) {
                return Ok(None);
            }
            reported = at;
        }
    }
}
