//! An in-memory file system that can lose unsynced data.

use super::{Dir, File};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use support::SplitMix64;

/// Unit that a disk writes atomically.
const SECTOR: usize = 512;

/// A directory in memory. Clones share it. [`MemoryDir::crash`] returns the state after a power failure.
#[derive(Clone, Default)]
pub struct MemoryDir {
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    names: BTreeMap<String, Arc<Inode>>,
    /// The directory as of its last sync, and the changes since.
    synced: BTreeMap<String, Arc<Inode>>,
    pending: Vec<DirChange>,
    /// Recorded operations; `None` unless tracing is on.
    trace: Option<Vec<String>>,
}

enum DirChange {
    Create(String, Arc<Inode>),
    Rename(String, String),
    Remove(String),
}

#[derive(Default)]
struct Inode(Mutex<Content>);

#[derive(Default)]
struct Content {
    now: Vec<u8>,
    /// Durable contents of the sectors that were written since the last sync.
    old: BTreeMap<usize, Vec<u8>>,
    synced_len: usize,
}

/// Decides which unsynced changes and sectors survive a power failure. Called for each of them, in order.
pub trait CrashPolicy {
    /// Returns whether the next change of the directory survives.
    fn change(&mut self) -> bool;

    /// Called before the sectors of each file.
    fn file(&mut self) {}

    /// Returns whether the next sector written since the last sync survives.
    fn sector(&mut self) -> bool;

    /// Returns whether the new length of the file survives.
    fn length(&mut self) -> bool;
}

impl MemoryDir {
    /// Creates an empty directory.
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns the state after a power failure now. Everything synced survives. Each unsynced sector and directory
    /// change survives at random, depending on `seed`. The directory itself is not affected.
    pub fn crash(&self, seed: u64) -> Self {
        self.crash_with(&mut SplitMix64(seed))
    }

    /// Like [`MemoryDir::crash`], but `policy` decides what survives.
    pub fn crash_with(&self, policy: &mut dyn CrashPolicy) -> Self {
        let state = self.state.lock();
        let mut names = state.synced.clone();
        for change in &state.pending {
            if policy.change() {
                change.apply(&mut names);
            }
        }
        let names: BTreeMap<_, _> = names
            .iter()
            .map(|(name, inode)| (name.clone(), inode.crash(policy)))
            .collect();
        let survivor = State {
            synced: names.clone(),
            names,
            ..State::default()
        };
        Self {
            state: Arc::new(Mutex::new(survivor)),
        }
    }

    /// Creates an empty directory that records all operations.
    pub fn traced() -> Self {
        let dir = Self::new();
        dir.state.lock().trace = Some(Vec::new());
        dir
    }

    /// Returns the operations since the last call, one per line, without reads. For a directory created by
    /// [`MemoryDir::traced`].
    pub fn take_trace(&self) -> Vec<String> {
        let mut state = self.state.lock();
        state.trace.as_mut().map(std::mem::take).unwrap_or_default()
    }

    /// Returns the contents of a file.
    pub fn read(&self, name: &str) -> Option<Vec<u8>> {
        let inode = self.state.lock().names.get(name)?.clone();
        let content = inode.0.lock();
        Some(content.now.clone())
    }

    /// Replaces a file's contents durably, for simulating corruption. Open handles see the new contents.
    pub fn write(&self, name: &str, bytes: Vec<u8>) {
        let mut state = self.state.lock();
        let inode = state.names.entry(name.to_owned()).or_default().clone();
        *inode.0.lock() = Content::durable(bytes);
        state.synced.insert(name.to_owned(), inode);
    }

    fn find(&self, name: &str) -> io::Result<Arc<Inode>> {
        self.state
            .lock()
            .names
            .get(name)
            .cloned()
            .ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    fn change(&self, change: DirChange, trace: impl FnOnce() -> String) {
        let mut state = self.state.lock();
        change.apply(&mut state.names);
        state.pending.push(change);
        if let Some(lines) = &mut state.trace {
            lines.push(trace());
        }
    }

    fn handle(&self, inode: Arc<Inode>) -> Arc<dyn File> {
        Arc::new(MemoryFile {
            inode,
            state: self.state.clone(),
        })
    }
}

impl DirChange {
    /// Applies the change. Does nothing if the file was lost.
    fn apply(&self, names: &mut BTreeMap<String, Arc<Inode>>) {
        match self {
            DirChange::Create(name, inode) => {
                names.insert(name.clone(), inode.clone());
            }
            DirChange::Rename(from, to) => {
                if let Some(inode) = names.remove(from) {
                    names.insert(to.clone(), inode);
                }
            }
            DirChange::Remove(name) => {
                names.remove(name);
            }
        }
    }
}

impl Content {
    fn durable(bytes: Vec<u8>) -> Self {
        Self {
            synced_len: bytes.len(),
            now: bytes,
            old: BTreeMap::new(),
        }
    }

    /// Saves the durable contents of the sectors in a range that is about to be written.
    fn save_durable(&mut self, start: usize, end: usize) {
        for sector in start / SECTOR..end.div_ceil(SECTOR) {
            let from = (sector * SECTOR).min(self.now.len());
            let to = (from + SECTOR).min(self.now.len());
            self.old
                .entry(sector)
                .or_insert_with(|| self.now[from..to].to_vec());
        }
    }

    fn sync(&mut self) {
        self.old.clear();
        self.synced_len = self.now.len();
    }
}

impl Inode {
    fn crash(&self, policy: &mut dyn CrashPolicy) -> Arc<Inode> {
        policy.file();
        let content = self.0.lock();
        let mut survivor = content.now.clone();
        for (sector, old) in &content.old {
            if policy.sector() {
                continue;
            }
            let from = sector * SECTOR;
            let to = (from + SECTOR).min(survivor.len());
            if from >= to {
                continue;
            }
            // The new length may survive without the data, which then reads as zeros.
            survivor[from..to].fill(0);
            let old_end = (from + old.len()).min(to);
            survivor[from..old_end].copy_from_slice(&old[..old_end - from]);
        }
        if !policy.length() && content.synced_len < survivor.len() {
            survivor.truncate(content.synced_len);
        }
        Arc::new(Inode(Mutex::new(Content::durable(survivor))))
    }
}

impl Dir for MemoryDir {
    fn path(&self) -> String {
        "memory".to_owned()
    }

    fn list(&self) -> io::Result<Vec<String>> {
        Ok(self.state.lock().names.keys().cloned().collect())
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn File>> {
        Ok(self.handle(self.find(name)?))
    }

    fn create(&self, name: &str) -> io::Result<Arc<dyn File>> {
        let inode = Arc::new(Inode::default());
        self.change(DirChange::Create(name.to_owned(), inode.clone()), || {
            format!("create {name}")
        });
        Ok(self.handle(inode))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.find(from)?;
        self.change(DirChange::Rename(from.to_owned(), to.to_owned()), || {
            format!("rename {from} to {to}")
        });
        Ok(())
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.find(name)?;
        self.change(DirChange::Remove(name.to_owned()), || format!("remove {name}"));
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        let mut state = self.state.lock();
        state.synced = state.names.clone();
        state.pending.clear();
        if let Some(lines) = &mut state.trace {
            lines.push("sync directory".to_owned());
        }
        Ok(())
    }
}

struct MemoryFile {
    inode: Arc<Inode>,
    state: Arc<Mutex<State>>,
}

impl MemoryFile {
    fn trace(&self, line: impl FnOnce(&str) -> String) {
        let mut state = self.state.lock();
        let State { names, trace, .. } = &mut *state;
        let Some(lines) = trace else { return };
        let name = names.iter().find(|(_, inode)| Arc::ptr_eq(inode, &self.inode));
        lines.push(line(name.map_or("a removed file", |(name, _)| name)));
    }
}

impl File for MemoryFile {
    fn size(&self) -> io::Result<u64> {
        Ok(self.inode.0.lock().now.len() as u64)
    }

    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        let content = self.inode.0.lock();
        let start = usize::try_from(offset)
            .unwrap_or(usize::MAX)
            .min(content.now.len());
        let n = buf.len().min(content.now.len() - start);
        buf[..n].copy_from_slice(&content.now[start..start + n]);
        Ok(n)
    }

    fn write_at(&self, buf: &[u8], offset: u64) -> io::Result<()> {
        let start = offset as usize;
        {
            let mut content = self.inode.0.lock();
            content.save_durable(start, start + buf.len());
            if content.now.len() < start + buf.len() {
                content.now.resize(start + buf.len(), 0);
            }
            content.now[start..start + buf.len()].copy_from_slice(buf);
        }
        self.trace(|name| format!("write {name} at {offset}: {} bytes", buf.len()));
        Ok(())
    }

    fn fill(&self, bytes: u64) -> io::Result<()> {
        {
            let mut content = self.inode.0.lock();
            let (from, to) = (content.now.len(), bytes as usize);
            if from < to {
                content.save_durable(from, to);
                content.now.resize(to, 0);
            }
        }
        self.trace(|name| format!("fill {name} with zeros to {bytes}"));
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        self.inode.0.lock().sync();
        self.trace(|name| format!("sync {name}"));
        Ok(())
    }
}

impl CrashPolicy for SplitMix64 {
    fn change(&mut self) -> bool {
        self.next() & 1 == 1
    }

    fn sector(&mut self) -> bool {
        self.next() & 1 == 1
    }

    fn length(&mut self) -> bool {
        self.next() & 1 == 1
    }
}
