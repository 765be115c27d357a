//! Relates the timeline of this member to the others, so that a restore returns its writes or asks for a choice.

use super::history::Standing;
use super::{Lane, Machine, Operation, Position};
use crate::bugs::HistoryBug;
use crate::item::Kind;
use crate::{Conflict, Extent, Timeline};
use std::time::Duration;

/// Time for which this member waits for a proof about a timeline that keeps a restore from returning its writes.
const PROOF_WAIT: Duration = Duration::from_secs(30);

#[derive(Default)]
pub(super) struct Rivals {
    /// The timeline without a proof, its last index when it was noticed, and that time.
    unproven: Option<(Timeline, u64, Duration)>,
    /// Timelines that the one which this member has begun does not continue.
    forks: Vec<Timeline>,
}

impl Rivals {
    pub fn reset(&mut self) {
        *self = Rivals::default();
    }
}

impl Machine {
    /// Returns the timeline of the highest rank with a snapshot or a segment, and its last index.
    fn top(&self) -> Option<(Timeline, u64)> {
        let mut ranked = self.inventory.ranked.iter().rev();
        ranked.find_map(|timeline| Some((*timeline, self.inventory.timelines[timeline].end()?)))
    }

    /// Returns the timeline that a restore of the newest state prefers, and those that could be meant instead.
    fn candidates(&self) -> Option<(Extent, Vec<(Extent, Conflict)>)> {
        let ranked = self.inventory.ranked.iter().rev();
        let mut extents = ranked.filter_map(|timeline| self.inventory.timelines[timeline].extent);
        let newest = extents.next()?;
        let others =
            extents.filter_map(|older| Some((older, self.inventory.usage.conflict(&older, &newest)?)));
        Some((newest, others.collect()))
    }

    /// Returns two timelines between which a restore of the newest state asks for a choice.
    pub(super) fn contest(&self) -> Option<[Timeline; 2]> {
        let own = self.position.map(|position| position.timeline);
        let (newest, others) = self.candidates()?;
        let other = others.iter().map(|(other, _)| other.timeline);
        let other = other.max_by_key(|other| Some(*other) == own)?;
        Some([other, newest.timeline])
    }

    /// Returns whether a restore of the newest state uses this timeline without a choice.
    pub(super) fn is_undisputed(&self, timeline: Timeline) -> bool {
        self.candidates()
            .is_some_and(|(newest, others)| newest.timeline == timeline && others.is_empty())
    }

    /// Returns the timelines in use that a new one, with a snapshot at `index`, must not replace without a choice.
    pub(super) fn find_forks(&self, index: u64) -> Vec<Timeline> {
        let mut timelines = self.inventory.timelines.iter();
        // An operator has created this cluster, and means it to replace the others.
        let is_new =
            !timelines.any(|(timeline, contents)| contents.extent.is_some() && self.is_own(*timeline));
        let Some((newest, others)) = self.candidates().filter(|_| !is_new) else {
            return Vec::new();
        };
        let in_use = others.into_iter().map(|(other, _)| other).chain([newest]);
        // The snapshot has all that this cluster had committed at the time of the listing.
        let is_other =
            |other: &Extent| other.end.index > index || self.standing(other.timeline) == Standing::Diverged;
        in_use.filter(is_other).map(|other| other.timeline).collect()
    }

    pub(super) fn set_forks(&mut self, forks: Vec<Timeline>) {
        self.rivals.forks = forks;
    }

    /// Returns a mark that the new timeline needs before its first snapshot.
    pub(super) fn missing_fork(&self, timeline: Timeline) -> Option<Kind> {
        let stored = &self.inventory.usage.marks(timeline).forks;
        let missing = self.rivals.forks.iter().find(|other| !stored.contains(other));
        missing
            .filter(|_| !HistoryBug::ForkReplacesParent.is_on())
            .copied()
            .map(Kind::Fork)
    }

    pub(super) fn poll_rivals(&mut self) {
        let Some(position) = self.position else { return };
        let waiting = self.rivals.unproven.take();
        let mark = match self.top() {
            Some((top, end))
                if self.inventory.usage.rank(top) > self.inventory.usage.rank(position.timeline) =>
            {
                self.answer_higher(position, top, end, waiting)
            }
            _ => self.answer_lower(position, waiting),
        };
        match mark {
            Some(mark) if self.is_ready(Lane::Mark) => {
                self.start(
                    Lane::Mark,
                    Operation::Put(mark.of(position.timeline), Vec::new(), None),
                );
            }
            Some(_) => {}
            None => self.lanes[Lane::Mark as usize].error = None,
        }
    }

    /// Waits for a proof about a timeline. Returns the index that it had at first, once the wait is over.
    fn wait_for_proof(
        &mut self,
        other: Timeline,
        end: u64,
        waiting: Option<(Timeline, u64, Duration)>,
    ) -> Option<u64> {
        let waiting = waiting.filter(|(timeline, ..)| *timeline == other);
        let (_, end, since) = *self
            .rivals
            .unproven
            .insert(waiting.unwrap_or((other, end, self.now)));
        (self.state.health.lock().listed >= since + PROOF_WAIT).then_some(end)
    }

    /// Reacts to a timeline that a restore prefers, and that this member has not moved to.
    fn answer_higher(
        &mut self,
        position: Position,
        top: Timeline,
        end: u64,
        waiting: Option<(Timeline, u64, Duration)>,
    ) -> Option<Kind> {
        let (usage, own) = (&self.inventory.usage, position.timeline);
        // The rest of a cluster that was replaced has no quorum, and takes no writes.
        let is_running = self.view.leader != 0 || (self.is_uploading() && self.pending_since().is_some());
        let mark = (is_running && !usage.outlives(own, top)).then_some(Kind::Outlives(usage.rank(top).0));
        let is_fork = usage.marks(top).forks.contains(&own) || usage.marks(own).forks.contains(&top);
        if is_fork || self.standing(top) == Standing::Diverged {
            return mark;
        }
        if self.view.leader == 0 || self.inventory.usage.outlives(own, top) {
            return None;
        }
        // It can be from a member of this cluster that had no entries to prove it with.
        let applied = self.view.applied.max(self.state.buffer.lock().last());
        if end >= position.next - 1 && end <= applied {
            return None;
        }
        if self.wait_for_proof(top, end, waiting)? > applied {
            return mark;
        }
        self.rivals.unproven = None;
        if end < position.next - 1 {
            self.abandon("a restore would prefer another timeline that lacks writes");
        }
        None
    }

    /// Records that the timeline continues one that was still written to after it began.
    fn answer_lower(
        &mut self,
        position: Position,
        waiting: Option<(Timeline, u64, Duration)>,
    ) -> Option<Kind> {
        let (newest, mut others) = self
            .candidates()
            .filter(|(newest, _)| newest.timeline == position.timeline)?;
        let usage = &self.inventory.usage;
        others.retain(|(other, _)| {
            other.end.index <= position.proven.0 && !usage.continues(newest.timeline, other)
        });
        for (other, _) in &others {
            if let Some(end) = self
                .proven_end(other.timeline)
                .filter(|end| *end >= other.end.index)
            {
                return Some(Kind::Continues(other.timeline, end));
            }
        }
        // Without evidence for or against, a timeline that begins after both leaves no doubt.
        let (other, _) = others.into_iter().find(|(other, conflict)| {
            *conflict == Conflict::LowerRevision
                && other.end.revision <= newest.end.revision
                && self.standing(other.timeline) != Standing::Diverged
        })?;
        if self.view.leader != 0 && self.wait_for_proof(other.timeline, 0, waiting).is_some() {
            self.abandon("an earlier timeline overlaps it");
        }
        None
    }
}
