//! Assignment of watchers to upstream watches.

use super::interest::Interest;
use super::shared_watch::{SharedWatch, WatcherId};
use super::stream::Position;
use super::{Action, WatchHub};
use std::sync::Arc;

impl WatchHub {
    /// Joins a watch that has caught up with the others of the same interest.
    pub(super) fn merge(&mut self, id: u64) {
        while let Some((source, target)) = self.mergeable(id) {
            self.move_watchers(source, target);
        }
    }

    /// Returns a watch whose watchers can move to another one, and that one. One of both is `id`.
    fn mergeable(&self, id: u64) -> Option<(u64, u64)> {
        let created = |id| Some((id, self.shared.get(&id).filter(|shared| shared.is_created)?));
        let this = created(id)?;
        let others = self.by_interest.get(&this.1.interest)?.iter();
        others.filter(|other| **other != id).find_map(|other| {
            let other = created(*other)?;
            // The larger one stays, so that each watcher is moved few times, but a live one never waits for a replay.
            let rank = |shared: &SharedWatch| (shared.is_synced, shared.watchers.len());
            let (source, target) = match rank(other.1) >= rank(this.1) {
                true => (this, other),
                false => (other, this),
            };
            // Old versions of etcd report no progress that can be trusted, so their watches meet at an event.
            let can_move =
                target.1.next == source.1.next || (source.1.is_synced && target.1.next < source.1.next);
            can_move.then_some((source.0, target.0))
        })
    }

    fn move_watchers(&mut self, source: u64, target: u64) {
        let Some(source) = self.remove_shared(source) else {
            return;
        };
        for (watcher_id, from) in source.watchers {
            // The target may still deliver events that these watchers have received.
            self.attach(watcher_id, target, from.max(source.next));
        }
        if let Some(shared) = self.shared.get_mut(&target)
            && !source.awaiting_progress.is_empty()
        {
            for (stream_id, newest) in source.awaiting_progress {
                let awaited = shared.awaiting_progress.entry(stream_id).or_default();
                *awaited = newest.max(*awaited);
            }
            self.actions.push(Action::RequestProgress(target));
        }
    }

    /// Lets a watcher receive events from `start`, through an existing upstream watch or a new one. 0 stands for the next
    /// event. Returns the ID of the upstream watch.
    pub(super) fn subscribe(&mut self, watcher_id: WatcherId, interest: &Arc<Interest>, start: i64) -> u64 {
        let accepts = |id: &u64| {
            self.shared
                .get(id)
                .is_some_and(|shared| shared.accepts(start, self.newest))
        };
        let mut others = self.by_interest.get(interest).into_iter().flatten().copied();
        let found = others.find(accepts);
        let id = found.unwrap_or_else(|| {
            let id = self.new_id();
            self.shared.insert(id, SharedWatch::new(interest.clone(), start));
            self.by_interest.entry(interest.clone()).or_default().insert(id);
            self.actions.push(Action::Open(id));
            id
        });
        self.attach(watcher_id, id, start);
        id
    }

    fn attach(&mut self, watcher_id: WatcherId, id: u64, from: i64) {
        let (stream_id, watch_id) = watcher_id;
        let watcher = self
            .streams
            .get_mut(&stream_id)
            .and_then(|stream| stream.watchers.get_mut(&watch_id));
        if let (Some(watcher), Some(shared)) = (watcher, self.shared.get_mut(&id)) {
            watcher.position = Position::Shared(id);
            shared.watchers.insert(watcher_id, from);
        }
    }

    /// Removes a watcher from its upstream watch, and ends that if it was the last one.
    pub(super) fn detach(&mut self, watcher_id: WatcherId, id: u64) {
        if let Some(shared) = self.shared.get_mut(&id) {
            shared.watchers.remove(&watcher_id);
            if shared.watchers.is_empty() {
                self.remove_shared(id);
            }
        }
    }

    pub(super) fn remove_shared(&mut self, id: u64) -> Option<SharedWatch> {
        let shared = self.shared.remove(&id)?;
        if let Some(others) = self.by_interest.get_mut(&shared.interest) {
            others.remove(&id);
            if others.is_empty() {
                self.by_interest.remove(&shared.interest);
            }
        }
        self.actions.push(Action::Close(id));
        Some(shared)
    }
}
