//! Keeps the authors and times of revisions over a restart. No failure here stops the member.

use super::revision_times::catch_up;
use crate::files::authors_file::{BYTES_MAX, Saved};
use crate::files::side_file;
use crate::monitor::Monitor;
use mvcc::Read;
use std::io::{self, ErrorKind};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use support::member_dir;
use tokio::sync::Mutex;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

/// The shortest time between writes. A large file waits longer, so that it costs the disk at most `BYTES_PER_SECOND`.
const INTERVAL: Duration = Duration::from_secs(5);
const BYTES_PER_SECOND: usize = 8 << 10;

#[derive(Clone)]
pub(super) struct SavedAuthors {
    monitor: Arc<Monitor>,
    /// Whether the file has been read: an earlier write would lose its contents. Locked during a write.
    is_loaded: Arc<Mutex<bool>>,
}

impl SavedAuthors {
    pub(super) fn new(monitor: &Arc<Monitor>) -> SavedAuthors {
        SavedAuthors {
            monitor: Arc::clone(monitor),
            is_loaded: Arc::default(),
        }
    }

    /// Reads the file, and then writes it after changes until it is dropped.
    pub(super) async fn run(&self) {
        // Only a member that has caught up can prove that it continues the file's history.
        let mut leader = self.monitor.node.leader_watch();
        while leader.wait_for(Option::is_some).await.is_err() || !catch_up(&self.monitor).await {
            sleep(INTERVAL / 10).await;
        }
        match self.load().await {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                tracing::warn!(file = %self.path().display(), %error, "the authors and times of earlier changes are unknown");
            }
            _ => {}
        }
        *self.is_loaded.lock().await = true;
        let (mut saved, mut has_failed) = (None, false);
        loop {
            // Read before the pause, during which its time is recorded.
            let revision = Some(self.monitor.node.view().revision());
            sleep(INTERVAL).await;
            if saved == Some(self.monitor.node.view().revision()) {
                continue;
            }
            match self.save().await {
                Ok(bytes) => {
                    (saved, has_failed) = (revision, false);
                    sleep(Duration::from_secs((bytes / BYTES_PER_SECOND) as u64)).await;
                }
                // The gateway can run without a data directory.
                Err(error)
                    if error.kind() == ErrorKind::NotFound || std::mem::replace(&mut has_failed, true) => {}
                Err(error) => {
                    tracing::warn!(file = %self.path().display(), %error, "cannot save the authors of changes; will retry")
                }
            }
        }
    }

    async fn load(&self) -> io::Result<()> {
        let (path, lineage) = (self.path(), self.monitor.node.applied_lineage());
        let read =
            move || Saved::decode(&side_file::read(&path, BYTES_MAX)?, &lineage).map_err(io::Error::other);
        let saved = spawn_blocking(read).await??;
        for author in saved.authors {
            self.monitor.node.ledger().lock().restore_author(author);
        }
        self.monitor.recorded.lock().revisions.restore(&saved.times);
        Ok(())
    }

    /// Returns the size of the file.
    pub(super) async fn save(&self) -> io::Result<usize> {
        let is_loaded = Arc::clone(&self.is_loaded).lock_owned().await;
        if !*is_loaded {
            return Ok(0);
        }
        let node = &self.monitor.node;
        let times = self.monitor.recorded.lock().revisions.save();
        let (revision, mut authors) = (node.view().revision().0, node.ledger().lock().save_authors());
        let (path, lineage) = (self.path(), node.applied_lineage());
        let write = move || {
            let _writing = is_loaded;
            // The ledger also has the batch that is being applied, which the lineage does not cover yet.
            for (_, runs) in &mut authors {
                runs.retain(|[first, _]| *first <= revision);
                runs.iter_mut().for_each(|[_, last]| *last = revision.min(*last));
            }
            let contents = Saved { authors, times }.encode(&lineage);
            side_file::write(&path, &contents).map(|()| contents.len())
        };
        spawn_blocking(write).await?
    }

    fn path(&self) -> PathBuf {
        member_dir::join(&self.monitor.options.data_dir, member_dir::AUTHORS)
    }
}
