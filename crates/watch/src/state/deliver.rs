//! Delivers a revision to the synced watchers, on the apply thread.

use super::State;
use super::index::Id;
use super::ring::RevisionEvents;
use super::watcher::SyncState;
use crate::stream::queue::{EnqueueResult, Events};
use crate::{Options, WatchBug};
use bytes::Bytes;
use std::task::Waker;
use support::seeded_bugs::seeded_bug;

/// A watcher, and the position of a change in its range.
pub(super) type Match = (Id, u32);

/// Returns how many matches of a revision, beyond one for each watcher, the apply thread delivers itself.
/// A hub with shorter queues than usual takes fewer.
pub(super) fn matches_max(options: &Options) -> usize {
    options.queue_responses_max.min(128) * 2048
}

impl State {
    pub(super) fn deliver(&mut self, revision_events: &RevisionEvents, wakers: &mut Vec<Waker>) {
        let mut matches = std::mem::take(&mut self.matches);
        if self.find_matches(revision_events, &mut matches) {
            self.enqueue_matches(revision_events, &mut matches, wakers);
        } else {
            self.leave_to_catch_up(revision_events);
        }
        matches.clear();
        // A revision with very many keys must not keep its memory allocated for ever.
        matches.shrink_to(1 << 16);
        self.matches = matches;
    }

    /// Returns false if there are too many. A single change never has.
    fn find_matches(&self, revision_events: &RevisionEvents, matches: &mut Vec<Match>) -> bool {
        for (index, change) in revision_events.changes.changes.iter().enumerate() {
            self.index.matching(&change.key, change.kind, |ids| {
                matches.extend(ids.iter().map(|id| (*id, index as u32)));
            });
            if matches.len() > self.synced + self.matches_max {
                return false;
            }
        }
        true
    }

    fn enqueue_matches(
        &mut self,
        revision_events: &RevisionEvents,
        matches: &mut Vec<Match>,
        wakers: &mut Vec<Waker>,
    ) {
        matches.retain(|(id, _)| {
            self.watchers
                .get(*id)
                .is_some_and(|entry| entry.next <= revision_events.revision())
        });
        if revision_events.changes.changes.len() > 1 {
            matches.sort_unstable();
        }
        for matches in matches.chunk_by(|one, other| one.0 == other.0) {
            let id = matches[0].0;
            let Some(entry) = self.watchers.get_mut(id) else {
                continue;
            };
            let watcher = &entry.watcher;
            let events: Vec<Bytes> = matches
                .iter()
                .map(|(_, change)| revision_events.event(*change as usize, watcher.prev_kv))
                .collect();
            entry.idle = false;
            let result = watcher.queue.enqueue_events(
                watcher,
                revision_events.revision(),
                Events::Own(events),
                wakers,
            );
            if result == EnqueueResult::Full {
                self.unschedule_watcher(id);
                if let Some(entry) = self.watchers.get_mut(id) {
                    entry.next = revision_events.revision();
                    entry.sync_state = SyncState::Blocked;
                }
            }
        }
    }

    /// Makes the watchers of a revision unsynced. The catch-up serves them in batches, off this thread, and encodes the
    /// events once for identical watchers. Each watcher leaves the index at its first match, so that the work does not
    /// grow with the product of watchers and changes either.
    #[seeded_bug(WatchBug::CrowdedRevisionSkipped, revision_events.revision() => _.next())]
    #[seeded_bug(WatchBug::CrowdedRevisionBeforeStart, entry.next.max(..) => revision)]
    fn leave_to_catch_up(&mut self, revision_events: &RevisionEvents) {
        let revision = revision_events.revision();
        let mut found = Vec::new();
        for change in &revision_events.changes.changes {
            let earlier = found.len();
            self.index
                .matching(&change.key, change.kind, |ids| found.extend_from_slice(ids));
            for id in &found[earlier..] {
                self.unschedule_watcher(*id);
            }
        }
        for id in found {
            if let Some(entry) = self.watchers.get_mut(id) {
                entry.next = entry.next.max(revision);
            }
            self.schedule_watcher(id);
        }
    }
}
