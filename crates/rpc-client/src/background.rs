//! State that handles share with one task, which runs while they need it.

use std::sync::{Mutex, MutexGuard, PoisonError};
use tokio::runtime::Handle;
use tokio::sync::Notify;

pub(crate) struct Background<S> {
    inner: Mutex<Inner<S>>,
    changed: Notify,
    /// The runtime of the client's connections. That of the first handle may end earlier.
    runtime: Handle,
}

struct Inner<S> {
    state: S,
    is_running: bool,
}

impl<S> Background<S> {
    pub(crate) fn new(state: S) -> Background<S> {
        Background {
            inner: Mutex::new(Inner {
                state,
                is_running: false,
            }),
            changed: Notify::new(),
            runtime: Handle::current(),
        }
    }

    pub(crate) fn with<A>(&self, access: impl FnOnce(&mut S) -> A) -> A {
        access(&mut self.lock().state)
    }

    /// Like [`Background::with`], and wakes the task.
    pub(crate) fn change<A>(&self, change: impl FnOnce(&mut S) -> A) -> A {
        let result = self.with(change);
        self.wake();
        result
    }

    pub(crate) fn wake(&self) {
        self.changed.notify_one();
    }

    pub(crate) async fn changed(&self) {
        self.changed.notified().await;
    }

    /// Spawns the task unless it is running. Call this after the change that gives it work.
    pub(crate) fn start<F: Future<Output = ()> + Send + 'static>(&self, task: impl FnOnce() -> F) {
        if !std::mem::replace(&mut self.lock().is_running, true) {
            self.runtime.spawn(task());
        }
    }

    /// Returns whether the task must end.
    pub(crate) fn stop_if(&self, is_idle: impl FnOnce(&mut S) -> bool) -> bool {
        let mut inner = self.lock();
        inner.is_running = !is_idle(&mut inner.state);
        !inner.is_running
    }

    fn lock(&self) -> MutexGuard<'_, Inner<S>> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Never completes without a future.
pub(crate) async fn optional<F: Future>(future: Option<F>) -> F::Output {
    match future {
        Some(future) => future.await,
        None => std::future::pending().await,
    }
}
