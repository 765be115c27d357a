//! Disk of the raft log: an in-memory directory that loses unsynced data, fills up, returns errors and flips bits.
//!
//! A crash keeps any subset of the sectors written since the last sync and any subset of the directory's changes
//! (ALICE, OSDI'14): files that were created, renamed or removed come and go independently.

use crate::world::rng::Rng;
use parking_lot::Mutex;
use std::io;
use std::sync::Arc;
use support::seeded_bugs::SeededBug;
use wal::{CrashPolicy, Dir, File, MemoryDir};

/// Bytes at the end of a log in which no bit flips.
const TAIL: u64 = 2048;

const EIO: i32 = 5;
const ENOSPC: i32 = 28;

/// Directory on the simulated disk. Clones are the same directory.
#[derive(Clone, Default)]
pub(crate) struct Disk {
    files: MemoryDir,
    state: Arc<State>,
}

#[derive(Default)]
struct State {
    faults: Mutex<Faults>,
    /// Called after every operation that changes something.
    observer: Mutex<Option<Observer>>,
}

/// Callback after an operation.
pub(crate) type Observer = Arc<dyn Fn() + Send + Sync>;

/// Faults of a disk.
#[derive(Clone, Debug, Default)]
pub(crate) struct Faults {
    /// Writes fail with ENOSPC.
    pub full: bool,
    /// The disk reports little free space.
    pub is_nearly_full: bool,
    /// The next operation that changes something fails with EIO.
    pub fail_next: bool,
    /// Operations left until the power fails. At 0, every operation fails.
    pub power_fails_after: Option<u64>,
}

/// Random crash that keeps changes and sectors with given probabilities, in percent.
struct RandomCrash<'a> {
    rng: &'a mut Rng,
    names: u64,
    content: u64,
}

impl CrashPolicy for RandomCrash<'_> {
    fn change(&mut self) -> bool {
        self.rng.percent(self.names)
    }

    fn file(&mut self) {
        // Many crashes keep all or nothing of a file.
        self.content = *self.rng.pick(&[0, 0, 50, 50, 90, 100]);
    }

    fn sector(&mut self) -> bool {
        self.rng.percent(self.content)
    }

    fn length(&mut self) -> bool {
        self.rng.percent(self.content)
    }
}

impl Disk {
    /// Returns an empty directory on a disk without faults.
    pub(crate) fn new() -> Disk {
        Disk::default()
    }

    /// Changes the faults.
    pub(crate) fn set_faults(&self, change: impl FnOnce(&mut Faults)) {
        change(&mut self.state.faults.lock());
    }

    /// Returns whether the power has failed (see [`Faults::power_fails_after`]).
    pub(crate) fn has_lost_power(&self) -> bool {
        self.state.faults.lock().power_fails_after == Some(0)
    }

    pub(crate) fn space(&self) -> node::DiskSpace {
        let is_nearly_full = self.state.faults.lock().is_nearly_full;
        node::DiskSpace {
            free_bytes: if is_nearly_full { 100 << 20 } else { 100 << 30 },
            used_bytes: 1 << 30,
            has_store: true,
        }
    }

    pub(crate) fn free_bytes_of_store(&self) -> u64 {
        match self.state.faults.lock().is_nearly_full {
            true => 0,
            false => 100 << 30,
        }
    }

    /// Registers a callback for every operation that changes something.
    pub(crate) fn observe(&self, observer: Observer) {
        *self.state.observer.lock() = Some(observer);
    }

    /// Returns the disk after the process was killed: the page cache survives.
    pub(crate) fn after_kill(&self) -> Disk {
        *self.state.faults.lock() = Faults::default();
        self.clone()
    }

    /// Returns the disk after a power failure.
    pub(crate) fn after_power_failure(&self, rng: &mut Rng) -> Disk {
        let names = *rng.pick(&[0, 50, 50, 100]);
        Disk::with_files(self.files.crash_with(&mut RandomCrash {
            rng,
            names,
            content: 0,
        }))
    }

    /// Returns a disk with these files and without faults.
    pub(crate) fn with_files(files: MemoryDir) -> Disk {
        Disk {
            files,
            state: Arc::default(),
        }
    }

    /// Returns the files, without the faults.
    pub(crate) fn files(&self) -> MemoryDir {
        self.files.clone()
    }

    /// Chooses a bit in a random file.
    pub(crate) fn choose_bit(&self, rng: &mut Rng) -> Option<Flip> {
        let mut files = self.files.list().ok()?;
        files.retain(|name| name != "synced.tmp");
        if files.is_empty() {
            return None;
        }
        files.sort();
        let name = rng.pick(&files);
        let content = self.files.read(name)?;
        // Segments are preallocated with zeros: a bit after the last other byte is outside the log.
        let used = content.iter().rposition(|byte| *byte != 0)? as u64 + 1;
        // Recovery treats a corrupt last record as a torn write and truncates the log there, correctly.
        let offset = rng.below(used.checked_sub(TAIL)?) as usize;
        Some(Flip {
            name: name.clone(),
            offset,
            bit: rng.index(8),
        })
    }
}

/// A bit of a file.
#[derive(Clone, Debug)]
pub(crate) struct Flip {
    pub name: String,
    pub offset: usize,
    pub bit: usize,
}

impl Flip {
    pub(crate) fn apply(&self, files: &MemoryDir) {
        if let Some(mut bytes) = files.read(&self.name) {
            bytes[self.offset] ^= 1 << self.bit;
            files.write(&self.name, bytes);
        }
    }
}

impl State {
    /// Runs an operation that changes something, and calls the observer.
    fn change<T>(&self, needs_space: bool, change: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
        self.step(needs_space)?;
        let done = change()?;
        let observer = self.observer.lock().clone();
        if let Some(observer) = observer {
            observer();
        }
        Ok(done)
    }

    fn step(&self, needs_space: bool) -> io::Result<()> {
        let mut faults = self.faults.lock();
        match &mut faults.power_fails_after {
            Some(0) => return Err(io::Error::from_raw_os_error(EIO)),
            Some(left) => *left -= 1,
            None => {}
        }
        if std::mem::take(&mut faults.fail_next) {
            return Err(io::Error::from_raw_os_error(EIO));
        }
        if needs_space && faults.full {
            return Err(io::Error::from_raw_os_error(ENOSPC));
        }
        Ok(())
    }
}

impl Dir for Disk {
    fn path(&self) -> String {
        "simulated disk".to_owned()
    }

    fn list(&self) -> io::Result<Vec<String>> {
        self.files.list()
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn File>> {
        Ok(self.file(self.files.open(name)?))
    }

    fn create(&self, name: &str) -> io::Result<Arc<dyn File>> {
        let file = self.state.change(true, || self.files.create(name))?;
        Ok(self.file(file))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.state.change(false, || self.files.rename(from, to))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.state.change(false, || self.files.remove(name))
    }

    fn sync(&self) -> io::Result<()> {
        self.state.change(false, || self.files.sync())
    }
}

impl Disk {
    fn file(&self, file: Arc<dyn File>) -> Arc<dyn File> {
        Arc::new(OpenFile {
            file,
            state: self.state.clone(),
        })
    }
}

struct OpenFile {
    file: Arc<dyn File>,
    state: Arc<State>,
}

impl File for OpenFile {
    fn size(&self) -> io::Result<u64> {
        self.file.size()
    }

    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.file.read_at(buf, offset)
    }

    fn write_at(&self, buf: &[u8], offset: u64) -> io::Result<()> {
        let grows = offset + buf.len() as u64 > self.file.size()?;
        self.state.change(grows, || self.file.write_at(buf, offset))
    }

    fn fill(&self, bytes: u64) -> io::Result<()> {
        self.state.change(true, || self.file.fill(bytes))
    }

    fn sync(&self) -> io::Result<()> {
        self.state.change(false, || {
            if SeededBug::FsyncSkipped.is_on() {
                return Ok(());
            }
            self.file.sync()
        })
    }
}

/// Lists the files, for the trace.
impl std::fmt::Debug for Disk {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Disk").field("files", &self.list().ok()).finish()
    }
}
