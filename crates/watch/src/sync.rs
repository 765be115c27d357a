//! Locks of the hub: those of parking_lot, or in model-checked tests those of shuttle, which controls the scheduling.

#[cfg(not(feature = "shuttle"))]
pub(crate) use parking_lot::Mutex;

#[cfg(feature = "shuttle")]
pub(crate) use model_checked::Mutex;

#[cfg(feature = "shuttle")]
thread_local! {
    /// Whether the seeded bug is on: a receiver releases the queue's lock between finding it empty and storing its
    /// waker. The model checker must find it. A thread-local suffices, because shuttle runs a whole model on one
    /// thread.
    static SEEDED_BUG: std::cell::Cell<bool> = const { std::cell::Cell::new(false) };
}

#[cfg(all(test, feature = "shuttle"))]
pub(crate) fn set_seeded_bug(on: bool) {
    SEEDED_BUG.set(on);
}

#[cfg(feature = "shuttle")]
pub(crate) fn has_seeded_bug() -> bool {
    SEEDED_BUG.get()
}

#[cfg(feature = "shuttle")]
mod model_checked {
    use shuttle::sync::{self, MutexGuard};

    pub(crate) struct Mutex<T>(sync::Mutex<T>);

    impl<T> Mutex<T> {
        pub(crate) fn new(value: T) -> Self {
            Self(sync::Mutex::new(value))
        }

        pub(crate) fn lock(&self) -> MutexGuard<'_, T> {
            self.0.lock().unwrap_or_else(|poisoned| poisoned.into_inner())
        }

        pub(crate) fn try_lock(&self) -> Option<MutexGuard<'_, T>> {
            self.0.try_lock().ok()
        }
    }
}
