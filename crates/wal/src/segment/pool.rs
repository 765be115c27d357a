//! Pool of files for new segments: preallocated ones, and recycled ones of released segments.

use super::{Segment, retained};
use crate::dir::{Dir, File, sync_dir};
use crate::{Error, Result};
use parking_lot::{Condvar, Mutex};
use std::collections::VecDeque;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

/// Maximum size of the pool, in full segments. One is enough while another is in use. But a store with much memory releases
/// several segments with each flush, and needs as many until the next one.
const POOL_SEGMENTS_MAX: u64 = 8;
/// Bytes to preallocate per step. Each step is synced. The log's own syncs on the same disk therefore wait at most for
/// one step, which takes about as long as one of them.
const FILL_STEP_BYTES: u64 = 256 << 10;
/// Pause between two steps, which leaves the disk to the log. Preallocating a full segment takes about half a second.
/// It starts when a quarter of the current segment is used, and the log usually needs longer for the rest. If it does
/// not, it continues in a shorter segment.
const FILL_PAUSE: Duration = Duration::from_millis(5);
/// How long to wait for the preallocation thread before creating a short segment inline. Deleting files can take half a
/// second on a busy disk.
const ALLOCATION_WAIT_MAX: Duration = Duration::from_millis(20);
/// Size of the shortest segment.
pub(crate) const SHORT_BYTES: u64 = 4_000_000;

/// An unused file whose space is fully allocated. It may contain frames of a former segment. Their checksums have
/// another seed, so they are not mistaken for new ones.
pub(crate) struct PreallocatedFile {
    pub(crate) name: String,
    pub(crate) file: Arc<dyn File>,
    pub(crate) bytes: u64,
    /// Whether the file was a segment before.
    pub(crate) recycled: bool,
}

/// What becomes of a file that the log no longer needs.
pub(crate) enum Disposal {
    /// A released segment joins the pool if there is room, and is removed otherwise.
    Recycle(Arc<Segment>),
    /// A released segment gets the name of a retained one.
    Retain(Arc<Segment>),
    /// Like `Recycle`, for the retained segment with this number.
    Reuse(u64),
    /// The retained segment with this number is removed.
    Remove(u64),
}

/// Keeps files for new segments. With a background thread, callers wait only if no file is ready.
pub(crate) struct SegmentPool {
    shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
}

struct Shared {
    dir: Arc<dyn Dir>,
    /// Size of a full segment.
    full_bytes: u64,
    work: Mutex<Work>,
    changed: Condvar,
}

#[derive(Default)]
struct Work {
    ready: VecDeque<PreallocatedFile>,
    released: Vec<Disposal>,
    requested_bytes: Option<u64>,
    /// The thread is working on a job.
    busy: bool,
    /// A caller is blocked until a file is ready.
    caller_waiting: bool,
    stop: bool,
    /// Recycling files failed.
    failed: bool,
    last_number: u64,
    /// See [`SegmentPool::expect_large_groups`].
    has_large_groups: bool,
}

impl SegmentPool {
    pub(crate) fn start(dir: Arc<dyn Dir>, full_bytes: u64, background: bool) -> Result<Self> {
        let shared = Arc::new(Shared {
            dir,
            full_bytes,
            work: Mutex::default(),
            changed: Condvar::new(),
        });
        let thread = background.then(|| {
            let shared = shared.clone();
            let thread = std::thread::Builder::new().name("wal-spares".to_owned());
            thread
                .spawn(move || shared.run())
                .map_err(Error::during("start", "the preallocation thread"))
        });
        Ok(Self {
            shared,
            thread: thread.transpose()?,
        })
    }

    /// Requests a preallocated file of `bytes`. Without a background thread this does nothing.
    pub(crate) fn prefetch(&self, bytes: u64) {
        let mut work = self.shared.work.lock();
        if self.thread.is_some() && work.ready.is_empty() && work.released.is_empty() && !work.busy {
            work.requested_bytes = Some(bytes);
            self.shared.changed.notify_all();
        }
    }

    /// Sets whether the log's groups are so large that filling new files with zeros would cost more than it saves. It saves
    /// a write of metadata in each sync, and costs as much as writing the log a second time.
    pub(crate) fn expect_large_groups(&self, has_large_groups: bool) {
        self.shared.work.lock().has_large_groups = has_large_groups;
    }

    /// Recycles, retains or removes the files of released segments.
    pub(crate) fn dispose(&self, segments: Vec<Disposal>) -> Result<()> {
        if segments.is_empty() {
            return Ok(());
        }
        let mut work = self.shared.work.lock();
        work.released.extend(segments);
        if self.thread.is_some() {
            self.shared.changed.notify_all();
            return Ok(());
        }
        let segments = std::mem::take(&mut work.released);
        drop(work);
        self.shared.recycle(segments)
    }

    /// Returns a preallocated file. Waits briefly for one in preparation, otherwise allocates `bytes`.
    pub(crate) fn take(&self, bytes: u64) -> Result<PreallocatedFile> {
        let mut work = self.shared.work.lock();
        while work.ready.is_empty()
            && (work.busy || work.requested_bytes.is_some() || !work.released.is_empty())
        {
            work.caller_waiting = true;
            self.shared.changed.notify_all();
            if self
                .shared
                .changed
                .wait_for(&mut work, ALLOCATION_WAIT_MAX)
                .timed_out()
            {
                break;
            }
        }
        let bytes = if work.caller_waiting {
            bytes.min(SHORT_BYTES)
        } else {
            bytes
        };
        work.caller_waiting = false;
        match work.ready.pop_front() {
            Some(file) => Ok(file),
            None => {
                drop(work);
                self.shared.create(bytes, bytes)
            }
        }
    }

    /// Returns whether the background thread has failed to recycle files.
    pub(crate) fn failed(&self) -> bool {
        self.shared.work.lock().failed
    }
}

impl Drop for SegmentPool {
    fn drop(&mut self) {
        self.shared.work.lock().stop = true;
        self.shared.changed.notify_all();
        if let Some(thread) = self.thread.take() {
            // The thread holds the directory and thus its lock, which must be free when the log is opened again.
            let _ = thread.join();
        }
    }
}

enum Job {
    Recycle(Vec<Disposal>),
    Create(u64),
}

impl Shared {
    fn run(&self) {
        while let Some(job) = self.next_job() {
            match job {
                Job::Recycle(segments) => {
                    if let Err(error) = self.recycle(segments) {
                        tracing::error!(error = %error_chain(&error), "failed to recycle released WAL segments");
                        self.work.lock().failed = true;
                    }
                }
                Job::Create(bytes) => match self.create(bytes, FILL_STEP_BYTES) {
                    Ok(file) => self.work.lock().ready.push_back(file),
                    // Not fatal: the file is created when it is needed, and the disk may have space by then.
                    Err(_) if self.work.lock().stop => {}
                    Err(error) => {
                        tracing::warn!(error = %error_chain(&error), "failed to preallocate WAL segment; will retry when it is needed")
                    }
                },
            }
            self.work.lock().busy = false;
            self.changed.notify_all();
        }
    }

    fn next_job(&self) -> Option<Job> {
        let mut work = self.work.lock();
        loop {
            if work.stop {
                return None;
            }
            if !work.released.is_empty() {
                work.busy = true;
                return Some(Job::Recycle(std::mem::take(&mut work.released)));
            }
            if let Some(bytes) = work.requested_bytes.take() {
                if work.ready.is_empty() {
                    work.busy = true;
                    return Some(Job::Create(bytes));
                }
                self.changed.notify_all();
            }
            self.changed.wait(&mut work);
        }
    }

    /// Creates a file and preallocates it in steps of `step` bytes.
    fn create(&self, bytes: u64, step: u64) -> Result<PreallocatedFile> {
        let name = self.new_name();
        let file = self.dir.create(&name).map_err(Error::during("create", &name))?;
        let filled = self.preallocate(&*file, bytes, step);
        support::failpoint::point!("walAfterSpareFilled");
        match filled {
            Ok(bytes) => Ok(PreallocatedFile {
                name,
                file,
                bytes,
                recycled: false,
            }),
            Err(source) => {
                // Free the space of the unfinished file. If that fails too, it is removed when the log is opened.
                let _ = self.dir.remove(&name);
                Err(Error::io("fill", &name, source))
            }
        }
    }

    /// Fills the file with zeros. Returns its size, which is less than `bytes` if a caller is waiting.
    fn preallocate(&self, file: &dyn File, bytes: u64, step: u64) -> std::io::Result<u64> {
        if self.work.lock().has_large_groups {
            file.reserve(bytes)?;
            return file.sync().map(|()| bytes);
        }
        let mut next = step;
        loop {
            let filled = bytes.min(next);
            file.fill(filled)?;
            file.sync()?;
            let mut work = self.work.lock();
            if filled == bytes || (work.caller_waiting && filled >= SHORT_BYTES) {
                return Ok(filled);
            }
            if work.stop {
                return Err(std::io::Error::other("WAL is being closed"));
            }
            if !work.caller_waiting {
                self.changed.wait_for(&mut work, FILL_PAUSE);
            }
            next = if work.caller_waiting {
                SHORT_BYTES
            } else {
                filled + step
            };
        }
    }

    fn recycle(&self, segments: Vec<Disposal>) -> Result<()> {
        let mut recycled_files = Vec::new();
        let pooled: u64 = self.work.lock().ready.iter().map(|file| file.bytes).sum();
        let mut room = (POOL_SEGMENTS_MAX * self.full_bytes).saturating_sub(pooled);
        let shortest = SHORT_BYTES.min(self.full_bytes);
        for disposal in segments {
            let (old_name, file, is_ours) = match disposal {
                Disposal::Recycle(segment) => {
                    (segment.name.clone(), segment.file.clone(), segment.seed.is_some())
                }
                Disposal::Retain(segment) => {
                    // Most are never read, and the store has a better use for the page cache.
                    segment.file.drop_cache();
                    self.dir
                        .rename(&segment.name, &retained::name(segment.sequence))
                        .map_err(Error::during("rename", &segment.name))?;
                    continue;
                }
                Disposal::Reuse(sequence) => {
                    let name = retained::name(sequence);
                    let Ok(file) = self.dir.open(&name) else {
                        self.remove_retained(sequence)?;
                        continue;
                    };
                    (name, file, true)
                }
                Disposal::Remove(sequence) => {
                    self.remove_retained(sequence)?;
                    continue;
                }
            };
            let bytes = file.size().map_err(Error::during("measure", &old_name))?;
            support::failpoint::point!("walBeforeSegmentGone");
            if is_ours && (shortest..=self.full_bytes.min(room)).contains(&bytes) {
                room -= bytes;
                // Large writes and reads leave large folios, and each later sync would count a whole one as written.
                file.drop_cache();
                let name = self.new_name();
                self.dir
                    .rename(&old_name, &name)
                    .map_err(Error::during("rename", &old_name))?;
                recycled_files.push(PreallocatedFile {
                    name,
                    file,
                    bytes,
                    recycled: true,
                });
            } else {
                self.dir
                    .remove(&old_name)
                    .map_err(Error::during("remove", &old_name))?;
            }
        }
        support::failpoint::point!("walAfterSegmentsGone");
        // The old name must be removed durably before the file is written again. Otherwise a crash could restore the
        // old segment with the contents of the new one.
        sync_dir(&*self.dir)?;
        support::failpoint::point!("walAfterReuse");
        self.work.lock().ready.extend(recycled_files);
        Ok(())
    }

    /// Nothing depends on a retained segment, so an operator may have deleted it already.
    fn remove_retained(&self, sequence: u64) -> Result<()> {
        let name = retained::name(sequence);
        match self.dir.remove(&name) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(()),
            result => result.map_err(Error::during("remove", &name)),
        }
    }

    fn new_name(&self) -> String {
        let mut work = self.work.lock();
        work.last_number += 1;
        // etcd's tools silently ignore files with this extension.
        format!("spare-{}.tmp", work.last_number)
    }
}

fn error_chain(error: &Error) -> String {
    match std::error::Error::source(error) {
        Some(source) => format!("{error}: {source}"),
        None => error.to_string(),
    }
}

/// Returns whether a file belongs to the pool, or is a retained segment. The log needs neither after a start.
pub(crate) fn is_spare(name: &str) -> bool {
    let number = name
        .strip_prefix("spare-")
        .and_then(|rest| rest.strip_suffix(".tmp"));
    number.is_some_and(|number| number.parse::<u64>().is_ok())
}
