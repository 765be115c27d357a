//! Finds the timeline that has the history of this member, and leaves it when that can no longer be proven.
//!
//! Equal indexes, revisions and IDs do not prove a common origin, because a cloned disk has them too. A member therefore
//! only continues a timeline whose last checksum matches its log. If it cannot compare them, as after a long outage, it
//! waits for another member to upload, or begins a timeline with a base snapshot.

use super::facts::Facts;
use crate::bugs::HistoryBug;
use crate::catalog::inventory::Contents;
use crate::{SegmentName, Timeline};
use state_machine::lineage::{Lineage, Relation};
use std::collections::BTreeMap;
use std::time::Duration;
use support::seeded_bugs::seeded_bug;

/// Time for which a member with a leader may fail to prove more of its timeline.
const DOUBT_MAX: Duration = Duration::from_secs(10);
/// Segments whose checksums are compared. Each one stands for the whole log before it.
const SEGMENTS_COMPARED: usize = 64;

/// An index, and the checksum of the log there. 0 means that its uploader had no checksum that proves anything.
pub(super) type Checkpoint = (u64, u32);

/// End of the log in the timeline of this member. It never moves back, even if objects disappear.
#[derive(Clone, Copy, Debug)]
pub(super) struct Position {
    pub(crate) timeline: Timeline,
    /// Index of the next claim.
    pub(crate) next: u64,
    /// The timeline has the history of this member up to here.
    pub(crate) proven: Checkpoint,
    /// Time of the entry before `next`.
    pub(crate) floor_ms: u64,
    /// Time at which the destination had no entry from `next` on.
    pub(crate) checked: Duration,
}

/// The decision to leave the timeline. The machine then resets all parts that depend on the timeline.
pub(super) enum Exit {
    /// Until a proof reaches further than the present one.
    Unproven(&'static str),
    /// For good, although the timeline has the history of this member.
    Final(&'static str),
}

#[derive(Default)]
pub(super) struct History {
    /// `None` until a timeline is proven to have the log of this member.
    position: Option<Position>,
    /// Timelines that this member has left, with the index beyond which a new proof must reach.
    left: BTreeMap<Timeline, u64>,
    /// Time since which the end of the timeline is not proven, and the proof has not advanced.
    doubted: Option<Duration>,
    /// End of a claim that this member has read.
    claim: Option<Checkpoint>,
}

/// Result of a comparison with the log of this member.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(super) enum Standing {
    /// The logs are equal up to here.
    Proven(Checkpoint),
    Diverged,
    Unknown,
}

/// Compares the log of this member with another one, up to the last checkpoint that this member has applied.
#[seeded_bug(HistoryBug::IndexMeansSameHistory, state_machine::lineage::compare(..) => Relation::Equal)]
pub(super) fn compare_log(facts: &Facts, newest_first: impl Iterator<Item = Checkpoint>) -> Standing {
    let buffer = facts.state.buffer.lock();
    let (mut own, mut other) = (Lineage::at(buffer.last()), Lineage::at(0));
    let applied = newest_first
        .filter(|(index, link)| *index <= buffer.last() && buffer.checksums.is_evidence(*index, *link));
    for (index, link) in applied.take(SEGMENTS_COMPARED) {
        other.head = other.head.max(index);
        own.checksums
            .extend(buffer.checksum(index).map(|sum| (index, sum)));
        // Of two different checksums for one index, the one that contradicts counts.
        if other
            .checksums
            .get(&index)
            .is_none_or(|sum| own.checksums.get(&index) == Some(sum))
        {
            other.checksums.insert(index, link);
        }
    }
    let end = other
        .checksums
        .last_key_value()
        .map(|(index, link)| (*index, *link));
    match (state_machine::lineage::compare(&own, &other), end) {
        (Relation::Equal | Relation::Continues, Some(end)) => Standing::Proven(end),
        (Relation::Diverged, _) => Standing::Diverged,
        _ => Standing::Unknown,
    }
}

impl History {
    pub(crate) fn position(&self) -> Option<Position> {
        self.position
    }

    /// Returns the contents of the timeline of this member.
    pub(crate) fn contents<'a>(&self, facts: &'a Facts) -> Option<&'a Contents> {
        facts.inventory.timelines.get(&self.position?.timeline)
    }

    /// Compares the log of this member with that of a timeline.
    pub(crate) fn standing(&self, facts: &Facts, timeline: Timeline) -> Standing {
        if facts.is_foreign(timeline) {
            return Standing::Diverged;
        }
        let is_current = self
            .position
            .is_some_and(|position| position.timeline == timeline);
        let claim = self.claim.filter(|_| is_current);
        let contents = facts.inventory.timelines.get(&timeline);
        let segments = contents.into_iter().flat_map(|contents| {
            let segments = contents.objects.segments.iter().rev();
            contents.tail.iter().chain(segments)
        });
        compare_log(
            facts,
            claim
                .into_iter()
                .chain(segments.map(|name| (name.last, name.link))),
        )
    }

    /// Returns the last index of a timeline's log, if this member has all of that log.
    pub(crate) fn proven_end(&self, facts: &Facts, timeline: Timeline) -> Option<u64> {
        let last = facts.inventory.timelines.get(&timeline)?.last();
        matches!(self.standing(facts, timeline), Standing::Proven((index, _)) if index >= last)
            .then_some(last)
    }

    /// Extends the proof for the timeline of this member.
    pub(crate) fn prove(&mut self, facts: &Facts) -> Result<(), Exit> {
        let Some(mut position) = self.position else {
            return Ok(());
        };
        match self.standing(facts, position.timeline) {
            Standing::Diverged => return Err(Exit::Unproven("a diverged member has written to it")),
            Standing::Proven(end) if end.0 > position.proven.0 => {
                position.proven = end;
                self.position = Some(position);
                self.doubted = None;
            }
            _ => {}
        }
        let end = self.claim.map_or(0, |claim| claim.0).max(position.next - 1);
        // A member without a leader may only lag.
        let is_doubted = end > position.proven.0 && facts.view.leader != 0;
        let since = self.doubted.unwrap_or(facts.now);
        self.doubted = is_doubted.then_some(since);
        if is_doubted && facts.now >= since + DOUBT_MAX {
            return Err(Exit::Unproven(
                "this member cannot prove that it has not diverged from it",
            ));
        }
        Ok(())
    }

    /// Returns the timeline of the highest rank above the present one that provably has the log of this member.
    pub(crate) fn find_timeline(&self, facts: &Facts) -> Option<Timeline> {
        let usage = &facts.inventory.usage;
        let current = self.position.map(|position| usage.rank(position.timeline));
        let higher = facts.inventory.ranked.iter().rev().copied();
        for timeline in higher.take_while(|timeline| Some(usage.rank(*timeline)) > current) {
            // A fork begins with entries that both histories have.
            let mut parents = usage.marks(timeline).forks.iter();
            if parents.any(|parent| self.is_in(facts, *parent)) {
                continue;
            }
            if self.is_in(facts, timeline) {
                return Some(timeline);
            }
            // A restore prefers this timeline to those below, and the member may still catch up with it.
            if facts.is_own(timeline) && self.standing(facts, timeline) != Standing::Diverged {
                break;
            }
        }
        None
    }

    /// Returns whether this member has the whole log of a timeline, and has not left it.
    fn is_in(&self, facts: &Facts, timeline: Timeline) -> bool {
        let left = self.left.get(&timeline).copied();
        self.proven_end(facts, timeline)
            .is_some_and(|end| Some(end) > left)
    }

    /// Records that this member must not return to its timeline, or to those of a lower rank.
    pub(crate) fn leave(&mut self, facts: &Facts, exit: Exit) {
        let Some(position) = self.position else { return };
        let (reason, proven) = match exit {
            Exit::Unproven(reason) => (reason, position.proven.0),
            Exit::Final(reason) => (reason, u64::MAX),
        };
        tracing::warn!(timeline = %position.timeline, reason, "leaving the timeline of the continuous backup");
        let usage = &facts.inventory.usage;
        let lower = facts.inventory.ranked.iter();
        let lower = lower.filter(|timeline| usage.rank(**timeline) < usage.rank(position.timeline));
        self.left.extend(lower.map(|timeline| (*timeline, u64::MAX)));
        self.left.insert(position.timeline, proven);
    }

    /// Moves to the beginning of another timeline.
    pub(crate) fn enter(&mut self, timeline: Option<Timeline>) {
        (self.doubted, self.claim) = (None, None);
        self.position = timeline.map(|timeline| Position {
            timeline,
            next: 1,
            proven: (0, 0),
            floor_ms: 0,
            checked: Duration::ZERO,
        });
    }

    /// Moves the position behind the objects of a listing that began at `started`. Returns whether the log has grown.
    pub(crate) fn advance(&mut self, facts: &Facts, started: Duration) -> bool {
        let contents = self.contents(facts);
        let Some(position) = &mut self.position else {
            return false;
        };
        position.checked = position.checked.max(started);
        let Some(contents) = contents else { return false };
        let claimed = facts.inventory.usage.claimed(position.timeline);
        let next = claimed.max(contents.last().saturating_add(1));
        let has_grown = next > position.next;
        if has_grown {
            (position.next, position.floor_ms) = (next, contents.end_ms());
        }
        has_grown
    }

    /// Compares the log of this member with a claim that it has read. A copy of this member has the same ID, so only the
    /// checksum shows whose claim it is.
    pub(crate) fn compare_claim(&mut self, facts: &Facts, name: &SegmentName) -> Result<(), Exit> {
        self.claim = Some((name.last, name.link));
        self.prove(facts)
    }

    /// Moves the position behind a claim. `created` is the start of the request, if this member has created the claim.
    pub(crate) fn pass_claim(&mut self, name: &SegmentName, created: Option<Duration>) {
        let Some(position) = &mut self.position else {
            return;
        };
        if let Some(started) = created {
            position.proven = position.proven.max((name.last, name.link));
            position.checked = position.checked.max(started);
        }
        position.next = position.next.max(name.last).saturating_add(1);
        position.floor_ms = name.time_ms;
    }
}
