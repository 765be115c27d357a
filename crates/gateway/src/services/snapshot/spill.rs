//! Limits the disk space that a slow or paused client of a snapshot keeps in use.
//!
//! The view of a snapshot keeps all history on disk that is compacted meanwhile. Once that is more than the rest of the
//! snapshot, the rest is written to a temporary file, and the view is dropped. A timeout would not do: behind the
//! buffers of a connection, a slow client looks like one that has stopped.

use super::{BLOB_BYTES, Blobs, SNAPSHOTS_MAX};
use crate::shared::Shared;
use std::fs::File;
use std::io::{self, BufReader, BufWriter, Seek, Write};
use std::sync::Arc;
use std::task::{Context, Wake, Waker};
use std::thread::Thread;
use std::time::Duration;

/// Less compacted history than this is not worth a file.
const HISTORY_BYTES_MIN: u64 = 8 << 20;
/// Interval of checks while the client does not read.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// Writes a snapshot to its client, or to a file once waiting for the client costs more space.
pub(super) struct Spill<'a> {
    shared: &'a Shared,
    /// [`mvcc::View::compacted_bytes`] of the snapshot.
    compacted_bytes: u64,
    blobs: Blobs,
    file: Option<BufWriter<File>>,
}

impl<'a> Spill<'a> {
    pub(crate) fn new(shared: &'a Shared, compacted_bytes: u64, blobs: Blobs) -> Spill<'a> {
        Spill {
            shared,
            compacted_bytes,
            blobs,
            file: None,
        }
    }

    /// Sends the contents of the file, if there is one, and the checksum.
    pub(crate) fn end(mut self) -> io::Result<()> {
        if let Some(file) = self.file {
            let mut file = file.into_inner()?;
            file.rewind()?;
            io::copy(&mut BufReader::with_capacity(BLOB_BYTES, file), &mut self.blobs)?;
        }
        self.blobs.end()
    }

    /// Returns a file if the view keeps too much history.
    fn file_if_due(&self) -> io::Result<Option<File>> {
        let compacted = self
            .shared
            .node
            .view()
            .compacted_bytes()
            .map_err(io::Error::other)?;
        // Concurrent snapshots keep the same history, but each needs a file of its own.
        let snapshots = (SNAPSHOTS_MAX - self.shared.snapshots.available_permits()) as u64;
        let files_bytes = self.blobs.remaining.saturating_mul(snapshots);
        if compacted.saturating_sub(self.compacted_bytes) <= files_bytes.max(HISTORY_BYTES_MIN) {
            return Ok(None);
        }
        let dir = &self.shared.options.resources.data_dir;
        let (free_bytes, _) = monitor::disk(dir)?;
        // A full disk would stop the member.
        if free_bytes as u64 / 2 < files_bytes {
            return Err(io::Error::other(
                "the snapshot is read too slowly, and the member has no disk space to buffer it",
            ));
        }
        tracing::info!(
            bytes = self.blobs.remaining,
            "buffering the rest of a snapshot on disk, because its client is slow"
        );
        tempfile::tempfile_in(dir).map(Some)
    }

    /// Blocks until the client has read or gone, or the next check is due.
    fn wait_for_client(&self) {
        let waker = Waker::from(Arc::new(Unpark(std::thread::current())));
        let mut room = std::pin::pin!(self.blobs.sender.reserve());
        if room.as_mut().poll(&mut Context::from_waker(&waker)).is_pending() {
            std::thread::park_timeout(CHECK_INTERVAL);
        }
    }
}

/// Wakes a thread. Tokio's channel has no blocking send with a timeout.
struct Unpark(Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

impl Write for Spill<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        while !self.blobs.sender.is_closed() {
            if let Some(file) = &mut self.file {
                return file.write(bytes);
            }
            // One write sends at most one batch, so it does not block.
            if self.blobs.sender.capacity() > 0 {
                return self.blobs.write(bytes);
            }
            match self.file_if_due()? {
                Some(file) => self.file = Some(BufWriter::with_capacity(BLOB_BYTES, file)),
                None => self.wait_for_client(),
            }
        }
        Err(io::Error::new(io::ErrorKind::BrokenPipe, "client disconnected"))
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
