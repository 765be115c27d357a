//! Who watches a key, and whether a change has reached them. The answer is worked out from the watchers' positions and
//! their queues, so nothing is recorded for an event.

use crate::Hub;
use crate::state::WATCHERS_PER_STEP;
use crate::state::watcher::SyncState;
use model::pb::quorate::attribution::v1::key_watcher::State;
use model::{EventKind, Revision};
use std::any::Any;
use std::collections::HashMap;

impl Hub {
    /// Calls `found` for each watcher of `key`, with the client of its stream, and its state with regard to a change.
    /// Takes time proportional to the number of all watchers.
    #[doc(hidden)]
    pub fn audience(
        &self,
        key: &[u8],
        revision: Revision,
        kind: EventKind,
        mut found: impl FnMut(Option<&(dyn Any + Send + Sync)>, State),
    ) {
        let slots = self.shared.with_state(|state, _| state.watchers.slots());
        for first in (0..slots).step_by(WATCHERS_PER_STEP) {
            let watchers: Vec<_> = self.shared.with_state(|state, _| {
                let entries = (first..slots)
                    .take(WATCHERS_PER_STEP)
                    .filter_map(|id| state.watchers.get(id));
                let entries = entries.filter(|entry| {
                    entry.watcher.range.contains(key) && state.streams.contains_key(&entry.stream)
                });
                entries
                    .map(|entry| {
                        let is_synced = matches!(entry.sync_state, SyncState::Synced { .. });
                        let is_queued = entry.next > revision || (is_synced && state.revision >= revision);
                        (entry.stream, entry.watcher.clone(), is_queued)
                    })
                    .collect()
            });
            // Read after the positions, because an event moves from there to the queue.
            let mut streams = HashMap::new();
            for (stream, watcher, is_queued) in watchers {
                let (client, unsent) = streams
                    .entry(stream)
                    .or_insert_with(|| watcher.queue.unsent(revision));
                let state = match is_queued && !unsent.contains(&watcher.watch_id) {
                    _ if !watcher.wants(kind) => State::Filtered,
                    true => State::UpToDate,
                    false => State::Behind,
                };
                found(client.as_deref(), state);
            }
        }
    }
}
