//! Runs a load through its phases: starts its threads, ends the phases, and reads the server's statistics before and
//! after each.

use super::compactor::Compactor;
use super::pace::Pace;
use super::phase_clock::PhaseClock;
use super::progress::Progress;
use crate::client::event_loop::EventLoop;
use crate::client::http2::Windows;
use crate::client::unary::{Plan, ThreadResult, Unary};
use crate::clock::{self, Nanos, SECOND};
use crate::options::Options;
use crate::outcome::{Outcome, Phase};
use crate::server::{Server, ServerStats};
use crate::stats::{Digest, Tally};
use crate::{Error, Result};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::time::Duration;

/// Definition of a load.
pub(crate) struct Job<'a> {
    /// Number of connections, over all threads.
    pub connections: usize,
    /// Number of clients, over all threads.
    pub clients: usize,
    /// Operations per second, `None` for a closed loop.
    pub rate: Option<f64>,
    /// Number of operations, `None` to run until the workload ends the load.
    pub total: Option<u64>,
    /// Creates the plan of a thread.
    pub plan: &'a dyn Fn(usize) -> Box<dyn Plan>,
}

impl<'a> Job<'a> {
    /// Creates a job from the options.
    pub(crate) fn new(options: &Options, plan: &'a dyn Fn(usize) -> Box<dyn Plan>) -> Job<'a> {
        Job {
            connections: options.conns,
            clients: options.clients,
            rate: options.rate,
            total: options.total,
            plan,
        }
    }
}

/// A running load.
pub(crate) struct LoadRunner {
    phase_clock: Arc<PhaseClock>,
    server: Server,
    progress: Progress,
    ended: Receiver<Result<ThreadResult>>,
    threads: usize,
    results: Vec<ThreadResult>,
    total: Option<u64>,
    /// Start of the first phase of a bounded load, with the server's statistics at that time.
    first_start: Option<(Nanos, ServerStats)>,
    /// Name, duration, and statistics before and after of each phase, from phase 1 on.
    phases: Vec<(String, Nanos, ServerStats, ServerStats)>,
}

impl LoadRunner {
    /// Starts the threads of a load. The first phase of a bounded load begins here, because its operations could be
    /// done before the caller begins one.
    pub(crate) fn start(options: &Options, job: &Job<'_>) -> Result<LoadRunner> {
        let phase_clock = Arc::new(PhaseClock::default());
        let server = Server::new(options);
        let first_start = job.total.map(|_| {
            phase_clock.advance();
            (clock::now(), server.stats())
        });
        let threads = options.threads.clamp(1, job.clients.max(1));
        let (report, ended) = mpsc::sync_channel(threads);
        let share = |all: usize, thread: usize| all / threads + usize::from(thread < all % threads);
        for thread in 0..threads {
            let clients = share(job.clients, thread);
            let connections = share(job.connections, thread).clamp(1, clients.max(1));
            let mut event_loop = EventLoop::connect(&options.endpoints, connections, Windows::WIDE)?;
            let pace = Pace::new(job.rate, thread, threads, clock::now());
            let place = (thread, threads);
            let mut unary = Unary::new(
                (job.plan)(thread),
                pace,
                clients,
                place,
                job.total,
                phase_clock.clone(),
            );
            let report = report.clone();
            let name = format!("clients-{thread}");
            std::thread::Builder::new().name(name).spawn(move || {
                let result = event_loop.run(&mut unary, || false).map_err(Error::from);
                // The receiver is dropped if another thread has failed.
                let _ = report.send(result.and_then(|()| unary.into_result()));
            })?;
        }
        Ok(LoadRunner {
            phase_clock,
            server,
            progress: Progress::new(),
            ended,
            threads,
            results: Vec::new(),
            total: job.total,
            first_start,
            phases: Vec::new(),
        })
    }

    /// Runs the load without recording it.
    pub(crate) fn warm_up(&mut self, seconds: f64) -> Result<()> {
        self.wait("warm-up", Some(clock::seconds(seconds)))
    }

    /// Runs the load for a time, or until a bounded load is done.
    pub(crate) fn phase(&mut self, name: &str, seconds: f64) -> Result<()> {
        self.during(name, |runner| {
            let time = runner.total.is_none().then(|| clock::seconds(seconds));
            runner.wait(name, time)
        })
    }

    /// Runs the load while `act` runs.
    pub(crate) fn during<T>(
        &mut self,
        name: &str,
        act: impl FnOnce(&mut LoadRunner) -> Result<T>,
    ) -> Result<T> {
        let (start, before) = match self.first_start.take() {
            Some(first_start) => first_start,
            None => {
                let before = self.server.stats();
                self.phase_clock.advance();
                (clock::now(), before)
            }
        };
        let result = act(self)?;
        let length = clock::now() - start;
        let after = self.server.stats();
        self.phases.push((name.to_owned(), length, before, after));
        Ok(result)
    }

    /// Waits until the time is over or all operations are done.
    pub(crate) fn wait(&mut self, name: &str, time: Option<Nanos>) -> Result<()> {
        let start = clock::now();
        while self.results.len() < self.threads {
            let passed = clock::now() - start;
            if time.is_some_and(|time| passed >= time) {
                return Ok(());
            }
            let completed = self.phase_clock.completed.load(Relaxed);
            let share = match (time, self.total) {
                (Some(time), _) => passed as f64 / time as f64,
                (None, Some(total)) => completed as f64 / total.max(1) as f64,
                (None, None) => 0.0,
            };
            self.progress.show(name, share, completed);
            let rest = time.map_or(SECOND, |time| time - passed).min(SECOND / 10);
            match self.ended.recv_timeout(Duration::from_nanos(rest)) {
                Ok(result) => self.results.push(result?),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return Err(Error::Thread),
            }
        }
        Ok(())
    }

    /// Ends the load and merges the results of its threads. The last phase lasts until its last response. Otherwise,
    /// both its duration and its latencies would omit the pending responses of a stalled server.
    pub(crate) fn finish(mut self) -> Result<Outcome> {
        let start = clock::now();
        self.phase_clock.end();
        while self.results.len() < self.threads {
            self.results.push(self.ended.recv().map_err(|_| Error::Thread)??);
        }
        if let Some((_, length, _, after)) = self.phases.last_mut() {
            *length += clock::now() - start;
            *after = self.server.stats();
        }
        let mut digest = Digest::default();
        let mut tallies: Vec<Tally> = vec![Tally::default(); self.phases.len() + 1];
        for result in self.results {
            digest.merge(result.digest);
            for (tally, measured) in tallies.iter_mut().zip(result.tallies) {
                tally.merge(measured);
            }
        }
        let phases = self.phases.into_iter().zip(tallies.into_iter().skip(1));
        Ok(Outcome {
            hash: digest.text(),
            phases: phases
                .map(|((name, length, before, after), tally)| {
                    Phase::new(&name, length, tally).with_server_stats(&before, &after)
                })
                .collect(),
            ..Outcome::default()
        })
    }
}

/// Runs a warm-up, then one phase.
pub(crate) fn measure(options: &Options, plan: &dyn Fn(usize) -> Box<dyn Plan>) -> Result<Outcome> {
    let compactor = Compactor::start(options)?;
    let mut runner = LoadRunner::start(options, &Job::new(options, plan))?;
    if options.total.is_none() {
        runner.warm_up(options.warmup)?;
    }
    runner.phase("run", options.seconds)?;
    let outcome = runner.finish()?;
    compactor.map_or(Ok(()), Compactor::finish)?;
    Ok(outcome)
}
