//! Writes the history of a running member. Routine changes must not wait for the disk: while that hangs, the member
//! still serves, and has to admit peers that restart.

use super::{Supervisor, is_full};
use crate::Error;
use crate::divergence::History;
use crate::files::blocking::blocking;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tracing::warn;

#[derive(Default)]
pub(super) struct HistoryFile {
    unwritten: Mutex<Option<History>>,
    /// Held during a write, so that an older history never replaces a newer one.
    writing: Mutex<()>,
    pub(super) changed: Notify,
}

impl Supervisor {
    /// Stores a history. Returns at once if the change only repeats what the log of a serving member says.
    pub(super) fn store_history(&self, old: &History, new: &History) -> Result<(), Error> {
        *self.history_file.unwritten.lock() = Some(new.clone());
        let routine = History {
            lineage: new.lineage.clone(),
            auth_revision: new.auth_revision,
            ..old.clone()
        };
        if old.has_served && routine == *new {
            self.history_file.changed.notify_one();
            return Ok(());
        }
        self.write_history(old.has_served)
    }

    pub(super) fn write_history(&self, has_served: bool) -> Result<(), Error> {
        let written = blocking(|| {
            let _writing = self.history_file.writing.lock();
            let history = self.history_file.unwritten.lock().take();
            history.map_or(Ok(()), |history| history.store(&self.disk, &self.layout))
        });
        match written {
            // A member with a full disk can still serve reads and free space. The file only helps its next start.
            Err(error) if has_served && is_full(&error) => {
                warn!(%error, "cannot store the latest members and lineage")
            }
            written => written?,
        }
        Ok(())
    }
}
