//! The file system interface of the log, with four implementations.

mod disk;
mod faulty;
mod memory;
mod no_sync;

pub use disk::Disk;
pub use faulty::FaultyDir;
pub use memory::{CrashPolicy, MemoryDir};
pub(crate) use no_sync::NoSync;

use crate::{Error, Result};
use std::io;
use std::sync::Arc;

/// A directory of files, without subdirectories. Creating, renaming and removing a file are durable only after
/// [`Dir::sync`]. Until then a crash may undo any of them, in any order.
pub trait Dir: Send + Sync + 'static {
    /// Returns the path, for messages.
    fn path(&self) -> String;

    /// Returns the names of all files, in any order.
    fn list(&self) -> io::Result<Vec<String>>;

    /// Opens an existing file for reading and writing.
    fn open(&self, name: &str) -> io::Result<Arc<dyn File>>;

    /// Creates an empty file. Truncates an existing one of that name.
    fn create(&self, name: &str) -> io::Result<Arc<dyn File>>;

    /// Renames a file, replacing `to`. Open handles stay valid.
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;

    /// Removes a file. Open handles stay valid.
    fn remove(&self, name: &str) -> io::Result<()>;

    /// Makes created, renamed and removed names durable.
    fn sync(&self) -> io::Result<()>;
}

/// An open file. Written data is durable only after [`File::sync`]. Until then a crash may keep any of the written
/// sectors and lose others.
pub trait File: Send + Sync + 'static {
    /// Returns the length in bytes.
    fn size(&self) -> io::Result<u64>;

    /// Reads from `offset` on, until `buf` is full or the file ends. Returns the number of bytes read.
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize>;

    /// Writes all of `buf` at `offset`, extending the file where needed.
    fn write_at(&self, buf: &[u8], offset: u64) -> io::Result<()>;

    /// Extends the file to `bytes` with zeros that are really written, so that later writes change no metadata.
    fn fill(&self, bytes: u64) -> io::Result<()>;

    /// Extends the file to `bytes` with zeros that need not be written. The first write to each block then costs more.
    fn reserve(&self, bytes: u64) -> io::Result<()> {
        self.fill(bytes)
    }

    /// Makes contents and length durable.
    fn sync(&self) -> io::Result<()>;

    /// Removes synced contents from the page cache, if there is one.
    fn drop_cache(&self) {}
}

/// Returns the names of all files in `dir`.
pub(crate) fn list(dir: &dyn Dir) -> Result<Vec<String>> {
    dir.list().map_err(|source| Error::io("list", dir.path(), source))
}

pub(crate) fn sync_dir(dir: &dyn Dir) -> Result<()> {
    dir.sync().map_err(|source| Error::io("sync", dir.path(), source))
}
