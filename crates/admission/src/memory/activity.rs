//! How long a connection has held memory without progress.

use parking_lot::Mutex;
use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use tokio::sync::Notify;

/// Calls that an ordinary client has open on a connection.
const FEW_CALLS: usize = 12;

/// Number of later charges after which an open one no longer keeps their entries.
const RECENT_CHARGES_MAX: usize = 1024;

/// A client that reads data which has waited this long is slow, and has not just filled its buffers.
const SLOW_FROM: Duration = Duration::from_millis(500);

/// Further time for a slow client. TCP reports its progress in large steps, and not at all while it repeats lost packets.
const SLOW_GRACE: Duration = Duration::from_secs(4);

/// How often the task of a connection shows that it runs, while others could need its memory. The time by which it is late
/// is not held against the client: the member's thread was busy or paused, and has sent nothing that could be read.
const TURN_INTERVAL: Duration = Duration::from_secs(1);

/// Shared by a connection and the account, which can evict the connection.
#[derive(Default)]
pub(super) struct Activity {
    charges: Mutex<OpenCharges>,
    open_calls: AtomicUsize,
    /// Calls since [`Activity::take_calls`].
    calls: AtomicUsize,
    /// Number of responses that the client is waiting for while the member prepares them.
    work: AtomicUsize,
    is_evicted: AtomicBool,
    /// For the eviction, and for the start of turns.
    changed: Notify,
}

/// Start times of the open charges, in the order in which they began.
#[derive(Default)]
struct OpenCharges {
    /// Number of the first entry.
    first: u64,
    /// `None` for a charge that has ended before an older one.
    started: VecDeque<Option<Instant>>,
    /// Open charges before the first entry, such as a response that its client does not read.
    older: BTreeMap<u64, Instant>,
    /// Time before which no charge ages, because the client was reading or waiting for the member.
    active_until: Option<Instant>,
    /// Number of tasks that wait in [`Activity::evicted`].
    tasks: usize,
    /// When one of them should have its next turn.
    next_turn: Option<Instant>,
}

/// A task that takes turns for as long as this lives.
struct Task<'a>(&'a Activity);

impl<'a> Task<'a> {
    fn new(activity: &'a Activity) -> Task<'a> {
        activity.charges.lock().tasks += 1;
        Task(activity)
    }

    fn note_turn(&self, now: Instant) {
        let mut charges = self.0.charges.lock();
        if let (Some(due), Some(since)) = (charges.next_turn.take(), charges.idle_since()) {
            let excused = since.min(due) + now.saturating_duration_since(due);
            charges.active_until = charges.active_until.max(Some(excused));
            charges.next_turn = Some(now + TURN_INTERVAL);
        }
    }
}

impl Drop for Task<'_> {
    fn drop(&mut self) {
        let mut charges = self.0.charges.lock();
        charges.tasks -= 1;
        if charges.tasks == 0 {
            charges.next_turn = None;
        }
    }
}

impl OpenCharges {
    fn oldest(&self) -> Option<Instant> {
        let older = self.older.values().next().copied();
        older.or_else(|| *self.started.front()?)
    }

    fn idle_since(&self) -> Option<Instant> {
        self.oldest().and_then(|since| self.active_until.max(Some(since)))
    }
}

impl Activity {
    /// Registers a charge and returns its number.
    pub(crate) fn begin(&self, now: Instant) -> u64 {
        let mut charges = self.charges.lock();
        if charges.started.len() == RECENT_CHARGES_MAX {
            let (number, started) = (charges.first, charges.started.pop_front().flatten());
            charges.older.extend(started.map(|started| (number, started)));
            charges.first += 1;
        }
        charges.started.push_back(Some(now));
        charges.first + charges.started.len() as u64 - 1
    }

    /// Removes a charge.
    pub(crate) fn end(&self, number: u64) {
        let mut charges = self.charges.lock();
        match number
            .checked_sub(charges.first)
            .and_then(|index| charges.started.get_mut(index as usize))
        {
            Some(started) => *started = None,
            None => drop(charges.older.remove(&number)),
        }
        while let Some(None) = charges.started.front() {
            charges.started.pop_front();
            charges.first += 1;
        }
    }

    /// Counts a new call.
    pub(crate) fn begin_call(&self) {
        self.calls.fetch_add(1, Ordering::Relaxed);
        self.open_calls.fetch_add(1, Ordering::Relaxed);
    }

    /// Returns the number of calls that have begun since the last time.
    pub(crate) fn take_calls(&self) -> usize {
        self.calls.swap(0, Ordering::Relaxed)
    }

    /// Counts the end of a call.
    pub(crate) fn end_call(&self) {
        self.open_calls.fetch_sub(1, Ordering::Relaxed);
    }

    /// Notes that the client has received more data.
    pub(super) fn note_reading(&self, now: Instant) {
        let mut charges = self.charges.lock();
        let is_slow = charges.oldest().is_some_and(|since| since + SLOW_FROM <= now);
        let until = if is_slow { now + SLOW_GRACE } else { now };
        charges.active_until = charges.active_until.max(Some(until));
    }

    pub(super) fn begin_work(&self) {
        self.work.fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn end_work(&self, now: Instant) {
        let mut charges = self.charges.lock();
        charges.active_until = charges.active_until.max(Some(now));
        self.work.fetch_sub(1, Ordering::Relaxed);
    }

    /// Returns how long the connection has held data without reading any.
    pub(crate) fn stalled(&self, now: Instant) -> Duration {
        let charges = self.charges.lock();
        let until = charges.next_turn.map_or(now, |due| due.min(now));
        let since = charges
            .idle_since()
            .filter(|_| self.work.load(Ordering::Relaxed) == 0);
        since.map_or(Duration::ZERO, |since| until.saturating_duration_since(since))
    }

    /// Makes the connection's task take turns until no charge is open.
    pub(super) fn start_turns(&self, now: Instant) {
        let mut charges = self.charges.lock();
        if charges.tasks > 0 && charges.next_turn.is_none() {
            charges.next_turn = Some(now + TURN_INTERVAL);
            drop(charges);
            self.changed.notify_waiters();
        }
    }

    pub(super) fn open_calls(&self) -> usize {
        self.open_calls.load(Ordering::Relaxed)
    }

    /// Returns the number of open calls if they are many, and otherwise 0.
    pub(super) fn many_calls(&self) -> usize {
        let open = self.open_calls();
        if open > FEW_CALLS { open } else { 0 }
    }

    /// Tells the connection to close.
    pub(crate) fn evict(&self) {
        self.is_evicted.store(true, Ordering::Release);
        self.changed.notify_waiters();
    }

    pub(crate) fn is_evicted(&self) -> bool {
        self.is_evicted.load(Ordering::Acquire)
    }

    /// Resolves once the connection must close. Must run on the thread that serves the connection.
    pub(crate) async fn evicted(&self, now: fn() -> Instant) {
        let task = Task::new(self);
        loop {
            let changed = self.changed.notified();
            if self.is_evicted() {
                return;
            }
            let takes_turns = self.charges.lock().next_turn.is_some();
            if !takes_turns {
                changed.await;
            } else if tokio::time::timeout(TURN_INTERVAL, changed).await.is_err() {
                task.note_turn(now());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: a client is disconnected while it reads one large response, or while the member prepares it.
    #[test]
    #[expect(clippy::disallowed_methods, reason = "a start for the times of the test")]
    fn a_charge_ages_only_while_the_member_waits_for_the_client() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let activity = Activity::default();
        activity.begin(at(0));
        activity.note_reading(at(0));
        assert_eq!(activity.stalled(at(2)), Duration::from_secs(2));
        activity.note_reading(at(2));
        assert_eq!(activity.stalled(at(2) + SLOW_GRACE), Duration::ZERO);
        assert_eq!(activity.stalled(at(3) + SLOW_GRACE), Duration::from_secs(1));
        activity.begin_work();
        assert_eq!(activity.stalled(at(50)), Duration::ZERO);
        activity.end_work(at(50));
        assert_eq!(activity.stalled(at(53)), Duration::from_secs(3));
    }

    /// Fault: a member whose thread pauses for seconds disconnects the clients that were waiting for it.
    #[test]
    #[expect(clippy::disallowed_methods, reason = "a start for the times of the test")]
    fn a_pause_of_the_member_is_not_held_against_the_client() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let activity = Activity::default();
        let stalled = |seconds| activity.stalled(at(seconds)).as_secs();
        let (task, charge) = (Task::new(&activity), activity.begin(at(0)));
        activity.start_turns(at(0));
        assert_eq!(stalled(10), 1, "the task is overdue");
        for (second, expected) in [(10, 1), (11, 2), (12, 3), (20, 4)] {
            task.note_turn(at(second));
            assert_eq!(stalled(second), expected);
        }
        activity.end(charge);
        task.note_turn(at(21));
        assert_eq!(activity.charges.lock().next_turn, None);
        activity.begin(at(30));
        activity.start_turns(at(30));
        drop(task);
        assert_eq!(stalled(40), 10, "nobody is left to take turns");
    }

    #[test]
    #[expect(clippy::disallowed_methods, reason = "a start for the times of the test")]
    fn the_age_is_that_of_the_oldest_open_charge() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let activity = Activity::default();
        let [first, second, third] = [0, 1, 2].map(|second| activity.begin(at(second)));
        activity.end(second);
        assert_eq!(activity.stalled(at(10)), Duration::from_secs(10));
        activity.end(first);
        assert_eq!(activity.stalled(at(10)), Duration::from_secs(8));
        activity.end(third);
        assert_eq!(activity.stalled(at(10)), Duration::ZERO);
        let fourth = activity.begin(at(11));
        assert_eq!(activity.stalled(at(12)), Duration::from_secs(1));
        for _ in 0..3 * RECENT_CHARGES_MAX {
            activity.end(activity.begin(at(12)));
        }
        assert!(activity.charges.lock().started.len() <= RECENT_CHARGES_MAX);
        assert_eq!(activity.stalled(at(13)), Duration::from_secs(2));
        activity.end(fourth);
        assert_eq!(activity.stalled(at(13)), Duration::ZERO);
    }
}
