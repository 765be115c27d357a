//! Claims, uploads and merges log segments.

use super::history::Standing;
use super::{Lane, Machine, Operation, Position};
use crate::bugs::{HistoryBug, UploadBug};
use crate::claim::Claim;
use crate::clock::SKEW_MAX_MS;
use crate::inventory::Verdict;
use crate::item::{Item, Kind, Untimed};
use crate::pieces::{Merged, Pieces};
use crate::schedule::SEGMENT_BYTES_MAX;
use crate::{Segment, SegmentName, Timeline};
use bytes::Bytes;
use std::collections::VecDeque;
use std::time::Duration;

/// Greatest age of the position at the response to a claim. After a longer time, the claim of another member for the same
/// index may have been deleted.
pub(super) const POSITION_VALID: Duration = Duration::from_secs(40);
/// Merged segments that wait for their upload. Beyond it, the oldest pieces stay as they are.
const MERGES_MAX: usize = 4;

#[derive(Default)]
pub(super) struct Log {
    /// The entries of the running claim, which the buffer may drop meanwhile.
    proposed: Option<Segment>,
    pub upload: Option<Upload>,
    /// Time of the next claim.
    due: Duration,
    pieces: Pieces,
    pub merges: VecDeque<Merged>,
}

/// A claimed segment that is not stored yet.
pub(super) struct Upload {
    /// Index of the claim.
    pub claim: u64,
    name: SegmentName,
    content: Bytes,
}

impl Machine {
    pub(super) fn poll_log(&mut self) {
        let Some(position) = self.position.filter(|_| self.is_ready(Lane::Log)) else {
            return;
        };
        if let Some(upload) = &self.log.upload {
            let parts = vec![upload.content.clone()];
            return self.put_segment(Lane::Log, position.timeline, upload.name, parts);
        }
        self.log.proposed = None;
        if !self.is_uploading() {
            self.lanes[Lane::Log as usize].error = None;
            return;
        }
        if let Some(kind) = self
            .missing_founding(position.timeline)
            .or_else(|| self.missing_fork(position.timeline))
        {
            return self.start(
                Lane::Log,
                Operation::Put(kind.of(position.timeline), Vec::new(), None),
            );
        }
        if let Some(operation) = self.store_members(position.timeline) {
            return self.start(Lane::Log, operation);
        }
        let is_due = self.now >= self.log.due || self.stopped.is_some() || self.snapshots.taken.is_some();
        if position.proven.0 + 1 < position.next {
            return;
        }
        if position.next > 1 && self.has_gap(position) && !self.can_bridge(position) {
            return self.leave("this member cannot prove that its log continues it");
        }
        if is_due
            && !self.awaits_barrier()
            && self.now < position.checked + POSITION_VALID * 3 / 4
            && let Some((claim, untimed)) = self.propose(position)
        {
            let is_full = self
                .log
                .proposed
                .as_ref()
                .is_some_and(|segment| segment.bytes() > SEGMENT_BYTES_MAX / 2);
            self.log.due = self.now
                + if is_full {
                    Duration::ZERO
                } else {
                    self.options.interval
                };
            let item = Kind::Claim(position.next).of(position.timeline);
            // A claim that exists has its own times.
            let is_new = self.inventory.usage.claimed(position.timeline) != position.next;
            let mark = untimed.map(|span| Kind::Untimed(span).of(position.timeline));
            let mark = mark.filter(|mark| is_new && !self.inventory.items.contains_key(mark));
            self.start(Lane::Log, Operation::Claim(item, claim, mark.map(Box::new)));
        }
    }

    /// Starts the upload of a segment. After a failure, every second attempt reads it instead, if a listing shows it:
    /// the failed upload may have left only a part, but some storage refuses to replace a complete object.
    fn put_segment(&mut self, lane: Lane, timeline: Timeline, name: SegmentName, parts: Vec<Bytes>) {
        let item = Kind::Segment(name).of(timeline);
        let is_unread = self
            .inventory
            .items
            .get(&item)
            .is_some_and(|known| known.verdict() != Some(Verdict::Damaged));
        if is_unread
            && self.lanes[lane as usize].failures % 2 == 1
            && !HistoryBug::RepeatsRefusedWrite.is_on()
        {
            return self.start(lane, Operation::Verify(item));
        }
        let before = self.state.buffer.lock().checksum(name.first - 1);
        self.start(lane, Operation::Put(item, parts, before));
    }

    /// Returns whether the entries after a gap provably continue the timeline. After an installed snapshot, they do not.
    fn can_bridge(&self, position: Position) -> bool {
        let is_installed = self.snapshots.taken.is_some_and(|taken| {
            self.state.buffer.lock().last() < taken.index
                && self.now >= taken.at + super::snapshots::APPEND_WAIT
        });
        !is_installed
            && matches!(
                self.compare_log([position.proven].into_iter()),
                Standing::Proven(_)
            )
    }

    /// Returns whether entries are missing between the position and the buffer. A new timeline begins with such a gap.
    pub(super) fn has_gap(&self, position: Position) -> bool {
        let buffer = self.state.buffer.lock();
        let is_late = buffer
            .backlog
            .since()
            .is_some_and(|since| self.now >= since + super::snapshots::APPEND_WAIT);
        match buffer.last() >= position.next {
            true => !buffer.reaches_back_to(position.next),
            false => is_late && self.view.applied >= position.next,
        }
    }

    fn propose(&mut self, position: Position) -> Option<(Claim, Option<Untimed>)> {
        let floor_ms = self.floor_ms(position);
        // The log after a gap is useless before a base snapshot. It begins with the last entry of that snapshot, whose
        // checksum lets other members continue.
        let taken = self.snapshots.taken.filter(|taken| taken.index >= position.next);
        let has_gap = self.has_gap(position) || (position.next == 1 && taken.is_some());
        let from = if has_gap { taken?.index } else { position.next };
        let mut buffer = self.state.buffer.lock();
        let segment = buffer
            .read(from, SEGMENT_BYTES_MAX)
            .filter(|segment| segment.first <= from);
        drop(buffer);
        let Some(mut segment) = segment else {
            let taken =
                taken.filter(|taken| has_gap && self.now >= taken.at + super::snapshots::APPEND_WAIT)?;
            let name = SegmentName {
                first: from,
                last: from,
                revision: taken.revision,
                time_ms: floor_ms.max(taken.time_ms),
                link: 0,
                member: self.own,
            };
            let times = Vec::new();
            return Some((Claim { name, times }, None));
        };
        segment.skip_to(from);
        segment.link = self.state.buffer.lock().checksum(segment.last).unwrap_or(0);
        let claim = Claim::new(&segment, self.own, floor_ms, self.now_ms);
        // A restore does not replay the last entry of the snapshot.
        let untimed = self.untimed(&claim, &segment, from + u64::from(has_gap), floor_ms);
        self.log.proposed = Some(segment);
        Some((claim, untimed))
    }

    /// Returns the earliest time for the next entry. Times go back only if the log is provably in the future: the clock
    /// of the destination agrees with that of this member, and has never shown a later time.
    fn floor_ms(&self, position: Position) -> u64 {
        let (end_ms, stored_ms) = self.contents().map_or((0, 0), |contents| {
            let is_current = contents.last().saturating_add(1) >= position.next;
            (if is_current { contents.end_ms() } else { 0 }, contents.stored_ms)
        });
        let floor_ms = position.floor_ms.max(end_ms);
        let limit_ms = self.now_ms + SKEW_MAX_MS * 2;
        let is_future =
            floor_ms > limit_ms && stored_ms <= limit_ms && self.state.clock.lock().is_confirmed();
        match is_future && !UploadBug::FutureTimeSticks.is_on() {
            true => self.now_ms,
            false => floor_ms,
        }
    }

    /// Records the valid claim for an index. `created` is the start of the request, if that has created it.
    pub(super) fn claimed(&mut self, item: Item, mut claim: Claim, created: Option<Duration>) {
        let proposed = self.log.proposed.take();
        let Some(mut position) = self.position else { return };
        if item != Kind::Claim(position.next).of(position.timeline)
            || self.now > position.checked + POSITION_VALID
        {
            return;
        }
        if let Some(segment) = proposed.as_ref().filter(|_| UploadBug::IgnoresClaim.is_on()) {
            claim = Claim::new(segment, self.own, position.floor_ms, self.now_ms);
        }
        let end = (claim.name.last, claim.name.link);
        if created.is_some() {
            position.proven = position.proven.max(end);
        } else {
            // A copy of this member has the same ID, so only the checksum shows whose claim it is.
            self.history.claim = Some(end);
            self.prove();
            let Some(proven) = self.position else { return };
            position = proven;
        }
        let is_own = claim.name.member == self.own;
        match &mut self.takeover.term {
            Some(term) if is_own => term.first = term.first.or(Some(position.next)),
            Some(term) if self.stopped.is_some() || (term.first.is_none() && !term.has_adopted) => {
                term.has_adopted = true;
            }
            None if is_own => {}
            _ => return self.step_down(),
        }
        let content = match proposed.filter(|_| created.is_some()) {
            Some(segment) => claim.content(&segment),
            // The member that made the claim has applied more. The next attempt reads the claim again.
            None if position.proven.0 < claim.name.last => {
                self.takeover
                    .term
                    .iter_mut()
                    .for_each(|term| term.has_adopted = false);
                return self.pause(Lane::Log, self.options.interval);
            }
            None => {
                self.log.due = self.now;
                let segment = self
                    .state
                    .buffer
                    .lock()
                    .read(claim.name.first, SEGMENT_BYTES_MAX * 2);
                segment.and_then(|segment| claim.content(&segment))
            }
        };
        if claim.name.time_ms < position.floor_ms {
            // The name of a merged segment would hide that the time goes back.
            self.log.pieces = Pieces::default();
        }
        self.log.upload = content.map(|content| Upload {
            claim: position.next,
            name: claim.name,
            content,
        });
        position.next = position.next.max(claim.name.last).saturating_add(1);
        position.floor_ms = claim.name.time_ms;
        position.checked = position.checked.max(created.unwrap_or_default());
        self.position = Some(position);
    }

    /// Records a stored object.
    pub(super) fn put(&mut self, lane: Lane, item: Item) {
        if lane == Lane::Merge {
            self.log.merges.pop_front();
        }
        if lane != Lane::Log {
            return;
        }
        // An object that an earlier attempt has stored says nothing about the clocks.
        if self
            .inventory
            .items
            .get(&item)
            .is_some_and(|known| known.listed.is_none())
        {
            self.listings.probe.get_or_insert((item, self.now_ms));
        }
        if let Some(upload) = self.log.upload.take() {
            self.takeover.progress = self.now;
            let merged = self
                .log
                .pieces
                .add(item.timeline, upload.name, vec![upload.content]);
            self.log.merges.extend(merged);
        }
    }

    pub(super) fn poll_merge(&mut self) {
        if self.log.merges.len() > MERGES_MAX {
            // The first one can be running.
            self.log.merges.remove(1);
        }
        if let (Some(position), Some(merged)) = (self.position, self.log.merges.front())
            && self.is_ready(Lane::Merge)
        {
            self.put_segment(Lane::Merge, position.timeline, merged.name, merged.parts.clone());
        }
    }
}
