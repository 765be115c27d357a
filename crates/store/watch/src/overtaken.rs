//! Lets watchers continue whose next revision is compacted, if the store proves that they have missed nothing.
//!
//! The proof reads the keys of the range, without the hub's lock. Watchers of the same range share one search, and the
//! searches take turns, so a large range does not hold up the others.

use crate::Error;
use crate::hub::Shared;
use crate::state::WATCHERS_PER_STEP;
use crate::state::index::Id;
use crate::state::watcher::{SyncState, Watcher};
use model::Revision;
use mvcc::{CompactedSearch, Read};
use std::collections::VecDeque;
use std::sync::{Arc, Weak};

/// Maximum number of ranges that are searched at the same time.
const SEARCHES_MAX: usize = 64;
/// Number of steps in one turn of the driver.
const STEPS_MAX: usize = 8;
/// Maximum number of keys that one step reads. Steps begin small, because one changed key can end a search.
const KEYS_MAX: usize = 1024;

/// The searches in progress, in the order of their next steps.
#[derive(Default)]
pub(crate) struct Searches(VecDeque<Search>);

struct Search {
    compacted: CompactedSearch,
    /// Number of keys for the next step.
    keys: usize,
    waiting: Vec<Waiting>,
}

/// A watcher in state [`SyncState::CatchingUp`].
struct Waiting {
    id: Id,
    /// Weak, because the memory of a canceled watcher is no longer counted.
    watcher: Weak<Watcher>,
    next: Revision,
}

impl Searches {
    /// Makes a few steps. Returns whether searches remain.
    pub(crate) fn advance(&mut self, hub: &Shared) -> Result<bool, Error> {
        self.admit(hub);
        for _ in 0..STEPS_MAX {
            let Some(mut search) = self.0.pop_front() else {
                break;
            };
            search.step(hub)?;
            if !search.waiting.is_empty() {
                self.0.push_back(search);
            }
        }
        Ok(!self.0.is_empty())
    }

    fn admit(&mut self, hub: &Shared) {
        hub.with_state(|state, _| {
            for _ in 0..WATCHERS_PER_STEP {
                let Some((next, id)) = state.overtaken.first().copied() else {
                    return;
                };
                let Some(entry) = state.watchers.get_mut(id) else {
                    return;
                };
                let (range, watcher) = (&entry.watcher.range, Arc::downgrade(&entry.watcher));
                let waiting = Waiting { id, watcher, next };
                match self.0.iter().position(|search| search.compacted.range() == range) {
                    Some(position) => self.0[position].waiting.push(waiting),
                    None if self.0.len() == SEARCHES_MAX => return,
                    None => self.0.push_back(Search {
                        compacted: CompactedSearch::new(range.clone()),
                        keys: 2,
                        waiting: vec![waiting],
                    }),
                }
                entry.sync_state = SyncState::CatchingUp;
                state.overtaken.pop_first();
            }
        });
    }
}

impl Search {
    /// Reads further keys, and returns the watchers to the hub whose outcome is known.
    fn step(&mut self, hub: &Shared) -> Result<(), Error> {
        let view = hub.with_state(|state, _| state.store.view());
        let step = self.compacted.step(&view, self.keys);
        self.keys = (self.keys * 8).min(KEYS_MAX);
        // Without a proof, a watcher is canceled.
        let (newest, end) = match &step {
            Ok(end) => (self.compacted.newest(), *end),
            Err(_) => (Revision(i64::MAX), None),
        };
        let is_decided =
            |it: &mut Waiting| end.is_some() || it.next <= newest || it.watcher.strong_count() == 0;
        let decided = Vec::from_iter(self.waiting.extract_if(.., is_decided));
        for part in decided.chunks(WATCHERS_PER_STEP) {
            hub.with_state(|state, wakers| {
                for Waiting { id, watcher, next } in part {
                    // The watcher may have been canceled meanwhile, and its id reused.
                    let entry = state.watchers.get_mut(*id);
                    let Some(entry) = entry.filter(|entry| Arc::as_ptr(&entry.watcher) == watcher.as_ptr())
                    else {
                        continue;
                    };
                    match end.filter(|_| *next > newest) {
                        Some(end) => {
                            entry.next = end.next().max(*next);
                            state.schedule_resumed(*id, view.compacted());
                        }
                        None => state.cancel_compacted(*id, view.compacted(), wakers),
                    }
                }
            });
        }
        Ok(step.map(drop)?)
    }
}
