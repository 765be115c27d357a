//! Crashes of a host after a given number of disk operations of its start, its supervisor or a tool.
//!
//! Only a start or a tool loses power here. The log and the store of a running node have faults of their own.

use super::journal::{Journal, Loss};
use crate::world::rng::Rng;
use parking_lot::Mutex;
use startup::data_dir::{Disk, Step};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

/// Text of the error with which a disk operation stands for a crash.
pub(crate) const CRASH: &str = "the process was killed";

/// A planned crash.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Crash {
    /// Number of disk operations that are carried out before it; at least 1.
    pub after: u64,
    /// The changes that it loses.
    pub loss: Loss,
}

/// The crashes of one host. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct Crashes(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    /// The crash has struck once `after` is 0.
    planned: Option<Crash>,
    journal: Option<Journal>,
    lacks_links: bool,
}

impl Crashes {
    /// Lets starts and tools find no links. A node still replaces their pointer by one.
    pub(crate) fn remove_links(&self) {
        self.0.lock().lacks_links = true;
    }

    pub(crate) fn plan(&self, crash: Option<Crash>) {
        self.0.lock().planned = crash;
    }

    /// Follows the changes below `root` from now on, if a crash is planned.
    pub(crate) fn follow(&self, root: &Path) -> io::Result<()> {
        let mut state = self.0.lock();
        if state.planned.is_some() && state.journal.is_none() {
            state.journal = Some(Journal::begin(root)?);
        }
        Ok(())
    }

    /// Regards all changes so far as durable. Must precede changes whose syncs this does not see.
    pub(crate) fn settle(&self) {
        self.0.lock().journal = None;
    }

    pub(crate) fn has_struck(&self) -> bool {
        self.0.lock().planned.is_some_and(|crash| crash.after == 0)
    }

    /// Ends the crash that has struck, after its process has ended. Half of the kills are followed by a power failure, which
    /// also loses what the killed process has not synced.
    pub(crate) fn finish(&self, rng: &mut Rng) -> io::Result<()> {
        let mut state = self.0.lock();
        let loss = state.planned.take().map_or(Loss::Nothing, |crash| crash.loss);
        if loss == Loss::Nothing && state.journal.is_some() && rng.percent(50) {
            state.planned = Some(Crash {
                after: rng.within(1, 12),
                loss: *rng.pick(&[Loss::All, Loss::AllButLast]),
            });
            return Ok(());
        }
        state
            .journal
            .take()
            .map_or(Ok(()), |journal| journal.lose(loss, rng))
    }

    /// Counts an operation. Fails if the crash has struck, so that the process does no more than its cleanup.
    pub(crate) fn step(&self, synced: Option<u64>) -> io::Result<()> {
        let State { planned, journal, .. } = &mut *self.0.lock();
        let Some(crash) = planned else {
            return Ok(());
        };
        if crash.after > 0 {
            crash.after -= 1;
            journal
                .as_mut()
                .map_or(Ok(()), |journal| journal.record(synced))?;
        }
        match crash.after {
            0 => Err(io::Error::other(CRASH)),
            _ => Ok(()),
        }
    }

    pub(crate) fn disk(&self) -> Disk {
        let crashes = self.clone();
        let disk = Disk::observed(move |step| match step {
            Step::Changed => crashes.step(None),
            Step::Synced(path) => crashes.step(Some(fs::metadata(path)?.ino())),
        });
        if self.0.lock().lacks_links {
            disk.without_links()
        } else {
            disk
        }
    }

    /// Returns the directory of a log whose operations count too.
    pub(crate) fn log(&self, files: wal::Disk) -> Arc<dyn wal::Dir> {
        Arc::new(Log {
            path: wal::Dir::path(&files).into(),
            files,
            crashes: self.clone(),
        })
    }
}

struct Log {
    files: wal::Disk,
    path: PathBuf,
    crashes: Crashes,
}

struct LogFile {
    file: Arc<dyn wal::File>,
    inode: u64,
    crashes: Crashes,
}

impl Log {
    fn wrap(&self, name: &str, file: Arc<dyn wal::File>) -> io::Result<Arc<dyn wal::File>> {
        Ok(Arc::new(LogFile {
            file,
            inode: fs::metadata(self.path.join(name))?.ino(),
            crashes: self.crashes.clone(),
        }))
    }
}

impl wal::Dir for Log {
    fn path(&self) -> String {
        self.files.path()
    }

    fn list(&self) -> io::Result<Vec<String>> {
        self.files.list()
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn wal::File>> {
        self.wrap(name, self.files.open(name)?)
    }

    fn create(&self, name: &str) -> io::Result<Arc<dyn wal::File>> {
        let file = self.wrap(name, self.files.create(name)?)?;
        self.crashes.step(None).map(|()| file)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.files.rename(from, to)?;
        self.crashes.step(None)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.files.remove(name)?;
        self.crashes.step(None)
    }

    fn sync(&self) -> io::Result<()> {
        self.crashes.step(Some(fs::metadata(&self.path)?.ino()))
    }
}

impl wal::File for LogFile {
    fn size(&self) -> io::Result<u64> {
        self.file.size()
    }

    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.file.read_at(buf, offset)
    }

    fn write_at(&self, buf: &[u8], offset: u64) -> io::Result<()> {
        self.file.write_at(buf, offset)?;
        self.crashes.step(None)
    }

    fn fill(&self, bytes: u64) -> io::Result<()> {
        self.file.fill(bytes)?;
        self.crashes.step(None)
    }

    fn sync(&self) -> io::Result<()> {
        self.crashes.step(Some(self.inode))
    }
}
