//! Syncs a received file while the next one arrives, so that the disk and the network work at the same time.

use std::fs::File;
use std::io;
use std::thread::JoinHandle;

/// At most one running sync. More would only queue in front of the syncs of the raft log.
#[derive(Default)]
pub(super) struct FileSync(Option<JoinHandle<io::Result<()>>>);

impl FileSync {
    /// Waits for the previous file, and begins to sync this one.
    pub(super) fn begin(&mut self, file: File) -> io::Result<()> {
        self.wait()?;
        let thread = std::thread::Builder::new().name("snapshot-sync".to_owned());
        self.0 = Some(thread.spawn(move || file.sync_all())?);
        Ok(())
    }

    /// Returns when all files are durable. An error is reported once, so the caller must then discard them all.
    pub(super) fn wait(&mut self) -> io::Result<()> {
        match self.0.take().map(JoinHandle::join) {
            None => Ok(()),
            Some(Ok(synced)) => synced,
            Some(Err(_)) => Err(io::Error::other("the sync of a file panicked")),
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use std::os::fd::OwnedFd;

    /// A pipe, which cannot be synced.
    pub(crate) fn unsyncable() -> File {
        OwnedFd::from(io::pipe().unwrap().1).into()
    }

    #[test]
    fn a_failed_sync_is_reported_with_the_next_file_or_at_the_end() {
        let mut sync = FileSync::default();
        sync.begin(tempfile::tempfile().unwrap()).unwrap();
        sync.wait().unwrap();

        sync.begin(unsyncable()).unwrap();
        sync.begin(tempfile::tempfile().unwrap()).unwrap_err();

        sync.begin(unsyncable()).unwrap();
        sync.wait().unwrap_err();
    }
}
