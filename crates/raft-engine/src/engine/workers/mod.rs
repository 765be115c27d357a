//! Runs the log writer and the applier. Waking a thread costs more than the append or the apply of a lone write, so a thread
//! that may block runs such a job itself.

pub(crate) mod jobs;
pub(crate) mod queue;
pub(crate) mod schedule;

use std::cell::{Cell, RefCell};
use std::sync::Arc;

use wal::Wal;

use self::schedule::{Schedule, Start, Step, Worker};
use super::applier::Applier;
use super::log_writer;
use super::shared::Shared;
#[cfg(feature = "shuttle")]
use super::sync::seeded_bugs::{self, SeededBug};
use super::sync::{self, Mutex};
use crate::Fault;

// Accessed through `with`, because shuttle's thread-locals lack the shorthands of std.
sync::thread_local! {
    /// Set during [`InlineWork::collect`].
    static COLLECTED: RefCell<Option<InlineWork>> = const { RefCell::new(None) };
    static IS_IN_STEP: Cell<bool> = const { Cell::new(false) };
}

/// Writes and applies for which an engine has woken no thread. Dropping it wakes them.
#[must_use]
pub struct InlineWork(Option<Arc<Shared>>);

impl InlineWork {
    /// How many threads can block in [`InlineWork::run`] for one engine at a time: one for each worker.
    pub const BLOCKED_THREADS_MAX: usize = Worker::ALL.len();

    /// Runs `calls` to an engine, which must not block, and returns the work that they have left to this thread.
    pub fn collect(calls: impl FnOnce()) -> InlineWork {
        struct RestoreOnDrop(Option<InlineWork>);
        impl Drop for RestoreOnDrop {
            fn drop(&mut self) {
                COLLECTED.with(|work| *work.borrow_mut() = self.0.take());
            }
        }

        let _outer = RestoreOnDrop(COLLECTED.with(|work| work.replace(Some(InlineWork(None)))));
        calls();
        COLLECTED.with(RefCell::take).unwrap_or(InlineWork(None))
    }

    /// Returns whether the calls have left nothing to do.
    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// Does the work. Blocks while a disk hangs, but at most two threads of an engine do so at a time.
    pub fn run(mut self) {
        if let Some(shared) = self.0.take() {
            run(&shared, None);
        }
    }
}

impl Drop for InlineWork {
    fn drop(&mut self) {
        #[cfg(feature = "shuttle")]
        if seeded_bugs::is(SeededBug::DropsWithoutWake) {
            return;
        }
        self.0.iter().for_each(|shared| wake(shared));
    }
}

/// The log and the state machine of an engine with threads. Both are dropped at its end.
pub(crate) struct Workers {
    pub(crate) schedule: Schedule,
    wal: Mutex<Option<Wal>>,
    applier: Mutex<Option<Applier>>,
}

impl Workers {
    pub(crate) fn new(wal: Wal, applier: Applier) -> Self {
        Self {
            schedule: Schedule::default(),
            wal: Mutex::new(Some(wal)),
            applier: Mutex::new(Some(applier)),
        }
    }

    fn step(&self, shared: &Shared, step: Step) -> Result<(), Fault> {
        match step {
            Step::Run(_) if shared.has_failed() => Ok(()),
            Step::Run(Worker::Log) => self.wal.lock().as_mut().map_or(Ok(()), |wal| {
                shared.log_time.start(shared.now());
                log_writer::turn(shared, wal, shared.write_jobs.try_take())?;
                let mut work = InlineWork::collect(|| shared.run_if_idle());
                #[cfg(feature = "shuttle")]
                if seeded_bugs::is(SeededBug::ForgetsOtherEngine) {
                    work.0 = None;
                }
                // This thread finds the work in its schedule, unless a transport has called another engine of the process.
                work.0.take_if(|engine| std::ptr::eq(&**engine, shared));
                Ok(())
            }),
            Step::Run(Worker::Apply) => self.applier.lock().as_mut().map_or(Ok(()), |applier| {
                shared.apply_time.start(shared.now());
                applier.turn(shared.apply_jobs.try_take())
            }),
            Step::Finish => {
                *self.wal.lock() = None;
                let applier = self.applier.lock().take();
                applier
                    .filter(|_| !shared.has_failed())
                    .map_or(Ok(()), Applier::finish)
            }
        }
    }
}

/// Returns whether this thread may block, and commits it to a job of this engine.
pub(crate) fn takes_inline(shared: &Arc<Shared>) -> bool {
    let take = |work: &mut InlineWork| {
        let engine = work.0.get_or_insert_with(|| shared.clone());
        #[cfg(feature = "shuttle")]
        if seeded_bugs::is(SeededBug::CollectsForTwoEngines) {
            return true;
        }
        Arc::ptr_eq(engine, shared)
    };
    shared.workers.get().is_some() && COLLECTED.with(|work| work.borrow_mut().as_mut().is_some_and(take))
}

/// Gives up the work that this thread has collected, because it stays busy.
pub(crate) fn wake_for_collected() {
    COLLECTED.with(|work| {
        if let Some(work) = work.borrow_mut().as_mut() {
            *work = InlineWork(None);
        }
    });
}

pub(crate) fn add(shared: &Shared, worker: Worker, start: Start) {
    if let Some(workers) = shared.workers.get() {
        workers.schedule.add(worker, start);
    }
}

pub(crate) fn wake(shared: &Shared) {
    if let Some(workers) = shared.workers.get() {
        workers.schedule.wake();
    }
}

pub(crate) fn close(shared: &Shared) {
    if let Some(workers) = shared.workers.get() {
        workers.schedule.close();
    }
}

/// Runs jobs as in [`Schedule::run`].
pub(crate) fn run(shared: &Shared, thread: Option<Worker>) {
    let Some(workers) = shared.workers.get() else {
        return;
    };
    workers.schedule.run(thread, |step| {
        let was_in_step = IS_IN_STEP.with(|flag| flag.replace(true));
        shared.run_guarded(|| workers.step(shared, step));
        IS_IN_STEP.with(|flag| flag.set(was_in_step));
    });
}

/// Blocks until the last job of a stopped engine has ended on any thread, unless the caller is a callback of one.
pub(crate) fn wait_for_finish(shared: &Shared) {
    if let Some(workers) = shared.workers.get().filter(|_| !IS_IN_STEP.with(Cell::get)) {
        run(shared, None);
        #[cfg(feature = "shuttle")]
        if seeded_bugs::is(SeededBug::StopsDuringInlineJob) {
            return;
        }
        workers.schedule.wait_for_finish();
    }
}
