//! The decisions of the uploader, without I/O. [`Machine::poll`] returns operations, and [`Machine::finish`] takes their
//! results. `now` is the monotonic time since the start of the member.
//!
//! Each part owns the state of one concern. It reads the [`Facts`] and the [`History`], and starts operations in the
//! [`Lanes`]. No part knows the machine, which calls them in order and passes results from one to another.

mod barriers;
mod cleanup;
mod conflicts;
mod facts;
mod health;
mod history;

mod keys;
mod lanes;
mod listing;
mod log;
mod marks;
mod operation;
mod pieces;
mod snapshots;
mod takeover;

pub(crate) use operation::{Action, Lane, Operation, Outcome, View};

use crate::applied::state::{INCOMPLETE, State};
use crate::bugs::{HistoryBug, UploadBug};
use crate::catalog::inventory::{Inventory, Verdict};
use crate::format::claim::Claim;
use crate::format::item::{Item, Kind, Listed};
use crate::{Notice, Options, Role, Timeline};
use bytes::Bytes;
use cleanup::Cleanup;
use conflicts::Conflicts;
use facts::{Facts, IsWrite};
use history::{Exit, History};
use lanes::{Lanes, Running};
use listing::Listings;
use log::{Log, POSITION_VALID};
use snapshots::Snapshots;
use std::sync::Arc;
use std::time::Duration;
use support::seeded_bugs::seeded_bug;
use takeover::Takeover;

/// Time limit for the upload of the last entries when the member stops.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// The uploader of one member.
pub(crate) struct Machine {
    facts: Facts,
    lanes: Lanes,
    history: History,
    conflicts: Conflicts,
    listings: Listings,
    takeover: Takeover,
    log: Log,
    snapshots: Snapshots,
    cleanup: Cleanup,
    /// Failed operations and damaged objects that the metric does not count yet.
    failures: u64,
}

impl Machine {
    pub(crate) fn new(
        (cluster, own): (u64, u64),
        options: Options,
        state: Arc<State>,
        is_write: IsWrite,
    ) -> Machine {
        state.health.lock().interval = options.interval;
        Machine {
            lanes: Lanes::new(&options),
            facts: Facts {
                cluster,
                own,
                options,
                state,
                is_write,
                now: Duration::ZERO,
                now_ms: 0,
                view: View {
                    role: Role::Standby,
                    leader: 0,
                    founding: None,
                    applied: 0,
                    time_ms: 0,
                },
                members: None,
                stopped: None,
                inventory: Inventory::default(),
            },
            history: History::default(),
            conflicts: Conflicts::default(),
            listings: Listings::default(),
            takeover: Takeover::default(),
            log: Log::default(),
            snapshots: Snapshots::default(),
            cleanup: Cleanup::default(),
            failures: 0,
        }
    }

    /// Records the encoded members. They must not be older than the applied index of the next poll.
    pub(crate) fn set_members(&mut self, members: Option<Bytes>) {
        self.facts.members = members;
    }

    /// Returns what to do. Call it after each result, and several times in each interval.
    pub(crate) fn poll(&mut self, now: Duration, view: View) -> Vec<Action> {
        let now_ms = self.facts.state.clock.lock().read(now, view.time_ms);
        self.set_time(now, now_ms);
        let before = std::mem::replace(&mut self.facts.view, view);
        self.facts.state.buffer.lock().backlog.applied(now, view.applied);
        for lane in Lane::ALL {
            if self.lanes.has_stalled(lane) {
                self.lanes.cancel(lane);
                self.fail(lane, "the destination does not respond".to_owned());
            }
        }
        barriers::poll(&self.facts, &mut self.lanes);
        self.poll_timeline();
        let was_due = self.listings.was_due.take().unwrap_or(now);
        health::update(&self.facts, &self.history, &self.lanes, self.is_broken(), was_due);
        self.poll_takeover(before.leader);
        self.poll_snapshot();
        self.poll_log();
        self.poll_listings();
        if self.facts.stopped.is_none() {
            self.poll_maintenance();
        }
        self.facts.state.health.lock().is_uploading = self.takeover.is_uploading();
        std::mem::take(&mut self.lanes.actions)
    }

    /// Records that a long operation advances.
    pub(crate) fn progress(&mut self, now: Duration, lane: Lane) {
        self.lanes.progress(now, lane);
    }

    /// Records the result of the operation of a lane.
    pub(crate) fn finish(&mut self, now: Duration, lane: Lane, result: Result<Outcome, String>) {
        let elapsed_ms = now.saturating_sub(self.facts.now).as_millis() as u64;
        self.set_time(now, self.facts.now_ms + elapsed_ms);
        let Some(Running {
            operation, started, ..
        }) = self.lanes.finish(lane)
        else {
            return;
        };
        let outcome = match result {
            Ok(outcome) => outcome,
            Err(error) => return self.fail(lane, error),
        };
        // The first steps of a lane can succeed although its purpose fails each time.
        let is_upload_found = matches!(lane, Lane::Log | Lane::Merge)
            && matches!(outcome, Outcome::Verified(Verdict::Intact | Verdict::Unreadable));
        if is_upload_found || !matches!(operation, Operation::TakeSnapshot | Operation::Verify(_)) {
            self.lanes.succeed(lane);
        }
        let facts = &mut self.facts;
        match (operation, outcome) {
            (Operation::List, Outcome::Listed(rows)) => self.listed(started, true, &rows),
            (_, Outcome::Listed(rows)) => self.listed(started, false, &rows),
            (Operation::Claim(item, ..), Outcome::Claimed(claim)) => self.claimed(item, claim, None),
            (Operation::Claim(item, claim, _), _) => self.claimed(item, claim, Some(started)),
            (Operation::Put(item, ..), _) => {
                facts.inventory.stored(now, item);
                self.stored(lane, item);
            }
            (Operation::Verify(item), _) if is_upload_found => self.stored(lane, item),
            (Operation::CheckKeys(items), Outcome::Unreadable(found)) => {
                keys::checked(&mut facts.inventory, &items, &found)
            }
            (_, Outcome::Confirmed(index)) => barriers::confirmed(facts, &mut self.lanes, started, index),
            (_, Outcome::Taken { index, revision }) => self.snapshots.on_taken(facts, index, revision),
            (Operation::UploadSnapshot(timeline, name, _), _) => {
                facts.inventory.stored(now, Kind::Snapshot(name).of(timeline));
                // A listing lets older objects expire.
                self.lanes.pause(Lane::List, Duration::ZERO);
                let pause = facts.options.interval.min(facts.options.snapshot_interval);
                self.lanes.pause(Lane::Snapshot, pause);
            }
            (Operation::Verify(item), Outcome::Verified(verdict)) => self.verified(item, verdict),
            (Operation::Delete(items), _) => {
                facts.inventory.deleted(&items);
                self.cleanup.deleted(&mut self.lanes, lane, items.len());
            }
            (operation, outcome) => debug_assert!(false, "{outcome:?} after {operation:?}"),
        }
    }

    /// Begins to upload the rest, because the member stops and may be the last one.
    pub(crate) fn stop(&mut self, now: Duration) {
        self.facts.stopped = Some(now);
        // A running base snapshot can be the one that closes a gap.
        for lane in Lane::ALL.into_iter().filter(|lane| *lane != Lane::Snapshot) {
            self.lanes.cancel(lane);
            self.lanes.pause_until(lane, now);
        }
    }

    /// Returns whether the destination has all writes, once a stopping member has nothing more to try.
    #[seeded_bug(UploadBug::StopsAtOnce, self.facts.now < stopped + STOP_TIMEOUT => false)]
    pub(crate) fn stop_result(&self) -> Option<Result<(), String>> {
        let stopped = self.facts.stopped?;
        let is_pending = self.facts.pending_since().is_some() && !self.is_overtaken();
        let health = self.facts.state.health.lock();
        let is_broken = health.broken_since.is_some();
        let can_heal = is_broken && self.lanes.is_running(Lane::Snapshot);
        let can_upload =
            (is_pending && self.history.position().is_some()) || self.lanes.is_running(Lane::Mark);
        let is_over = health.listed >= stopped && !can_upload && !can_heal;
        if !is_over && self.facts.now < stopped + STOP_TIMEOUT {
            return None;
        }
        Some(match is_pending || is_broken {
            true => Err(health.error.clone().unwrap_or_else(|| INCOMPLETE.to_owned())),
            false => Ok(()),
        })
    }

    /// Returns whether another member has uploaded the log beyond the last entry of this one. A stopped member can neither
    /// prove that these are its entries, because it lacks the segment's last one, nor upload them itself.
    #[seeded_bug(HistoryBug::StopReliesOnOthers, return true)]
    fn is_overtaken(&self) -> bool {
        let contents = self.history.contents(&self.facts);
        let range = contents.and_then(|contents| contents.range);
        range.is_some_and(|range| range.last_index > self.facts.view.applied)
    }

    /// Returns the number of failures since the last call.
    pub(crate) fn take_failures(&mut self) -> u64 {
        std::mem::take(&mut self.failures)
    }

    /// Returns the notices since the last call.
    pub(crate) fn take_notices(&mut self) -> Vec<Notice> {
        std::mem::take(&mut self.lanes.notices)
    }

    fn set_time(&mut self, now: Duration, now_ms: u64) {
        (self.facts.now, self.facts.now_ms, self.lanes.now) = (now, now_ms, now);
    }

    fn is_broken(&self) -> bool {
        self.log.is_broken(&self.facts, &self.history)
    }

    #[seeded_bug(UploadBug::GapStays, self.is_broken() => false)]
    fn needs_snapshot(&self) -> bool {
        let has_gap = |position| log::has_gap(&self.facts, position);
        snapshots::is_due(&self.facts, &self.history)
            || self.is_broken()
            || (self.takeover.is_uploading() && self.history.position().is_some_and(has_gap))
    }

    /// Checks that the timeline still has the history of this member, and moves to a better one.
    fn poll_timeline(&mut self) {
        self.prove();
        if let Some(timeline) = self.history.find_timeline(&self.facts) {
            self.enter(Some(timeline));
            // Only a complete listing shows other timelines.
            self.advance(self.facts.listed());
            self.prove();
        }
        let is_uploading = self.takeover.is_uploading();
        if let Err(exit) = self
            .conflicts
            .poll(&self.facts, &self.history, &mut self.lanes, is_uploading)
        {
            self.leave(exit);
        }
    }

    fn poll_takeover(&mut self, leader_before: u64) {
        let facts = &self.facts;
        if takeover::leads_others(facts) && leader_before != facts.own && facts.stopped.is_none() {
            self.takeover.step_down(facts.now);
        }
        if let Some(listed) = self.listings.last {
            self.takeover
                .poll(facts, &self.history, listed, self.needs_snapshot());
        }
    }

    fn poll_snapshot(&mut self) {
        let (facts, has_timeline) = (&self.facts, self.history.position().is_some());
        let Some(taken) = self.snapshots.taken else {
            if !self.needs_snapshot() {
                return self.lanes.clear_error(Lane::Snapshot);
            }
            let is_responsible = self.takeover.is_uploading()
                || (!has_timeline
                    && self
                        .takeover
                        .may_begin_timeline(facts, &self.lanes, self.listings.last));
            if is_responsible && takeover::can_take_snapshot(facts) && self.lanes.is_ready(Lane::Snapshot) {
                self.lanes.start(Lane::Snapshot, Operation::TakeSnapshot);
            }
            return;
        };
        if !has_timeline {
            // With the entries up to the snapshot, this member may still recognize a timeline.
            if facts.state.buffer.lock().last() < taken.index && !taken.has_settled(facts.now) {
                return;
            }
            self.begin_timeline(taken.index);
        }
        let is_needed = self.needs_snapshot();
        self.snapshots
            .upload(&self.facts, &self.history, &mut self.lanes, is_needed);
    }

    fn poll_log(&mut self) {
        let (facts, lanes) = (&self.facts, &mut self.lanes);
        let Some(position) = self.history.position() else {
            return;
        };
        let timeline = position.timeline;
        if !lanes.is_ready(Lane::Log) || self.log.upload(facts, lanes, timeline) {
            return;
        }
        self.log.proposed = None;
        if !self.takeover.is_uploading() {
            return lanes.clear_error(Lane::Log);
        }
        let mark =
            marks::missing_founding(facts, timeline).or_else(|| self.conflicts.missing_fork(facts, timeline));
        if let Some(mark) = mark {
            lanes.start(Lane::Log, Operation::mark(mark.of(timeline)));
        } else if let Some(operation) = marks::store_members(facts, timeline) {
            lanes.start(Lane::Log, operation);
        } else if let Err(exit) = self.log.claim(facts, lanes, position, self.snapshots.taken) {
            self.leave(exit);
        }
    }

    fn poll_listings(&mut self) {
        // The decision for a new timeline needs a listing that is older than the snapshot.
        let has_snapshot = self.lanes.is_running(Lane::Snapshot) || self.snapshots.taken.is_some();
        if self.history.position().is_some() || !has_snapshot {
            let is_uploading = self.takeover.is_uploading();
            self.listings
                .poll(&self.facts, &self.history, &mut self.lanes, is_uploading);
        }
    }

    /// Merges, checks and deletes objects. A member that stops has no time for that.
    fn poll_maintenance(&mut self) {
        let (facts, lanes) = (&self.facts, &mut self.lanes);
        self.log.poll_merge(facts, &self.history, lanes);
        if let (Some(position), Some(contents)) = (self.history.position(), self.history.contents(facts))
            && self.takeover.is_uploading()
        {
            keys::poll(contents, lanes);
            self.cleanup.poll(facts, lanes, position.timeline, contents);
        }
    }

    fn prove(&mut self) {
        if let Err(exit) = self.history.prove(&self.facts) {
            self.leave(exit);
        }
    }

    fn advance(&mut self, listed: Duration) {
        if self.history.advance(&self.facts, listed) {
            self.takeover.progress = self.facts.now;
        }
    }

    /// Begins a timeline with a snapshot at `index`.
    fn begin_timeline(&mut self, index: u64) {
        let timeline = self.snapshots.new_timeline(&self.facts);
        let conflicts = Conflicts::of_new_timeline(&self.facts, &self.history, index);
        self.enter(Some(timeline));
        self.conflicts = conflicts;
        // No listing is needed to know that the new timeline has no objects.
        self.advance(self.facts.now);
        self.takeover.take_over(&self.facts);
    }

    fn leave(&mut self, exit: Exit) {
        self.history.leave(&self.facts, exit);
        // A new timeline needs a snapshot that is newer than the listing.
        self.snapshots.taken = None;
        self.lanes.cancel(Lane::Snapshot);
        self.enter(None);
    }

    /// Moves to another timeline, as a member that does not upload.
    fn enter(&mut self, timeline: Option<Timeline>) {
        self.history.enter(timeline);
        self.takeover.reset(self.facts.now);
        self.log = Log::default();
        self.conflicts = Conflicts::default();
        self.listings.last = Some(self.facts.listed());
        for lane in [Lane::Log, Lane::Tail, Lane::Merge, Lane::Mark] {
            self.lanes.cancel(lane);
        }
    }

    fn listed(&mut self, started: Duration, is_complete: bool, rows: &[Listed]) {
        let facts = &mut self.facts;
        if is_complete {
            self.listings
                .completed(facts, &mut self.lanes, started, rows.len());
            self.cleanup.wake();
        }
        self.takeover.detect_other_uploader(facts, &self.history, rows);
        facts.inventory.listed(facts.now, started, rows, is_complete);
        self.listings.listed(facts, started);
        self.advance(started);
    }

    /// Records the valid claim for an index. `created` is the start of the request, if that has created the claim.
    #[seeded_bug(UploadBug::IgnoresClaim,
    if let (Some(segment), Some(position)) = (&self.log.proposed, self.history.position()) {
        claim = Claim::new(segment, self.facts.own, position.floor_ms, self.facts.now_ms);
    }
)]
    fn claimed(&mut self, item: Item, mut claim: Claim, created: Option<Duration>) {
        let (facts, proposed) = (&self.facts, self.log.proposed.take());
        let is_current = self.history.position().is_some_and(|position| {
            item == Kind::Claim(position.next).of(position.timeline)
                && facts.now <= position.checked + POSITION_VALID
        });
        if !is_current {
            return;
        }
        if created.is_none()
            && let Err(exit) = self.history.compare_claim(facts, &claim.name)
        {
            return self.leave(exit);
        }
        let Some(position) = self.history.position() else {
            return;
        };
        if !self.takeover.accept_claim(facts, position, claim.name.member) {
            return;
        }
        // The member that made the claim has applied more. The next attempt reads the claim again.
        if created.is_none() && position.proven.0 < claim.name.last {
            self.takeover.postpone_claim();
            return self.lanes.pause(Lane::Log, facts.options.interval);
        }
        self.log.complete(facts, position, &claim, created.and(proposed));
        self.history.pass_claim(&claim.name, created);
    }

    fn stored(&mut self, lane: Lane, item: Item) {
        match lane {
            Lane::Merge => self.log.merged(),
            Lane::Log => {
                self.listings.uploaded(&self.facts, item);
                if self.log.uploaded(item.timeline) {
                    self.takeover.progress = self.facts.now;
                }
            }
            _ => {}
        }
    }

    fn verified(&mut self, item: Item, verdict: Verdict) {
        self.facts.inventory.read(self.facts.now, item, verdict);
        self.cleanup.wake();
        if verdict == Verdict::Damaged {
            self.failures += 1;
            tracing::warn!(
                object = item.path(),
                "an object of the continuous backup is damaged or missing"
            );
        }
    }

    #[seeded_bug(UploadBug::DropsFailedMerge, if lane == Lane::Merge { self.log.merged() })]
    fn fail(&mut self, lane: Lane, error: String) {
        let (destination, is_stopping) = (&self.facts.options.destination, self.facts.stopped.is_some());
        self.failures += u64::from(self.lanes.fail(lane, error, destination, is_stopping));
        if lane == Lane::Snapshot {
            self.snapshots.taken = None;
        }
    }
}
