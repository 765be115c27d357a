//! Does the I/O of the operations of the state machine. It decides nothing, and ends none of them.

use crate::catalog::inventory::Verdict;
use crate::destination::Created;
use crate::destination::download::collect;
use crate::destination::progress::Progress;
use crate::format::claim::Claim;
use crate::format::item::{Item, Kind};
use crate::format::seal::Unreadable;
use crate::format::trailer::{read_trailer, write_trailer};
use crate::machine::{Lane, Operation, Outcome};
use crate::upload::metrics::Metrics;
use crate::upload::snapshot_parts::{Layout, part_bytes, read_snapshot, read_snapshot_inline};
use crate::{
    Destination, DestinationOpener, Error, Key, Member, Notice, Object, Opener, Result, Sealer, Snapshot,
};
use bytes::{Buf, Bytes};
use futures::TryStreamExt;
use parking_lot::Mutex;
use std::io::{self, Read, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use tokio::sync::{mpsc, oneshot};

/// The way to the destination.
pub(crate) enum Access {
    /// Work that can block runs on other threads.
    Threads(DestinationOpener),
    /// All work runs in the task of the uploader.
    Inline(Destination),
}

pub(crate) struct Executor {
    access: Access,
    member: Arc<dyn Member>,
    key: Option<Key>,
    metrics: Metrics,
    /// `None` before the first request and after an error.
    destination: Mutex<Option<Destination>>,
    snapshot: Mutex<Option<Snapshot>>,
    progress: [Progress; Lane::ALL.len()],
    lacks_conditional_writes: AtomicBool,
    is_write_only: AtomicBool,
}

impl Executor {
    pub(crate) fn new(
        access: Access,
        member: Arc<dyn Member>,
        key: Option<Key>,
        metrics: Metrics,
    ) -> Executor {
        Executor {
            access,
            member,
            key,
            metrics,
            destination: Mutex::default(),
            snapshot: Mutex::default(),
            progress: Default::default(),
            lacks_conditional_writes: AtomicBool::new(false),
            is_write_only: AtomicBool::new(false),
        }
    }

    /// Returns whether the operation of a lane has advanced since the last call.
    pub(crate) fn has_advanced(&self, lane: Lane) -> bool {
        self.progress[lane as usize].has_advanced()
    }

    /// Cleans up after a lane was cancelled.
    pub(crate) fn cancel(&self, lane: Lane, was_running: bool) {
        self.progress[lane as usize].cancel();
        if lane == Lane::Snapshot {
            *self.snapshot.lock() = None;
        }
        // Later requests then wait in `open`, and do not queue their data behind a mount that hangs.
        if was_running && lane != Lane::Barrier {
            *self.destination.lock() = None;
        }
    }

    pub(crate) async fn run(self: Arc<Self>, lane: Lane, operation: Operation) -> Result<Outcome> {
        // Credentials that may not read must not make the destination grow for ever. The listing is then the only evidence.
        let unread = match (&operation, lane) {
            (Operation::Verify(_), Lane::Expire | Lane::Tidy) => Some(Outcome::Verified(Verdict::Intact)),
            (Operation::CheckKeys(_), _) => Some(Outcome::Unreadable(Vec::new())),
            _ => None,
        };
        match (
            self.execute(operation, &self.progress[lane as usize]).await,
            unread,
        ) {
            (Err(Error::Request(error @ object_store::Error::PermissionDenied { .. })), Some(unread)) => {
                if !self.is_write_only.swap(true, Relaxed) {
                    tracing::warn!(
                        %error,
                        "no permission to read the continuous backup; old objects expire without a check of the newer ones"
                    );
                }
                Ok(unread)
            }
            (Err(error), _) => {
                #[cfg(feature = "cloud")]
                crate::destination::cloud::adapt_to(&error);
                self.cancel(lane, true);
                Err(error)
            }
            (done, _) => done,
        }
    }

    async fn execute(&self, operation: Operation, progress: &Progress) -> Result<Outcome> {
        let destination = match operation {
            // The times of the entries matter most while the destination is away.
            Operation::Barrier => return self.read_barrier().await,
            _ => self.open().await?,
        };
        match operation {
            Operation::Barrier => {}
            Operation::List => return destination.list_items(None, progress).await.map(Outcome::Listed),
            Operation::ListTail(timeline, index) => {
                let listed = destination.list_items(Some((timeline, index)), progress).await;
                return listed.map(Outcome::Listed);
            }
            Operation::Claim(item, claim, mark) => {
                if let Some(&mark) = mark.as_deref() {
                    destination.prepare(mark.timeline).await?;
                    destination.put_item(mark, seal(mark, &[], None, None)?).await?;
                }
                return self.claim(&destination, item, &claim).await;
            }
            Operation::CheckKeys(items) => return self.check_keys(&destination, items, progress).await,
            Operation::Put(item, parts, link) => {
                destination.prepare(item.timeline).await?;
                let bytes = seal(item, &parts, self.key.as_ref(), link)?;
                let len = bytes.len() as u64;
                progress.sending(len, destination.put_item(item, bytes)).await?;
                self.metrics.log_bytes.inc_by(len);
            }
            Operation::TakeSnapshot => {
                let snapshot = self.member.snapshot().await.map_err(Error::Destination)?;
                let (index, revision) = (snapshot.index, snapshot.revision);
                *self.snapshot.lock() = Some(snapshot);
                return Ok(Outcome::Taken { index, revision });
            }
            Operation::UploadSnapshot(timeline, name, link) => {
                let snapshot = self.snapshot.lock().take();
                let snapshot = snapshot.ok_or_else(|| io::Error::other("no snapshot was taken"))?;
                destination.prepare(timeline).await?;
                let object = Object::Snapshot(timeline, name);
                let layout = Layout {
                    path: object.path(),
                    key: self.key.clone(),
                    link,
                    part_bytes: part_bytes(self.member.snapshot_bytes()),
                };
                let read = || match self.access {
                    Access::Threads(_) => read_snapshot(snapshot, layout),
                    Access::Inline(_) => read_snapshot_inline(snapshot, &layout),
                };
                tracing::info!(%timeline, revision = name.revision, "uploading a base snapshot");
                let bytes = destination.upload(&object, read, progress).await?;
                self.metrics.snapshot_bytes.inc_by(bytes);
                self.metrics.snapshot_time.set((name.time_ms / 1000) as i64);
                tracing::info!(%timeline, revision = name.revision, bytes, "uploaded a base snapshot");
                self.member.notice(Notice::SnapshotUploaded(name.revision));
            }
            Operation::Verify(item) => {
                return match self.verify(&destination, item, progress).await {
                    Err(Error::Request(object_store::Error::NotFound { .. })) => {
                        Ok(Outcome::Verified(Verdict::Damaged))
                    }
                    result => result.map(Outcome::Verified),
                };
            }
            Operation::Delete(items) => destination.delete_items(&items).await?,
        }
        Ok(Outcome::Done)
    }

    async fn read_barrier(&self) -> Result<Outcome> {
        let Some(barrier) = self.member.read_barrier() else {
            return Ok(Outcome::Confirmed(None));
        };
        barrier.await.map_err(Error::Destination)?;
        Ok(Outcome::Confirmed(Some(self.member.applied())))
    }

    async fn check_keys(
        &self,
        destination: &Destination,
        items: Vec<Item>,
        progress: &Progress,
    ) -> Result<Outcome> {
        let mut unreadable = Vec::new();
        for item in items {
            let header = destination.get_header(item).await?;
            if judge(&header[..], &item.path(), self.key.as_slice()) == Verdict::Unreadable {
                unreadable.push(item);
            }
            progress.advance();
        }
        Ok(Outcome::Unreadable(unreadable))
    }

    async fn open(&self) -> Result<Destination> {
        if let Some(destination) = self.destination.lock().clone() {
            return Ok(destination);
        }
        let open = match &self.access {
            Access::Threads(open) => open.clone(),
            Access::Inline(destination) => return Ok(destination.clone()),
        };
        let opened = tokio::task::spawn_blocking(move || open()).await;
        let destination = opened.map_err(io::Error::from)??;
        *self.destination.lock() = Some(destination.clone());
        Ok(destination)
    }

    async fn claim(&self, destination: &Destination, item: Item, claim: &Claim) -> Result<Outcome> {
        if self.lacks_conditional_writes.load(Relaxed) {
            return Ok(Outcome::Done);
        }
        destination.prepare(item.timeline).await?;
        // Not encrypted: the names of segments show times too, and members have different keys during a change.
        let bytes = seal(item, &[claim.encode().into()], None, None)?;
        let found = match destination.create(item, bytes).await? {
            Created::Yes => return Ok(Outcome::Done),
            Created::Exists => destination.get_item(item).await,
            Created::Unsupported => {
                self.lacks_conditional_writes.store(true, Relaxed);
                tracing::warn!(
                    "the backup destination has no conditional writes; two uploaders can give an entry two times"
                );
                return Ok(Outcome::Done);
            }
        };
        let sealed = match found {
            Err(Error::Request(object_store::Error::PermissionDenied { .. })) => Bytes::new(),
            found => found?,
        };
        let mut bytes = Vec::new();
        let read =
            Opener::new(&sealed[..], &item.path(), &[]).and_then(|mut opener| opener.read_to_end(&mut bytes));
        // A claim that cannot be read must not stop the log.
        Ok(match read.ok().and_then(|_| Claim::decode(&bytes)) {
            Some(claim) => Outcome::Claimed(claim),
            None => {
                tracing::warn!(
                    object = item.path(),
                    "cannot read a claim of the continuous backup; ignoring it"
                );
                Outcome::Done
            }
        })
    }

    async fn verify(&self, destination: &Destination, item: Item, progress: &Progress) -> Result<Verdict> {
        let object = match item.kind {
            Kind::Snapshot(name) => Object::Snapshot(item.timeline, name),
            Kind::Segment(name) => Object::Segment(item.timeline, name),
            _ => return Ok(Verdict::Unreadable),
        };
        let (_, mut content) = destination.stream(&object).await?;
        let keys: Vec<Key> = self.key.iter().cloned().collect();
        if matches!(self.access, Access::Inline(_)) {
            return Ok(judge(&collect(content).await?[..], &object.path(), &keys));
        }
        let ((parts, received), (result, checked)) = (mpsc::channel(1), oneshot::channel());
        let check = move || {
            let _ = result.send(judge(PartReader(received, Bytes::new()), &object.path(), &keys));
        };
        std::thread::Builder::new()
            .name("backup".to_owned())
            .spawn(check)?;
        while let Some(part) = content.try_next().await? {
            if progress.locally(parts.send(part)).await.is_err() {
                break;
            }
        }
        drop(parts);
        Ok(progress.locally(checked).await.map_err(io::Error::other)?)
    }
}

/// Reads a sealed object to its end.
fn judge(mut sealed: impl Read, path: &str, keys: &[Key]) -> Verdict {
    let read =
        Opener::new(&mut sealed, path, keys).and_then(|mut opener| io::copy(&mut opener, &mut io::sink()));
    match read.and_then(|_| read_trailer(sealed, path)) {
        Ok(_) => Verdict::Intact,
        Err(error) if error.get_ref().is_some_and(|cause| cause.is::<Unreadable>()) => Verdict::Unreadable,
        Err(_) => Verdict::Damaged,
    }
}

fn seal(item: Item, parts: &[Bytes], key: Option<&Key>, link: Option<u32>) -> io::Result<Bytes> {
    let mut sealer = Sealer::new(Vec::new(), &item.path(), key)?;
    for part in parts {
        sealer.write_all(part)?;
    }
    let mut bytes = sealer.finish()?;
    write_trailer(&mut bytes, &item.path(), link)?;
    Ok(bytes.into())
}

/// The parts of a download, and the rest of the present one.
struct PartReader(mpsc::Receiver<Bytes>, Bytes);

impl Read for PartReader {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        while self.1.is_empty() {
            let Some(part) = self.0.blocking_recv() else {
                return Ok(0);
            };
            self.1 = part;
        }
        (&mut self.1).reader().read(out)
    }
}
