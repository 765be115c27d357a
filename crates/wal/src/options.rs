//! Options and statistics.

use crate::segment::header::PAGE;

/// Options of a log.
#[derive(Clone, Debug)]
pub struct Options {
    /// Size of a full segment in bytes, from 4 KiB to 2 GiB. A short log has smaller ones.
    pub segment_bytes: u64,
    /// Preallocate and recycle segments in a background thread. Otherwise this happens within the calls, in an order
    /// that tests can rely on.
    pub background: bool,
    /// `false` skips every fsync. The log then survives a crash of the process, but not of the machine.
    pub fsync: bool,
}

impl Default for Options {
    fn default() -> Self {
        // A quarter of etcd's size. New files are filled with zeros first, so the log writes everything twice until it
        // can reuse released segments. With large segments, that takes longer.
        Self {
            segment_bytes: 16_000_000,
            background: true,
            fsync: true,
        }
    }
}

impl Options {
    pub(crate) fn segment_bytes(&self) -> u64 {
        self.segment_bytes.clamp(PAGE, 1 << 31)
    }
}

/// Counters since the log was opened.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Stats {
    /// Bytes of frames written.
    pub written_bytes: u64,
    /// Number of fdatasync calls on segments.
    pub syncs: u64,
    /// Number of new segments.
    pub rotations: u64,
    /// Number of new segments that reuse the file of a released one.
    pub recycled: u64,
    /// Current number of segments.
    pub segments: u64,
}
