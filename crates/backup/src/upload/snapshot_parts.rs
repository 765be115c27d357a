//! Turns a base snapshot into the parts of an upload.

use crate::destination::Part;
use crate::format::snapshot::write_hash;
use crate::format::trailer::write_trailer;
use crate::{Key, Sealer, Snapshot};
use bytes::Bytes;
use std::io::{self, Write};
use tokio::sync::mpsc;

const PART_BYTES_MIN: u64 = 8 << 20;
/// S3 accepts 10,000 parts. The rest is the margin for a snapshot that is larger than its store.
const PARTS_PLANNED: u64 = 2500;
/// Nice value of the thread that reads a base snapshot. Clients wait for writes, but not for the backup.
#[cfg(target_os = "linux")]
const BACKGROUND_PRIORITY: i32 = 10;

/// The form of the object of a snapshot.
pub(crate) struct Layout {
    pub(crate) path: String,
    pub(crate) key: Option<Key>,
    /// Checksum of the log at its last entry.
    pub(crate) link: Option<u32>,
    pub(crate) part_bytes: usize,
}

/// Returns the size of the parts of a snapshot with about this size.
pub(crate) fn part_bytes(snapshot_bytes: u64) -> usize {
    (snapshot_bytes / PARTS_PLANNED)
        .next_multiple_of(1 << 20)
        .max(PART_BYTES_MIN) as usize
}

/// Starts a thread that reads the snapshot and returns it in parts.
pub(crate) fn read_snapshot(snapshot: Snapshot, layout: Layout) -> mpsc::Receiver<Part> {
    let (sender, receiver) = mpsc::channel(1);
    let parts = sender.clone();
    let write = move || {
        // Without permission to change the priority, the backup only slows other work more. Other systems than Linux
        // use this crate only to restore.
        #[cfg(target_os = "linux")]
        let _ = rustix::process::setpriority_process(Some(rustix::thread::gettid()), BACKGROUND_PRIORITY);
        let result = write_parts(snapshot, &layout, &mut |part| {
            let sent = parts.blocking_send(Ok(part));
            sent.map_err(|_| io::Error::new(io::ErrorKind::BrokenPipe, "the upload was aborted"))
        });
        let _ = parts.blocking_send(result.map(|()| Bytes::new()));
    };
    let thread = std::thread::Builder::new().name("backup".to_owned()).spawn(write);
    if let Err(error) = thread {
        // The channel is empty, so there is room.
        let _ = sender.try_send(Err(error));
    }
    receiver
}

/// Reads the whole snapshot in the calling thread.
pub(crate) fn read_snapshot_inline(snapshot: Snapshot, layout: &Layout) -> mpsc::Receiver<Part> {
    let mut parts = Vec::new();
    let result = write_parts(snapshot, layout, &mut |part| {
        parts.push(Ok(part));
        Ok(())
    });
    parts.push(result.map(|()| Bytes::new()));
    let (sender, receiver) = mpsc::channel(parts.len());
    parts.into_iter().for_each(|part| drop(sender.try_send(part)));
    receiver
}

fn write_parts(
    snapshot: Snapshot,
    layout: &Layout,
    send: &mut dyn FnMut(Bytes) -> io::Result<()>,
) -> io::Result<()> {
    let writer = PartWriter {
        part: Vec::new(),
        part_bytes: layout.part_bytes,
        send,
    };
    let mut sealer = Sealer::new(writer, &layout.path, layout.key.as_ref())?;
    write_hash(&mut sealer, (snapshot.hash)())?;
    (snapshot.write)(&mut sealer)?;
    let mut writer = sealer.finish()?;
    write_trailer(&mut writer, &layout.path, layout.link)?;
    writer.send()
}

/// Collects parts of equal size, as some kinds of storage require. Blocks while the destination is slow.
struct PartWriter<'a> {
    part: Vec<u8>,
    part_bytes: usize,
    send: &'a mut dyn FnMut(Bytes) -> io::Result<()>,
}

impl PartWriter<'_> {
    fn send(&mut self) -> io::Result<()> {
        if self.part.is_empty() {
            return Ok(());
        }
        (self.send)(std::mem::take(&mut self.part).into())
    }
}

impl Write for PartWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let len = bytes.len().min(self.part_bytes - self.part.len());
        self.part.extend_from_slice(&bytes[..len]);
        if self.part.len() == self.part_bytes {
            self.send()?;
        }
        Ok(len)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_store_fits_into_the_parts_of_s3() {
        assert_eq!([0, 20_000_000_000].map(part_bytes), [8 << 20; 2]);
        for bytes in [80u64 << 30, 1 << 40] {
            assert!(part_bytes(bytes) as u64 * 10_000 > 3 * bytes);
        }
    }
}
