//! Turns a base snapshot into the parts of an upload.

use crate::destination::Part;
use crate::snapshot::write_hash;
use crate::{Key, Sealer, Snapshot};
use bytes::Bytes;
use std::io::{self, Write};
use tokio::sync::mpsc;

/// Size of the parts of a base snapshot. S3 accepts at most 10,000 parts, so a snapshot can have 80 GB.
const PART_BYTES: usize = 8 << 20;
/// Nice value of the thread that reads a base snapshot. Clients wait for writes, but not for the backup.
#[cfg(target_os = "linux")]
const BACKGROUND_PRIORITY: i32 = 10;

/// Starts a thread that reads the snapshot and returns it in parts.
pub(crate) fn read_snapshot(snapshot: Snapshot, path: String, key: Option<Key>) -> mpsc::Receiver<Part> {
    let (sender, receiver) = mpsc::channel(1);
    let parts = sender.clone();
    let write = move || {
        // Without permission to change the priority, the backup only slows other work more. Other systems than Linux
        // use this crate only to restore.
        #[cfg(target_os = "linux")]
        let _ = rustix::process::setpriority_process(Some(rustix::thread::gettid()), BACKGROUND_PRIORITY);
        let result = write_parts(snapshot, &path, key.as_ref(), &mut |part| {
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
pub(crate) fn read_snapshot_inline(
    snapshot: Snapshot,
    path: &str,
    key: Option<&Key>,
) -> mpsc::Receiver<Part> {
    let mut parts = Vec::new();
    let result = write_parts(snapshot, path, key, &mut |part| {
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
    path: &str,
    key: Option<&Key>,
    send: &mut dyn FnMut(Bytes) -> io::Result<()>,
) -> io::Result<()> {
    let writer = PartWriter {
        part: Vec::new(),
        send,
    };
    let mut sealer = Sealer::new(writer, path, key)?;
    write_hash(&mut sealer, (snapshot.hash)())?;
    (snapshot.write)(&mut sealer)?;
    sealer.finish()?.send()
}

/// Collects parts of equal size, as some kinds of storage require. Blocks while the destination is slow.
struct PartWriter<'a> {
    part: Vec<u8>,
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
        let len = bytes.len().min(PART_BYTES - self.part.len());
        self.part.extend_from_slice(&bytes[..len]);
        if self.part.len() == PART_BYTES {
            self.send()?;
        }
        Ok(len)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
