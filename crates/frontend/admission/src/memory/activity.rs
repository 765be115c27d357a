//! How long a connection has held memory without progress.

use parking_lot::Mutex;
use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use tokio::sync::Notify;

/// Calls that a connection can have open without a check for progress: with fewer, the clock need not be read.
const UNCHECKED_CALLS: usize = 12;

/// Number of later charges after which an open one no longer keeps their entries.
const RECENT_CHARGES_MAX: usize = 1024;

/// Shared by a connection and the account, which can evict the connection.
#[derive(Default)]
pub(super) struct Activity {
    charges: Mutex<OpenCharges>,
    open_calls: AtomicUsize,
    /// Calls that still have to end until as many have ended as were open at `calls_progress`.
    calls_to_end: AtomicUsize,
    /// Last time at which all calls that were open once had been replaced by others.
    calls_progress: Mutex<Option<Instant>>,
    /// Calls since [`Activity::take_calls`].
    calls: AtomicUsize,
    is_evicted: AtomicBool,
    evicted: Notify,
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
}

impl Activity {
    /// Registers a charge and returns its number.
    pub fn begin(&self, now: Instant) -> u64 {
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
    pub fn end(&self, number: u64) {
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
    pub fn begin_call(&self, now: impl FnOnce() -> Instant) {
        self.calls.fetch_add(1, Ordering::Relaxed);
        if self.open_calls.fetch_add(1, Ordering::Relaxed) == UNCHECKED_CALLS {
            self.renew_progress(now());
        }
    }

    /// Returns the number of calls that have begun since the last time.
    pub fn take_calls(&self) -> usize {
        self.calls.swap(0, Ordering::Relaxed)
    }

    /// Counts the end of a call.
    pub fn end_call(&self, now: impl FnOnce() -> Instant) {
        let open = self.open_calls.fetch_sub(1, Ordering::Relaxed);
        if open > UNCHECKED_CALLS && self.calls_to_end.fetch_sub(1, Ordering::Relaxed) <= 1 {
            self.renew_progress(now());
        }
    }

    fn renew_progress(&self, now: Instant) {
        let open = self.open_calls.load(Ordering::Relaxed);
        self.calls_to_end.store(open.max(1), Ordering::Relaxed);
        *self.calls_progress.lock() = Some(now);
    }

    /// Returns how long the connection has held the same memory: the age of its oldest open charge, or the time since many
    /// open calls were last replaced by others.
    pub fn stalled(&self, now: Instant) -> Duration {
        let calls = match self.open_calls.load(Ordering::Relaxed) {
            ..=UNCHECKED_CALLS => None,
            _ => *self.calls_progress.lock(),
        };
        self.oldest_charge(now)
            .max(calls.map_or(Duration::ZERO, |since| now.saturating_duration_since(since)))
    }

    /// Returns the age of the oldest open charge.
    pub(super) fn oldest_charge(&self, now: Instant) -> Duration {
        let charges = self.charges.lock();
        let older = charges.older.values().next().copied();
        let oldest = older.or_else(|| *charges.started.front()?);
        oldest.map_or(Duration::ZERO, |since| now.saturating_duration_since(since))
    }

    /// Tells the connection to close.
    pub fn evict(&self) {
        self.is_evicted.store(true, Ordering::Release);
        self.evicted.notify_waiters();
    }

    pub fn is_evicted(&self) -> bool {
        self.is_evicted.load(Ordering::Acquire)
    }

    /// Resolves once the connection must close.
    pub async fn evicted(&self) {
        let notified = self.evicted.notified();
        if !self.is_evicted() {
            notified.await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[expect(clippy::disallowed_methods, reason = "a start for the times of the test")]
    fn many_open_calls_count_as_stalled_until_they_are_replaced() {
        let start = Instant::now();
        let at = |seconds| move || start + Duration::from_secs(seconds);
        let activity = Activity::default();
        for _ in 0..UNCHECKED_CALLS {
            activity.begin_call(at(0));
        }
        assert_eq!(activity.stalled(at(9)()), Duration::ZERO);
        for _ in 0..6 {
            activity.begin_call(at(1));
        }
        assert_eq!(activity.stalled(at(9)()), Duration::from_secs(8));
        for _ in 0..30 {
            activity.end_call(at(8));
            activity.begin_call(at(8));
        }
        assert_eq!(activity.stalled(at(9)()), Duration::from_secs(1));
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
