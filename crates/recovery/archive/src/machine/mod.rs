//! The decisions of the uploader, without I/O. [`Machine::poll`] returns operations, and [`Machine::finish`] takes their
//! results. `now` is the monotonic time since the start of the member.

mod cleanup;
mod history;
mod keys;
mod listing;
mod log;
mod members;
mod operation;
mod report;
mod rivals;
mod snapshots;
mod takeover;
mod times;

pub(crate) use listing::LISTING_INTERVAL_MAX;
pub(crate) use operation::{Action, Lane, Operation, Outcome, View};

use crate::bugs::UploadBug;
use crate::inventory::{Contents, Inventory, Verdict};
use crate::item::Kind;
use crate::state::{INCOMPLETE, State};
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
    pub is_write: times::IsWrite,
    history: history::History,
    rivals: rivals::Rivals,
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
    /// The timeline has the history of this member up to here.
    proven: history::Checkpoint,
    /// Time of the entry before `next`.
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
        state.health.lock().interval = options.interval;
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
            is_write: Box::new(|_| true),
            history: Default::default(),
            rivals: Default::default(),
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
        self.poll_barrier();
        self.prove();
        self.find_timeline();
        self.poll_rivals();
        self.judge();
        self.decide_takeover(before.leader);
        self.poll_snapshot();
        self.poll_log();
        self.poll_listings();
        if self.stopped.is_none() {
            self.poll_merge();
            self.poll_keys();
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
        let is_upload_found = matches!(lane, Lane::Log | Lane::Merge)
            && matches!(outcome, Outcome::Verified(Verdict::Intact | Verdict::Unreadable));
        if is_upload_found || !matches!(operation, Operation::TakeSnapshot | Operation::Verify(_)) {
            if state.error.take().is_some() {
                tracing::info!(task = ?lane, "continuous backup works again");
            }
            state.failures = 0;
        }
        match (operation, outcome) {
            (operation, Outcome::Listed(rows)) => {
                self.listed(started, matches!(operation, Operation::List), rows)
            }
            (Operation::Claim(item, ..), Outcome::Claimed(claim)) => self.claimed(item, claim, None),
            (Operation::Claim(item, claim, _), _) => self.claimed(item, claim, Some(started)),
            (Operation::Put(item, ..), _) => {
                self.inventory.stored(self.now, item);
                self.put(lane, item);
            }
            (Operation::Verify(item), _) if is_upload_found => self.put(lane, item),
            (Operation::CheckKeys(items), Outcome::Unreadable(found)) => self.keys_checked(&items, &found),
            (_, Outcome::Confirmed(index)) => self.confirmed(started, index),
            (_, Outcome::Taken { index, revision }) => self.snapshot_taken(index, revision),
            (Operation::UploadSnapshot(timeline, name, _), _) => {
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
        let can_upload = (is_pending && self.position.is_some()) || self.is_running(Lane::Mark);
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
        // A member without a quorum is not a failure of the backup.
        if lane == Lane::Barrier {
            return self.pause(lane, times::RETRY);
        }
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
                Lane::Keys => tracing::warn!(
                    destination,
                    error,
                    "cannot check the key of the continuous backup"
                ),
                _ => tracing::warn!(destination, error, "continuous backup failed; retrying"),
            }
        }
        state.error = Some(error);
        state.failures = state.failures.saturating_add(1);
        let factor = 1 << (state.failures - 1).min(10);
        let pause = match lane {
            _ if self.stopped.is_some() => STOP_RETRY,
            Lane::Snapshot => snapshots::RETRY,
            Lane::Expire | Lane::Tidy | Lane::Keys => {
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

    /// Returns whether the newest unbroken range ends before the log that should be in the destination, or needs
    /// another key.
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
        contents.lacks_key || contents.range.is_none_or(|range| range.last_index < end)
    }

    /// Returns the object that names the founding of this member's timeline, if the destination lacks it.
    fn missing_founding(&self, timeline: Timeline) -> Option<Kind> {
        let is_missing = self.inventory.usage.marks(timeline).foundings.is_empty();
        self.view.founding.filter(|_| is_missing).map(Kind::Founding)
    }
}
