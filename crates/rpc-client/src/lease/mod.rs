//! Keep-alives of leases.

mod renewals;
mod renewer;
#[cfg(test)]
mod tests;
pub(crate) mod waiter;

use crate::clock::{Deadline, Moment};
use crate::{Client, Error, Result, Retry};
use api::etcdserverpb::lease_client::LeaseClient;
use futures::StreamExt;
use model::Rejection;
use model::pb::etcdserverpb::{LeaseKeepAliveRequest, LeaseKeepAliveResponse};
use renewals::{Ticket, Want};
use renewer::Renewer;
use std::time::Duration;
use tokio::sync::{oneshot, watch};
use tonic::{Response, Status};
use waiter::{Answer, Lapse, Waiter};

/// The longest silence after which a renewal is repeated on another connection.
const PATIENCE_MAX: Duration = Duration::from_secs(2);

impl Client {
    /// Renews a lease once. The TTL in the response is 0 if the lease does not exist.
    pub async fn keep_alive_once(&self, id: i64) -> Result<LeaseKeepAliveResponse> {
        let request = LeaseKeepAliveRequest { id };
        // The attempt includes the response, because a rejected token or a lost leader is reported in its place.
        self.unary(Retry::Idempotent, request, |channel, request| async move {
            // etcd's gRPC proxy drops the response if the requests end before it.
            let (_open, closed) = futures::channel::mpsc::channel(0);
            let request = request.map(|request| tokio_stream::once(request).chain(closed));
            let responses = LeaseClient::new(channel).lease_keep_alive(request).await?;
            let response = responses.into_inner().message().await?;
            let ended = || Status::unavailable("the stream ended without a response");
            response.map(Response::new).ok_or_else(ended)
        })
        .await
    }

    /// Renews a lease at each call of [`KeepAlive::next`]. All leases of a client share one stream.
    pub fn keep_alive(&self, id: i64) -> KeepAlive {
        self.leases().with(|leases| leases.handles += 1);
        self.leases().start(|| Renewer::new(self).run(Moment::now()));
        KeepAlive {
            client: self.clone(),
            id,
            last: None,
            lapse: watch::Sender::new(Lapse::Unanswered),
            pending: None,
        }
    }
}

/// Renews one lease, three times in each TTL.
pub struct KeepAlive {
    client: Client,
    id: i64,
    /// The TTL of the last confirmed renewal, from when that was sent. The server counts from a later time.
    last: Option<Deadline>,
    /// The reason why no renewal has followed that one.
    lapse: watch::Sender<Lapse>,
    /// The renewal that is on its way. It outlives a dropped call.
    pending: Option<(Ticket, oneshot::Receiver<Answer>)>,
}

// Released traits, which the receiver in `pending` lacks. A panic can at most lose that renewal, and the next call repeats it.
impl std::panic::UnwindSafe for KeepAlive {}
impl std::panic::RefUnwindSafe for KeepAlive {}

impl KeepAlive {
    /// Waits until the next renewal is due, and renews. Returns `None` once the lease has expired. Retries failures
    /// for as long as the lease can still exist. Safe to drop and call again.
    pub async fn next(&mut self) -> Result<Option<LeaseKeepAliveResponse>> {
        let answer = match self.last {
            None => self.renew_first().await.map(Some),
            Some(expiry) => Ok(self.renew_before(expiry).await),
        };
        self.withdraw();
        let Some((sent, response)) = answer? else {
            return Ok(None);
        };
        if response.ttl <= 0 {
            self.lapse.send_replace(Lapse::Gone);
            return Ok(None);
        }
        self.granted(sent, response.ttl);
        Ok(Some(response))
    }

    /// Renews at once, however long ago the last renewal was, and outlasts any outage. Returns whether the lease exists.
    #[doc(hidden)]
    pub async fn revive(&mut self) -> Result<bool> {
        self.last = None;
        Ok(self.next().await?.is_some())
    }

    /// Records a grant or a renewal.
    #[doc(hidden)]
    pub fn granted(&mut self, sent: Moment, ttl: i64) {
        self.last = Some(expiry(sent, ttl));
        self.lapse.send_replace(Lapse::Unanswered);
    }

    /// Returns why [`next`](Self::next) has returned `None`.
    #[doc(hidden)]
    pub fn lapse(&self) -> Lapse {
        self.lapse.borrow().clone()
    }

    pub(crate) fn lapses(&self) -> watch::Receiver<Lapse> {
        self.lapse.subscribe()
    }

    pub(crate) fn expires(&self) -> Option<Deadline> {
        self.last
    }

    /// Fails at the first error that is not an outage.
    async fn renew_first(&mut self) -> Result<Answer> {
        let mut lapses = self.lapses();
        loop {
            tokio::select! {
                biased;
                answer = self.renew(PATIENCE_MAX) => return Ok(answer),
                _ = lapses.changed() => {}
            }
            if let Lapse::Failed(error) = self.lapse()
                && !error.is_transient()
            {
                return Err(error);
            }
        }
    }

    async fn renew_before(&mut self, expiry: Deadline) -> Option<Answer> {
        let (ttl, wakeups) = (expiry.length, self.client.wakeups().clone());
        expiry.within(ttl - ttl / 3, &wakeups).await;
        let answer = tokio::select! {
            biased;
            () = expiry.within(Duration::ZERO, &wakeups) => return None,
            answer = self.renew(PATIENCE_MAX.min(ttl / 6)) => answer,
        };
        (!expiry.left().is_zero()).then_some(answer)
    }

    async fn renew(&mut self, patience: Duration) -> Answer {
        let is_denied = |error: &Error| error.is(Rejection::PermissionDenied);
        let (_, answer) = self.pending.get_or_insert_with(|| {
            let (answer, receiver) = oneshot::channel();
            let want = Want {
                lease: self.id,
                patience,
                is_suspect: matches!(&*self.lapse.borrow(), Lapse::Failed(error) if is_denied(error)),
                waiter: Waiter {
                    answer,
                    lapse: self.lapse.clone(),
                },
            };
            let ticket = self.client.leases().change(|leases| leases.renewals.want(want));
            (ticket, receiver)
        });
        match answer.await {
            Ok(answer) => answer,
            // The client's runtime has ended.
            Err(_) => {
                self.pending = None;
                std::future::pending().await
            }
        }
    }

    fn withdraw(&mut self) {
        if let Some((ticket, _)) = self.pending.take() {
            let leases = self.client.leases();
            leases.with(|leases| leases.renewals.withdraw(ticket));
        }
    }
}

impl Drop for KeepAlive {
    fn drop(&mut self) {
        self.withdraw();
        self.client.leases().change(|leases| leases.handles -= 1);
    }
}

pub(crate) fn expiry(sent: Moment, ttl: i64) -> Deadline {
    Deadline {
        start: sent,
        length: duration(ttl),
    }
}

/// Converts a TTL. The limit keeps the sum with a time from overflowing.
pub(crate) fn duration(ttl: i64) -> Duration {
    Duration::from_secs(ttl.clamp(0, u32::MAX.into()).unsigned_abs())
}
