//! The engine's threads and locks: those of std and parking_lot, or those of shuttle, whose scheduler controls every
//! interleaving.

#[cfg(not(feature = "shuttle"))]
pub(crate) use parking_lot::{Condvar, Mutex};
#[cfg(not(feature = "shuttle"))]
pub(crate) use std::{thread, thread_local};

#[cfg(feature = "shuttle")]
pub(crate) use shuttle::{thread, thread_local};
#[cfg(feature = "shuttle")]
pub(crate) use under_shuttle::{Condvar, Mutex};

/// Bugs in the threads' synchronization that the shuttle tests must find. They test the tests.
#[cfg(feature = "shuttle")]
pub(crate) mod seeded_bugs {
    use std::cell::Cell;

    #[derive(Clone, Copy, PartialEq, Eq, Debug)]
    pub(crate) enum SeededBug {
        /// After running the raft loop, a thread does not check the event queue again.
        SkipsRecheck,
        /// The log reader releases its queue's lock between checking the queue and waiting.
        UnlocksBeforeWait,
        /// Closing the event queue does not wake the raft thread.
        CloseWithoutNotify,
        /// A worker's own thread is woken although it runs the other worker.
        WakesBlockedThread,
        /// A thread with inline jobs of both workers wakes no other one.
        KeepsBothWorkers,
        /// The log writer discards the work that it has collected, even if it belongs to another engine.
        ForgetsOtherEngine,
        /// A thread that has collected work for one engine also accepts jobs from another.
        CollectsForTwoEngines,
        /// Dropping collected work wakes no thread.
        DropsWithoutWake,
        /// Stopping an engine does not wait for a job that a caller runs inline.
        StopsDuringInlineJob,
    }

    thread_local! {
        /// Shuttle runs all threads of a test on one OS thread.
        static ACTIVE: Cell<Option<SeededBug>> = const { Cell::new(None) };
    }

    #[cfg(test)]
    pub(crate) fn set(bug: Option<SeededBug>) {
        ACTIVE.set(bug);
    }

    pub(crate) fn is(bug: SeededBug) -> bool {
        ACTIVE.get() == Some(bug)
    }
}

#[cfg(feature = "shuttle")]
mod under_shuttle {
    use shuttle::sync;
    use std::ops::{Deref, DerefMut};
    use std::time::Instant;

    pub(crate) struct Mutex<T>(sync::Mutex<T>);

    /// `None` only while its condition variable holds the inner guard.
    pub(crate) struct Guard<'a, T>(Option<sync::MutexGuard<'a, T>>);

    #[derive(Default)]
    pub(crate) struct Condvar(sync::Condvar);

    /// Result of a wait with a deadline, which never expires under shuttle.
    pub(crate) struct Woken;

    impl<T: Default> Default for Mutex<T> {
        fn default() -> Self {
            Self::new(T::default())
        }
    }

    impl<T> Mutex<T> {
        pub(crate) fn new(value: T) -> Self {
            Self(sync::Mutex::new(value))
        }

        pub(crate) fn lock(&self) -> Guard<'_, T> {
            Guard(Some(
                self.0.lock().unwrap_or_else(|poisoned| poisoned.into_inner()),
            ))
        }

        pub(crate) fn try_lock(&self) -> Option<Guard<'_, T>> {
            self.0.try_lock().ok().map(|guard| Guard(Some(guard)))
        }
    }

    impl<T> Deref for Guard<'_, T> {
        type Target = T;

        fn deref(&self) -> &T {
            self.0
                .as_deref()
                .expect("a guard is not used while its thread waits")
        }
    }

    impl<T> DerefMut for Guard<'_, T> {
        fn deref_mut(&mut self) -> &mut T {
            self.0
                .as_deref_mut()
                .expect("a guard is not used while its thread waits")
        }
    }

    impl Condvar {
        pub(crate) fn new() -> Self {
            Self(sync::Condvar::new())
        }

        pub(crate) fn wait<T>(&self, guard: &mut Guard<'_, T>) {
            let held = guard
                .0
                .take()
                .expect("a guard is not used while its thread waits");
            let held = self.0.wait(held).unwrap_or_else(|poisoned| poisoned.into_inner());
            guard.0 = Some(held);
        }

        pub(crate) fn wait_until<T>(&self, guard: &mut Guard<'_, T>, _: Instant) -> Woken {
            self.wait(guard);
            Woken
        }

        pub(crate) fn notify_one(&self) {
            self.0.notify_one();
        }

        pub(crate) fn notify_all(&self) {
            self.0.notify_all();
        }
    }

    impl Woken {
        pub(crate) fn timed_out(&self) -> bool {
            false
        }
    }
}
