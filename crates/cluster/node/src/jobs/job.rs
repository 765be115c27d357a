//! The interface of a background job, and its wake-up.

use parking_lot::{Condvar, Mutex};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Wake;
use std::time::Duration;

/// A time that is never reached: the job waits for a wake-up.
pub(crate) const NEVER: Duration = Duration::MAX;

/// A background job.
pub(crate) trait Job: Send {
    /// Does a bounded amount of work. `now` is the time of the node's clock. Returns when to call again at the latest;
    /// the job's [`Wakeup`] may request an earlier call.
    fn turn(&mut self, now: Duration) -> Duration;
}

/// Wakes a job. A wake-up during a turn causes another turn.
#[derive(Default)]
pub(crate) struct Wakeup {
    woken: Mutex<bool>,
    condition: Condvar,
    requested: AtomicBool,
}

impl Wakeup {
    pub fn wake(&self) {
        let was_woken = std::mem::replace(&mut *self.woken.lock(), true);
        if !was_woken {
            self.condition.notify_one();
        }
    }

    /// Wakes the job with a request that [`Wakeup::take_request`] returns. Turns without a request also occur.
    pub fn request(&self) {
        self.requested.store(true, Ordering::Release);
        self.wake();
    }

    /// Returns whether the job was requested since the last call.
    pub(super) fn take_request(&self) -> bool {
        self.requested.swap(false, Ordering::AcqRel)
    }

    pub(super) fn take(&self) -> bool {
        std::mem::take(&mut *self.woken.lock())
    }

    /// Blocks until the job is woken, at most for `timeout`.
    pub fn wait(&self, timeout: Duration) {
        let mut woken = self.woken.lock();
        if *woken || timeout.is_zero() {
            return;
        }
        if timeout == NEVER {
            self.condition.wait(&mut woken);
        } else {
            self.condition.wait_for(&mut woken, timeout);
        }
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
            pub fn wake_all(&self) {
                $(Wakeup::wake(&self.$job);)*
            }
        }
    };
}

wakeups! {
    /// This member's role changed, or its leadership was confirmed.
    leases,
    /// Watchers need history or progress notifications.
    watch,
    /// There may be history to remove.
    compaction,
    /// A flush is requested.
    flush,
    /// A write exceeded the quota.
    no_space,
    /// Damage was found.
    integrity,
    /// The regular verification was switched on.
    verification,
    /// A snapshot waits for its verification.
    snapshots,
    space_warning,
    quota_usage,
    defragment,
    upkeep,
}
