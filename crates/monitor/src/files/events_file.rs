//! The file that keeps the events over a restart. Nothing depends on it, so no failure here stops the member.

use super::side_file;
use crate::recent::Events;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use support::member_dir;

/// The file in a data directory.
pub(crate) struct EventsFile {
    path: PathBuf,
    /// Contents of the last successful write.
    saved: Vec<u8>,
    has_failed: bool,
}

impl EventsFile {
    pub(crate) fn new(data_dir: &Path) -> EventsFile {
        EventsFile {
            path: member_dir::join(data_dir, member_dir::EVENTS),
            saved: Vec::new(),
            has_failed: false,
        }
    }

    /// Returns the intact events in the file.
    pub(crate) fn load(&self) -> Events {
        let (mut events, file) = (Events::default(), self.path.display());
        match side_file::read(&self.path, Events::FILE_BYTES_MAX as u64) {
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
    pub(crate) fn has(&self, contents: &[u8]) -> bool {
        self.saved == contents
    }

    /// Replaces the contents. After a crash of the process, the file has the old or the new ones.
    pub(crate) fn save(&mut self, contents: Vec<u8>) {
        let result = side_file::write(&self.path, &contents);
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
}

#[cfg(test)]
mod tests {
    use super::*;
    use console::pb::ClusterEvent;
    use std::fs::{self, File};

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
