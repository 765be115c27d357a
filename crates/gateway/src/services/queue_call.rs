//! Runs a `Lock` or `Campaign` call, and cleans up after one that fails or is abandoned.

use super::queue::{WaitQueue, malformed};
use admission::memory::Charge;
use bytes::Bytes;
use lease::lock::{Attempt, Entry, Step};
use model::LeaseId;
use model::pb::etcdserverpb as pb;
use node::BoxFuture;
use std::sync::Arc;
use std::time::Duration;
use tonic::{Code, Status};

/// A cleanup is repeated for a few minutes at most. After that, the key stays until its lease ends.
const CLEANUP_TRIES: usize = 30;
const CLEANUP_PAUSE: Duration = Duration::from_secs(1);

/// The result of a call whose turn has come.
pub(super) struct Grant {
    pub(super) entry: Entry,
    /// The headers of the call's first and last transactions.
    pub(super) joined: Option<pb::ResponseHeader>,
    pub(super) granted: Option<pb::ResponseHeader>,
}

struct Call {
    queue: Arc<WaitQueue>,
    attempt: Attempt,
    /// The transaction in flight. It is kept here, so that a write can outlive an abandoned call.
    sending: Option<BoxFuture<Result<pb::TxnResponse, Status>>>,
    /// Covers the value until it is stored. Holding it for the whole wait would make the client look stalled.
    charge: Option<Arc<Charge>>,
}

/// An abandoned call must not block the queue.
struct CleanUpOnDrop(Option<Call>);

/// Joins the queue and waits for the caller's turn. Returns `None` if its key is deleted before that.
pub(super) async fn acquire(
    queue: Arc<WaitQueue>,
    lease: LeaseId,
    value: Option<Bytes>,
    charge: Option<Arc<Charge>>,
) -> Result<Option<Grant>, Status> {
    let mut guard = CleanUpOnDrop(None);
    let call = guard.0.insert(Call {
        attempt: Attempt::new(queue.rules.clone(), lease, value),
        queue,
        sending: None,
        charge,
    });
    let mut joined = None;
    let grant = loop {
        let (step, header) = call.step().await?;
        if let Err(status) = call.queue.check_password() {
            // A client that knows the new password repeats the call at once, and must not find the old key.
            if let Some(call) = guard.0.take() {
                let _ = tokio::spawn(call.clean_up()).await;
            }
            return Err(status);
        }
        joined = joined.or(header);
        match step {
            Step::Granted(entry) => {
                break Some(Grant {
                    entry,
                    joined,
                    granted: header,
                });
            }
            Step::Lost => break None,
            Step::Wait(key) => {
                call.charge = None;
                call.queue
                    .wait_deleted(key, header.unwrap_or_default().revision)
                    .await?;
            }
            _ => {}
        }
    };
    guard.0 = None;
    Ok(grant)
}

impl Call {
    /// Sends the next transaction, or finishes the one in flight.
    async fn step(&mut self) -> Result<(Step, Option<pb::ResponseHeader>), Status> {
        let sending = self.sending.get_or_insert_with(|| {
            let queue = Arc::clone(&self.queue);
            let request = self.attempt.request();
            Box::pin(async move { queue.txn(request).await })
        });
        let response = sending.await;
        self.sending = None;
        let response = response?;
        Ok((
            self.attempt.receive(&response).map_err(malformed)?,
            response.header,
        ))
    }

    async fn clean_up(mut self) {
        if self.sending.is_some() && self.attempt.is_writing() {
            let _ = self.step().await;
        }
        self.sending = None;
        let Some(request) = self.attempt.cleanup() else {
            return;
        };
        let may_pass = |status: Status| {
            matches!(
                status.code(),
                Code::Unavailable | Code::DeadlineExceeded | Code::ResourceExhausted
            )
        };
        for _ in 0..CLEANUP_TRIES {
            if !self.queue.txn(request.clone()).await.is_err_and(may_pass) {
                return;
            }
            tokio::time::sleep(CLEANUP_PAUSE).await;
        }
    }
}

impl Drop for CleanUpOnDrop {
    fn drop(&mut self) {
        if let (Some(call), Ok(runtime)) = (self.0.take(), tokio::runtime::Handle::try_current()) {
            runtime.spawn(call.clean_up());
        }
    }
}
