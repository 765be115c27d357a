//! A thread with a runtime of its own, for requests that remain when the program's runtime shuts down.

#![expect(
    clippy::disallowed_methods,
    reason = "threads wait here after tokio's clock has ended"
)]

use futures::StreamExt;
use futures::channel::mpsc;
use std::cell::RefCell;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use tokio::runtime::Builder;

/// How long an unavailable cluster can delay the end of a program.
const SILENCE_MAX: Duration = Duration::from_secs(1);
const CONCURRENCY: usize = 256;

thread_local! {
    /// Makes the end of a thread wait for what it has submitted.
    static AWAITED: RefCell<Vec<Awaited>> = const { RefCell::new(Vec::new()) };
}

/// Handles items concurrently. The thread ends when this is dropped and all items are handled.
pub(crate) struct Finalizer<T> {
    items: mpsc::UnboundedSender<(T, Ticket)>,
    backlog: Arc<Backlog>,
}

// Lets programs use a client inside `catch_unwind`. The sender lacks these traits, but a panic can't leave an item half sent.
impl<T> std::panic::UnwindSafe for Finalizer<T> {}
impl<T> std::panic::RefUnwindSafe for Finalizer<T> {}

impl<T: Send + 'static> Finalizer<T> {
    /// Starts the thread. `prepare` runs within its runtime, and returns the handler. If any of that fails, the items
    /// are dropped.
    pub(crate) fn start<H, F>(prepare: impl FnOnce() -> Option<H> + Send + 'static) -> Finalizer<T>
    where
        H: Fn(T) -> F,
        F: Future<Output = ()>,
    {
        let (items, received) = mpsc::unbounded::<(T, Ticket)>();
        _ = std::thread::Builder::new().spawn(move || {
            let runtime = Builder::new_current_thread().enable_all().build().ok()?;
            runtime.block_on(async {
                let handle = &prepare()?;
                let finish = |(item, ticket)| async move {
                    handle(item).await;
                    drop(ticket);
                };
                received.for_each_concurrent(CONCURRENCY, finish).await;
                Some(())
            })
        });
        Finalizer {
            items,
            backlog: Arc::new(Backlog {
                state: Mutex::new((0, Instant::now())),
                emptied: Condvar::new(),
            }),
        }
    }

    /// Returns at once. The calling thread [waits](Finalizer::wait) when it ends.
    pub(crate) fn submit(&self, item: T) {
        self.backlog.change(|count| count + 1);
        _ = self
            .items
            .unbounded_send((item, Ticket(Arc::clone(&self.backlog))));
        let awaited = AWAITED.try_with(|all| {
            let mut all = all.borrow_mut();
            all.retain(|awaited| Arc::strong_count(&awaited.0) > 1);
            if !all.iter().any(|awaited| Arc::ptr_eq(&awaited.0, &self.backlog)) {
                all.push(Awaited(Arc::clone(&self.backlog)));
            }
        });
        // The thread is already ending.
        if awaited.is_err() {
            self.wait();
        }
    }

    /// Blocks until all items are handled, or until none has been submitted or handled for a second.
    pub(crate) fn wait(&self) {
        self.backlog.wait();
    }
}

struct Backlog {
    /// The number of unfinished items, and when it has last changed.
    state: Mutex<(usize, Instant)>,
    emptied: Condvar,
}

impl Backlog {
    fn change(&self, change: impl FnOnce(usize) -> usize) {
        let mut state = self.lock();
        *state = (change(state.0), Instant::now());
        if state.0 == 0 {
            self.emptied.notify_all();
        }
    }

    fn wait(&self) {
        let mut state = self.lock();
        while let (1.., changed) = *state
            && let Some(left) = SILENCE_MAX.checked_sub(changed.elapsed())
        {
            let woken = self.emptied.wait_timeout(state, left);
            state = woken.unwrap_or_else(PoisonError::into_inner).0;
        }
    }

    fn lock(&self) -> MutexGuard<'_, (usize, Instant)> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Counts an item as unfinished for as long as it exists.
struct Ticket(Arc<Backlog>);

impl Drop for Ticket {
    fn drop(&mut self) {
        self.0.change(|count| count - 1);
    }
}

/// Waits for a backlog when it is dropped.
struct Awaited(Arc<Backlog>);

impl Drop for Awaited {
    fn drop(&mut self) {
        self.0.wait();
    }
}
