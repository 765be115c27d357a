//! Catches up the watchers that are behind, in passes.
//!
//! A [pass](pass::Pass) takes all watchers that wait for the same [`Source`], and one view of the store. It reads the history
//! once for all of them, and returns them to the hub at the end. So it costs the history plus the events that it delivers,
//! and ends however fast the store is written or compacted. Passes take turns in short steps, without the hub's lock.
//! Meanwhile their watchers are in state [`SyncState::CatchingUp`].

mod batch;
mod pass;
mod short_replay;

use crate::Error;
use crate::hub::Shared;
use crate::state::index::Id;
use crate::state::watcher::{Entry, SyncState, Watcher};
use crate::state::{State, WATCHERS_PER_STEP};
use model::Revision;
use mvcc::{Read, View};
use pass::Pass;
use std::ops::Range;
use std::sync::Arc;
use std::task::Waker;

/// Maximum number of passes for one source. With two, a long pass does not hold up the watchers that come after it.
const PASSES_MAX: usize = 2;
/// The first tier of the store has this many revisions before the ring.
const NEAR_REVISIONS: i64 = 256;
/// Each further tier reaches back this many times as far. No watcher shares a pass that is longer than its own by more than
/// this factor, and the shorter passes together read only a seventh more.
const TIER_FACTOR: i64 = 8;
/// Maximum number of watchers in a pass. Each takes about as much memory there as in the hub.
const WATCHERS_MAX: usize = 1 << 17;

/// Where the next revision of a watcher is.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Source {
    /// It is a large revision that has just been published.
    Large,
    Ring,
    /// A tier of the store. Each has its own passes, so that long replays never hold up short ones.
    Store(u32),
    Compacted,
}

/// The passes in progress.
#[derive(Default)]
pub(crate) struct Passes(Vec<Pass>);

/// A watcher in a pass.
struct Member {
    id: Id,
    watcher: Arc<Watcher>,
    /// The revision at which it joins the pass, or has left it.
    next: Revision,
    /// Position of its first event among those that its group has in this batch.
    first_event: usize,
    has_received: bool,
}

impl Member {
    /// Takes a watcher into a pass.
    fn of(id: Id, entry: &mut Entry) -> Member {
        entry.sync_state = SyncState::CatchingUp;
        Member {
            id,
            watcher: entry.watcher.clone(),
            next: entry.next,
            first_event: 0,
            has_received: false,
        }
    }
}

/// The reason why a watcher leaves a pass.
#[derive(Clone, Copy)]
enum Exit {
    Done,
    /// Its queue has no room.
    Blocked,
    /// It needs compacted history, and can watch from this revision on.
    Compacted(Revision),
}

impl Shared {
    /// Begins passes for the watchers that wait, and makes one step of each. Returns whether work remains.
    pub(crate) fn catch_up(&self) -> Result<bool, Error> {
        let Some(mut passes) = self.passes.try_lock() else {
            return Ok(false);
        };
        // These hold up live events, so they never wait for their turn.
        for _ in 0..self.with_state(|state, _| state.unread_large.len()) {
            passes.0.extend(self.begin_pass(Source::Large));
        }
        let tiers = (0..self.with_state(|state, _| state.tiers()))
            .rev()
            .map(Source::Store);
        for source in [Source::Ring].into_iter().chain(tiers).chain([Source::Compacted]) {
            let running = passes.0.iter().filter(|pass| pass.source == source).count();
            if running < PASSES_MAX {
                passes.0.extend(self.begin_pass(source));
            }
        }
        let mut result = Ok(());
        passes.0.retain_mut(|pass| {
            let mut leaving = Vec::new();
            if let Err(error) = pass.step(self, &mut leaving) {
                result = Err(error);
            }
            let mut leaving = leaving.into_iter();
            while leaving.len() > 0 {
                self.with_state(|state, wakers| {
                    for (member, exit) in leaving.by_ref().take(WATCHERS_PER_STEP) {
                        state.take_back(&member, exit, wakers);
                    }
                });
            }
            !pass.is_empty()
        });
        result?;
        Ok(!passes.0.is_empty() || self.with_state(|state, _| state.has_waiting()))
    }

    fn begin_pass(&self, source: Source) -> Option<Pass> {
        let mut members = Vec::new();
        let (view, mut revisions, mut has_more) = self.with_state(|state, _| {
            let (view, revisions) = state.locate(source)?;
            let has_more = state.take_waiting(source, &revisions, &mut members);
            Some((view, revisions, has_more))
        })?;
        while has_more && members.len() < WATCHERS_MAX {
            // Keeps the members in order.
            revisions.start = members.last()?.next;
            has_more = self.with_state(|state, _| state.take_waiting(source, &revisions, &mut members));
        }
        (!members.is_empty()).then(|| Pass::new(source, view, members))
    }
}

/// Returns how far the tiers before this one reach back from the ring.
fn reach_before(tier: u32) -> i64 {
    let reach = |tier| NEAR_REVISIONS.saturating_mul(TIER_FACTOR.saturating_pow(tier));
    tier.checked_sub(1).map_or(0, reach)
}

impl State {
    /// Returns the number of tiers up to the oldest watcher that waits.
    fn tiers(&self) -> u32 {
        let in_ring = self.ring.evicted_up_to().next();
        let distance = self.unsynced.first().map_or(0, |(next, _)| in_ring.0 - next.0);
        (0..).take_while(|tier| reach_before(*tier) < distance).count() as u32
    }

    /// Returns the view for a new pass, and the revisions that the source has.
    fn locate(&mut self, source: Source) -> Option<(Arc<View>, Range<Revision>)> {
        let view = self.store.view();
        let (compacted, in_ring) = (view.compacted(), self.ring.evicted_up_to().next());
        let revisions = match source {
            Source::Large => {
                let large = self.unread_large.pop_front()?;
                return Some((large.view(), large.revision()..large.revision().next()));
            }
            Source::Ring => in_ring..self.revision.next(),
            Source::Store(tier) => {
                let [start, end] = [tier + 1, tier].map(|tier| Revision(in_ring.0 - reach_before(tier)));
                let mut waiting = self.unsynced.range((start.max(compacted).min(end), 0)..(end, 0));
                let (first, _) = *waiting.next()?;
                // Watchers just across the border of the tier are not worth another pass.
                first..end.max(Revision(in_ring.0 - (in_ring.0 - first.0) / TIER_FACTOR))
            }
            Source::Compacted => {
                self.note_overtaken(compacted);
                Revision(0)..compacted.max(Revision(0))
            }
        };
        Some((view, revisions))
    }

    /// Moves some watchers whose next revision is in `revisions` to `members`. Returns whether there may be more.
    fn take_waiting(
        &mut self,
        source: Source,
        revisions: &Range<Revision>,
        members: &mut Vec<Member>,
    ) -> bool {
        let waiting = if source == Source::Compacted {
            &mut self.overtaken
        } else {
            &mut self.unsynced
        };
        let found = waiting.range((revisions.start, 0)..(revisions.end, 0));
        let found = Vec::from_iter(found.take(WATCHERS_PER_STEP).copied());
        for &(next, id) in &found {
            waiting.remove(&(next, id));
            members.extend(self.watchers.get_mut(id).map(|entry| Member::of(id, entry)));
        }
        found.len() == WATCHERS_PER_STEP
    }

    fn take_back(&mut self, member: &Member, exit: Exit, wakers: &mut Vec<Waker>) {
        // The watcher may have been canceled meanwhile, and its id reused.
        let entry = self.watchers.get_mut(member.id);
        let Some(entry) = entry.filter(|entry| Arc::ptr_eq(&entry.watcher, &member.watcher)) else {
            return self.watchers.release(&member.watcher);
        };
        entry.next = member.next;
        entry.idle &= !member.has_received;
        entry.sync_state = SyncState::Blocked;
        let stream_id = entry.stream;
        match exit {
            Exit::Done => self.schedule_watcher(member.id),
            Exit::Blocked => {}
            Exit::Compacted(revision) => self.cancel_compacted(member.id, revision, wakers),
        }
        if self
            .streams
            .get(&stream_id)
            .is_some_and(|stream| stream.awaits_progress)
        {
            self.report_progress(stream_id, wakers);
        }
    }
}
