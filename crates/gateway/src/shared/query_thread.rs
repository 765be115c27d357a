//! The thread that runs all queries of the console, one slice after another.
//!
//! With a thread of its own and a low priority, queries take only time that puts and reads do not need, and never more
//! than one processor. Clients take turns after each slice, however many queries each of them has.

use super::turns::{Client, Turns};
use rustix::process::setpriority_process;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, OnceLock};
use tokio::sync::{OwnedMutexGuard, Semaphore, oneshot};
use tonic::Status;

/// Nice value of the thread.
const PRIORITY: i32 = 10;

type Job = Box<dyn FnOnce() + Send>;

/// Slices that the thread has at a time. Others wait in their calls, so that a canceled call drops its view at once.
const JOBS_MAX: usize = 16;

/// Starts with the first query.
#[derive(Default)]
pub(crate) struct QueryThread {
    jobs: OnceLock<(Sender<Job>, Arc<Semaphore>)>,
    turns: Turns,
}

impl QueryThread {
    /// Waits until the client has no other slice. Its next one waits until the result is dropped.
    pub(crate) async fn turn(&self, client: &Client) -> OwnedMutexGuard<()> {
        self.turns.take(client).await
    }

    /// Runs a slice of a query, unless its caller has given up before its turn. A slice should take some milliseconds.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        slice: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Status> {
        let (jobs, room) = self
            .jobs
            .get_or_init(|| (start(), Arc::new(Semaphore::new(JOBS_MAX))));
        let permit = Arc::clone(room).acquire_owned().await;
        let (sender, result) = oneshot::channel();
        let job = move || {
            let _permit = permit;
            if !sender.is_closed() {
                let _ = sender.send(slice());
            }
        };
        if jobs.send(Box::new(job)).is_err() {
            return Err(Status::unavailable("cannot start a thread for queries"));
        }
        result
            .await
            .map_err(|_| Status::internal("internal error: the query failed"))
    }
}

fn start() -> Sender<Job> {
    let (sender, jobs) = channel();
    let thread = std::thread::Builder::new().name("console".into());
    if let Err(error) = thread.spawn(move || run(jobs)) {
        tracing::warn!(%error, "cannot start thread for console queries");
    }
    sender
}

/// Lets the calling thread, and the processes that it starts, give way to puts and reads.
pub(crate) fn lower_priority() {
    // Without permission to change the priority, queries only slow other work more.
    let _ = setpriority_process(Some(rustix::thread::gettid()), PRIORITY);
}

fn run(jobs: Receiver<Job>) {
    lower_priority();
    while let Ok(job) = jobs.recv() {
        // A bug in a decoder must not end all later queries. The job's caller gets an error, because its channel closes.
        if catch_unwind(AssertUnwindSafe(job)).is_err() {
            tracing::error!("console query panicked");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: one failed query makes the console unusable until a restart.
    #[tokio::test]
    async fn queries_continue_after_a_panic() {
        let thread = QueryThread::default();
        let failed: Result<(), _> = thread.run(|| panic!("expected by this test")).await;
        assert_eq!(failed.unwrap_err().code(), tonic::Code::Internal);
        assert_eq!(thread.run(|| 7).await.unwrap(), 7);
    }
}
