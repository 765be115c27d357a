//! Decides which thread runs the log writer, and which the applier.
//!
//! Each has a thread of its own, but any thread may run it. Both can block for as long as a disk hangs, so a thread never
//! begins with one while the other waits for that thread.
//!
//! While only one entry is in flight, the thread that received a Raft message also appends, syncs or applies it, which
//! saves a wake-up. With more entries, the log writer and the applier each run on their own thread, and batches form. The
//! disk can hang during that work, but each role runs on only one thread at a time, so at most two receiving threads are
//! ever blocked.

#[cfg(feature = "shuttle")]
use crate::engine::sync::seeded_bugs::{self, SeededBug};
use crate::engine::sync::{Condvar, Mutex};

/// A part of the engine that can block. Also names the thread that usually runs it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Worker {
    Log,
    Apply,
}

/// The way in which queued jobs get a thread.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Start {
    /// The caller runs them after all others, because no request waits for them.
    Last,
    /// The caller runs them next, or else wakes a thread.
    Inline,
    /// A thread is woken.
    Wake,
}

/// The next work of a thread.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Step {
    Run(Worker),
    /// The schedule is closed, and all jobs have run. One thread gets this, once.
    Finish,
}

#[derive(Default)]
pub(crate) struct Schedule {
    state: Mutex<State>,
    /// One for the thread of each worker.
    wake: [Condvar; Worker::ALL.len()],
    finished: Condvar,
}

#[derive(Default)]
struct State {
    slots: [Slot; Worker::ALL.len()],
    is_closed: bool,
    is_finishing: bool,
    has_finished: bool,
}

#[derive(Default)]
struct Slot {
    queued: Option<Start>,
    is_running: bool,
    /// Whether the thread of this worker runs the other one.
    is_thread_away: bool,
}

impl Worker {
    pub(crate) const ALL: [Worker; 2] = [Worker::Log, Worker::Apply];

    fn other(self) -> Worker {
        match self {
            Worker::Log => Worker::Apply,
            Worker::Apply => Worker::Log,
        }
    }
}

impl State {
    fn slot(&mut self, worker: Worker) -> &mut Slot {
        &mut self.slots[worker as usize]
    }

    /// Returns the start of a worker's jobs, if they could begin now.
    fn ready(&self, worker: Worker) -> Option<Start> {
        let slot = &self.slots[worker as usize];
        slot.queued.filter(|_| !slot.is_running)
    }

    /// Returns the thread that is woken for a worker.
    fn thread_for(&self, worker: Worker) -> Worker {
        #[cfg(feature = "shuttle")]
        if seeded_bugs::is(SeededBug::WakesBlockedThread) {
            return worker;
        }
        match self.slots[worker as usize].is_thread_away {
            true => worker.other(),
            false => worker,
        }
    }

    fn choose(&self, thread: Option<Worker>) -> Option<Worker> {
        let may_run = |worker: &Worker| match self.ready(*worker) {
            Some(Start::Wake) => self.is_closed || thread == Some(self.thread_for(*worker)),
            start => start.is_some(),
        };
        let workers = [Worker::Apply, Worker::Log].into_iter();
        workers.filter(may_run).max_by_key(|worker| self.ready(*worker))
    }
}

impl Schedule {
    /// Records that a worker has jobs. Unless `start` wakes a thread, [`Schedule::run`] or [`Schedule::wake`] must follow.
    pub(crate) fn add(&self, worker: Worker, start: Start) {
        let mut state = self.state.lock();
        if !state.is_closed {
            let queued = &mut state.slot(worker).queued;
            *queued = Some(start).max(*queued);
            self.wake_from(&mut state, Start::Wake);
        }
    }

    /// Leaves all jobs to the workers' threads.
    pub(crate) fn wake(&self) {
        self.wake_from(&mut self.state.lock(), Start::Last);
    }

    fn wake_from(&self, state: &mut State, least: Start) {
        for worker in Worker::ALL {
            if state.ready(worker) >= Some(least) {
                state.slot(worker).queued = Some(Start::Wake);
                self.wake[state.thread_for(worker) as usize].notify_one();
            }
        }
    }

    /// Runs steps while there are some for this `thread`. That of a worker waits for more until the schedule is closed.
    pub(crate) fn run(&self, thread: Option<Worker>, mut run: impl FnMut(Step)) {
        let mut state = self.state.lock();
        loop {
            let Some(worker) = state.choose(thread) else {
                self.wake_from(&mut state, Start::Wake);
                match thread.filter(|_| !state.is_closed) {
                    Some(thread) => self.wake[thread as usize].wait(&mut state),
                    None => break,
                }
                continue;
            };
            (state.slot(worker).queued, state.slot(worker).is_running) = (None, true);
            state.slot(worker.other()).is_thread_away = thread == Some(worker.other());
            self.wake_before_blocking(&mut state);
            drop(state);
            run(Step::Run(worker));
            state = self.state.lock();
            state.slot(worker).is_running = false;
            state.slot(worker.other()).is_thread_away = false;
        }
        if state.is_closed && !state.is_finishing && !state.slots.iter().any(|slot| slot.is_running) {
            state.is_finishing = true;
            drop(state);
            run(Step::Finish);
            self.state.lock().has_finished = true;
            self.finished.notify_all();
        }
    }

    fn wake_before_blocking(&self, state: &mut State) {
        #[cfg(feature = "shuttle")]
        if seeded_bugs::is(SeededBug::KeepsBothWorkers) {
            return;
        }
        self.wake_from(state, Start::Inline);
    }

    /// Accepts no more jobs.
    pub(crate) fn close(&self) {
        self.state.lock().is_closed = true;
        for wake in &self.wake {
            wake.notify_all();
        }
    }

    /// Blocks until [`Step::Finish`] has run, if the schedule is closed.
    pub(crate) fn wait_for_finish(&self) {
        let mut state = self.state.lock();
        while state.is_closed && !state.has_finished {
            self.finished.wait(&mut state);
        }
    }
}
