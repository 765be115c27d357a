//! The writer of all log files.

use crate::logging::rotation::{Rotation, Rotator};
use std::fs::{self, File, Metadata, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Time for logrotate to create the next file. If it finds one, it reports an error and moves that file aside.
const CREATION_TIME: Duration = Duration::from_millis(100);

/// Appends to the file that a path names at the time of each write, so the file can be moved, deleted or truncated
/// without a signal. A write fails rather than go to a file that has lost the name. Writes can block.
pub struct LogFile {
    path: PathBuf,
    /// `None` after the file could not be opened again.
    file: Option<OpenFile>,
    rotator: Option<Rotator>,
}

struct OpenFile {
    file: File,
    /// Its device and inode, which no other file can get while this one is open.
    id: (u64, u64),
}

impl LogFile {
    /// Opens the file and appends to existing content.
    pub fn open(path: impl AsRef<Path>, rotation: Option<Rotation>) -> io::Result<LogFile> {
        let path = path.as_ref();
        let file = append(path, rotation.is_some())?;
        Ok(LogFile {
            path: path.to_owned(),
            file: Some(file),
            rotator: rotation
                .map(|rotation| Rotator::start(path, rotation))
                .transpose()?,
        })
    }

    /// Returns the file that has the name now, and has room for `len` bytes.
    fn current(&mut self, len: usize) -> io::Result<&mut OpenFile> {
        let named = fs::metadata(&self.path).ok();
        let open = self.file.take();
        if named.is_none() && open.is_some() {
            #[expect(
                clippy::disallowed_methods,
                reason = "another program may or may not create the file"
            )]
            std::thread::sleep(CREATION_TIME);
        }
        let mut open = open.filter(|open| named.as_ref().map(id) == Some(open.id));
        // If rotation fails, the file grows beyond its limit, but no line is lost.
        if let (Some(rotator), Some(named)) = (&self.rotator, &named)
            && rotator.is_due(named.len(), len)
            && rotator.rotate().is_ok()
        {
            open = None;
        }
        let open = match open {
            Some(open) => open,
            None => append(&self.path, self.rotator.is_some())?,
        };
        Ok(self.file.insert(open))
    }
}

impl Write for LogFile {
    fn write(&mut self, lines: &[u8]) -> io::Result<usize> {
        self.current(lines.len())?.file.write(lines)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// As in etcd, only a rotated file is private and gets its directory created.
fn append(path: &Path, is_rotated: bool) -> io::Result<OpenFile> {
    if is_rotated && let Some(dir) = path.parent() {
        fs::create_dir_all(dir)?;
    }
    let mode = if is_rotated { 0o600 } else { 0o666 };
    let file = OpenOptions::new()
        .create(true)
        .append(true)
        .mode(mode)
        .open(path)?;
    let id = id(&file.metadata()?);
    Ok(OpenFile { file, id })
}

fn id(metadata: &Metadata) -> (u64, u64) {
    (metadata.dev(), metadata.ino())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: lines go to a file that nobody will read, and that fills the disk.
    #[test]
    fn each_line_goes_to_the_file_that_has_the_name() {
        let changes: [fn(&Path, &Path) -> io::Result<()>; 4] = [
            |path, _| fs::remove_file(path),
            |path, old| fs::rename(path, old),
            |path, old| fs::rename(path, old).and_then(|()| fs::write(path, "")),
            |path, old| fs::copy(path, old).and_then(|_| fs::write(path, "")),
        ];
        for rotation in [None, Some(Rotation::by_size(1, 0))] {
            for change in changes {
                let dir = tempfile::tempdir().unwrap();
                let (path, old) = (dir.path().join("log"), dir.path().join("old"));
                let mut log = LogFile::open(&path, rotation.clone()).unwrap();
                log.write_all(b"before\n").unwrap();
                change(&path, &old).unwrap();
                log.write_all(b"after\n").unwrap();
                assert_eq!(fs::read_to_string(&path).unwrap(), "after\n");
                assert!(!old.exists() || fs::read_to_string(&old).unwrap() == "before\n");
            }
        }
    }

    /// Fault: lines are lost without being counted, or the log never recovers.
    #[test]
    fn writes_fail_while_the_file_cannot_be_created() {
        let dir = tempfile::tempdir().unwrap();
        let (logs, path) = (dir.path().join("logs"), dir.path().join("logs/log"));
        let mut log = LogFile::open(&path, Some(Rotation::by_size(1, 0))).unwrap();
        fs::remove_dir_all(&logs).unwrap();
        fs::write(&logs, "").unwrap();
        assert!(log.write_all(b"lost\n").is_err());
        fs::remove_file(&logs).unwrap();
        log.write_all(b"kept\n").unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), "kept\n");
    }
}
