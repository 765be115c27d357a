//! The decisions of the uploader, without I/O. [`Machine::poll`] returns operations, and [`Machine::finish`] takes their
//! results. `now` is the monotonic time since the start of the member.

mod cleanup;
mod listing;
mod log;
mod members;
mod operation;
mod snapshots;
mod takeover;

pub(crate) use listing::LISTING_INTERVAL_MAX;
pub(crate) use operation::{Action, Lane, Operation, Outcome, View};

use crate::bugs::UploadBug;
use crate::inventory::{Contents, Inventory};
use crate::item::Kind;
use crate::state::{Health, INCOMPLETE, RestorablePoint, State};
use crate::{Options, Role, Timeline};
use bytes::Bytes;
use std::sync::Arc;
use std::time::Duration;

/// Longest pause after failed requests.
const BACKOFF_MAX: Duration = Duration::from_secs(30);
/// Time limit for the upload of the last entries when the member stops.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);
/// Pause between two attempts while the member stops.
const STOP_RETRY: Duration = Duration::from_millis(250);

/// The uploader of one member.
pub(crate) struct Machine {
    cluster: u64,
    own: u64,
    options: Options,
    state: Arc<State>,
    now: Duration,
    /// Steady time of day at `now`.
    now_ms: u64,
    view: View,
    /// The encoded members of the cluster.
    members: Option<Bytes>,
    lanes: [LaneState; Lane::ALL.len()],
    actions: Vec<Action>,
    inventory: Inventory,
    /// `None` until a timeline is proven to have the log of this member.
    position: Option<Position>,
    listings: listing::Listings,
    takeover: takeover::Takeover,
    log: log::Log,
    snapshots: snapshots::Snapshots,
    cleanup: cleanup::Cleanup,
    stopped: Option<Duration>,
    /// Failed operations.
    pub failures: u64,
}

/// End of the log in the timeline of this member. It never moves back, even if objects disappear.
#[derive(Clone, Copy, Debug)]
struct Position {
    timeline: Timeline,
    /// Index of the next claim.
    next: u64,
    /// Time of the entry before it.
    floor_ms: u64,
    /// Time at which the destination had no entry from `next` on.
    checked: Duration,
}

#[derive(Default)]
struct LaneState {
    running: Option<Running>,
    /// Earliest start of the next operation.
    ready: Duration,
    /// Failures in a row.
    failures: u32,
    error: Option<String>,
}

struct Running {
    operation: Operation,
    started: Duration,
    progressed: Duration,
}

impl Machine {
    pub fn new((cluster, own): (u64, u64), options: Options, state: Arc<State>) -> Machine {
        Machine {
            cluster,
            own,
            options,
            state,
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
            lanes: Default::default(),
            actions: Vec::new(),
            inventory: Inventory::default(),
            position: None,
            listings: Default::default(),
            takeover: Default::default(),
            log: Default::default(),
            snapshots: Default::default(),
            cleanup: Default::default(),
            stopped: None,
            failures: 0,
        }
    }

    /// Returns what to do. Call it after each result, and several times in each interval.
    pub fn poll(&mut self, now: Duration, view: View) -> Vec<Action> {
        (self.now, self.now_ms) = (now, self.state.clock.lock().read(now, view.time_ms));
        let before = std::mem::replace(&mut self.view, view);
        self.state.buffer.lock().backlog.applied(now, view.applied);
        self.end_stalled();
        self.find_timeline();
        self.judge();
        self.decide_takeover(before.leader);
        self.poll_snapshot();
        self.poll_log();
        self.poll_listings();
        if self.stopped.is_none() {
            self.poll_merge();
            self.poll_cleanup();
        }
        self.state.health.lock().is_uploading = self.is_uploading();
        std::mem::take(&mut self.actions)
    }

    /// Records that a long operation advances.
    pub fn progress(&mut self, now: Duration, lane: Lane) {
        if let Some(running) = &mut self.lanes[lane as usize].running {
            running.progressed = now;
        }
    }

    /// Records the result of the operation of a lane.
    pub fn finish(&mut self, now: Duration, lane: Lane, result: Result<Outcome, String>) {
        self.now_ms += now.saturating_sub(self.now).as_millis() as u64;
        self.now = now;
        let state = &mut self.lanes[lane as usize];
        let Some(Running {
            operation, started, ..
        }) = state.running.take()
        else {
            return;
        };
        let outcome = match result {
            Ok(outcome) => outcome,
            Err(error) => return self.fail(lane, error),
        };
        // The first steps of a lane can succeed although its purpose fails each time.
        if !matches!(operation, Operation::TakeSnapshot | Operation::Verify(_)) {
            if state.error.take().is_some() {
                tracing::info!(task = ?lane, "continuous backup works again");
            }
            state.failures = 0;
        }
        match (operation, outcome) {
            (operation, Outcome::Listed(rows)) => {
                self.listed(started, matches!(operation, Operation::List), rows)
            }
            (Operation::Claim(item, _), Outcome::Claimed(claim)) => self.claimed(item, claim, None),
            (Operation::Claim(item, claim), _) => self.claimed(item, claim, Some(started)),
            (Operation::Put(item, _), _) => self.put(lane, item),
            (_, Outcome::Taken { index, revision }) => self.snapshot_taken(index, revision),
            (Operation::UploadSnapshot(timeline, name), _) => {
                self.snapshot_uploaded(Kind::Snapshot(name).of(timeline))
            }
            (Operation::Verify(item), Outcome::Verified(verdict)) => self.verified(item, verdict),
            (Operation::Delete(items), _) => self.deleted(lane, &items),
            (operation, outcome) => debug_assert!(false, "{outcome:?} after {operation:?}"),
        }
    }

    /// Begins to upload the rest, because the member stops and may be the last one.
    pub fn stop(&mut self, now: Duration) {
        self.stopped = Some(now);
        // A running base snapshot can be the one that closes a gap.
        for lane in Lane::ALL.into_iter().filter(|lane| *lane != Lane::Snapshot) {
            self.cancel(lane);
            self.lanes[lane as usize].ready = now;
        }
    }

    /// Returns whether the destination has all writes, once a stopping member has nothing more to try.
    pub fn stop_result(&self) -> Option<Result<(), String>> {
        let stopped = self.stopped?;
        let is_pending = self.pending_since().is_some();
        let health = self.state.health.lock();
        let is_broken = health.broken_since.is_some();
        let can_heal = is_broken && self.is_running(Lane::Snapshot);
        let can_upload = is_pending && self.position.is_some();
        let is_over = health.listed >= stopped && !can_upload && !can_heal;
        if !is_over && self.now < stopped + STOP_TIMEOUT && !UploadBug::StopsAtOnce.is_on() {
            return None;
        }
        let reason = || health.error.clone().unwrap_or_else(|| INCOMPLETE.to_owned());
        Some(if is_pending || is_broken {
            Err(reason())
        } else {
            Ok(())
        })
    }

    fn start(&mut self, lane: Lane, operation: Operation) {
        debug_assert!(!self.is_running(lane));
        self.actions.push(Action::Start(lane, operation.clone()));
        self.lanes[lane as usize].running = Some(Running {
            operation,
            started: self.now,
            progressed: self.now,
        });
    }

    fn cancel(&mut self, lane: Lane) {
        self.lanes[lane as usize].running = None;
        self.actions.push(Action::Cancel(lane));
    }

    fn is_running(&self, lane: Lane) -> bool {
        self.lanes[lane as usize].running.is_some()
    }

    fn is_ready(&self, lane: Lane) -> bool {
        !self.is_running(lane) && self.now >= self.lanes[lane as usize].ready
    }

    fn pause(&mut self, lane: Lane, pause: Duration) {
        self.lanes[lane as usize].ready = self.now.saturating_add(pause);
    }

    fn end_stalled(&mut self) {
        for lane in Lane::ALL {
            let running = self.lanes[lane as usize].running.as_ref();
            let deadline = running.map(|running| running.progressed + running.operation.timeout());
            if deadline.is_some_and(|deadline| self.now >= deadline) && !UploadBug::NoTimeout.is_on() {
                self.cancel(lane);
                self.fail(lane, "the destination does not respond".to_owned());
            }
        }
    }

    fn fail(&mut self, lane: Lane, error: String) {
        self.failures += 1;
        let state = &mut self.lanes[lane as usize];
        // Each retry would repeat the same message.
        if state.error.is_none() {
            let destination = &self.options.destination;
            match lane {
                Lane::Snapshot => {
                    tracing::warn!(destination, error, "cannot upload a base snapshot; retrying")
                }
                Lane::Expire | Lane::Tidy => {
                    tracing::warn!(
                        destination,
                        error,
                        "cannot remove expired objects of the continuous backup"
                    );
                }
                _ => tracing::warn!(destination, error, "continuous backup failed; retrying"),
            }
        }
        state.error = Some(error);
        state.failures = state.failures.saturating_add(1);
        let factor = 1 << (state.failures - 1).min(10);
        let pause = match lane {
            _ if self.stopped.is_some() => STOP_RETRY,
            Lane::Snapshot => snapshots::RETRY,
            Lane::Expire | Lane::Tidy => {
                (cleanup::RETRY * factor).min(self.options.snapshot_interval.max(cleanup::RETRY))
            }
            _ => self.options.interval.saturating_mul(factor).min(BACKOFF_MAX),
        };
        self.pause(lane, pause);
        match lane {
            Lane::Snapshot => self.snapshots.taken = None,
            Lane::Merge if UploadBug::DropsFailedMerge.is_on() => drop(self.log.merges.pop_front()),
            _ => {}
        }
    }

    /// Returns the contents of the timeline of this member.
    fn contents(&self) -> Option<&Contents> {
        self.inventory.timelines.get(&self.position?.timeline)
    }

    /// Returns the time of the oldest applied entry that the destination lacks.
    fn pending_since(&self) -> Option<Duration> {
        self.state.buffer.lock().backlog.since()
    }

    /// Returns whether the newest unbroken range ends before the log that should be in the destination.
    fn is_broken(&self) -> bool {
        let (Some(position), Some(contents)) = (self.position, self.contents()) else {
            return true;
        };
        let next = self
            .log
            .upload
            .as_ref()
            .map_or(position.next, |upload| upload.claim);
        let end = contents.last().max(next - 1);
        contents.range.is_none_or(|range| range.last_index < end)
    }

    /// Releases the entries that the destination has, and publishes what it can restore.
    fn judge(&mut self) {
        let was_due = self.listings.was_due.take().unwrap_or(self.now);
        let (contents, is_broken) = (self.contents(), self.is_broken());
        let range = contents.and_then(|contents| contents.range);
        let end = range.map_or(0, |range| range.last_index);
        // Entries that are skipped by a gap keep their age, and so does the alert for a late listing that shows a loss.
        let waiting = self.pending_since().unwrap_or(self.now).min(was_due);
        if let Some(contents) = contents {
            let mut buffer = self.state.buffer.lock();
            buffer.release(contents.last());
            buffer.backlog.stored(contents.last().max(end));
        }
        let is_complete = !is_broken && self.pending_since().is_none();
        let mut health = self.state.health.lock();
        let before = health.restorable.filter(|_| !is_broken);
        let listed_ms = self
            .now_ms
            .saturating_sub((self.now - health.listed).as_millis() as u64);
        let idle_ms = if is_complete {
            listed_ms
        } else {
            before.map_or(0, |point| point.time_ms)
        };
        let restorable = self.position.zip(range).map(|(position, range)| RestorablePoint {
            timeline: position.timeline,
            index: range.last_index,
            revision: range.last_revision,
            time_ms: range.last_time_ms.max(idle_ms).min(self.now_ms),
        });
        let broken_since = is_broken.then(|| health.broken_since.unwrap_or(waiting).min(waiting));
        // The first segment behind the gap shows its age to a member that has just started.
        let behind = contents
            .filter(|_| is_broken && !UploadBug::RestartResetsGap.is_on())
            .and_then(|contents| contents.objects.segments.iter().find(|name| name.last > end));
        let age = Duration::from_millis(behind.map_or(0, |name| self.now_ms.saturating_sub(name.time_ms)));
        let error = |lane: Lane| self.lanes[lane as usize].error.clone();
        *health = Health {
            restorable,
            broken_since,
            broken_before: age.saturating_sub(self.now - broken_since.unwrap_or(self.now)),
            listed: health.listed,
            is_uploading: health.is_uploading,
            error: error(Lane::Log)
                .or_else(|| error(Lane::List))
                .or_else(|| error(Lane::Tail)),
            snapshot_error: error(Lane::Snapshot),
            updated: self.now,
        };
    }

    /// Returns whether the destination lacks the object that names the founding of this member's timeline.
    fn missing_founding(&self) -> Option<Kind> {
        let is_missing = self
            .contents()
            .is_none_or(|contents| contents.foundings.is_empty());
        self.view.founding.filter(|_| is_missing).map(Kind::Founding)
    }
}
