//! Sending a snapshot.

use super::{CHUNK_BYTES_MAX, PART_BYTES_MAX};
use crate::checksum;
use crate::connection::peer::PeerConnection;
use crate::connection::{chain, connect};
use crate::shared::Shared;
use api::quorate::peer::peer_client::PeerClient;
use api::quorate::peer::snapshot_chunk::Part;
use api::quorate::peer::{SnapshotBegin, SnapshotChunk, SnapshotData, SnapshotFile, SnapshotProgress};
use bytes::Bytes;
use raft_engine::Checkpoint;
use std::collections::hash_map::RandomState;
use std::fs::{self, File};
use std::hash::BuildHasher;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Request, Status, Streaming};

/// Consecutive attempts without progress before the transfer fails.
const ATTEMPTS_MAX: u32 = 5;

/// Pause after the first of these attempts; grows linearly.
const PAUSE: Duration = Duration::from_millis(200);

/// Limits of the pause after the receiver could not save the files. Between them, it is four times as long as the transfer.
/// Raft would send all files again at once, and a full disk rarely gains space that fast.
const UNSAVED_PAUSE_MIN: Duration = Duration::from_secs(5);
const UNSAVED_PAUSE_MAX: Duration = Duration::from_secs(60);

/// Timeout for the receiver to accept a part. Longer stalls do not resolve by waiting.
const STALL: Duration = Duration::from_secs(30);

/// Time for the receiver to sync and verify all files, plus a second for each [`FINISH_BYTES_PER_SECOND`]. Without a
/// limit, a receiver whose disk hangs would keep the checkpoint, and block the transfers to other members.
const FINISH_TIMEOUT: Duration = Duration::from_secs(600);
const FINISH_BYTES_PER_SECOND: u64 = 1 << 20;

/// Sends a snapshot to a member, with retries, and reports the outcome to raft.
pub(crate) async fn send(
    shared: Arc<Shared>,
    peer: Arc<PeerConnection>,
    message: Bytes,
    checkpoint: Checkpoint,
) {
    let id = peer.id;
    let Ok(permit) = shared.sending.acquire().await else {
        return;
    };
    tracing::info!(peer = %id, index = checkpoint.index(), "sending database snapshot");
    support::failpoint::point!("snapshotBeforeSend");
    let (metrics, began) = (shared.metrics.sending(id), Instant::now());
    match transfer(&shared, &peer, message, checkpoint.path()).await {
        Ok(bytes) => {
            metrics.done();
            tracing::info!(peer = %id, index = checkpoint.index(), bytes, "sent database snapshot");
            support::failpoint::point!("snapshotAfterSend");
            shared.report_snapshot(id, true);
        }
        Err(Failure { reason, is_unsaved }) => {
            tracing::warn!(peer = %id, index = checkpoint.index(), reason, "failed to send database snapshot");
            drop((metrics, permit));
            if is_unsaved {
                tokio::time::sleep((4 * began.elapsed()).clamp(UNSAVED_PAUSE_MIN, UNSAVED_PAUSE_MAX)).await;
            }
            shared.report_snapshot(id, false);
        }
    }
    // Dropping the last clone of `checkpoint`, here, deletes the files.
}

/// Error of a whole transfer.
struct Failure {
    reason: String,
    /// Whether the receiver could not save the files.
    is_unsaved: bool,
}

async fn transfer(
    shared: &Shared,
    peer: &PeerConnection,
    message: Bytes,
    dir: &Path,
) -> Result<u64, Failure> {
    let failure = |reason: String, is_unsaved: bool| Failure { reason, is_unsaved };
    let listed = dir.to_owned();
    let files = blocking(move || list(&listed))
        .await
        .map_err(|error| failure(format!("cannot list the files: {error}"), false))?;
    let bytes = files.iter().map(|file| file.bytes).sum();
    // Random, so that no other sender uses the same ID, nor this one after a restart.
    let id = RandomState::new().hash_one(shared.identity.member.0);
    let mut begin = SnapshotBegin {
        id,
        message,
        files,
        crc: 0,
    };
    begin.crc = checksum::of_begin(&begin);
    let mut progressed = (0, 0);
    let mut attempts = 0;
    loop {
        let reason = match attempt(shared, peer, &begin, dir).await {
            Ok(()) => return Ok(bytes),
            Err(AttemptError::Permanent(reason)) => return Err(failure(reason, false)),
            Err(AttemptError::Unsaved(reason)) => return Err(failure(reason, true)),
            Err(AttemptError::Interrupted { received, reason }) => {
                if received > progressed {
                    progressed = received;
                    attempts = 0;
                }
                reason
            }
        };
        attempts += 1;
        if attempts == ATTEMPTS_MAX {
            return Err(failure(reason, false));
        }
        tracing::debug!(peer = %peer.id, reason, "database snapshot transfer interrupted; retrying");
        tokio::time::sleep(PAUSE * attempts).await;
    }
}

/// Error of one attempt.
enum AttemptError {
    /// Worth a retry. `received` is the file and offset up to which the receiver had the snapshot at the start.
    Interrupted {
        received: (u32, u64),
        reason: String,
    },
    Permanent(String),
    /// The receiver could not save the files.
    Unsaved(String),
}

impl AttemptError {
    fn from_status(received: (u32, u64), status: &Status) -> Self {
        let reason = chain(status);
        match status.code() {
            Code::ResourceExhausted => Self::Unsaved(reason),
            Code::FailedPrecondition | Code::InvalidArgument | Code::DataLoss => Self::Permanent(reason),
            _ => Self::Interrupted { received, reason },
        }
    }
}

async fn attempt(
    shared: &Shared,
    peer: &PeerConnection,
    begin: &SnapshotBegin,
    dir: &Path,
) -> Result<(), AttemptError> {
    let none = (0, 0);
    let interrupted = |reason: String| AttemptError::Interrupted {
        received: none,
        reason,
    };
    let mut channel = Err(interrupted("peer has no URL".to_owned()));
    for url in peer.urls() {
        channel = connect(&shared.connector, &url, shared.connect_timeout)
            .await
            .map_err(|e| interrupted(e.to_string()));
        if channel.is_ok() {
            break;
        }
    }
    let (chunks, stream) = mpsc::channel(2);
    let first = SnapshotChunk {
        part: Some(Part::Begin(begin.clone())),
    };
    let _ = chunks.try_send(first);
    let mut request = Request::new(ReceiverStream::new(stream));
    shared.add_sender_headers(request.metadata_mut(), peer.id);
    let mut client = PeerClient::new(channel?).max_encoding_message_size(CHUNK_BYTES_MAX);
    let response = tokio::time::timeout(STALL, client.snapshot(request)).await;
    let response = response.map_err(|_| interrupted("timed out waiting for the receiver".to_owned()))?;
    let mut progress = response
        .map_err(|status| AttemptError::from_status(none, &status))?
        .into_inner();
    let start = tokio::time::timeout(STALL, next(&mut progress)).await;
    let start = start
        .map_err(|_| interrupted("timed out waiting for the receiver".to_owned()))?
        .map_err(|status| AttemptError::from_status(none, &status))?;
    let received = (start.file, start.offset);
    if start.done {
        return Ok(());
    }

    let interrupted = |reason: String| AttemptError::Interrupted { received, reason };
    let mut reader = PartReader::new(dir, &begin.files, start.file as usize);
    reader = {
        let offset = start.offset;
        blocking(move || reader.skip(offset))
            .await
            .map_err(|error| AttemptError::Permanent(error.to_string()))?
    };
    loop {
        let (returned, part) = blocking(move || reader.next())
            .await
            .map_err(|error| AttemptError::Permanent(error.to_string()))?;
        reader = returned;
        let Some(part) = part else { break };
        let bytes = part.data.len() as u64;
        let chunk = SnapshotChunk {
            part: Some(Part::Data(part)),
        };
        tokio::select! {
            sent = tokio::time::timeout(STALL, chunks.send(chunk)) => match sent {
                // The stream was closed; the response has the reason.
                Ok(Err(_)) => break,
                Ok(Ok(())) => {}
                Err(_) => return Err(interrupted("timed out sending to the receiver".to_owned())),
            },
            end = next(&mut progress) => {
                return match end {
                    Ok(_) => Err(AttemptError::Permanent("the receiver reported completion before the end of the snapshot".to_owned())),
                    Err(status) => Err(AttemptError::from_status(received, &status)),
                };
            }
        }
        if shared.snapshot_rate > 0 {
            tokio::time::sleep(Duration::from_secs_f64(
                bytes as f64 / shared.snapshot_rate as f64,
            ))
            .await;
        }
    }
    drop(chunks);
    let bytes: u64 = begin.files.iter().map(|file| file.bytes).sum();
    let limit = FINISH_TIMEOUT + Duration::from_secs(bytes / FINISH_BYTES_PER_SECOND);
    let end = tokio::time::timeout(limit, next(&mut progress)).await;
    match end.map_err(|_| {
        AttemptError::Permanent("timed out waiting for the receiver to save the files".to_owned())
    })? {
        Ok(end) if end.done => Ok(()),
        Ok(_) => Err(AttemptError::Permanent(
            "the receiver expects more data than the snapshot has".to_owned(),
        )),
        Err(status) => Err(AttemptError::from_status(received, &status)),
    }
}

async fn next(progress: &mut Streaming<SnapshotProgress>) -> Result<SnapshotProgress, Status> {
    progress
        .message()
        .await?
        .ok_or_else(|| Status::unavailable("the receiver closed the stream"))
}

/// Runs file operations on a blocking thread.
pub(super) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    tokio::task::spawn_blocking(work)
        .await
        .map_err(io::Error::other)?
}

/// Lists all files below a directory, sorted by name.
pub(super) fn list(dir: &Path) -> io::Result<Vec<SnapshotFile>> {
    let mut files = Vec::new();
    let mut dirs = vec![PathBuf::new()];
    while let Some(below) = dirs.pop() {
        for entry in fs::read_dir(dir.join(&below))? {
            let entry = entry?;
            let path = below.join(entry.file_name());
            let kind = entry.file_type()?;
            if kind.is_dir() {
                dirs.push(path);
            } else if kind.is_file() {
                let name = path.into_os_string().into_string();
                let name = name.map_err(|name| {
                    io::Error::other(format!("file name {} is not valid UTF-8", name.display()))
                })?;
                files.push(SnapshotFile {
                    name,
                    bytes: entry.metadata()?.len(),
                });
            }
        }
    }
    files.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(files)
}

/// Reads files in parts.
pub(super) struct PartReader {
    dir: PathBuf,
    files: Vec<SnapshotFile>,
    file: usize,
    offset: u64,
    /// Checksum of the current file up to `offset`.
    crc: u32,
    handle: Option<File>,
}

impl PartReader {
    pub(super) fn new(dir: &Path, files: &[SnapshotFile], file: usize) -> Self {
        Self {
            dir: dir.to_owned(),
            files: files.to_vec(),
            file,
            offset: 0,
            crc: 0,
            handle: None,
        }
    }

    /// Advances to an offset of the current file. Reads the data before it for the file's checksum.
    fn skip(mut self, offset: u64) -> io::Result<Self> {
        if offset > self.files.get(self.file).map_or(0, |file| file.bytes) {
            return Err(io::Error::other(
                "the receiver reported an offset beyond the end of the file",
            ));
        }
        while self.offset < offset {
            let bytes = (offset - self.offset).min(PART_BYTES_MAX as u64) as usize;
            self.read(bytes)?;
        }
        Ok(self)
    }

    pub(super) fn next(mut self) -> io::Result<(Self, Option<SnapshotData>)> {
        let Some(bytes) = self.files.get(self.file).map(|file| file.bytes) else {
            return Ok((self, None));
        };
        let (file, offset) = (self.file as u32, self.offset);
        let data = self.read((bytes - offset).min(PART_BYTES_MAX as u64) as usize)?;
        let last = self.offset == bytes;
        let part = SnapshotData {
            file,
            offset,
            crc: crc32c::crc32c(&data),
            file_crc: last.then_some(self.crc),
            data: data.into(),
        };
        if last {
            (self.file, self.offset, self.crc, self.handle) = (self.file + 1, 0, 0, None);
        }
        Ok((self, Some(part)))
    }

    fn read(&mut self, bytes: usize) -> io::Result<Vec<u8>> {
        let path = self.dir.join(&self.files[self.file].name);
        let handle = match &mut self.handle {
            Some(handle) => handle,
            none => {
                let mut file = File::open(path)?;
                file.seek(SeekFrom::Start(self.offset))?;
                none.insert(file)
            }
        };
        let mut data = vec![0; bytes];
        handle.read_exact(&mut data)?;
        self.offset += bytes as u64;
        self.crc = crc32c::crc32c_append(self.crc, &data);
        Ok(data)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: the sender repeats a corrupt snapshot, or fills the receiver's disk again without a pause.
    #[test]
    fn only_interruptions_are_retried() {
        let error = |code| AttemptError::from_status((0, 0), &Status::new(code, ""));
        assert!(matches!(error(Code::ResourceExhausted), AttemptError::Unsaved(_)));
        assert!(matches!(error(Code::DataLoss), AttemptError::Permanent(_)));
        assert!(matches!(error(Code::Aborted), AttemptError::Interrupted { .. }));
    }

    /// Fault: a transfer cannot resume within a file, or at an empty one.
    #[test]
    fn a_resumed_file_continues_at_the_offset_and_has_its_whole_checksum() {
        let dir = tempfile::tempdir().unwrap();
        for (len, offset) in [(0, 0), (9, 4), (600_000, 599_000)] {
            let content: Vec<u8> = (0..len).map(|at| (at % 251) as u8).collect();
            fs::write(dir.path().join("file"), &content).unwrap();
            let reader = PartReader::new(dir.path(), &list(dir.path()).unwrap(), 0);
            let part = reader.skip(offset).unwrap().next().unwrap().1.unwrap();
            assert_eq!(
                (part.offset, &part.data[..]),
                (offset, &content[offset as usize..])
            );
            assert_eq!(part.file_crc, Some(crc32c::crc32c(&content)));
        }
    }
}
