//! Tests of the engine's threads under shuttle: each runs many random interleavings. The environment variable
//! `SCHEDULES` sets the number. They are the same in every run, unless `SHUTTLE_RANDOM_SEED` selects others.

mod inline_work;

use std::sync::Arc;

use bytes::Bytes;
use shuttle::rand::{Rng, thread_rng};
use shuttle::thread;

use super::event_queue::{EventBatch, EventQueue, QueueLimits};
use super::shared::run_until_drained;
use super::sync::Mutex;
use super::sync::seeded_bugs::{self, SeededBug};
use super::workers::queue::Queue;
use super::workers::schedule::{Schedule, Start, Step, Worker};

const THREADS: u8 = 3;
const PROPOSALS: u8 = 2;

fn schedules() -> usize {
    // The rarest seeded bug shows in one of about 5,000 schedules. Any seed must find a bug like it.
    let usual = support::repetitions(5_000, 100_000);
    std::env::var("SCHEDULES").map_or(usual, |text| text.parse().expect("SCHEDULES is a number"))
}

fn check_schedules(test: impl Fn() + Send + Sync + 'static) {
    shuttle::check_random_with_seed(test, 0, schedules());
}

/// Replaces the raft loop and records the proposals that it gets.
#[derive(Default)]
struct RecordedProposals(Vec<Bytes>);

struct ShuttleTest {
    events: EventQueue,
    runner: Mutex<Option<RecordedProposals>>,
}

impl ShuttleTest {
    fn new(recorded: Option<RecordedProposals>) -> Arc<ShuttleTest> {
        let limits = QueueLimits {
            proposals: 1000,
            proposal_bytes: 1 << 20,
            reads: 1000,
        };
        Arc::new(ShuttleTest {
            events: EventQueue::new(limits),
            runner: Mutex::new(recorded),
        })
    }

    fn turn(recorded: &mut RecordedProposals, batch: EventBatch) {
        recorded.0.extend(batch.proposals);
    }

    fn run_if_idle(&self) {
        run_until_drained(&self.events, &self.runner, ShuttleTest::turn);
    }

    fn proposers(self: &Arc<ShuttleTest>) -> Vec<thread::JoinHandle<()>> {
        (0..THREADS)
            .map(|thread| {
                let test = self.clone();
                thread::spawn(move || {
                    for number in 0..PROPOSALS {
                        let proposal = Bytes::copy_from_slice(&[thread, number]);
                        if test.events.propose(vec![proposal]).is_ok() {
                            test.run_if_idle();
                        }
                    }
                })
            })
            .collect()
    }

    /// Asserts that every proposal arrived once, and those of each thread in order.
    fn assert_complete(&self) {
        let runner = self.runner.lock();
        let recorded = &runner.as_ref().expect("the loop has started").0;
        for thread in 0..THREADS {
            let of_thread: Vec<u8> = recorded.iter().filter(|p| p[0] == thread).map(|p| p[1]).collect();
            assert_eq!(
                of_thread,
                (0..PROPOSALS).collect::<Vec<_>>(),
                "of thread {thread}"
            );
        }
    }
}

/// Catches a lost wake-up: a thread leaves its proposal to the one that runs the loop, but that one has already checked
/// the queue. The proposal would then wait for the next tick.
#[test]
fn no_event_is_missed_when_the_loop_becomes_idle() {
    check_schedules(proposals_and_ticks);
}

fn proposals_and_ticks() {
    let test = ShuttleTest::new(Some(RecordedProposals::default()));
    // Stands for the raft thread when a tick is due.
    let ticking = test.clone();
    let ticks = thread::spawn(move || {
        for _ in 0..2 {
            if let Some(recorded) = &mut *ticking.runner.lock()
                && let Some(batch) = ticking.events.try_take()
            {
                ShuttleTest::turn(recorded, batch);
            }
            ticking.run_if_idle();
        }
    });
    for thread in test.proposers() {
        thread.join().expect("no panic");
    }
    ticks.join().expect("no panic");
    test.assert_complete();
}

/// Catches proposals that get lost because they arrive before the loop is available.
#[test]
fn events_before_the_loop_starts_are_processed() {
    check_schedules(|| {
        let test = ShuttleTest::new(None);
        let starting = test.clone();
        let start = thread::spawn(move || {
            *starting.runner.lock() = Some(RecordedProposals::default());
            starting.run_if_idle();
        });
        for thread in test.proposers() {
            thread.join().expect("no panic");
        }
        start.join().expect("no panic");
        test.assert_complete();
    });
}

/// Catches a raft thread that sleeps for ever because closing the queue does not wake it.
#[test]
fn close_wakes_raft_thread_and_ends_all_turns() {
    check_schedules(closing);
}

fn closing() {
    let test = ShuttleTest::new(Some(RecordedProposals::default()));
    let sleeping = test.clone();
    #[expect(
        clippy::disallowed_methods,
        reason = "a deadline, which never expires under shuttle"
    )]
    let never = std::time::Instant::now();
    let raft = thread::spawn(move || while sleeping.events.wait_until(never) {});
    let proposers = test.proposers();
    test.events.close();
    raft.join().expect("no panic");
    for thread in proposers {
        thread.join().expect("no panic");
    }
    assert!(test.events.try_take().is_none());
    assert!(!test.events.needs_turn(), "a closed queue needs no turn");
}

/// Catches a lost wake-up in the log reader's queue: an item is pushed while the reader is about to wait.
#[test]
fn reader_receives_every_pushed_item() {
    check_schedules(groups);
}

fn groups() {
    let queue = Arc::new(Queue::default());
    let reading = queue.clone();
    let reader = thread::spawn(move || {
        let mut all = Vec::new();
        while let Some(items) = reading.take() {
            all.extend(items);
        }
        all
    });
    let writers: Vec<_> = (0..THREADS)
        .map(|thread| {
            let queue = queue.clone();
            thread::spawn(move || (0..PROPOSALS).for_each(|number| queue.push((thread, number))))
        })
        .collect();
    for writer in writers {
        writer.join().expect("no panic");
    }
    queue.close();
    let mut all = reader.join().expect("no panic");
    all.sort_unstable();
    let expected: Vec<_> = (0..THREADS)
        .flat_map(|thread| (0..PROPOSALS).map(move |number| (thread, number)))
        .collect();
    assert_eq!(all, expected);
}

/// Catches a reader that waits for ever for dropped items.
#[test]
fn close_and_drain_wakes_the_reader() {
    check_schedules(|| {
        let queue = Arc::new(Queue::default());
        let (reading, writing) = (queue.clone(), queue.clone());
        let reader = thread::spawn(move || while reading.take().is_some() {});
        let writer = thread::spawn(move || (0..PROPOSALS).for_each(|number| writing.push(number)));
        queue.close_and_drain();
        reader.join().expect("no panic");
        writer.join().expect("no panic");
        assert!(queue.is_empty());
    });
}

/// Catches a job that waits behind the other worker or for ever, a worker on two threads, and an end before the last job.
#[test]
fn a_worker_runs_while_the_other_one_hangs() {
    check_schedules(hanging_worker);
}

/// Two workers, of which one hangs in its first job until the other has run all of its own.
#[derive(Default)]
struct TwoWorkers {
    schedule: Schedule,
    hanging: usize,
    /// Callers that had no job for the hanging worker.
    skipped: Mutex<usize>,
    jobs: [Queue<()>; 2],
    done: [Mutex<usize>; 2],
    /// Closed when the other worker has run all its jobs.
    recovery: Queue<()>,
    added: Queue<()>,
    done_at_finish: Mutex<Vec<usize>>,
}

impl TwoWorkers {
    const CALLERS: usize = 2;

    fn step(&self, step: Step) {
        let done = |worker: usize| {
            self.done[worker]
                .try_lock()
                .expect("a worker runs on two threads")
        };
        let Step::Run(worker) = step else {
            return self.done_at_finish.lock().extend([*done(0), *done(1)]);
        };
        let mut done = done(worker as usize);
        *done += self.jobs[worker as usize].try_take().len();
        if worker as usize == self.hanging {
            self.recovery.take();
        } else if *done == Self::CALLERS {
            self.recovery.close();
        }
    }

    fn call(&self) {
        for worker in [Worker::Log, Worker::Apply] {
            // So that it is sometimes the last caller that hangs.
            if worker as usize == self.hanging && thread_rng().gen_bool(0.5) {
                *self.skipped.lock() += 1;
                continue;
            }
            self.jobs[worker as usize].push(());
            let least = usize::from(worker as usize != self.hanging);
            let start = [Start::Last, Start::Inline, Start::Wake][thread_rng().gen_range(least..3)];
            self.schedule.add(worker, start);
        }
        self.added.push(());
        match thread_rng().gen_bool(0.7) {
            true => self.schedule.run(None, |step| self.step(step)),
            false => self.schedule.wake(),
        }
    }
}

fn hanging_worker() {
    let test = Arc::new(TwoWorkers {
        hanging: thread_rng().gen_range(0..2),
        ..TwoWorkers::default()
    });
    let threads = [Some(Worker::Log), Some(Worker::Apply), None, None].map(|thread| {
        let test = test.clone();
        thread::spawn(move || match thread {
            Some(_) => test.schedule.run(thread, |step| test.step(step)),
            None => test.call(),
        })
    });
    let mut added = 0;
    while added < TwoWorkers::CALLERS {
        added += test.added.take().expect("the queue stays open").len();
    }
    // Closing wakes all threads, which would hide a lost wake-up.
    test.recovery.take();
    test.schedule.close();
    test.schedule.wait_for_finish();
    threads
        .into_iter()
        .for_each(|thread| thread.join().expect("no panic"));
    let mut expected = [TwoWorkers::CALLERS; 2];
    expected[test.hanging] -= *test.skipped.lock();
    assert_eq!(*test.done_at_finish.lock(), expected);
}

/// Checks the tests themselves: each seeded bug must make its test fail.
#[test]
fn seeded_bugs_are_found() {
    let tests: [(SeededBug, fn()); 5] = [
        (SeededBug::WakesBlockedThread, hanging_worker),
        (SeededBug::KeepsBothWorkers, hanging_worker),
        (SeededBug::SkipsRecheck, proposals_and_ticks),
        (SeededBug::UnlocksBeforeWait, groups),
        (SeededBug::CloseWithoutNotify, closing),
    ];
    for (number, (bug, test)) in tests.into_iter().enumerate() {
        seeded_bugs::set(Some(bug));
        let found = std::panic::catch_unwind(|| check_schedules(test));
        seeded_bugs::set(None);
        assert!(found.is_err(), "seeded bug {number} was not found");
    }
}
