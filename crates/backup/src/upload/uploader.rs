//! Runs the state machine of the uploader with a real clock and a real destination.

use crate::applied::state::State;
use crate::machine::{Action, Lane, Machine, Outcome, View};
use crate::upload::executor::{Access, Executor};
use crate::upload::metrics::Metrics;
use crate::{DestinationOpener, Member, MemoryDestination, Options, RestorablePoint, Result};
use futures::future::BoxFuture;
use prometheus::Registry;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::Instant;

/// Memory for entries that are not in the destination yet.
const BUFFER_BYTES_MAX: usize = 64 << 20;
/// Shortest and longest time between two polls of the state machine.
const TICK: (Duration, Duration) = (Duration::from_millis(25), Duration::from_millis(250));
/// Threads for a directory. A mount that hangs blocks them, and further requests time out in their queue.
const FILE_THREADS: usize = 8;

/// The applied log on its way to the destination, and the state of the backup.
pub struct Archive {
    state: Arc<State>,
    metrics: Metrics,
    started: Instant,
}

impl Archive {
    /// Creates an empty archive and registers its metrics.
    pub fn new(registry: &Registry) -> prometheus::Result<Archive> {
        let (state, started) = (Arc::new(State::new(BUFFER_BYTES_MAX)), Instant::now());
        Ok(Archive {
            metrics: Metrics::register(registry, state.clone(), started)?,
            state,
            started,
        })
    }

    /// Adds applied entries: index, term, and the command if they have one. Does not block.
    pub fn append<'a>(
        &self,
        entries: impl IntoIterator<Item = (u64, u64, Option<&'a [u8]>)>,
        revision: i64,
        time_ms: u64,
    ) {
        self.state
            .append(self.started.elapsed(), entries, revision, time_ms);
    }

    /// Returns a message for operators if the backup is not up to date. Ages do not depend on the time of day.
    pub fn problem(&self, _time_ms: u64) -> Option<String> {
        self.state.problem(self.started.elapsed())
    }

    /// Returns the newest state that the destination can restore, as far as this member has checked.
    pub fn restorable(&self) -> Option<RestorablePoint> {
        self.state.health.lock().restorable
    }
}

/// Uploads the archive of one member.
pub struct Uploader {
    machine: Machine,
    executor: Arc<Executor>,
    archive: Arc<Archive>,
    member: Arc<dyn Member>,
    tick: Duration,
    running: [Option<BoxFuture<'static, Result<Outcome>>>; Lane::ALL.len()],
}

impl Uploader {
    /// Creates an uploader. Nothing happens before [`Uploader::run`].
    pub fn new(
        options: Options,
        open: DestinationOpener,
        archive: Arc<Archive>,
        member: Arc<dyn Member>,
    ) -> Uploader {
        Uploader::with_access(options, Access::Threads(open), archive, member)
    }

    /// Creates an uploader whose [`Uploader::run`] is deterministic: it uses no thread, and only the clock of its runtime.
    pub fn in_memory(
        options: Options,
        destination: &MemoryDestination,
        archive: Arc<Archive>,
        member: Arc<dyn Member>,
    ) -> Uploader {
        Uploader::with_access(options, Access::Inline(destination.open()), archive, member)
    }

    fn with_access(
        options: Options,
        access: Access,
        archive: Arc<Archive>,
        member: Arc<dyn Member>,
    ) -> Uploader {
        let executor = Executor::new(
            access,
            member.clone(),
            options.key.clone(),
            archive.metrics.clone(),
        );
        let tick = (options.interval / 4).clamp(TICK.0, TICK.1);
        let commands = member.clone();
        let is_write = Box::new(move |command: &[u8]| commands.is_write(command));
        let machine = Machine::new(member.ids(), options, archive.state.clone(), is_write);
        Uploader {
            tick,
            machine,
            executor: Arc::new(executor),
            archive,
            member,
            running: Default::default(),
        }
    }

    /// Uploads until `stop` resolves, and then the last entries.
    pub async fn run(mut self, stop: impl Future<Output = ()>) {
        let mut stop = std::pin::pin!(stop);
        loop {
            self.poll();
            tokio::select! {
                biased;
                () = &mut stop => break,
                () = self.wait() => {}
            }
        }
        self.machine.stop(self.archive.started.elapsed());
        loop {
            self.poll();
            match self.machine.stop_result() {
                None => self.wait().await,
                Some(Ok(())) => return,
                Some(Err(error)) => {
                    return tracing::warn!(error, "the last writes are not in the continuous backup");
                }
            }
        }
    }

    /// Does [`Uploader::run`] on threads of its own, so that a mount that hangs neither takes threads from the caller's
    /// runtime nor keeps it from shutting down. The result resolves at the end. With `abort`, it ends without the last entries.
    pub fn spawn(
        self,
        stop: impl Future<Output = ()> + Send + 'static,
        abort: impl Future<Output = ()> + Send + 'static,
    ) -> std::io::Result<impl Future<Output = ()> + Send + 'static> {
        let (done, finished) = oneshot::channel::<()>();
        let run = move || {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .max_blocking_threads(FILE_THREADS)
                .thread_name("backup-files")
                .enable_all()
                .build();
            match runtime {
                Ok(runtime) => {
                    runtime.block_on(async {
                        tokio::select! {
                            biased;
                            () = abort => {}
                            () = self.run(stop) => {}
                        }
                    });
                    runtime.shutdown_background();
                }
                Err(error) => tracing::error!(%error, "cannot start the continuous backup"),
            }
            drop(done);
        };
        std::thread::Builder::new()
            .name("backup-upload".to_owned())
            .spawn(run)?;
        Ok(async move { drop(finished.await) })
    }

    /// Starts and cancels operations as the state machine decides.
    fn poll(&mut self) {
        let (role, leader) = self.member.role();
        let view = View {
            role,
            leader,
            founding: self.member.founding(),
            applied: self.member.applied(),
            time_ms: self.member.time_ms(),
        };
        self.machine.set_members(self.member.members().map(Into::into));
        let now = self.archive.started.elapsed();
        for lane in Lane::ALL
            .into_iter()
            .filter(|lane| self.executor.has_advanced(*lane))
        {
            self.machine.progress(now, lane);
        }
        for action in self.machine.poll(now, view) {
            match action {
                Action::Start(lane, operation) => {
                    self.running[lane as usize] = Some(Box::pin(self.executor.clone().run(lane, operation)));
                }
                Action::Cancel(lane) => self
                    .executor
                    .cancel(lane, self.running[lane as usize].take().is_some()),
            }
        }
        self.archive.metrics.failures.inc_by(self.machine.take_failures());
        for notice in self.machine.take_notices() {
            self.member.notice(notice);
        }
    }

    /// Waits for the result of an operation, or for one tick.
    async fn wait(&mut self) {
        let next = std::future::poll_fn(|context| {
            for (lane, running) in Lane::ALL.into_iter().zip(&mut self.running) {
                if let Some(Poll::Ready(result)) =
                    running.as_mut().map(|future| future.as_mut().poll(context))
                {
                    *running = None;
                    return Poll::Ready((lane, result));
                }
            }
            Poll::Pending
        });
        if let Ok((lane, result)) = tokio::time::timeout(self.tick, next).await {
            let result = result.map_err(|error| error.to_string());
            self.machine.finish(self.archive.started.elapsed(), lane, result);
        }
    }
}
