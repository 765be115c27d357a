//! Delivers revisions whose events stay in the store.

use super::State;
use super::watcher::{Entry, SyncState};
use crate::stream::queue::EnqueueResult;
use model::Revision;
use mvcc::{LargeRevision, Read};
use std::sync::{Arc, Weak};
use std::task::Waker;
use std::time::Duration;

/// Time in which clients can read a large revision despite a compaction. Meanwhile the store frees no space.
const GRACE: Duration = Duration::from_secs(60);

/// The large revisions that hold a view, with the end of their grace. That is set by the next tick.
#[derive(Default)]
pub(crate) struct HeldViews(Vec<(Weak<LargeRevision>, Option<Duration>)>);

impl HeldViews {
    pub(crate) fn share(&mut self, revision: LargeRevision) -> Arc<LargeRevision> {
        let revision = Arc::new(revision);
        self.0.push((Arc::downgrade(&revision), None));
        revision
    }

    /// Releases the views that are due, and returns when the next one is.
    pub(crate) fn tick(&mut self, now: Duration) -> Option<Duration> {
        self.0.retain_mut(|(revision, end)| match revision.upgrade() {
            Some(revision) if *end.get_or_insert(now + GRACE) <= now => {
                revision.release_view();
                false
            }
            revision => revision.is_some(),
        });
        self.0.first()?.1
    }
}

impl State {
    /// Like [`State::publish`]. It visits all watchers, which takes far less time than the revision did.
    pub(crate) fn publish_large(&mut self, large: LargeRevision, wakers: &mut Vec<Waker>) {
        let revision = large.revision();
        if revision <= self.revision {
            return;
        }
        if revision != self.revision.next() {
            self.skip_to_revision(Revision(revision.0 - 1));
        }
        self.revision = revision;
        self.ring.reset(revision);
        let large = self.held_views.share(large);
        let is_compacted = self.store.view().compacted() >= revision;
        for id in self.watchers.synced() {
            let is_affected =
                |entry: &&Entry| entry.next <= revision && large.may_change(&entry.watcher.range);
            let Some(Entry { watcher, .. }) = self.watchers.get(id).filter(is_affected) else {
                continue;
            };
            if is_compacted && watcher.prev_kv {
                self.cancel_without_previous(id, revision, wakers);
                continue;
            }
            let is_full = watcher.queue.enqueue_stored(watcher, &large, wakers) == EnqueueResult::Full;
            if is_full {
                self.unschedule_watcher(id);
                if let Some(entry) = self.watchers.get_mut(id) {
                    (entry.next, entry.sync_state) = (revision, SyncState::Blocked);
                }
            }
        }
    }
}
