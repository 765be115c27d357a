//! The interface of a background job, and its wake-up.

use parking_lot::{Condvar, Mutex};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Wake;
use std::time::Duration;

/// A time that is never reached: the job waits for a wake-up.
pub(crate) const NEVER: Duration = Duration::MAX;

/// Delay of a turn for work that is not urgent.
pub(crate) const SOON: Duration = Duration::from_millis(250);

support::seeded_bugs::declare! {
    /// Lost wake-ups that the simulator must find.
    pub enum WakeupBug {
        /// The grant of a lease does not wake the job that ends leases.
        GrantWakesNoJob,
    }
}

/// A background job.
pub(crate) trait Job: Send {
    /// Does a bounded amount of work. `now` is the time of the node's clock. Returns when to call again at the latest;
    /// the job's [`Wakeup`] may request an earlier call.
    fn turn(&mut self, now: Duration) -> Duration;
}

/// Wakes a job. A wake-up during a turn causes another turn.
#[derive(Default)]
pub(crate) struct Wakeup {
    times: Mutex<Times>,
    condition: Condvar,
    requested: AtomicBool,
}

#[derive(Default)]
struct Times {
    /// The earliest time for which a turn was asked for since the last one began.
    due: Option<Duration>,
    /// The time at which the job's thread wakes by itself. Zero while it runs.
    sleeps_until: Duration,
}

impl Wakeup {
    pub(crate) fn wake(&self) {
        self.wake_by(Duration::ZERO);
    }

    /// Asks for a turn at `time` or earlier. Frequent events share one turn in this way.
    pub(crate) fn wake_by(&self, time: Duration) {
        let mut times = self.times.lock();
        times.due = Some(times.due.unwrap_or(NEVER).min(time));
        if time < times.sleeps_until {
            times.sleeps_until = time;
            self.condition.notify_one();
        }
    }

    /// Wakes the job with a request that [`Wakeup::take_request`] returns. Turns without a request also occur.
    pub(crate) fn request(&self) {
        self.requested.store(true, Ordering::Release);
        self.wake();
    }

    /// Returns whether the job was requested since the last call.
    pub(super) fn take_request(&self) -> bool {
        self.requested.swap(false, Ordering::AcqRel)
    }

    /// Returns whether a turn must begin, which then serves all earlier wake-ups. The job itself wants one at `planned`.
    pub(super) fn begins_turn(&self, now: Duration, planned: Duration) -> bool {
        let mut times = self.times.lock();
        let is_due = now >= times.due.unwrap_or(NEVER).min(planned);
        if is_due {
            times.due = None;
        }
        is_due
    }

    /// Blocks until `planned`, or until an earlier turn is asked for.
    pub(crate) fn wait(&self, now: Duration, planned: Duration) {
        let mut times = self.times.lock();
        times.sleeps_until = times.due.unwrap_or(NEVER).min(planned);
        match times.sleeps_until {
            NEVER => self.condition.wait(&mut times),
            until if until > now => {
                self.condition.wait_for(&mut times, until - now);
            }
            _ => {}
        }
        times.sleeps_until = Duration::ZERO;
    }
}

impl Wake for Wakeup {
    fn wake(self: Arc<Self>) {
        Wakeup::wake(&self);
    }

    fn wake_by_ref(self: &Arc<Self>) {
        Wakeup::wake(self);
    }
}

macro_rules! wakeups {
    ($($(#[$cause:meta])* $job:ident,)*) => {
        /// The wake-up of each job.
        #[derive(Default)]
        pub(crate) struct Wakeups {
            $($(#[$cause])* pub $job: Arc<Wakeup>,)*
        }

        impl Wakeups {
            pub(crate) fn wake_all(&self) {
                $(Wakeup::wake(&self.$job);)*
            }
        }
    };
}

wakeups! {
    /// This member's role changed, its leadership was confirmed, or a lease was granted.
    leases,
    /// Watchers need history or progress notifications, or permissions have changed.
    watch,
    /// There may be history to remove.
    compaction,
    /// A flush is requested, the engine may have flushed by itself, or there may be tokens or a replaced store.
    flush,
    /// A write exceeded the quota.
    no_space,
    /// The setting was switched on, or a nearly full store was written.
    compact_when_full,
    /// Damage was found.
    integrity,
    /// The regular verification was switched on.
    verification,
    /// A snapshot waits for its verification.
    snapshots,
    /// Log retention was switched on.
    log_retention,
    space_warning,
    quota_usage,
    defragment,
    /// History was compacted or read, or the store was flushed or replaced.
    upkeep,
}
