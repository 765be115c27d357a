//! Receiving a snapshot.

use super::file_sync::FileSync;
use super::{check_files, file_path};
use crate::identity::Sender;
use crate::shared::Shared;
use crate::{Inbox, checksum};
use api::quorate::peer::snapshot_chunk::Part;
use api::quorate::peer::{SnapshotBegin, SnapshotChunk, SnapshotData, SnapshotProgress};
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::BoxStream;
use model::MemberId;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use support::fs::{sync_dir, sync_parent};
use tokio::sync::{Notify, mpsc};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};

/// Largest accepted part, in bytes.
const PART_BYTES_MAX: usize = 1 << 20;

/// Concurrent senders. Only a leader sends, so several exist only during leader changes.
const SENDERS_MAX: usize = 3;

/// Time for which an interrupted snapshot is kept. Senders resume at once or not at all.
const RESUME_TIMEOUT: Duration = Duration::from_secs(120);

/// Timeout for the next message of a sender.
const STALL: Duration = Duration::from_secs(60);

/// Snapshots being received, at most one per sender.
pub(crate) struct Receiver {
    dir: PathBuf,
    slots: Mutex<HashMap<MemberId, Slot>>,
    /// Number of the next directory. Names are not reused, because raft may still hold an earlier directory.
    next_dir: AtomicU64,
}

enum Slot {
    /// A call is receiving it; the notification ends the call.
    Active(Arc<Notify>),
    /// The call was interrupted.
    Interrupted(Partial),
}

impl Receiver {
    /// Creates a receiver and empties `dir`, because snapshots of an earlier process cannot be resumed.
    pub(crate) fn new(dir: PathBuf) -> io::Result<Self> {
        match fs::remove_dir_all(&dir) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => fs::create_dir_all(&dir)?,
        }
        Ok(Self {
            dir,
            slots: Mutex::default(),
            next_dir: AtomicU64::new(0),
        })
    }

    /// Resumes the sender's interrupted snapshot if it is the same one, or starts a new one.
    fn claim(&self, sender: MemberId, begin: SnapshotBegin, end: &Arc<Notify>) -> Result<Partial, Status> {
        let mut slots = self.slots.lock();
        let before = match slots.remove(&sender) {
            Some(Slot::Active(other)) => {
                // The sender knows better whether its previous connection is still alive. It will retry.
                other.notify_one();
                slots.insert(sender, Slot::Active(other));
                return Err(Status::unavailable(
                    "another call is still receiving this snapshot",
                ));
            }
            Some(Slot::Interrupted(partial)) => Some(partial),
            None if slots.len() >= SENDERS_MAX => {
                return Err(Status::unavailable("too many snapshots are being received"));
            }
            None => None,
        };
        slots.insert(sender, Slot::Active(end.clone()));
        drop(slots);
        match before {
            Some(partial) if partial.begin == begin => Ok(partial),
            before => {
                drop(before);
                let number = self.next_dir.fetch_add(1, Ordering::Relaxed);
                let dir = self.dir.join(format!("{sender}-{number}"));
                Ok(Partial::new(begin, dir))
            }
        }
    }

    /// Ends a call and keeps its partial snapshot for resumption.
    fn release(&self, sender: MemberId, partial: Option<Partial>) {
        let mut slots = self.slots.lock();
        slots.remove(&sender);
        if let Some(partial) = partial {
            slots.insert(sender, Slot::Interrupted(partial));
        }
    }

    /// Deletes a sender's partial snapshot unless it has been resumed.
    fn expire(&self, sender: MemberId, id: u64) {
        let mut slots = self.slots.lock();
        if matches!(slots.get(&sender), Some(Slot::Interrupted(partial)) if partial.begin.id == id) {
            let expired = slots.remove(&sender);
            drop(slots);
            drop(expired);
        }
    }
}

/// Receives a snapshot, or the rest of an interrupted one.
pub(crate) fn receive(
    shared: Arc<Shared>,
    sender: Sender,
    chunks: Streaming<SnapshotChunk>,
) -> BoxStream<'static, Result<SnapshotProgress, Status>> {
    let (progress, responses) = mpsc::channel(2);
    tokio::spawn(async move {
        let member = sender.member;
        let metrics = shared.metrics.receiving(member);
        let result = run(&shared, &sender, chunks, &progress).await;
        let outcome = match result {
            Ok(()) => {
                metrics.done();
                tracing::info!(peer = %member, "received and saved database snapshot");
                Ok(SnapshotProgress {
                    file: 0,
                    offset: 0,
                    done: true,
                })
            }
            Err(status) => {
                tracing::warn!(peer = %member, reason = status.message(), "failed to receive database snapshot");
                Err(status)
            }
        };
        let _ = progress.send(outcome).await;
    });
    ReceiverStream::new(responses).boxed()
}

type ProgressSender = mpsc::Sender<Result<SnapshotProgress, Status>>;

async fn run(
    shared: &Arc<Shared>,
    sender: &Sender,
    mut chunks: Streaming<SnapshotChunk>,
    progress: &ProgressSender,
) -> Result<(), Status> {
    let Some(Part::Begin(begin)) = next(&mut chunks).await?.and_then(|chunk| chunk.part) else {
        return Err(Status::invalid_argument(
            "first message of snapshot is not the list of files",
        ));
    };
    if begin.crc != checksum::of_begin(&begin) {
        return Err(Status::unavailable("checksum mismatch in the list of files"));
    }
    check_files(&begin.files).map_err(Status::invalid_argument)?;
    if !sender.check_sender(&begin.message) {
        return Err(Status::invalid_argument(
            "sender of snapshot message does not match sender of stream",
        ));
    }
    let end = Arc::new(Notify::new());
    let (id, total) = (begin.id, begin.files.len());
    tracing::info!(peer = %sender.member, files = total, "receiving database snapshot");
    let mut slot = SlotGuard {
        shared: shared.clone(),
        sender: sender.member,
        id,
        partial: Some(shared.receiver.claim(sender.member, begin, &end)?),
    };
    if let Some(partial) = &slot.partial {
        let resume_at = SnapshotProgress {
            file: partial.file as u32,
            offset: partial.offset,
            done: false,
        };
        let _ = progress.send(Ok(resume_at)).await;
    }
    while slot.partial.as_ref().is_some_and(|partial| partial.file < total) {
        let chunk = tokio::select! {
            chunk = next(&mut chunks) => chunk?,
            () = end.notified() => return Err(Status::aborted("superseded by a new attempt of the sender")),
        };
        let Some(Part::Data(data)) = chunk.and_then(|chunk| chunk.part) else {
            return Err(Status::invalid_argument(
                "snapshot stream ended before the last file was complete",
            ));
        };
        let Some(partial) = slot.partial.take() else {
            break;
        };
        let written = tokio::task::spawn_blocking(move || partial.write(&data)).await;
        match written.map_err(io::Error::other).map_err(PartError::Io) {
            Ok((partial, Ok(()))) => slot.partial = Some(partial),
            Ok((partial, Err(PartError::Part(what)))) => {
                // The earlier parts are valid: the sender may resume after them.
                slot.partial = Some(partial);
                return Err(Status::aborted(what));
            }
            Ok((_, Err(fault))) | Err(fault) => return Err(fault.into_status()),
        }
    }
    let Some(partial) = slot.partial.take() else {
        return Err(Status::internal("snapshot state lost"));
    };
    let inbox = shared
        .inbox
        .get()
        .ok_or_else(|| Status::unavailable("raft is not started yet"))?;
    support::failpoint::point!("snapshotBeforeFinish");
    let finished = tokio::task::spawn_blocking(move || partial.finish()).await;
    let finished = finished.map_err(io::Error::other).flatten();
    let (message, dir) = finished.map_err(|error| PartError::Io(error).into_status())?;
    support::failpoint::point!("snapshotAfterReceive");
    let dir = verify(inbox.clone(), sender.member, dir).await?;
    inbox
        .install_snapshot(message, dir)
        .map_err(|error| Status::unavailable(error.to_string()))
}

/// Compares the checksums within the files. Those of the transfer only show that the sender has the same bytes.
async fn verify(inbox: Arc<dyn Inbox>, sender: MemberId, dir: PathBuf) -> Result<PathBuf, Status> {
    let verified = tokio::task::spawn_blocking(move || {
        let mut guard = TempDirGuard(Some(dir.clone()));
        inbox.verify_snapshot(&dir)?;
        guard.0 = None;
        Ok(dir)
    });
    let verified = verified.await.unwrap_or_else(|error| Err(error.to_string()));
    verified.map_err(|reason: String| {
        tracing::error!(
            peer = %sender, reason,
            "rejected a snapshot that failed its verification; if this repeats, move the leadership and check the sender's disk"
        );
        Status::data_loss(reason)
    })
}

async fn next(chunks: &mut Streaming<SnapshotChunk>) -> Result<Option<SnapshotChunk>, Status> {
    let chunk = tokio::time::timeout(STALL, chunks.message()).await;
    chunk.map_err(|_| Status::deadline_exceeded("timed out waiting for the sender"))?
}

/// Ownership of a sender's slot by one call. Releases the slot when dropped.
struct SlotGuard {
    shared: Arc<Shared>,
    sender: MemberId,
    id: u64,
    /// Kept for resumption when the call ends.
    partial: Option<Partial>,
}

impl Drop for SlotGuard {
    fn drop(&mut self) {
        let partial = self.partial.take();
        let keep = partial.is_some();
        self.shared.receiver.release(self.sender, partial);
        if keep {
            let (shared, sender, id) = (self.shared.clone(), self.sender, self.id);
            self.shared.runtime.spawn(async move {
                tokio::time::sleep(RESUME_TIMEOUT).await;
                shared.receiver.expire(sender, id);
            });
        }
    }
}

/// Error while storing a part.
#[derive(Debug)]
pub(super) enum PartError {
    /// The part is invalid; nothing was written.
    Part(String),
    /// The completed file is corrupt, which invalidates the whole snapshot.
    File(String),
    Io(io::Error),
}

impl PartError {
    pub(super) fn into_status(self) -> Status {
        match self {
            Self::Part(what) | Self::File(what) => Status::data_loss(what),
            Self::Io(error) => Status::resource_exhausted(format!("cannot save the snapshot: {error}")),
        }
    }
}

/// A partially received snapshot.
pub(super) struct Partial {
    begin: SnapshotBegin,
    dir: TempDirGuard,
    /// Index of the file being written, and the number of bytes written to it.
    file: usize,
    offset: u64,
    crc: u32,
    handle: Option<File>,
    sync: FileSync,
}

impl Partial {
    pub(super) fn new(begin: SnapshotBegin, dir: PathBuf) -> Partial {
        Partial {
            begin,
            dir: TempDirGuard(Some(dir)),
            file: 0,
            offset: 0,
            crc: 0,
            handle: None,
            sync: FileSync::default(),
        }
    }

    pub(super) fn is_complete(&self) -> bool {
        self.file == self.begin.files.len()
    }

    pub(super) fn write(mut self, data: &SnapshotData) -> (Self, Result<(), PartError>) {
        let result = self.try_write(data);
        (self, result)
    }

    fn try_write(&mut self, data: &SnapshotData) -> Result<(), PartError> {
        let part =
            |what: &str| PartError::Part(format!("part at {} of file {}: {what}", data.offset, data.file));
        let file = self
            .begin
            .files
            .get(self.file)
            .ok_or_else(|| part("unknown file"))?;
        let bytes = data.data.len() as u64;
        if (data.file as usize, data.offset) != (self.file, self.offset) {
            return Err(part("out of order"));
        }
        // An empty part would make no progress, except for an empty file.
        if data.data.len() > PART_BYTES_MAX
            || bytes > file.bytes - self.offset
            || (bytes == 0 && file.bytes > 0)
        {
            return Err(part("invalid length"));
        }
        if crc32c::crc32c(&data.data) != data.crc {
            return Err(part("checksum mismatch"));
        }
        let handle = match &mut self.handle {
            Some(handle) => handle,
            none => none.insert(self.dir.create(&file.name).map_err(PartError::Io)?),
        };
        support::failpoint::point!("snapshotBeforePart");
        handle.write_all(&data.data).map_err(PartError::Io)?;
        self.offset += bytes;
        self.crc = crc32c::crc32c_append(self.crc, &data.data);
        if self.offset == file.bytes {
            if data.file_crc != Some(self.crc) {
                return Err(PartError::File(format!(
                    "checksum mismatch of file {}",
                    file.name
                )));
            }
            support::failpoint::point!("snapshotBeforeFileSync");
            if let Some(complete) = self.handle.take() {
                self.sync.begin(complete).map_err(PartError::Io)?;
            }
            (self.file, self.offset, self.crc) = (self.file + 1, 0, 0);
        }
        Ok(())
    }

    /// Makes the last file and the directories durable, and returns the snapshot's message and directory.
    pub(super) fn finish(mut self) -> io::Result<(Bytes, PathBuf)> {
        let Some(dir) = self.dir.0.clone() else {
            return Err(io::ErrorKind::NotFound.into());
        };
        self.sync.wait()?;
        fs::create_dir_all(&dir)?;
        sync_dirs(&dir)?;
        sync_parent(&dir)?;
        self.dir.0 = None;
        Ok((self.begin.message, dir))
    }
}

fn sync_dirs(dir: &Path) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            sync_dirs(&entry.path())?;
        }
    }
    sync_dir(dir)
}

/// Directory that is removed on drop unless ownership was passed on.
struct TempDirGuard(Option<PathBuf>);

impl TempDirGuard {
    fn create(&self, name: &str) -> io::Result<File> {
        let path = self
            .0
            .as_deref()
            .and_then(|dir| file_path(dir, name))
            .ok_or(io::ErrorKind::InvalidInput)?;
        if let Some(parent) = path.parent() {
            fs::create_dir_all(parent)?;
        }
        OpenOptions::new().write(true).create_new(true).open(path)
    }
}

impl Drop for TempDirGuard {
    fn drop(&mut self) {
        if let Some(dir) = &self.0
            && let Err(error) = fs::remove_dir_all(dir)
            && error.kind() != io::ErrorKind::NotFound
        {
            tracing::warn!(dir = %dir.display(), %error, "failed to remove incomplete snapshot");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::file_sync::tests::unsyncable;
    use super::*;

    #[test]
    fn a_snapshot_whose_last_file_is_not_durable_is_discarded() {
        let scratch = tempfile::tempdir().unwrap();
        let dir = scratch.path().join("snapshot");
        fs::create_dir(&dir).unwrap();
        let mut partial = Partial::new(SnapshotBegin::default(), dir.clone());
        partial.sync.begin(unsyncable()).unwrap();
        partial.finish().unwrap_err();
        assert!(!dir.exists());
    }
}
