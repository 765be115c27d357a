//! Callbacks that wait for the end of a compaction.

use model::Revision;
use parking_lot::Mutex;

/// Callbacks that wait for a compaction to finish.
#[derive(Default)]
pub(crate) struct Waiters(pub Mutex<Vec<(Revision, Callback)>>);

type Callback = Box<dyn FnOnce() + Send>;

impl Waiters {
    /// Calls the callbacks that wait for `finished` or an older revision.
    pub(crate) fn notify(&self, finished: Revision) {
        let satisfied: Vec<_> = self
            .0
            .lock()
            .extract_if(.., |(revision, _)| *revision <= finished)
            .collect();
        for (_, callback) in satisfied {
            callback();
        }
    }
}
