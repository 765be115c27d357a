//! Revisions whose events stay in the store.

use super::State;
use model::Revision;
use mvcc::LargeRevision;
use std::sync::{Arc, Weak};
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

    pub(crate) fn release_all(&mut self) {
        let revisions = self.0.drain(..).filter_map(|(revision, _)| revision.upgrade());
        revisions.for_each(|revision| revision.release_view());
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
    /// Leaves a revision to the catch-up. It visits all watchers, which takes far less time than the revision did.
    pub(crate) fn publish_large(&mut self, large: LargeRevision) {
        let revision = large.revision();
        if revision <= self.revision {
            return;
        }
        if revision != self.revision.next() {
            self.skip_to_revision(Revision(revision.0 - 1));
        }
        let synced = self.synced;
        self.unsync(revision, |range| large.may_change(range));
        if self.synced < synced {
            self.unread_large.push_back(large);
        }
    }
}
