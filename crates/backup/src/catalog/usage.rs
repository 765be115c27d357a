//! Decides which timeline is in use. Members and tools both ask this module, with the names of one listing.
//!
//! A timeline replaces all others when it begins, and when an operator chooses it. That time is its *rank*. A cluster that
//! runs on although another timeline has a higher rank says so in a mark. Both could then be meant until a choice is made.

use crate::applied::clock::SKEW_MAX_MS;
use crate::bugs::HistoryBug;
use crate::format::item::{Item, Kind, Untimed};
use crate::{Point, Timeline, TimelineObjects};
use state_machine::lineage::{Lineage, Relation};
use std::collections::BTreeMap;
use support::seeded_bugs::seeded_bug;

/// The facts of a listing that a [`crate::Catalog`] lacks: the use of the timelines, and the spans without times.
#[derive(Clone, Debug, Default)]
pub struct Usage(BTreeMap<Timeline, Marks>);

#[derive(Clone, Debug, Default)]
pub(crate) struct Marks {
    pub(crate) foundings: Vec<u128>,
    /// Highest index of a claim; 0 if there is none.
    pub(crate) claimed: u64,
    /// Time of the operator's last choice of it; 0 if there is none.
    chosen_ms: u64,
    /// Highest rank of another history that existed while its cluster was running.
    outlives_ms: Option<u64>,
    pub(crate) forks: Vec<Timeline>,
    continues: Vec<(Timeline, u64)>,
    untimed: Vec<Untimed>,
}

/// The first and the last state that a timeline has objects of.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Extent {
    /// The timeline.
    pub(crate) timeline: Timeline,
    /// The oldest base snapshot.
    pub(crate) begin: Point,
    /// The newest state, restorable or not.
    pub(crate) end: Point,
}

/// The reason why a timeline does not replace one of a lower rank.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Conflict {
    /// Clusters with different IDs wrote at the same time.
    SeveralClusters,
    /// They have different histories, and both were in use.
    BothInUse,
    /// It begins at a lower revision than the other one has reached.
    LowerRevision,
}

impl Extent {
    /// Returns `None` for a timeline without a base snapshot.
    pub fn new(timeline: Timeline, objects: &TimelineObjects) -> Option<Extent> {
        Some(Extent {
            timeline,
            begin: objects.snapshots.first()?.into(),
            end: objects.listed_end()?,
        })
    }
}

/// Compares two histories of which only the foundings are known.
pub(crate) fn compare_foundings(first: Option<u128>, second: Option<u128>) -> Relation {
    let [first, second] = [first, second].map(|founding| {
        let mut lineage = Lineage::at(0);
        lineage.founding = founding;
        lineage
    });
    state_machine::lineage::compare(&first, &second)
}

impl Marks {
    pub(crate) fn founding(&self) -> Option<u128> {
        self.foundings.first().copied()
    }

    /// Returns whether the timeline is known to belong to another founding.
    pub(crate) fn is_foreign(&self, founding: Option<u128>) -> bool {
        let mut foundings = self.foundings.iter();
        foundings.any(|id| compare_foundings(founding, Some(*id)) == Relation::Diverged)
    }
}

impl Usage {
    /// Parses the paths of a listing. Ignores other files.
    pub fn new<'a>(paths: impl IntoIterator<Item = &'a str>) -> Usage {
        Usage::of(paths.into_iter().filter_map(Item::parse))
    }

    pub(crate) fn of(items: impl Iterator<Item = Item>) -> Usage {
        let mut timelines: BTreeMap<Timeline, Marks> = BTreeMap::new();
        for item in items {
            let marks = timelines.entry(item.timeline).or_default();
            match item.kind {
                Kind::Chosen(time_ms) => marks.chosen_ms = marks.chosen_ms.max(time_ms),
                Kind::Claim(index) => marks.claimed = marks.claimed.max(index),
                Kind::Continues(other, index) => marks.continues.push((other, index)),
                Kind::Fork(other) => marks.forks.push(other),
                Kind::Founding(id) => marks.foundings.push(id),
                Kind::Outlives(rank_ms) => marks.outlives_ms = marks.outlives_ms.max(Some(rank_ms)),
                Kind::Untimed(span) => marks.untimed.push(span),
                _ => {}
            }
        }
        Usage(timelines)
    }

    pub(crate) fn marks(&self, timeline: Timeline) -> &Marks {
        static NONE: Marks = Marks {
            foundings: Vec::new(),
            claimed: 0,
            chosen_ms: 0,
            outlives_ms: None,
            forks: Vec::new(),
            continues: Vec::new(),
            untimed: Vec::new(),
        };
        self.0.get(&timeline).unwrap_or(&NONE)
    }

    /// Returns the position of a timeline in the order in which they replace each other. The first part is a time.
    pub(crate) fn rank(&self, timeline: Timeline) -> (u64, Timeline) {
        (timeline.started_ms.max(self.marks(timeline).chosen_ms), timeline)
    }

    /// Returns the earliest time that ranks above all timelines and marks.
    pub(crate) fn next_rank_ms(&self) -> u64 {
        let highest = |(timeline, marks): (&Timeline, &Marks)| {
            self.rank(*timeline).0.max(marks.outlives_ms.unwrap_or(0))
        };
        self.0
            .iter()
            .map(highest)
            .max()
            .map_or(0, |rank| rank.saturating_add(1))
    }

    /// Returns whether the cluster of `timeline` was running after `later` had replaced it.
    pub(crate) fn outlives(&self, timeline: Timeline, later: Timeline) -> bool {
        self.marks(timeline).outlives_ms >= Some(self.rank(later).0)
    }

    /// Returns whether a member has proven that `newer` has the history of `older` up to its end.
    pub(crate) fn continues(&self, newer: Timeline, older: &Extent) -> bool {
        let mut proofs = self.marks(newer).continues.iter();
        proofs.any(|(timeline, index)| *timeline == older.timeline && *index >= older.end.index)
    }

    /// Returns whether a mark shows that both timelines were in use with different histories.
    fn is_disputed(&self, older: Timeline, newer: Timeline) -> bool {
        let marks = self.marks(newer);
        self.outlives(older, newer) || (marks.chosen_ms == 0 && marks.forks.contains(&older))
    }

    /// Returns whether an operator has made a choice that ranks above `older`, and not above `newer`.
    fn has_choice(&self, older: Timeline, newer: Timeline) -> bool {
        let between = self.rank(older).0.saturating_add(1)..=self.rank(newer).0;
        self.0.values().any(|marks| between.contains(&marks.chosen_ms))
    }

    /// Returns why `older` could be meant although `newer` has a higher rank.
    #[seeded_bug(HistoryBug::LastStartedIsCurrent, line.any(..) => false)]
    #[seeded_bug(HistoryBug::LastStartedIsCurrent, marks.is_foreign(founding) => false)]
    pub fn conflict(&self, older: &Extent, newer: &Extent) -> Option<Conflict> {
        let (marks, rank_ms) = (self.marks(newer.timeline), self.rank(newer.timeline).0);
        if self.continues(newer.timeline, older) && newer.end.index >= older.end.index {
            return None;
        }

        // A cluster cannot end a dispute by beginning another timeline. Only an operator can.
        let is_predecessor = |(timeline, earlier): &(&Timeline, &Marks)| {
            compare_foundings(marks.founding(), earlier.founding()).is_one_history()
                && (self.rank(older.timeline)..self.rank(newer.timeline)).contains(&self.rank(**timeline))
                && !self.has_choice(**timeline, newer.timeline)
                && !self.continues(**timeline, older)
        };
        let predecessors = self
            .0
            .iter()
            .filter(is_predecessor)
            .map(|(timeline, _)| *timeline);
        let mut line = predecessors
            .filter(|timeline| *timeline != older.timeline)
            .chain([newer.timeline]);
        if line.any(|timeline| self.is_disputed(older.timeline, timeline)) {
            return Some(Conflict::BothInUse);
        }
        if older.timeline.cluster != newer.timeline.cluster && rank_ms < older.end.time_ms {
            return Some(Conflict::SeveralClusters);
        }
        // Earlier versions store no marks, so the times have to show it. Those of two clusters can differ a little.
        let limit_ms = newer
            .end
            .time_ms
            .clamp(rank_ms, rank_ms.saturating_add(SKEW_MAX_MS));
        let founding = self.marks(older.timeline).founding();
        if marks.is_foreign(founding) && older.end.time_ms > limit_ms {
            return Some(Conflict::BothInUse);
        }
        // A choice also holds for the timelines that follow the chosen one.
        let is_dismissed = self.has_choice(older.timeline, newer.timeline);
        (newer.begin.revision < older.end.revision && !is_dismissed).then_some(Conflict::LowerRevision)
    }

    /// Returns the index of the newest claim. The log should have all entries before it.
    pub(crate) fn claimed(&self, timeline: Timeline) -> u64 {
        self.marks(timeline).claimed
    }

    /// Returns the spans of time whose writes have later times in the backup.
    pub fn untimed(&self, timeline: Timeline) -> impl Iterator<Item = (u64, u64)> {
        let spans = self.marks(timeline).untimed.iter();
        spans.map(|span| (span.from_ms, span.to_ms))
    }

    /// Returns the span of [`Usage::untimed`] that makes it unknown whether the entry after `index` came after a time.
    pub fn untimed_at(&self, timeline: Timeline, index: u64, time_ms: u64) -> Option<(u64, u64)> {
        let spans = self.marks(timeline).untimed.iter();
        let next = spans.filter(|span| span.first <= index.saturating_add(1) && index < span.last);
        let mut times = next.map(|span| (span.from_ms, span.to_ms));
        times.find(|(from_ms, to_ms)| *from_ms < time_ms && time_ms < *to_ms)
    }

    /// Returns the mark that makes `timeline` the one in use, given the time of the newest object of any timeline.
    pub(crate) fn choice(&self, timeline: Timeline, newest_ms: u64) -> Item {
        Kind::Chosen(self.next_rank_ms().max(newest_ms.saturating_add(1))).of(timeline)
    }
}
