//! Relates the timeline of this member to the others, so that a restore returns its writes or asks for a choice.

use super::facts::Facts;
use super::history::{Exit, History, Position, Standing};
use super::lanes::Lanes;
use super::operation::{Lane, Operation};
use crate::bugs::HistoryBug;
use crate::format::item::Kind;
use crate::{Conflict, Extent, Timeline};
use std::time::Duration;
use support::seeded_bugs::seeded_bug;

/// Time for which this member waits for a proof about a timeline that keeps a restore from returning its writes.
const PROOF_WAIT: Duration = Duration::from_secs(30);

/// A timeline about which this member has no proof.
#[derive(Clone, Copy)]
struct Unproven {
    timeline: Timeline,
    /// Its last index when it was noticed.
    end: u64,
    noticed_at: Duration,
}

#[derive(Default)]
pub(super) struct Conflicts {
    unproven: Option<Unproven>,
    /// Timelines that the one which this member has begun does not continue.
    forks: Vec<Timeline>,
}

impl Conflicts {
    /// Finds the timelines in use that a new one, with a snapshot at `index`, must not replace without a choice.
    pub(crate) fn of_new_timeline(facts: &Facts, history: &History, index: u64) -> Conflicts {
        let mut timelines = facts.inventory.timelines.iter();
        // An operator has created this cluster, and means it to replace the others.
        let is_new =
            !timelines.any(|(timeline, contents)| contents.extent.is_some() && facts.is_own(*timeline));
        let Some((newest, others)) = facts.inventory.candidates().filter(|_| !is_new) else {
            return Conflicts::default();
        };
        let in_use = others.into_iter().map(|(other, _)| other).chain([newest]);
        // The snapshot has all that this cluster had committed at the time of the listing.
        let is_other = |other: &Extent| {
            other.end.index > index || history.standing(facts, other.timeline) == Standing::Diverged
        };
        let forks = in_use.filter(is_other).map(|other| other.timeline).collect();
        Conflicts {
            unproven: None,
            forks,
        }
    }

    /// Returns a mark that the new timeline needs before its first snapshot.
    #[seeded_bug(HistoryBug::ForkReplacesParent, return None)]
    pub(crate) fn missing_fork(&self, facts: &Facts, timeline: Timeline) -> Option<Kind> {
        let stored = &facts.inventory.usage.marks(timeline).forks;
        let missing = self.forks.iter().find(|other| !stored.contains(other));
        missing.copied().map(Kind::Fork)
    }

    /// Stores the mark that relates the timeline of this member to another one, if such a mark is missing.
    pub(crate) fn poll(
        &mut self,
        facts: &Facts,
        history: &History,
        lanes: &mut Lanes,
        is_uploading: bool,
    ) -> Result<(), Exit> {
        let Some(position) = history.position() else {
            return Ok(());
        };
        let (usage, waiting) = (&facts.inventory.usage, self.unproven.take());
        let mark = match facts.inventory.top() {
            Some((timeline, end)) if usage.rank(timeline) > usage.rank(position.timeline) => {
                let higher = Unproven {
                    timeline,
                    end,
                    noticed_at: facts.now,
                };
                self.answer_higher(facts, history, position, is_uploading, higher, waiting)
            }
            _ => self.answer_lower(facts, history, position, waiting),
        };
        match mark {
            Ok(Some(mark)) if lanes.is_ready(Lane::Mark) => {
                lanes.start(Lane::Mark, Operation::mark(mark.of(position.timeline)))
            }
            Ok(Some(_)) => {}
            Ok(None) | Err(_) => lanes.clear_error(Lane::Mark),
        }
        mark.map(drop)
    }

    /// Waits for a proof about a timeline. Returns the index that it had at first, once the wait is over.
    fn wait_for_proof(&mut self, facts: &Facts, other: Unproven, waiting: Option<Unproven>) -> Option<u64> {
        let waiting = waiting.filter(|waiting| waiting.timeline == other.timeline);
        let first = self.unproven.insert(waiting.unwrap_or(other));
        (facts.listed() >= first.noticed_at + PROOF_WAIT).then_some(first.end)
    }

    /// Reacts to a timeline that a restore prefers, and that this member has not moved to.
    fn answer_higher(
        &mut self,
        facts: &Facts,
        history: &History,
        position: Position,
        is_uploading: bool,
        higher: Unproven,
        waiting: Option<Unproven>,
    ) -> Result<Option<Kind>, Exit> {
        let (usage, own, top) = (&facts.inventory.usage, position.timeline, higher.timeline);
        // The rest of a cluster that was replaced has no quorum, and takes no writes.
        let is_running = facts.view.leader != 0 || (is_uploading && facts.pending_since().is_some());
        let mark = (is_running && !usage.outlives(own, top)).then_some(Kind::Outlives(usage.rank(top).0));
        let is_fork = usage.marks(top).forks.contains(&own) || usage.marks(own).forks.contains(&top);
        // Proven to be another history: the mark makes a restore ask for a choice.
        if is_fork || history.standing(facts, top) == Standing::Diverged {
            return Ok(mark);
        }
        // The timeline can be from a member of this cluster that had no entries to prove it with.
        let applied = facts.view.applied.max(facts.state.buffer.lock().last());
        let lacks_writes = higher.end < position.next - 1;
        let is_harmless = usage.outlives(own, top) || (!lacks_writes && higher.end <= applied);
        // Without a leader, this member may only be behind.
        if is_harmless || facts.view.leader == 0 {
            return Ok(None);
        }
        match self.wait_for_proof(facts, higher, waiting) {
            None => Ok(None),
            // This cluster has not reached its entries in all that time, so another one has written them.
            Some(first_end) if first_end > applied => Ok(mark),
            // A new timeline will rank above it.
            Some(_) if lacks_writes => Err(Exit::Final(
                "a restore would prefer another timeline that lacks writes",
            )),
            // It has only grown during the wait.
            Some(_) => {
                self.unproven = None;
                Ok(None)
            }
        }
    }

    /// Records that the timeline continues one that was still written to after it began.
    fn answer_lower(
        &mut self,
        facts: &Facts,
        history: &History,
        position: Position,
        waiting: Option<Unproven>,
    ) -> Result<Option<Kind>, Exit> {
        let candidates = facts.inventory.candidates();
        let Some((newest, mut others)) =
            candidates.filter(|(newest, _)| newest.timeline == position.timeline)
        else {
            return Ok(None);
        };
        let usage = &facts.inventory.usage;
        others.retain(|(other, _)| {
            other.end.index <= position.proven.0 && !usage.continues(newest.timeline, other)
        });
        for (other, _) in &others {
            let end = history.proven_end(facts, other.timeline);
            if let Some(end) = end.filter(|end| *end >= other.end.index) {
                return Ok(Some(Kind::Continues(other.timeline, end)));
            }
        }
        // Without evidence for or against, a timeline that begins after both leaves no doubt.
        let overlapping = others.into_iter().find(|(other, conflict)| {
            *conflict == Conflict::LowerRevision
                && other.end.revision <= newest.end.revision
                && history.standing(facts, other.timeline) != Standing::Diverged
        });
        let lower = overlapping.map(|(other, _)| Unproven {
            timeline: other.timeline,
            end: 0,
            noticed_at: facts.now,
        });
        if facts.view.leader != 0
            && lower.is_some_and(|lower| self.wait_for_proof(facts, lower, waiting).is_some())
        {
            return Err(Exit::Final("an earlier timeline overlaps it"));
        }
        Ok(None)
    }
}
