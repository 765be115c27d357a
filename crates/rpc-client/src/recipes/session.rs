//! Sessions: leases that are kept alive as long as their owner exists.

use super::claims::Claims;
use crate::clock::{Deadline, Moment};
use crate::{Client, Error, Lapse, Result};
use model::pb::etcdserverpb::{LeaseGrantRequest, LeaseRevokeRequest};
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinHandle;

/// A lease that is renewed in the background until the session is closed or dropped. Its keys are deleted at once when
/// it is closed, and after the TTL when it is dropped.
pub struct Session {
    client: Client,
    lease: i64,
    expiry: Expiry,
    lapse: watch::Receiver<Lapse>,
    renewal: JoinHandle<()>,
    pub(super) claims: Claims,
}

/// The earliest time at which the cluster lets a lease expire. The channel is closed when the renewals end.
#[derive(Clone)]
pub(crate) struct Expiry {
    deadline: watch::Receiver<Deadline>,
    wakeups: watch::Sender<()>,
}

impl Expiry {
    pub(crate) fn has_passed(&self) -> bool {
        self.is_within(Duration::ZERO)
    }

    fn is_within(&self, margin: Duration) -> bool {
        self.deadline.has_changed().is_err() || self.deadline.borrow().left() <= margin
    }

    async fn within(&self, margin: Duration) {
        let mut times = self.deadline.clone();
        loop {
            let expiry = *times.borrow_and_update();
            tokio::select! {
                biased;
                renewed = times.changed() => if renewed.is_err() {
                    return;
                },
                () = expiry.within(margin, &self.wakeups) => return,
            }
        }
    }

    /// Runs a call until the lease expires.
    pub(crate) async fn limit<A>(&self, call: impl Future<Output = Result<A>>) -> Result<A> {
        tokio::select! {
            biased;
            () = self.within(Duration::ZERO) => Err(Error::SessionExpired),
            result = call => result,
        }
    }
}

impl Session {
    /// Begins a session with a lease of `ttl` seconds.
    pub async fn begin(client: &Client, ttl: i64) -> Result<Session> {
        let mut sent = Moment::now();
        let granted = client.lease_grant(LeaseGrantRequest { ttl, id: 0 }).await?;
        let (lease, ttl) = (granted.id, granted.ttl.max(ttl));
        // The grant may have waited for a leader for most of the TTL, which the first renewal could not make up for.
        if sent.elapsed() > crate::lease::duration(ttl.max(1)) / 3 {
            sent = Moment::now();
            if client.keep_alive_once(lease).await?.ttl <= 0 {
                return Err(Error::SessionExpired);
            }
        }
        let mut keep_alive = client.with_timeout(None).keep_alive(lease);
        keep_alive.granted(sent, ttl);
        let (report, expiry) = watch::channel(crate::lease::expiry(sent, ttl));
        let lapse = keep_alive.lapses();
        let renewal = tokio::spawn(async move {
            while let (Ok(Some(_)), Some(expires)) = (keep_alive.next().await, keep_alive.expires()) {
                report.send_replace(expires);
            }
        });
        Ok(Session {
            client: client.clone(),
            lease,
            expiry: Expiry {
                deadline: expiry,
                wakeups: client.wakeups().clone(),
            },
            lapse,
            renewal,
            claims: Claims::default(),
        })
    }

    /// Returns the ID of the lease.
    pub fn lease(&self) -> i64 {
        self.lease
    }

    /// Returns the client of the session.
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// Waits until the lease has expired, or may have because no renewal was confirmed for its TTL. That includes
    /// any time for which the machine was suspended.
    pub async fn expired(&self) {
        self.expires_within(Duration::ZERO).await;
    }

    /// Like [`Session::expired`], but returns earlier by `margin` if renewals fail. Work can then stop before another
    /// client takes over. The margin must be well below two thirds of the TTL, which remain when a renewal is due.
    pub async fn expires_within(&self, margin: Duration) {
        self.expiry.within(margin).await;
    }

    /// Returns why the lease was not renewed, if it [expires within](Session::expires_within) `margin`.
    pub fn lapse(&self, margin: Duration) -> Option<Lapse> {
        self.expiry.is_within(margin).then(|| self.lapse.borrow().clone())
    }

    pub(crate) fn expiry(&self) -> Expiry {
        self.expiry.clone()
    }

    /// Ends the session and revokes the lease.
    pub async fn close(self) -> Result<()> {
        self.renewal.abort();
        self.client
            .lease_revoke(LeaseRevokeRequest { id: self.lease })
            .await?;
        Ok(())
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        self.renewal.abort();
    }
}
