//! Keep-alives of leases.

use crate::call::PAUSE;
use crate::{Client, Error, Result, Retry};
use api::etcdserverpb::lease_client::LeaseClient;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use model::pb::etcdserverpb::{LeaseKeepAliveRequest, LeaseKeepAliveResponse};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;
use tonic::{Response, Status};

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

    /// Renews a lease at each call of [`KeepAlive::next`].
    pub fn keep_alive(&self, id: i64) -> KeepAlive {
        KeepAlive {
            client: self.clone(),
            id,
            last: None,
            lapse: watch::Sender::new(Lapse::Unanswered),
        }
    }
}

/// Renews one lease, three times in each TTL.
pub struct KeepAlive {
    client: Client,
    id: i64,
    /// When the last confirmed renewal was sent, and its TTL. The server counts from a later time.
    last: Option<(Instant, Duration)>,
    /// The reason why no renewal has followed that one.
    lapse: watch::Sender<Lapse>,
}

/// The reason why a lease was not renewed.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Lapse {
    /// No attempt got a response.
    Unanswered,
    /// The last attempt that ended had this error.
    Failed(Error),
    /// The cluster does not have the lease: it was revoked, or has expired.
    Gone,
}

impl KeepAlive {
    /// Waits until the next renewal is due, and renews. Returns `None` once the lease has expired. Retries failures
    /// for as long as the lease can still exist. Safe to drop and call again.
    pub async fn next(&mut self) -> Result<Option<LeaseKeepAliveResponse>> {
        let (sent, response) = match self.last {
            None => crate::outlast_outage(|| self.attempt()).await?,
            Some((sent, ttl)) => {
                tokio::time::sleep_until(sent + ttl / 3).await;
                let left = ttl.saturating_sub(sent.elapsed());
                tokio::select! {
                    biased;
                    () = tokio::time::sleep(left) => return Ok(None),
                    renewed = self.renew(ttl / 6), if !left.is_zero() => renewed,
                }
            }
        };
        if response.ttl <= 0 {
            self.lapse.send_replace(Lapse::Gone);
            return Ok(None);
        }
        self.renewed(sent, response.ttl);
        Ok(Some(response))
    }

    /// Records a grant or a renewal. Returns the new time of expiry.
    #[doc(hidden)]
    pub fn renewed(&mut self, sent: Instant, ttl: i64) -> Instant {
        self.last = Some((sent, duration(ttl)));
        self.lapse.send_replace(Lapse::Unanswered);
        sent + duration(ttl)
    }

    /// Returns why [`next`](Self::next) has returned `None`.
    #[doc(hidden)]
    pub fn lapse(&self) -> Lapse {
        self.lapse.borrow().clone()
    }

    pub(crate) fn lapses(&self) -> watch::Receiver<Lapse> {
        self.lapse.subscribe()
    }

    pub(crate) fn expires(&self) -> Option<Instant> {
        self.last.map(|(sent, ttl)| sent + ttl)
    }

    /// Tries until a renewal is answered. An attempt that takes longer than `patience` continues, because the cluster may
    /// only be slow. Another one joins it on a new connection, because pings notice a dead one later than most TTLs.
    async fn renew(&self, patience: Duration) -> (Instant, LeaseKeepAliveResponse) {
        let failover = self.client.failover();
        let mut attempts = FuturesUnordered::new();
        loop {
            let link = failover.current();
            attempts.push(self.attempt());
            match tokio::time::timeout(patience, attempts.next()).await {
                Ok(Some(Ok(renewed))) => return renewed,
                Ok(failed) => {
                    if let Some(Err(error)) = failed {
                        self.lapse.send_replace(Lapse::Failed(error));
                    }
                    tokio::time::sleep(patience.min(PAUSE * 5)).await;
                }
                Err(_) => {
                    link.reconnect();
                    failover.skip(&link);
                }
            }
        }
    }

    async fn attempt(&self) -> Result<(Instant, LeaseKeepAliveResponse)> {
        let sent = Instant::now();
        Ok((sent, self.client.keep_alive_once(self.id).await?))
    }
}

/// Converts a TTL. The limit keeps the sum with a time from overflowing.
pub(crate) fn duration(ttl: i64) -> Duration {
    Duration::from_secs(ttl.clamp(0, u32::MAX.into()).unsigned_abs())
}
