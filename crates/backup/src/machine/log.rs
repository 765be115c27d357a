//! Claims, uploads and merges log segments.

use super::barriers;
use super::facts::Facts;
use super::history::{Exit, History, Position, Standing, compare_log};
use super::lanes::Lanes;
use super::operation::{Lane, Operation};
use super::pieces::{Merged, Pieces};
use super::snapshots::{APPEND_WAIT, Taken};
use crate::applied::clock::SKEW_MAX_MS;
use crate::applied::log_buffer::SEGMENT_BYTES_MAX;
use crate::bugs::{HistoryBug, UploadBug};
use crate::catalog::inventory::Verdict;
use crate::format::claim::Claim;
use crate::format::item::{Kind, Untimed};
use crate::{Segment, SegmentName, Timeline};
use bytes::Bytes;
use std::collections::VecDeque;
use std::time::Duration;
use support::seeded_bugs::seeded_bug;

/// Greatest age of the position at the response to a claim. After a longer time, the claim of another member for the same
/// index may have been deleted.
pub(super) const POSITION_VALID: Duration = Duration::from_secs(40);
/// Merged segments that wait for their upload. Beyond it, the oldest pieces stay as they are.
const MERGES_MAX: usize = 4;

#[derive(Default)]
pub(super) struct Log {
    /// The entries of the running claim, which the buffer may drop meanwhile.
    pub(crate) proposed: Option<Segment>,
    upload: Option<Upload>,
    /// Time of the next claim.
    due: Duration,
    pieces: Pieces,
    merges: VecDeque<Merged>,
}

/// A claimed segment that is not stored yet.
struct Upload {
    /// Index of the claim.
    claim: u64,
    name: SegmentName,
    content: Bytes,
}

impl Log {
    /// Starts the upload of the claimed segment. Returns whether there is one.
    pub(crate) fn upload(&self, facts: &Facts, lanes: &mut Lanes, timeline: Timeline) -> bool {
        let Some(upload) = &self.upload else { return false };
        put_segment(
            facts,
            lanes,
            Lane::Log,
            (timeline, upload.name),
            vec![upload.content.clone()],
        );
        true
    }

    /// Claims the next entries when that is due. `taken` is a snapshot that waits for the log.
    pub(crate) fn claim(
        &mut self,
        facts: &Facts,
        lanes: &mut Lanes,
        position: Position,
        taken: Option<Taken>,
    ) -> Result<(), Exit> {
        if position.proven.0 + 1 < position.next {
            return Ok(());
        }
        if position.next > 1 && has_gap(facts, position) && !can_bridge(facts, position, taken) {
            return Err(Exit::Unproven(
                "this member cannot prove that its log continues it",
            ));
        }
        let is_due = facts.now >= self.due || facts.stopped.is_some() || taken.is_some();
        if is_due
            && !barriers::is_awaited(facts, lanes)
            && facts.now < position.checked + POSITION_VALID * 3 / 4
            && let Some((claim, untimed)) = self.propose(facts, position, taken)
        {
            let is_full = self.proposed.as_ref().map_or(0, Segment::bytes) > SEGMENT_BYTES_MAX / 2;
            let pause = if is_full {
                Duration::ZERO
            } else {
                facts.options.interval
            };
            self.due = facts.now + pause;
            let item = Kind::Claim(position.next).of(position.timeline);
            // A claim that exists has its own times.
            let is_new = facts.inventory.usage.claimed(position.timeline) != position.next;
            let mark = untimed.map(|span| Kind::Untimed(span).of(position.timeline));
            let mark = mark.filter(|mark| is_new && !facts.inventory.items.contains_key(mark));
            lanes.start(Lane::Log, Operation::Claim(item, claim, mark.map(Box::new)));
        }
        Ok(())
    }

    fn propose(
        &mut self,
        facts: &Facts,
        position: Position,
        taken: Option<Taken>,
    ) -> Option<(Claim, Option<Untimed>)> {
        let floor_ms = floor_ms(facts, position);
        // The log after a gap is useless before a base snapshot. It begins with the last entry of that snapshot, whose
        // checksum lets other members continue.
        let taken = taken.filter(|taken| taken.index >= position.next);
        let has_gap = has_gap(facts, position) || (position.next == 1 && taken.is_some());
        let from = if has_gap { taken?.index } else { position.next };
        let segment = facts.state.buffer.lock().read(from, SEGMENT_BYTES_MAX);
        let Some(mut segment) = segment.filter(|segment| segment.first <= from) else {
            let taken = taken.filter(|taken| has_gap && taken.has_settled(facts.now))?;
            let name = SegmentName {
                first: from,
                last: from,
                revision: taken.revision,
                time_ms: floor_ms.max(taken.time_ms),
                link: 0,
                member: facts.own,
            };
            let times = Vec::new();
            return Some((Claim { name, times }, None));
        };
        segment.skip_to(from);
        segment.link = facts.state.buffer.lock().checksum(segment.last).unwrap_or(0);
        let claim = Claim::new(&segment, facts.own, floor_ms, facts.now_ms);
        // A restore does not replay the last entry of the snapshot.
        let untimed = barriers::untimed(facts, &claim, &segment, from + u64::from(has_gap), floor_ms);
        self.proposed = Some(segment);
        Some((claim, untimed))
    }

    /// Prepares the upload for the claim at the position. `proposed` has the entries, if this member has just created the claim.
    pub(crate) fn complete(
        &mut self,
        facts: &Facts,
        position: Position,
        claim: &Claim,
        proposed: Option<Segment>,
    ) {
        let segment = proposed.or_else(|| {
            self.due = facts.now;
            facts
                .state
                .buffer
                .lock()
                .read(claim.name.first, SEGMENT_BYTES_MAX * 2)
        });
        if claim.name.time_ms < position.floor_ms {
            // The name of a merged segment would hide that the time goes back.
            self.pieces = Pieces::default();
        }
        let content = segment.and_then(|segment| claim.content(&segment));
        self.upload = content.map(|content| Upload {
            claim: position.next,
            name: claim.name,
            content,
        });
    }

    /// Records a stored object of the log's lane. Returns whether it was the claimed segment.
    pub(crate) fn uploaded(&mut self, timeline: Timeline) -> bool {
        let Some(upload) = self.upload.take() else {
            return false;
        };
        self.merges
            .extend(self.pieces.add(timeline, upload.name, vec![upload.content]));
        true
    }

    pub(crate) fn poll_merge(&mut self, facts: &Facts, history: &History, lanes: &mut Lanes) {
        if self.merges.len() > MERGES_MAX {
            // The first one can be running.
            self.merges.remove(1);
        }
        if let (Some(position), Some(merged)) = (history.position(), self.merges.front())
            && lanes.is_ready(Lane::Merge)
        {
            put_segment(
                facts,
                lanes,
                Lane::Merge,
                (position.timeline, merged.name),
                merged.parts.clone(),
            );
        }
    }

    /// Records that the oldest merged segment is stored.
    pub(crate) fn merged(&mut self) {
        self.merges.pop_front();
    }

    /// Returns whether the newest unbroken range ends before the log that should be in the destination, or needs
    /// another key.
    pub(crate) fn is_broken(&self, facts: &Facts, history: &History) -> bool {
        let (Some(position), Some(contents)) = (history.position(), history.contents(facts)) else {
            return true;
        };
        let next = self.upload.as_ref().map_or(position.next, |upload| upload.claim);
        let end = contents.last().max(next - 1);
        contents.lacks_key || contents.range.is_none_or(|range| range.last_index < end)
    }
}

/// Starts the upload of a segment. After a failure, every second attempt reads it instead, if a listing shows it:
/// the failed upload may have left only a part, but some storage refuses to replace a complete object.
#[seeded_bug(HistoryBug::RepeatsRefusedWrite, lanes.failures(lane) % 2 == 1 => false)]
fn put_segment(
    facts: &Facts,
    lanes: &mut Lanes,
    lane: Lane,
    (timeline, name): (Timeline, SegmentName),
    parts: Vec<Bytes>,
) {
    let item = Kind::Segment(name).of(timeline);
    let known = facts.inventory.items.get(&item);
    let may_be_stored = known.is_some_and(|known| known.verdict() != Some(Verdict::Damaged));
    if may_be_stored && lanes.failures(lane) % 2 == 1 {
        return lanes.start(lane, Operation::Verify(item));
    }
    let before = facts.state.buffer.lock().checksum(name.first - 1);
    lanes.start(lane, Operation::Put(item, parts, before));
}

/// Returns whether the entries after a gap provably continue the timeline. After an installed snapshot, they do not.
fn can_bridge(facts: &Facts, position: Position, taken: Option<Taken>) -> bool {
    let last = facts.state.buffer.lock().last();
    let is_installed = taken.is_some_and(|taken| last < taken.index && taken.has_settled(facts.now));
    !is_installed
        && matches!(
            compare_log(facts, [position.proven].into_iter()),
            Standing::Proven(_)
        )
}

/// Returns whether entries are missing between the position and the buffer. A new timeline begins with such a gap.
pub(super) fn has_gap(facts: &Facts, position: Position) -> bool {
    let buffer = facts.state.buffer.lock();
    let is_late = |since| facts.now >= since + APPEND_WAIT;
    match buffer.last() >= position.next {
        true => !buffer.reaches_back_to(position.next),
        false => buffer.backlog.since().is_some_and(is_late) && facts.view.applied >= position.next,
    }
}

/// Returns the earliest time for the next entry. Times go back only if the log is provably in the future: the clock
/// of the destination agrees with that of this member, and has never shown a later time.
#[seeded_bug(UploadBug::FutureTimeSticks, floor_ms > limit_ms => false)]
fn floor_ms(facts: &Facts, position: Position) -> u64 {
    let contents = facts.inventory.timelines.get(&position.timeline);
    let (end_ms, stored_ms) = contents.map_or((0, 0), |contents| {
        let is_current = contents.last().saturating_add(1) >= position.next;
        (if is_current { contents.end_ms() } else { 0 }, contents.stored_ms)
    });
    let floor_ms = position.floor_ms.max(end_ms);
    let limit_ms = facts.now_ms + SKEW_MAX_MS * 2;
    let is_future = floor_ms > limit_ms && stored_ms <= limit_ms && facts.state.clock.lock().is_confirmed();
    if is_future { facts.now_ms } else { floor_ms }
}
