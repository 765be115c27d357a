//! Uploads log segments and base snapshots as [`Schedule`] decides.

use crate::audit::{self, Audit};
use crate::clock::SteadyClock;
use crate::destination::Part;
use crate::metrics::Metrics;
use crate::pieces::Pieces;
use crate::schedule::SEGMENT_BYTES_MAX;
use crate::snapshot::write_hash;
use crate::{
    Catalog, Destination, Error, Key, LogBuffer, Object, Result, Role, Schedule, Sealer, Segment,
    SegmentName, Snapshot, SnapshotName, Step, Tail, Timeline,
};
use bytes::Bytes;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use prometheus::Registry;
use std::io::{self, Write};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::Instant;

/// Memory for entries that are not in the destination yet.
const BUFFER_BYTES_MAX: usize = 64 << 20;
/// Age of the oldest missing write above which a member reports a problem.
const PENDING_MAX: Duration = Duration::from_secs(60);
/// Size of the parts of a base snapshot. S3 accepts at most 10,000 parts, so a snapshot can have 80 GB.
const PART_BYTES: usize = 8 << 20;
/// Time limit for one step. Cloud storage has shorter ones, but a network file system can block for ever.
const STEP_TIMEOUT: Duration = Duration::from_secs(120);
/// Longest pause after failed requests.
const BACKOFF_MAX: Duration = Duration::from_secs(30);
/// Time limit for the upload of the last entries when the member stops.
const LAST_UPLOAD_TIMEOUT: Duration = Duration::from_secs(5);
/// Longest time that a stopping member gives the uploader to store the last entries.
const LAST_UPLOAD_WAIT: Duration = Duration::from_millis(1500);
/// Pause after a failed deletion. A bucket with Object Lock can refuse it for a long time.
const PRUNE_RETRY: Duration = Duration::from_secs(60);
/// Rank of the leader among the candidates. It has the most work, so it uploads only if no follower does.
const LEADER_RANK: u32 = 1;
/// Nice value of the thread that reads a base snapshot. Clients wait for writes, but not for the backup.
#[cfg(target_os = "linux")]
const BACKGROUND_PRIORITY: i32 = 10;

/// Settings of continuous backup.
#[derive(Clone, Debug)]
pub struct Options {
    /// Name of the destination, for messages.
    pub destination: String,
    /// Time between two uploads of the log.
    pub interval: Duration,
    /// Time between two base snapshots.
    pub snapshot_interval: Duration,
    /// Every point of this time remains restorable.
    pub retention: Duration,
    /// Encrypts new objects.
    pub key: Option<Key>,
}

/// The member that uploads.
pub trait Member: Send + Sync + 'static {
    /// Returns the IDs of the cluster and of the member.
    fn ids(&self) -> (u64, u64);
    /// Returns whether this member can upload, and the leader.
    fn role(&self) -> (Role, u64);
    /// Returns a snapshot that includes everything that was committed before the call. Fails without a quorum.
    fn snapshot(&self) -> BoxFuture<'_, Result<Snapshot, String>>;
    /// Returns the time of day in milliseconds since 1970.
    fn time_ms(&self) -> u64;
}

/// The applied log on its way to the destination, and the state of the backup.
pub struct Archive {
    buffer: Mutex<LogBuffer>,
    /// Last error, until a request succeeds.
    error: Mutex<Option<String>>,
    /// Error of the last base snapshot, until one succeeds.
    snapshot_error: Mutex<Option<String>>,
    metrics: Metrics,
    started: Instant,
    clock: Mutex<SteadyClock>,
    /// Time since which listings show no base snapshot, or a gap after the newest one.
    broken_since: Mutex<Option<Instant>>,
    /// Time of the last complete listing.
    audited: Mutex<Instant>,
    /// Time between two uploads, by which a listing can be late.
    interval: Mutex<Duration>,
}

impl Archive {
    /// Creates an empty archive and registers its metrics.
    pub fn new(registry: &Registry) -> prometheus::Result<Archive> {
        Ok(Archive {
            buffer: Mutex::new(LogBuffer::new(BUFFER_BYTES_MAX)),
            error: Mutex::default(),
            snapshot_error: Mutex::default(),
            metrics: Metrics::register(registry)?,
            started: Instant::now(),
            clock: Mutex::default(),
            broken_since: Mutex::new(Some(Instant::now())),
            audited: Mutex::new(Instant::now()),
            interval: Mutex::default(),
        })
    }

    /// Adds applied entries: index, term, and the command if they have one. Does not block.
    pub fn append<'a>(
        &self,
        entries: impl IntoIterator<Item = (u64, u64, Option<&'a [u8]>)>,
        revision: i64,
        time_ms: u64,
    ) {
        let time_ms = self.steady(time_ms);
        let mut buffer = self.buffer.lock();
        for (index, term, command) in entries {
            buffer.append(index, term, command, revision, time_ms);
        }
    }

    /// Returns a message for operators if the backup is not up to date.
    pub fn problem(&self, time_ms: u64) -> Option<String> {
        let pending = self.pending(time_ms);
        if pending >= PENDING_MAX {
            let error = self.error.lock().clone();
            let error = error.or_else(|| self.snapshot_error.lock().clone()).or_else(|| {
                let reason = "the destination lacks a base snapshot or a part of the log";
                self.broken_since.lock().map(|_| reason.to_owned())
            });
            let cause = error.map_or(String::new(), |error| format!(": {error}"));
            return Some(format!(
                "continuous backup is {}s behind{cause}",
                pending.as_secs()
            ));
        }
        let error = self.snapshot_error.lock().clone()?;
        Some(format!(
            "continuous backup cannot upload a base snapshot: {error}"
        ))
    }

    fn steady(&self, time_ms: u64) -> u64 {
        self.clock.lock().read(self.started.elapsed(), time_ms)
    }

    /// Returns for how long a write has not been restorable, or the destination has not been checked.
    fn pending(&self, time_ms: u64) -> Duration {
        let time_ms = self.steady(time_ms);
        let oldest = self.buffer.lock().oldest_pending();
        let waiting = Duration::from_millis(oldest.map_or(0, |oldest| time_ms.saturating_sub(oldest)));
        let broken = self
            .broken_since
            .lock()
            .map_or(Duration::ZERO, |since| since.elapsed());
        let unchecked = self.audited.lock().elapsed();
        waiting
            .max(broken)
            .max(unchecked.saturating_sub(audit::INTERVAL_MAX + *self.interval.lock()))
    }
}

/// Opens the destination. Called again after an error.
pub type DestinationOpener = Arc<dyn Fn() -> Result<Destination> + Send + Sync>;

/// Uploads the archive of one member.
pub struct Uploader {
    options: Options,
    open: DestinationOpener,
    archive: Arc<Archive>,
    member: Arc<dyn Member>,
    schedule: Schedule,
    started: Instant,
    /// `None` before the first request and after an error.
    destination: Option<Destination>,
    /// Name of the newest segment that was listed, and the tail that it resulted in.
    listed: Option<(String, Tail)>,
    pieces: Pieces,
    snapshot: Option<(Timeline, JoinHandle<Result<SnapshotName>>)>,
    failures: u32,
    audit: Audit,
    /// Running deletion, which must not delay the log.
    pruning: Option<JoinHandle<()>>,
}

impl Uploader {
    /// Creates an uploader. Nothing happens before [`Uploader::run`].
    pub fn new(
        options: Options,
        open: DestinationOpener,
        archive: Arc<Archive>,
        member: Arc<dyn Member>,
    ) -> Uploader {
        let schedule = Schedule::new(member.ids().1, options.snapshot_interval);
        *archive.interval.lock() = options.interval;
        Uploader {
            options,
            open,
            archive,
            member,
            schedule,
            started: Instant::now(),
            destination: None,
            listed: None,
            pieces: Pieces::default(),
            snapshot: None,
            failures: 0,
            audit: Audit::default(),
            pruning: None,
        }
    }

    /// Uploads until `stop` resolves, and then the last entries.
    pub async fn run(mut self, stop: impl Future<Output = ()>) {
        let (archive, member) = (self.archive.clone(), self.member.clone());
        let measure = async {
            loop {
                let pending = archive.pending(member.time_ms());
                archive.metrics.pending_seconds.set(pending.as_secs() as i64);
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
        };
        let upload = async {
            loop {
                let pause = self.turn().await;
                tokio::time::sleep(pause).await;
            }
        };
        tokio::select! {
            () = stop => {}
            () = measure => {}
            () = upload => {}
        }
        if let Some((_, task)) = self.snapshot.take() {
            task.abort();
        }
        if let Some(task) = self.pruning.take() {
            task.abort();
        }
        match tokio::time::timeout(LAST_UPLOAD_TIMEOUT, self.upload_rest()).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => tracing::warn!(%error, "the last writes are not in the continuous backup"),
            Err(_) => tracing::warn!("the last writes are not in the continuous backup: timeout"),
        }
    }

    /// Uploads the entries that the destination lacks, even if another member was the uploader.
    async fn upload_rest(&mut self) -> Result<()> {
        let deadline = Instant::now() + (self.options.interval * 2).min(LAST_UPLOAD_WAIT);
        while !self.schedule.is_uploading() {
            let tail = self.list().await?;
            let now = self.started.elapsed();
            self.schedule
                .listed(now, 0, tail, &mut self.archive.buffer.lock());
            if self.archive.buffer.lock().oldest_pending().is_none() {
                break;
            }
            if Instant::now() >= deadline {
                self.schedule.take_over(&mut self.archive.buffer.lock());
                break;
            }
            tokio::time::sleep(LAST_UPLOAD_WAIT / 6).await;
        }
        loop {
            let rest = self.schedule.pending_log(&mut self.archive.buffer.lock());
            let Some((timeline, segment)) = rest else { break };
            self.upload_log(timeline, segment).await?;
        }
        self.audit().await?;
        let is_pending = self.archive.buffer.lock().oldest_pending().is_some();
        if is_pending || self.archive.broken_since.lock().is_some() {
            let reason = "the destination lacks a base snapshot or a part of the log";
            return Err(Error::Destination(reason.to_owned()));
        }
        Ok(())
    }

    /// Lists all objects, and records whether they restore the end of the log. Returns the objects to delete.
    async fn audit(&mut self) -> Result<Vec<Object>> {
        let listing = self.open()?.list().await?;
        let catalog = Catalog::new(listing.iter().map(|(path, bytes)| (&path[..], *bytes)));
        let (now, cluster) = (self.started.elapsed(), self.member.ids().0);
        self.audit.listed(now, listing.len());
        let position = self.schedule.position();
        let newest = catalog.timelines.keys().rfind(|found| found.cluster == cluster);
        let (timeline, uploaded) = position.map_or((newest.copied(), 0), |(own, last)| (Some(own), last));
        let objects = timeline.and_then(|timeline| catalog.timelines.get(&timeline));
        *self.archive.audited.lock() = Instant::now();
        if objects.is_some_and(|objects| audit::is_restorable(objects, uploaded)) {
            *self.archive.broken_since.lock() = None;
        } else {
            self.archive.broken_since.lock().get_or_insert_with(Instant::now);
            if self.snapshot.is_none() {
                self.schedule.require_snapshot();
            }
        }
        // Only the timeline that this member continues is provably its own.
        let (Some((timeline, _)), Some(objects)) = (position, objects) else {
            return Ok(Vec::new());
        };
        let (retention, interval) = (self.options.retention, self.options.snapshot_interval);
        Ok(self.audit.prunable(now, timeline, objects, retention, interval))
    }

    /// Deletes objects in the background. Failures only cost space, and a later listing repeats the attempt.
    fn prune(&mut self, objects: Vec<Object>) -> Result<()> {
        if objects.is_empty() || self.pruning.as_ref().is_some_and(|task| !task.is_finished()) {
            return Ok(());
        }
        let (destination, archive) = (self.open()?, self.archive.clone());
        self.pruning = Some(tokio::spawn(async move {
            let error = match tokio::time::timeout(STEP_TIMEOUT, destination.delete(&objects)).await {
                Ok(Ok(())) => return,
                Ok(Err(error)) => error.to_string(),
                Err(_) => "timeout".to_owned(),
            };
            archive.metrics.failures.inc();
            tracing::warn!(error, "cannot remove expired objects of the continuous backup");
            tokio::time::sleep(PRUNE_RETRY).await;
        }));
        Ok(())
    }

    fn time_ms(&self) -> u64 {
        self.archive.steady(self.member.time_ms())
    }

    /// Does the next step. Returns the pause after it.
    async fn turn(&mut self) -> Duration {
        let was_uploading = self.schedule.is_uploading();
        self.end_snapshot().await;
        let result = tokio::time::timeout(STEP_TIMEOUT, self.step()).await;
        let result =
            result.unwrap_or_else(|_| Err(Error::Destination("the destination does not respond".to_owned())));
        let is_uploading = self.schedule.is_uploading();
        self.archive.metrics.uploading.set(is_uploading.into());
        if is_uploading != was_uploading {
            match is_uploading {
                true => tracing::info!(
                    destination = self.options.destination,
                    "this member uploads the continuous backup"
                ),
                false => tracing::info!("another member uploads the continuous backup"),
            }
        }
        match result {
            // Waiting proves nothing about the destination.
            Ok(None) => self.options.interval,
            Ok(Some(pause)) => {
                if std::mem::take(&mut self.failures) > 0 {
                    tracing::info!("continuous backup works again");
                }
                *self.archive.error.lock() = None;
                pause
            }
            Err(error) => self.fail(&error),
        }
    }

    fn fail(&mut self, error: &Error) -> Duration {
        self.archive.metrics.failures.inc();
        // Each retry would repeat the same message.
        if self.failures == 0 {
            tracing::warn!(destination = self.options.destination, %error, "continuous backup failed; retrying");
        }
        *self.archive.error.lock() = Some(error.to_string());
        self.destination = None;
        self.failures = self.failures.saturating_add(1);
        let backoff = self.options.interval * (1 << self.failures.min(5));
        backoff.min(BACKOFF_MAX)
    }

    /// Does the next step. Returns the pause after it, or `None` if no request was needed.
    async fn step(&mut self) -> Result<Option<Duration>> {
        if self.started.elapsed() >= self.audit.due {
            let prunable = self.audit().await?;
            self.prune(prunable)?;
        }
        let (role, leader) = match self.member.role() {
            (Role::Standby, leader) if leader == self.member.ids().1 => {
                (Role::Candidate { rank: LEADER_RANK }, leader)
            }
            other => other,
        };
        let (now, time_ms) = (self.started.elapsed(), self.time_ms());
        let step = self
            .schedule
            .next(now, time_ms, role, leader, &mut self.archive.buffer.lock());
        match step {
            Step::Wait => Ok(None),
            Step::List => {
                let tail = self.list().await?;
                let now = self.started.elapsed();
                self.schedule
                    .listed(now, leader, tail, &mut self.archive.buffer.lock());
                Ok(Some(Duration::ZERO))
            }
            Step::Snapshot(timeline) => {
                if let Err(error) = self.start_snapshot(timeline).await {
                    self.fail_snapshot(&error);
                }
                Ok(None)
            }
            Step::Log(timeline, segment) => {
                let is_full = segment.bytes() > SEGMENT_BYTES_MAX / 2;
                self.upload_log(timeline, segment).await?;
                Ok(Some(if is_full {
                    Duration::ZERO
                } else {
                    self.options.interval
                }))
            }
        }
    }

    fn open(&mut self) -> Result<Destination> {
        if self.destination.is_none() {
            self.destination = Some((self.open)()?);
        }
        let destination = self.destination.clone();
        destination.ok_or_else(|| Error::Destination("the destination is closed".to_owned()))
    }

    /// Returns the end of the log in the newest timeline of this cluster.
    async fn list(&mut self) -> Result<Option<Tail>> {
        let destination = self.open()?;
        let (cluster, own) = self.member.ids();
        let timelines = destination.timelines().await?;
        let Some(timeline) = timelines.into_iter().rev().find(|found| found.cluster == cluster) else {
            return Ok(None);
        };
        let (mut after, mut tail) = match &self.listed {
            Some((after, tail)) if tail.timeline == timeline => (after.clone(), *tail),
            _ => (String::new(), Tail::new(timeline)),
        };
        for object in destination.list_after(timeline, "log", &after).await? {
            if let Object::Segment(_, name) = object {
                after = after.max(name.to_string());
                tail.add(&name, own);
            }
        }
        let snapshot_interval = self.options.snapshot_interval.as_millis() as u64;
        let is_due = |last| self.time_ms().saturating_sub(last) >= snapshot_interval;
        if tail.snapshot_ms.is_none_or(is_due) {
            let snapshots = destination.list_after(timeline, "snapshot", "").await?;
            let times = snapshots.iter().filter_map(|object| match object {
                Object::Snapshot(_, name) => Some(name.time_ms),
                Object::Segment(..) => None,
            });
            tail.snapshot_ms = times.max();
        }
        self.listed = Some((after, tail));
        Ok(Some(tail))
    }

    async fn upload_log(&mut self, timeline: Timeline, segment: Segment) -> Result<()> {
        let destination = self.open()?;
        let name = SegmentName {
            first: segment.first,
            last: segment.last,
            revision: segment.revision,
            time_ms: segment.time_ms,
            link: segment.link,
            member: self.member.ids().1,
        };
        self.put(&destination, Object::Segment(timeline, name), &segment.parts)
            .await?;
        self.schedule.uploaded(self.started.elapsed(), timeline, &name);
        self.archive.buffer.lock().release(name.last);
        let Some(merged) = self.pieces.add(timeline, name, segment.parts) else {
            return Ok(());
        };
        self.put(
            &destination,
            Object::Segment(timeline, merged.name),
            &merged.parts,
        )
        .await
    }

    async fn put(&self, destination: &Destination, object: Object, parts: &[Bytes]) -> Result<()> {
        let mut sealer = Sealer::new(Vec::new(), &object.path(), self.options.key.as_ref())?;
        for part in parts {
            sealer.write_all(part)?;
        }
        let bytes = sealer.finish()?;
        self.archive.metrics.log_bytes.inc_by(bytes.len() as u64);
        destination.put(&object, bytes.into()).await
    }

    async fn start_snapshot(&mut self, timeline: Option<Timeline>) -> Result<()> {
        let destination = self.open()?;
        let snapshot = self.member.snapshot().await.map_err(Error::Destination)?;
        let ((cluster, member), time_ms) = (self.member.ids(), self.time_ms());
        // The newest timeline is the valid one, even if the clocks of the members differ.
        let newest_ms = self
            .listed
            .as_ref()
            .map_or(0, |(_, tail)| tail.timeline.started_ms);
        let timeline = timeline.unwrap_or(Timeline {
            started_ms: time_ms.max(newest_ms + 1),
            cluster,
            member,
        });
        destination.prepare(timeline)?;
        let name = SnapshotName {
            index: snapshot.index,
            revision: snapshot.revision,
            time_ms,
            member,
        };
        self.schedule
            .snapshot_started(timeline, snapshot.index, &self.archive.buffer.lock());
        let (archive, key) = (self.archive.clone(), self.options.key.clone());
        let task = tokio::spawn(async move {
            let object = Object::Snapshot(timeline, name);
            let path = object.path();
            let bytes = destination
                .upload(&object, || read_snapshot(snapshot, path, key))
                .await?;
            archive.metrics.snapshot_bytes.inc_by(bytes);
            tracing::info!(%timeline, revision = name.revision, bytes, "uploaded a base snapshot");
            Ok(name)
        });
        self.snapshot = Some((timeline, task));
        Ok(())
    }

    /// Checks whether the base snapshot is complete.
    async fn end_snapshot(&mut self) {
        let Some((timeline, task)) = self.snapshot.take_if(|(_, task)| task.is_finished()) else {
            return;
        };
        match task.await.unwrap_or_else(|error| Err(Error::Io(error.into()))) {
            Ok(name) => {
                *self.archive.snapshot_error.lock() = None;
                self.archive
                    .metrics
                    .snapshot_time
                    .set((name.time_ms / 1000) as i64);
                self.schedule.snapshot_uploaded(timeline, &name);
                self.audit.due = Duration::ZERO;
            }
            Err(error) => self.fail_snapshot(&error),
        }
    }

    fn fail_snapshot(&mut self, error: &Error) {
        self.archive.metrics.failures.inc();
        self.schedule.snapshot_failed(self.started.elapsed());
        let text = error.to_string();
        let before = self.archive.snapshot_error.lock().replace(text);
        if before.is_none() {
            tracing::warn!(destination = self.options.destination, %error, "cannot upload a base snapshot; retrying");
        }
    }
}

/// Starts a thread that reads the snapshot and returns it in parts.
fn read_snapshot(snapshot: Snapshot, path: String, key: Option<Key>) -> mpsc::Receiver<Part> {
    let (sender, receiver) = mpsc::channel(1);
    let parts = sender.clone();
    let write = move || {
        // Without permission to change the priority, the backup only slows other work more. Other systems than Linux
        // use this crate only to restore.
        #[cfg(target_os = "linux")]
        let _ = rustix::process::setpriority_process(Some(rustix::thread::gettid()), BACKGROUND_PRIORITY);
        let result = write_parts(snapshot, &path, key.as_ref(), &parts);
        let _ = parts.blocking_send(result.map(|()| Bytes::new()));
    };
    let thread = std::thread::Builder::new().name("backup".to_owned()).spawn(write);
    if let Err(error) = thread {
        // The channel is empty, so there is room.
        let _ = sender.try_send(Err(error));
    }
    receiver
}

fn write_parts(
    snapshot: Snapshot,
    path: &str,
    key: Option<&Key>,
    parts: &mpsc::Sender<Part>,
) -> io::Result<()> {
    let writer = PartWriter {
        part: Vec::with_capacity(PART_BYTES),
        parts,
    };
    let mut sealer = Sealer::new(writer, path, key)?;
    write_hash(&mut sealer, (snapshot.hash)())?;
    (snapshot.write)(&mut sealer)?;
    sealer.finish()?.send()
}

/// Collects parts of equal size, as some kinds of storage require. Blocks while the destination is slow.
struct PartWriter<'a> {
    part: Vec<u8>,
    parts: &'a mpsc::Sender<Part>,
}

impl PartWriter<'_> {
    fn send(&mut self) -> io::Result<()> {
        if self.part.is_empty() {
            return Ok(());
        }
        let part = std::mem::replace(&mut self.part, Vec::with_capacity(PART_BYTES));
        let sent = self.parts.blocking_send(Ok(part.into()));
        sent.map_err(|_| io::Error::new(io::ErrorKind::BrokenPipe, "the upload was aborted"))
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
