//! The file that keeps the events over a restart. Nothing depends on it, so no failure here stops the member.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Write};
use std::path::{Path, PathBuf};
use timeline::Events;

/// The file in a data directory.
pub(crate) struct EventsFile {
    path: PathBuf,
    /// Contents of the last successful write.
    saved: Vec<u8>,
    has_failed: bool,
}

impl EventsFile {
    pub fn new(data_dir: &Path) -> EventsFile {
        EventsFile {
            path: data_dir.join("member/events"),
            saved: Vec::new(),
            has_failed: false,
        }
    }

    /// Returns the intact events in the file.
    pub fn load(&self) -> Events {
        let (mut events, file) = (Events::default(), self.path.display());
        match self.read() {
            Ok(contents) if events.add_file(&contents) => {
                tracing::warn!(%file, "file of console events is damaged; some earlier events may be missing");
            }
            Ok(_) => {}
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => {
                tracing::warn!(%file, %error, "cannot read console events; earlier events are missing")
            }
        }
        events
    }

    /// Returns whether the file has these contents.
    pub fn has(&self, contents: &[u8]) -> bool {
        self.saved == contents
    }

    /// Replaces the contents. After a crash of the process, the file has the old or the new ones.
    pub fn save(&mut self, contents: Vec<u8>) {
        let result = self.write(&contents);
        match &result {
            Ok(()) => self.saved = contents,
            // The gateway runs without a data directory, or that was removed. It is never created here.
            Err(error) if error.kind() == ErrorKind::NotFound || self.has_failed => {}
            Err(error) => {
                tracing::warn!(file = %self.path.display(), %error, "cannot save console events; will retry");
            }
        }
        self.has_failed = result.is_err();
    }

    fn read(&self) -> io::Result<Vec<u8>> {
        // Opening a pipe would block.
        if !fs::metadata(&self.path)?.is_file() {
            return Err(io::Error::other("not a regular file"));
        }
        let mut contents = Vec::new();
        let mut file = File::open(&self.path)?.take(Events::FILE_BYTES_MAX as u64);
        file.read_to_end(&mut contents)?;
        Ok(contents)
    }

    fn write(&self, contents: &[u8]) -> io::Result<()> {
        let unfinished = self.path.with_extension("unfinished");
        // If this fails, so does the creation, which never follows a link.
        let _ = fs::remove_file(&unfinished);
        let mut file = File::create_new(&unfinished)?;
        file.write_all(contents)?;
        // Not synced, like a log file: a failed sync would have to stop the member.
        fs::rename(&unfinished, &self.path)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use console::pb::ClusterEvent;

    /// Fault: what a crash or a broken disk has left keeps events from being saved, or is followed to another file.
    #[test]
    fn saving_recovers_from_whatever_is_in_the_directory() {
        let directory = tempfile::tempdir().unwrap();
        let at = |name: &str| directory.path().join(name);
        let mut events = Events::default();
        events.add(ClusterEvent {
            time_ms: 7,
            ..Default::default()
        });
        let (mut file, contents) = (EventsFile::new(directory.path()), events.to_file());
        file.save(contents.clone());
        assert!(!at("member").exists() && !file.has(&contents));

        fs::create_dir_all(at("member/events")).unwrap();
        file.save(contents.clone());
        assert!(file.load().all().is_empty() && !file.has(&contents));

        fs::remove_dir(at("member/events")).unwrap();
        fs::remove_file(at("member/events.unfinished")).unwrap();
        fs::write(at("other"), "kept").unwrap();
        std::os::unix::fs::symlink(at("other"), at("member/events.unfinished")).unwrap();
        File::create(at("member/events"))
            .unwrap()
            .set_len(1 << 32)
            .unwrap();
        assert!(file.load().all().is_empty());
        file.save(contents.clone());
        assert!(file.has(&contents) && file.load().all() == events.all());
        assert_eq!(fs::read(at("other")).unwrap(), b"kept");
    }
}
