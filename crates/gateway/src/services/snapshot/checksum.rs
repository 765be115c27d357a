//! Computes the SHA-256 of a snapshot on its own thread. Without SHA instructions, that takes longer than reading the store.

use super::BATCH_BLOBS;
use bytes::Bytes;
use ring::digest::{Context, Digest, SHA256};
use std::io;
use std::mem;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread::JoinHandle;

/// A checksum in progress. Its thread ends when it is dropped.
pub(super) struct Checksum {
    batch: Vec<Bytes>,
    /// `None` marks the end.
    sender: SyncSender<Option<Vec<Bytes>>>,
    thread: Option<JoinHandle<Digest>>,
}

impl Checksum {
    pub(super) fn start() -> io::Result<Checksum> {
        let (sender, receiver) = sync_channel::<Option<Vec<Bytes>>>(1);
        let hash = move || {
            let mut context = Context::new(&SHA256);
            while let Ok(Some(batch)) = receiver.recv() {
                batch.iter().for_each(|blob| context.update(blob));
            }
            context.finish()
        };
        let thread = std::thread::Builder::new().name("snapshot-hash".into());
        Ok(Checksum {
            batch: Vec::new(),
            sender,
            thread: Some(thread.spawn(hash)?),
        })
    }

    /// Adds the next blob. Blocks while the thread lags.
    pub(super) fn add(&mut self, blob: Bytes) {
        self.batch.push(blob);
        if self.batch.len() == BATCH_BLOBS {
            self.send_batch();
        }
    }

    /// Returns the checksum of all blobs.
    pub(super) fn finish(&mut self) -> io::Result<Bytes> {
        self.send_batch();
        let _ = self.sender.send(None);
        match self.thread.take().map(JoinHandle::join) {
            Some(Ok(digest)) => Ok(Bytes::copy_from_slice(digest.as_ref())),
            _ => Err(io::Error::other("cannot compute the checksum of the snapshot")),
        }
    }

    fn send_batch(&mut self) {
        // Fails only after a panic of the thread, which `finish` reports.
        let _ = self.sender.send(Some(mem::take(&mut self.batch)));
    }
}
