//! Invariants of the hub's state.

use super::State;
use super::watcher::SyncState;
use support::seeded_bugs::{SeededBug, seeded_bug};

impl State {
    /// Checks that every watcher is where its state says, and that the counters agree. A watcher that is in neither the
    /// index nor `unsynced` would silently receive nothing. Takes time proportional to the number of watchers.
    ///
    /// # Panics
    ///
    /// Panics if an invariant is violated.
    // This bug leaves a gap, which the simulator must find by the missing events.
    #[seeded_bug(SeededBug::WatchNotRestored, self.ring.check_invariants(..) => ())]
    pub(crate) fn check_invariants(&self) {
        self.ring.check_invariants(self.revision);
        let (mut synced, mut unsynced, mut overtaken) = (0, 0, 0);
        for (id, entry) in self.watchers.iter() {
            let watch_id = entry.watcher.watch_id;
            let stream = self.streams.get(&entry.stream);
            let is_removed_later = stream.is_none() && self.has_closed();
            assert!(
                is_removed_later || stream.is_some_and(|stream| stream.ids.get(&watch_id) == Some(&id)),
                "watcher {id} does not belong to stream {}",
                entry.stream
            );
            assert!(
                stream.is_none_or(|stream| stream.has_recorded_start(&entry.watcher, self.revision)),
                "stream {} reports progress before watcher {id} starts",
                entry.stream
            );
            match entry.sync_state {
                SyncState::Synced { slot } => {
                    synced += 1;
                    let index = self.index.of(entry.watcher.kinds);
                    assert!(
                        index.and_then(|index| index.get(&entry.watcher.range, slot)) == Some(id),
                        "synced watcher {id} is not in the index"
                    );
                }
                SyncState::Unsynced => {
                    unsynced += 1;
                    assert!(
                        entry.next <= self.revision && self.unsynced.contains(&(entry.next, id)),
                        "unsynced watcher {id} is not queued for revision {}",
                        entry.next
                    );
                }
                SyncState::Overtaken => {
                    overtaken += 1;
                    assert!(
                        self.overtaken.contains(&(entry.next, id)),
                        "overtaken watcher {id} is not queued"
                    );
                }
                SyncState::CatchingUp | SyncState::Blocked => {}
            }
        }
        let (indexed, queued) = (self.index.len(), self.unsynced.len());
        assert!(
            (indexed, queued) == (synced, unsynced),
            "{indexed} watchers are in the index and {queued} are queued, but {synced} are synced and {unsynced} unsynced"
        );
        assert!(
            self.overtaken.len() == overtaken,
            "a watcher is queued as overtaken, but is not"
        );
        assert!(
            self.synced == synced,
            "{synced} watchers are synced, but {} are counted",
            self.synced
        );
        for (number, stream) in &self.streams {
            let entries = || stream.ids.values().filter_map(|id| self.watchers.get(*id));
            let synced = entries().filter(|entry| matches!(entry.sync_state, SyncState::Synced { .. }));
            let progress = entries().filter(|entry| entry.watcher.progress_notify);
            assert!(
                (entries().count(), synced.count(), progress.count())
                    == (stream.ids.len(), stream.synced, stream.progress_watchers),
                "stream {number} counts its watchers wrongly"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Options;
    use crate::state::watcher::Watcher;
    use crate::stats::EventCounters;
    use crate::stream::queue::Queue;
    use model::Revision;
    use model::pb::etcdserverpb::WatchCreateRequest;
    use std::panic::{AssertUnwindSafe, catch_unwind};
    use std::sync::Arc;
    use storage::memory::MemoryBackend;

    /// Returns a hub at revision 3 with one stream: watcher 0 is synced, watcher 1 is unsynced from revision 2 on.
    fn state() -> State {
        let (store, mut writer) =
            mvcc::Store::open(Arc::new(MemoryBackend::new()), mvcc::Options::default()).unwrap();
        let mut state = State::new(store, &Options::default());
        for value in ["1", "2"] {
            let mut tx = writer.begin();
            tx.put("a".into(), value.into(), 0).unwrap();
            tx.finish();
            for changes in writer.commit().unwrap() {
                state.publish(changes, &mut Vec::new());
            }
        }
        let queue = Queue::new(10, 1000, false, Arc::new(EventCounters::default()), None);
        let stream = state.open(Arc::new(queue));
        for start_revision in [0, 2] {
            let request = WatchCreateRequest {
                key: "a".into(),
                start_revision,
                ..Default::default()
            };
            state.create(stream, &request, &mut Vec::new()).unwrap();
        }
        state.check_invariants();
        state
    }

    fn panic_message(run: impl FnOnce()) -> String {
        let panic = catch_unwind(AssertUnwindSafe(run)).expect_err("a violation was not found");
        panic.downcast_ref::<String>().cloned().unwrap_or_default()
    }

    #[test]
    fn each_seeded_violation_is_found() {
        type Seed = (&'static str, fn(&mut State));
        let seeds: &[Seed] = &[
            ("the ring ends at revision 3", |state| {
                state.revision = Revision(4)
            }),
            ("follows 3 in the ring", |state| {
                let newest = state.ring.read(Revision(3), 1, 1).remove(0);
                state.ring.push(newest, false);
            }),
            ("does not belong to stream", |state| {
                state.watchers.get_mut(0).unwrap().stream = 9
            }),
            ("synced watcher 0 is not in the index", |state| {
                state.watchers.get_mut(0).unwrap().sync_state = SyncState::Synced { slot: 1 }
            }),
            ("unsynced watcher 1 is not queued", |state| state.unsynced.clear()),
            ("unsynced watcher 1 is not queued", |state| {
                state.watchers.get_mut(1).unwrap().next = Revision(3)
            }),
            ("1 watchers are in the index", |state| {
                state.watchers.get_mut(0).unwrap().sync_state = SyncState::Blocked
            }),
            ("watchers are synced, but", |state| state.synced += 1),
            ("reports progress before watcher 1 starts", |state| {
                let stream = state.streams.values_mut().next().unwrap();
                let request = WatchCreateRequest {
                    start_revision: 9,
                    ..Default::default()
                };
                let range = model::KeyRange::Single("a".into());
                let watcher = Watcher::new(1, range, &request, stream.queue.clone());
                state.watchers.get_mut(1).unwrap().watcher = Arc::new(watcher);
            }),
            ("counts its watchers wrongly", |state| {
                state.streams.values_mut().next().unwrap().synced += 1
            }),
        ];
        for (number, (expected, seed)) in seeds.iter().enumerate() {
            let mut state = state();
            seed(&mut state);
            let found = panic_message(|| state.check_invariants());
            assert!(found.contains(expected), "seed {number}: {found}");
        }
    }

    /// Runs in all builds.
    #[test]
    fn removal_does_not_end_the_events_of_another_watcher() {
        let mut state = state();
        state.watchers.get_mut(0).unwrap().sync_state = SyncState::Synced { slot: 1 };
        let found = panic_message(|| drop(state.remove(0)));
        assert!(found.contains("not in its slot"), "{found}");
    }
}
