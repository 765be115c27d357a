//! Catches up a new watcher that has missed only a few recent changes, without waking the driver.

use super::pass::Pass;
use super::{Member, Source};
use crate::hub::Shared;
use crate::state::State;
use mvcc::View;
use std::sync::Arc;

/// A pass of one step, for one watcher.
pub(crate) struct ShortReplay(Member, Arc<View>);

impl State {
    /// Takes a watcher that waits for a pass, if the ring has all that it has missed within `bytes_max`.
    pub(crate) fn begin_short_replay(
        &mut self,
        stream: u64,
        watch_id: i64,
        bytes_max: usize,
    ) -> Option<ShortReplay> {
        let id = *self.streams.get(&stream)?.ids.get(&watch_id)?;
        let entry = self.watchers.get_mut(id)?;
        let is_short = self.ring.has_within(entry.next, bytes_max);
        if !is_short || !self.unsynced.remove(&(entry.next, id)) {
            return None;
        }
        Some(ShortReplay(Member::of(id, entry), self.store.view()))
    }
}

impl ShortReplay {
    /// Leaves to the driver whatever one step does not finish, and so also the report of an error.
    pub(crate) fn run(self, hub: &Shared) {
        let (mut pass, mut leaving) = (Pass::new(Source::Ring, self.1, vec![self.0]), Vec::new());
        let _ = pass.step(hub, &mut leaving);
        pass.end(&mut leaving);
        hub.update(|state, wakers| {
            for (member, exit) in leaving {
                state.take_back(&member, exit, wakers);
            }
        });
    }
}
