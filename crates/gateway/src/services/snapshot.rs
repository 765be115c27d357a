//! Streams a snapshot: the backup file in blobs, then the SHA-256 of the whole file.

mod checksum;
mod spill;

use crate::messages::responses::Responses;
use crate::options::SnapshotWriter;
use crate::shared::Shared;
use admission::saturation::Limit;
use bytes::Bytes;
use checksum::Checksum;
use futures::{StreamExt, TryStreamExt, stream};
use model::pb::etcdserverpb as pb;
use spill::Spill;
use std::io::{self, Write};
use std::mem;
use std::sync::Arc;
use tokio::sync::mpsc;
use tokio::task::spawn_blocking;
use tokio::time::Instant;
use tonic::Status;

/// Size of a blob: whole pages, in a message of at most 32 KiB. For each larger message, as with etcd's blobs of 32 KiB,
/// grpc-go takes a buffer of 1 MiB and fills it with zeros, which is most of the work of `etcdctl snapshot save`.
const BLOB_BYTES: usize = 28 * 1024;
/// Number of blobs per batch, which share the cost of waking the other thread.
const BATCH_BLOBS: usize = 16;
/// Number of batches that can be buffered for the client.
const BATCHES_AHEAD: usize = 2;
/// Maximum number of concurrent snapshots. Each holds a thread, and a view of the store or a file, until its client has read it.
pub(crate) const SNAPSHOTS_MAX: usize = 16;

type Batch = Result<Vec<pb::SnapshotResponse>, Status>;

/// Streams the backup while it is written. It is buffered on disk only for a slow client; see [`spill`].
pub(super) async fn blobs(
    shared: Arc<Shared>,
    source: node::SnapshotSource,
    writer: SnapshotWriter,
) -> Result<Responses<pb::SnapshotResponse>, Status> {
    let Ok(permit) = Arc::clone(&shared.snapshots).try_acquire_owned() else {
        shared.memory.saturation().reach(Limit::Snapshots);
        return Err(Status::resource_exhausted(format!(
            "too many concurrent snapshots (maximum {SNAPSHOTS_MAX}); retry when one has finished"
        )));
    };
    let (version, timer) = (source.version.clone(), shared.node.maintenance().time_snapshot());
    let prepare = move || {
        let compacted_bytes = source.view.compacted_bytes().map_err(io::Error::other)?;
        writer(source).map(|backup| (backup, compacted_bytes))
    };
    let (backup, compacted_bytes) = spawn_blocking(prepare)
        .await
        .map_err(|error| Status::unknown(error.to_string()))?
        .map_err(|error| Status::unknown(error.to_string()))?;
    let (sender, mut receiver) = mpsc::channel::<Batch>(BATCHES_AHEAD);
    let cannot_start = |error| Status::unknown(format!("cannot start snapshot thread: {error}"));
    let checksum = Checksum::start().map_err(cannot_start)?;
    let write = move || {
        let _permit = permit;
        // Scripts search for these phrases of etcd.
        let (bytes, begin) = (backup.bytes, Instant::now());
        tracing::info!("total-bytes" = bytes, "sending database snapshot to client");
        let blobs = Blobs::new(bytes, version, checksum, sender.clone());
        let mut out = Spill::new(&shared, compacted_bytes, blobs);
        // Drops the view when it returns.
        let written = (backup.write)(&mut out);
        timer.observe_duration();
        match written.and_then(|()| out.end()) {
            Ok(()) => tracing::info!(
                "total-bytes" = bytes,
                took = ?begin.elapsed(),
                "successfully sent database snapshot to client"
            ),
            Err(error) => {
                tracing::warn!(%error, "failed to send database snapshot to client");
                // Fails only if the client has disconnected.
                let _ = sender.blocking_send(Err(Status::unknown(error.to_string())));
            }
        }
    };
    // At normal priority: people wait for a backup when all cores are busy, too. The runtime waits for the thread on shutdown,
    // because the store must stay open while it is read.
    let thread = std::thread::Builder::new()
        .name("snapshot".into())
        .spawn(write)
        .map_err(cannot_start)?;
    spawn_blocking(move || thread.join());
    let batches = stream::poll_fn(move |context| receiver.poll_recv(context));
    let responses = batches.map(|batch| batch.map(|batch| stream::iter(batch.into_iter().map(Ok))));
    Ok(Box::pin(responses.try_flatten()))
}

/// Splits the written bytes into blobs. Blocks while the client lags, and fails once it has disconnected.
struct Blobs {
    /// At most [`BLOB_BYTES`] long.
    blob: Vec<u8>,
    batch: Vec<pb::SnapshotResponse>,
    /// Number of bytes that follow `batch`.
    remaining: u64,
    checksum: Checksum,
    version: String,
    sender: mpsc::Sender<Batch>,
}

impl Blobs {
    fn new(bytes: u64, version: String, checksum: Checksum, sender: mpsc::Sender<Batch>) -> Blobs {
        Blobs {
            blob: Vec::with_capacity(BLOB_BYTES),
            batch: Vec::with_capacity(BATCH_BLOBS),
            remaining: bytes,
            checksum,
            version,
            sender,
        }
    }

    /// Sends the rest and the checksum.
    fn end(mut self) -> io::Result<()> {
        if !self.blob.is_empty() {
            self.finish_blob()?;
        }
        if self.remaining > 0 {
            return Err(io::Error::other(format!(
                "backup is {} bytes shorter than announced",
                self.remaining
            )));
        }
        let sum = self.checksum.finish()?;
        self.push(sum);
        self.send()
    }

    /// Completes the current blob.
    fn finish_blob(&mut self) -> io::Result<()> {
        let blob = Bytes::from(mem::replace(&mut self.blob, Vec::with_capacity(BLOB_BYTES)));
        self.checksum.add(blob.clone());
        let Some(remaining) = self.remaining.checked_sub(blob.len() as u64) else {
            return Err(io::Error::other("backup is longer than announced"));
        };
        self.remaining = remaining;
        self.push(blob);
        if self.batch.len() == BATCH_BLOBS {
            self.send()?;
        }
        Ok(())
    }

    fn push(&mut self, blob: Bytes) {
        self.batch.push(pb::SnapshotResponse {
            header: None,
            remaining_bytes: self.remaining,
            blob,
            version: self.version.clone(),
        });
    }

    fn send(&mut self) -> io::Result<()> {
        let batch = mem::replace(&mut self.batch, Vec::with_capacity(BATCH_BLOBS));
        let sent = self.sender.blocking_send(Ok(batch));
        sent.map_err(|_| io::Error::new(io::ErrorKind::BrokenPipe, "client disconnected"))
    }
}

impl Write for Blobs {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let len = bytes.len().min(BLOB_BYTES - self.blob.len());
        self.blob.extend_from_slice(&bytes[..len]);
        if self.blob.len() == BLOB_BYTES {
            self.finish_blob()?;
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
    use sha2::{Digest, Sha256};

    /// Writes `len` bytes in parts of odd sizes, after announcing `bytes`.
    fn sent(bytes: u64, len: usize) -> (io::Result<()>, Vec<pb::SnapshotResponse>) {
        let (sender, mut receiver) = mpsc::channel(BATCHES_AHEAD);
        let writer = std::thread::spawn(move || {
            let mut out = Blobs::new(bytes, "3.7.0".into(), Checksum::start()?, sender);
            for part in vec![7; len].chunks(5001) {
                out.write_all(part)?;
            }
            out.end()
        });
        let mut responses = Vec::new();
        while let Some(batch) = receiver.blocking_recv() {
            responses.extend(batch.unwrap());
        }
        (writer.join().unwrap(), responses)
    }

    #[test]
    fn blobs_count_down_and_the_checksum_comes_last() {
        for len in [0, 1, BLOB_BYTES, 40 * BLOB_BYTES, 40 * BLOB_BYTES + 512] {
            let (result, responses) = sent(len as u64, len);
            result.unwrap();
            let (sum, blobs) = responses.split_last().unwrap();
            let bytes: Vec<u8> = blobs.iter().flat_map(|blob| blob.blob.to_vec()).collect();
            assert_eq!(bytes, vec![7; len]);
            assert_eq!(sum.blob[..], Sha256::digest(&bytes)[..]);
            let mut left = len as u64;
            for blob in blobs {
                left -= blob.blob.len() as u64;
                assert_eq!(blob.remaining_bytes, left);
            }
        }
    }

    /// Without the check, etcdctl would save a truncated file with a valid checksum.
    #[test]
    fn a_backup_of_unexpected_length_has_no_checksum() {
        for (announced, len) in [(10 << 20, 9 << 20), (1 << 20, (1 << 20) + 1)] {
            let (result, responses) = sent(announced, len);
            result.unwrap_err();
            assert!(responses.iter().all(|response| response.blob.len() == BLOB_BYTES));
        }
    }

    #[test]
    fn a_disconnected_client_stops_the_backup() {
        let (sender, receiver) = mpsc::channel(BATCHES_AHEAD);
        drop(receiver);
        let mut out = Blobs::new(1 << 30, String::new(), Checksum::start().unwrap(), sender);
        let error = out.write_all(&vec![0; 1 << 20]).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::BrokenPipe);
    }
}
