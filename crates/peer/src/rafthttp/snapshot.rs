//! Transfer of snapshots between members that run etcd and this one. Each is one request, which cannot be resumed.

use crate::rafthttp::client::{RequestBody, read};
use crate::rafthttp::codec::message::Message;
use crate::rafthttp::codec::snapshot_body::{
    SnapshotMetadata, data, decode_message, encode_message, metadata, with_snapshot, without_data,
};
use crate::rafthttp::databases::Export;
use crate::rafthttp::remote_member::RemoteMember;
use crate::rafthttp::shared::Shared;
use bytes::{Bytes, BytesMut};
use http::{Method, StatusCode};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::{Frame, Incoming};
use model::MemberId;
use parking_lot::Mutex;
use raft_engine::Checkpoint;
use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio::sync::mpsc;
use tokio::time::Instant;

/// Size of the parts in which a database is sent, in bytes.
const PART_BYTES: usize = 256 << 10;

/// Timeout for the next part of a database. etcd itself waits for 5 seconds.
const PART_TIMEOUT: Duration = Duration::from_secs(30);

/// Time for the receiver to save a database, counted from the last part. A member that runs Quorate converts it too.
const SAVE_TIMEOUT: Duration = Duration::from_secs(600);

/// Interval between checks for progress.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Sends the current state to a member that runs etcd, and reports the outcome to raft. `message` is raft's snapshot
/// message. The checkpoint that belongs to it is not needed: as etcd does, this sends a newer state.
pub(crate) async fn send_snapshot(
    shared: Arc<Shared>,
    member: Arc<RemoteMember>,
    message: Bytes,
    checkpoint: Checkpoint,
) {
    let peer = member.id;
    let Ok(_permit) = shared.snapshots.acquire().await else {
        return;
    };
    tracing::info!(%peer, index = checkpoint.index(), "sending database snapshot to etcd");
    match transfer(&shared, &member, message).await {
        Ok((index, bytes)) => {
            tracing::info!(%peer, index, bytes, "sent database snapshot to etcd");
            shared.report_snapshot(peer, true);
            // etcd 3.7 rejects all requests after loading a snapshot until it applies another entry. Without this one,
            // it would never become ready in a cluster without writes.
            if let Some(inbox) = shared.inbox.get() {
                inbox.append_empty_entry();
            }
        }
        Err(reason) => {
            tracing::warn!(%peer, reason, "failed to send database snapshot to etcd");
            shared.report_snapshot(peer, false);
        }
    }
}

async fn transfer(shared: &Shared, member: &RemoteMember, message: Bytes) -> Result<(u64, u64), String> {
    // Reads the whole store once. Only then may the request begin, because etcd does not wait long for the next part.
    let export = shared
        .databases
        .export()
        .await
        .map_err(|error| error.to_string())?;
    let (index, bytes) = (export.metadata.index, export.bytes);
    let message = Message::decode(message)?;
    let data = state_machine::membership::v2_store(&export.members, &export.removed, &export.version, index);
    let message = with_snapshot(&message, &export.metadata, &data)?;
    let mut connection = shared.client(member.id).connect_any(&member.urls()).await?;
    let progress = Arc::new(Mutex::new(Progress::Sending(Instant::now())));
    let (body, _parts) = database_body(encode_message(&message), export, progress.clone());
    let answer = async {
        let response = connection.send(Method::POST, "/raft/snapshot", "application/octet-stream", body);
        read(response.await?).await
    };
    let answer = tokio::select! {
        answer = answer => answer?,
        () = stalled(&progress) => return Err("timed out waiting for the receiver".to_owned()),
    };
    match answer.status {
        StatusCode::NO_CONTENT => Ok((index, bytes)),
        _ => Err(answer.reason()),
    }
}

/// Progress of a transfer, with the time at which it began or last advanced.
enum Progress {
    Sending(Instant),
    Sent(Instant),
}

/// Completes when a transfer makes no progress any more.
async fn stalled(progress: &Mutex<Progress>) {
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let is_stalled = match &*progress.lock() {
            Progress::Sending(since) => since.elapsed() > PART_TIMEOUT,
            Progress::Sent(since) => since.elapsed() > SAVE_TIMEOUT,
        };
        if is_stalled {
            return;
        }
    }
}

/// Ends the writing thread, and with it its view of the store, on drop. A connection can outlive its request while the
/// receiver does not read.
struct CloseOnDrop(Arc<Mutex<mpsc::Receiver<io::Result<Frame<Bytes>>>>>);

impl Drop for CloseOnDrop {
    fn drop(&mut self) {
        self.0.lock().close();
    }
}

/// Returns a body with the message and the database, which a separate thread writes as it is sent.
fn database_body(
    message: Bytes,
    export: Export,
    progress: Arc<Mutex<Progress>>,
) -> (RequestBody, CloseOnDrop) {
    let (sender, receiver) = mpsc::channel::<io::Result<Frame<Bytes>>>(4);
    // The channel is empty.
    let _ = sender.try_send(Ok(Frame::data(message)));
    let is_complete = Arc::new(AtomicBool::new(false));
    let completed = is_complete.clone();
    tokio::task::spawn_blocking(move || {
        let mut writer = ChannelWriter {
            sender: sender.clone(),
            part: BytesMut::new(),
            progress: progress.clone(),
        };
        match (export.write)(&mut writer).and_then(|()| writer.flush()) {
            Ok(()) => {
                completed.store(true, Ordering::Release);
                *progress.lock() = Progress::Sent(Instant::now());
            }
            // Ends the request without its last chunk, so that etcd does not accept a partial database.
            Err(error) => drop(sender.blocking_send(Err(error))),
        }
    });
    let receiver = Arc::new(Mutex::new(receiver));
    let guard = CloseOnDrop(receiver.clone());
    let parts = futures::stream::poll_fn(move |context| {
        receiver.lock().poll_recv(context).map(|part| match part {
            None if !is_complete.load(Ordering::Acquire) => Some(Err(io::ErrorKind::BrokenPipe.into())),
            part => part,
        })
    });
    (StreamBody::new(parts).boxed_unsync(), guard)
}

/// Writes to a channel in parts. Blocks while the channel is full.
struct ChannelWriter {
    sender: mpsc::Sender<io::Result<Frame<Bytes>>>,
    part: BytesMut,
    progress: Arc<Mutex<Progress>>,
}

impl Write for ChannelWriter {
    fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        self.part.extend_from_slice(data);
        if self.part.len() >= PART_BYTES {
            self.flush()?;
        }
        Ok(data.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        if self.part.is_empty() {
            return Ok(());
        }
        let part = self.part.split().freeze();
        let sent = self.sender.blocking_send(Ok(Frame::data(part)));
        *self.progress.lock() = Progress::Sending(Instant::now());
        sent.map_err(|_| io::ErrorKind::BrokenPipe.into())
    }
}

/// Receives a snapshot, converts it to a store, and passes it to raft. etcd keeps the log entries that follow until this
/// returns.
pub(crate) async fn receive_snapshot(
    shared: &Arc<Shared>,
    from: MemberId,
    mut body: Incoming,
) -> Result<(), String> {
    let Ok(_permit) = shared.snapshots.try_acquire() else {
        return Err("other snapshots are being transferred".to_owned());
    };
    let mut buffer = BytesMut::new();
    let message = loop {
        if let Some(message) = decode_message(&mut buffer)? {
            break message;
        }
        let part = next_part(&mut body).await?;
        buffer.extend_from_slice(&part.ok_or("the snapshot ends within its message")?);
    };
    if message.from != from.0 || message.to != shared.identity.member.0 {
        return Err("snapshot of another sender or for another member".to_owned());
    }
    let metadata = metadata(&message)?;
    tracing::info!(peer = %from, index = metadata.index, "receiving database snapshot from etcd");

    let number = shared.next_file.fetch_add(1, Ordering::Relaxed);
    let database = TempPath(shared.snapshot_dir.join(format!("{from}-{number}.db")));
    let bytes = save(&database.0, buffer, &mut body)
        .await
        .map_err(|error| format!("cannot save the database: {error}"))?;
    let store = TempPath(shared.snapshot_dir.join(format!("{from}-{number}")));
    let store = import(shared, database, store, &metadata, data(&message)?).await?;
    let inbox = shared.inbox.get().ok_or("raft is not started yet")?;
    let message = without_data(&message)?;
    inbox
        .install_snapshot(message, store)
        .map_err(|error| error.to_string())?;
    tracing::info!(peer = %from, index = metadata.index, bytes, "received and converted database snapshot from etcd");
    Ok(())
}

async fn next_part(body: &mut Incoming) -> Result<Option<Bytes>, String> {
    match tokio::time::timeout(PART_TIMEOUT, body.frame()).await {
        Ok(Some(Ok(frame))) => Ok(Some(frame.into_data().unwrap_or_default())),
        Ok(Some(Err(error))) => Err(format!("lost connection: {error}")),
        Ok(None) => Ok(None),
        Err(_) => Err("timed out waiting for the sender".to_owned()),
    }
}

/// Writes the rest of a body to a file. Returns its length.
async fn save(path: &Path, begin: BytesMut, body: &mut Incoming) -> io::Result<u64> {
    let file = tokio::fs::File::create(path).await?;
    let mut file = tokio::io::BufWriter::with_capacity(1 << 20, file);
    let mut bytes = begin.len() as u64;
    file.write_all(&begin).await?;
    while let Some(part) = next_part(body).await.map_err(io::Error::other)? {
        bytes += part.len() as u64;
        file.write_all(&part).await?;
    }
    file.flush().await?;
    Ok(bytes)
}

/// Converts a database to a store, and returns the directory of the store. A store at another position in the log would
/// stop this member when it is installed.
async fn import(
    shared: &Shared,
    database: TempPath,
    mut store: TempPath,
    expected: &SnapshotMetadata,
    v2_store: Bytes,
) -> Result<PathBuf, String> {
    let (databases, configuration) = (shared.databases.clone(), expected.configuration.clone());
    let converted = tokio::task::spawn_blocking(move || {
        let position = databases.import(&database.0, &store.0, &configuration, &v2_store)?;
        Ok::<_, io::Error>((position, std::mem::take(&mut store.0)))
    });
    let ((index, term), store) = converted
        .await
        .map_err(|error| error.to_string())?
        .map_err(|error| error.to_string())?;
    if (index, term) != (expected.index, expected.term) {
        let _ = fs::remove_dir_all(&store);
        return Err(format!(
            "the database contains the state of index {index} and term {term}, but the snapshot is of index {} and term {}",
            expected.index, expected.term
        ));
    }
    Ok(store)
}

/// A file or directory that is removed on drop. Empty if ownership was passed on.
struct TempPath(PathBuf);

impl Drop for TempPath {
    fn drop(&mut self) {
        if self.0.as_os_str().is_empty() {
            return;
        }
        let removed = match self.0.is_dir() {
            true => fs::remove_dir_all(&self.0),
            false => fs::remove_file(&self.0),
        };
        if let Err(error) = removed
            && error.kind() != io::ErrorKind::NotFound
        {
            tracing::warn!(path = %self.0.display(), %error, "failed to remove temporary snapshot");
        }
    }
}

/// Fault: the request ends normally after a panic of the export, and etcd accepts a partial database.
#[cfg(test)]
#[tokio::test]
async fn an_export_that_panics_fails_the_request() {
    let export = Export {
        metadata: SnapshotMetadata::default(),
        members: Vec::new(),
        removed: Vec::new(),
        version: String::new(),
        bytes: 1,
        write: Box::new(|_| panic!("injected failure")),
    };
    let progress = Arc::new(Mutex::new(Progress::Sending(Instant::now())));
    let (body, _parts) = database_body(Bytes::new(), export, progress);
    assert!(body.collect().await.is_err());
}
