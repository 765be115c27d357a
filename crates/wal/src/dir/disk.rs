//! The real file system.

use super::{Dir, File};
use crate::{Error, Result};
use rustix::fs::{FlockOperation, flock};
use rustix::io::Errno;
use std::fs::{self, DirBuilder, OpenOptions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Bytes of zeros per write: one page, see [`File::fill`].
const FILL_STEP: usize = 4 << 10;
/// Up to this size, a second system call costs more than a folio of several pages.
const UNSPLIT_BYTES_MAX: usize = 16 << 10;

/// A locked directory on disk. Dropping it releases the lock.
#[derive(Debug)]
pub struct Disk {
    path: PathBuf,
    /// Holds the lock. The kernel releases it with the last handle, however the process ends.
    handle: fs::File,
}

impl Disk {
    /// Opens and locks an existing directory. Returns [`Error::Locked`] if another process, or another `Disk`, has
    /// locked it.
    pub fn open(path: &Path) -> Result<Self> {
        let failed = |source| Error::io("open", path.display().to_string(), source);
        let handle = fs::File::open(path).map_err(failed)?;
        match flock(&handle, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => Ok(Self {
                path: path.to_owned(),
                handle,
            }),
            Err(Errno::WOULDBLOCK) => Err(Error::Locked {
                path: path.display().to_string(),
            }),
            Err(errno) => Err(Error::io("lock", path.display().to_string(), errno.into())),
        }
    }

    /// Creates the directory (mode 0700) and missing parents durably, then opens it like [`Disk::open`].
    pub fn create(path: &Path) -> Result<Self> {
        make_dirs(path).map_err(|source| Error::io("create", path.display().to_string(), source))?;
        Self::open(path)
    }
}

fn make_dirs(path: &Path) -> io::Result<()> {
    if path.is_dir() {
        return Ok(());
    }
    let parent = match path.parent() {
        Some(parent) if parent != Path::new("") => parent,
        _ => Path::new("."),
    };
    make_dirs(parent)?;
    match DirBuilder::new().mode(0o700).create(path) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(error),
        _ => {}
    }
    support::fs::sync_dir(parent)
}

impl Dir for Disk {
    fn path(&self) -> String {
        self.path.display().to_string()
    }

    fn list(&self) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(&self.path)? {
            // Names that are not UTF-8 do not belong to the log.
            if let Ok(name) = entry?.file_name().into_string() {
                names.push(name);
            }
        }
        Ok(names)
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn File>> {
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .open(self.path.join(name))?;
        Ok(Arc::new(DiskFile(file)))
    }

    fn create(&self, name: &str) -> io::Result<Arc<dyn File>> {
        let mut options = OpenOptions::new();
        options
            .read(true)
            .write(true)
            .create(true)
            .truncate(true)
            .mode(0o600);
        Ok(Arc::new(DiskFile(options.open(self.path.join(name))?)))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        fs::rename(self.path.join(from), self.path.join(to))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        fs::remove_file(self.path.join(name))
    }

    fn sync(&self) -> io::Result<()> {
        self.handle.sync_all()
    }
}

struct DiskFile(fs::File);

impl File for DiskFile {
    fn size(&self) -> io::Result<u64> {
        Ok(self.0.metadata()?.len())
    }

    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        let mut done = 0;
        while done < buf.len() {
            match self.0.read_at(&mut buf[done..], offset + done as u64) {
                Ok(0) => break,
                Ok(n) => done += n,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(done)
    }

    fn write_at(&self, buf: &[u8], offset: u64) -> io::Result<()> {
        // The next group continues in the last page, which must therefore not be part of a large folio; see `fill`.
        let own_write = if buf.len() > UNSPLIT_BYTES_MAX {
            FILL_STEP
        } else {
            0
        };
        let (head, last) = buf.split_at(buf.len() - own_write);
        self.0.write_all_at(head, offset)?;
        self.0.write_all_at(last, offset + head.len() as u64)
    }

    fn fill(&self, bytes: u64) -> io::Result<()> {
        let mut offset = self.size()?;
        if offset >= bytes {
            return Ok(());
        }
        reserve(&self.0, offset, bytes - offset)?;
        // Reserved blocks are marked unwritten, and the first write to each changes that mark. This is metadata, which
        // every fdatasync would have to write too. Writing real zeros avoids it.
        // Write single pages: the page cache keeps the data of one write as one folio. It later scans the whole folio,
        // and counts it as written, for each record that changes a part of it. With steps of 1 MiB, every sync of a
        // 300-byte record was counted as 1 MiB and cost a fifth more CPU time.
        let zeros = vec![0; FILL_STEP];
        while offset < bytes {
            let n = (bytes - offset).min(zeros.len() as u64);
            self.0.write_all_at(&zeros[..n as usize], offset)?;
            offset += n;
        }
        Ok(())
    }

    fn reserve(&self, bytes: u64) -> io::Result<()> {
        reserve(&self.0, 0, bytes)?;
        // Does nothing, unless the file system cannot reserve.
        self.fill(bytes)
    }

    fn sync(&self) -> io::Result<()> {
        // fdatasync also writes the length and the extents if they changed.
        self.0.sync_data()
    }

    #[cfg(target_os = "linux")]
    fn drop_cache(&self) {
        // Only advice: the log works without it.
        let _ = rustix::fs::fadvise(&self.0, 0, None, rustix::fs::Advice::DontNeed);
    }
}

/// Reserves space. Detects a full disk at once, and gives the file few extents. Does nothing if the file system does not
/// support it.
#[cfg(target_os = "linux")]
fn reserve(file: &fs::File, offset: u64, len: u64) -> io::Result<()> {
    use rustix::fs::{FallocateFlags, fallocate};
    match fallocate(file, FallocateFlags::empty(), offset, len) {
        Ok(()) | Err(Errno::OPNOTSUPP | Errno::NOSYS | Errno::PERM | Errno::INVAL) => Ok(()),
        Err(errno) => Err(errno.into()),
    }
}

/// Members run on Linux only. Elsewhere, `quorateutl` creates logs when it restores a backup.
#[cfg(not(target_os = "linux"))]
fn reserve(_file: &fs::File, _offset: u64, _len: u64) -> io::Result<()> {
    Ok(())
}
