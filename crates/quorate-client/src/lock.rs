//! Locks and elections. Each call has a lease of its own, so revoking it also defeats a request that is still in flight.

use crate::keys::{bytes, delete, only_if, put, revision};
use crate::revocation::OwnedLease;
use crate::{Client, Error, KeyValue, Result, Updates};
use bytes::Bytes;
use futures::StreamExt;
use model::Rejection;
use model::pb::etcdserverpb::request_op::Request;
use model::pb::etcdserverpb::{Compare, TxnRequest};
use rpc_client::{Holder, Session};
use std::fmt;
use std::future::{poll_fn, ready};
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Poll;
use std::time::Duration;

/// A held lock, or the leadership of an election. Dropping it releases the lock.
///
/// You lose the lock if somebody deletes its key, or if your program is cut off, paused or suspended for too long. That
/// takes between 57% and 90% of the [TTL](Client::with_ttl), depending on when the lease was last renewed. The lock is
/// never taken again behind your back. Do the work in [`LockGuard::run`], and save its result with [`LockGuard::put`] or
/// under the [fencing token](LockGuard::fencing_token).
#[must_use = "the lock is released when the guard is dropped"]
pub struct LockGuard {
    client: Client,
    holder: Holder,
    session: Session,
    /// Whether the program has been told of the loss. A late renewal must not take that back.
    is_lost: AtomicBool,
    _lease: OwnedLease,
}

/// # Locks and elections
///
/// Every call is a contender of its own, so two tasks exclude each other even if they share a client. The keys are those
/// of Go's `concurrency` package and of `quoratectl lock` and `elect`. They lie below `name/`, where you must not keep
/// anything else, not even other locks. Spell the name the same way everywhere: `job` and `job/` are different locks.
impl Client {
    /// Waits for a lock. Waiters are served in order, and a canceled call leaves the queue. A waiter that is cut off for
    /// longer than the TTL goes to the back.
    pub async fn lock(&self, name: &str) -> Result<LockGuard> {
        self.acquire(name, None).await
    }

    /// Like [`Client::lock`], but returns `None` if it doesn't get the lock in time, even if that is due to an outage.
    pub async fn lock_timeout(&self, name: &str, timeout: Duration) -> Result<Option<LockGuard>> {
        if timeout.is_zero() {
            return self.try_lock(name).await;
        }
        tokio::time::timeout(timeout, self.lock(name))
            .await
            .ok()
            .transpose()
    }

    /// Takes a lock if it is free, and returns `None` otherwise. Fails if the cluster is unavailable.
    pub async fn try_lock(&self, name: &str) -> Result<Option<LockGuard>> {
        let attempt = Box::pin(async {
            let session = Session::begin(&self.raw, self.ttl_seconds.into()).await?;
            let lease = self.own(session.lease());
            let holder = Holder::try_acquire(&session, name).await?;
            Ok(holder.map(|holder| self.guard(holder, session, lease)))
        });
        attempt.await.map_err(|error| {
            if has_expired(&error) {
                rpc_client::Error::Timeout
            } else {
                error
            }
            .into()
        })
    }

    /// Waits until you are the leader of an election. This is a lock with a value, such as your address, that others can
    /// see with [`Client::leaders`].
    pub async fn campaign(&self, name: &str, value: impl AsRef<[u8]>) -> Result<LockGuard> {
        self.acquire(name, Some(bytes(value))).await
    }

    /// Returns an endless stream with the current leader of an election, and then each new leader or value. An item is
    /// `None` while there is no leader. During an outage, the last known leader stands.
    pub async fn leaders(&self, name: &str) -> Result<Updates<Option<KeyValue>>> {
        let candidates = self.cache(format!("{name}/")).await?.updates();
        let mut reported = None;
        Ok(Updates::new(candidates.filter_map(move |change| {
            let leader = change
                .snapshot
                .iter()
                .min_by_key(|kv| kv.create_revision())
                .cloned();
            let previous = reported.replace(leader.clone());
            ready((previous != reported).then_some(leader))
        })))
    }

    async fn acquire(&self, name: &str, value: Option<Bytes>) -> Result<LockGuard> {
        loop {
            let attempt = Box::pin(async {
                let session = self
                    .persist(|| Session::begin(&self.raw, self.ttl_seconds.into()))
                    .await?;
                let lease = self.own(session.lease());
                let holder = Holder::acquire(&session, name, value.clone()).await?;
                Ok(self.guard(holder, session, lease))
            });
            match attempt.await {
                Err(error) if has_expired(&error) => {
                    tracing::warn!(name, "lost the place in a lock's queue, joining again")
                }
                result => return Ok(result?),
            }
        }
    }

    fn guard(&self, holder: Holder, session: Session, lease: OwnedLease) -> LockGuard {
        LockGuard {
            client: self.clone(),
            holder,
            session,
            is_lost: AtomicBool::new(false),
            _lease: lease,
        }
    }
}

fn has_expired(error: &rpc_client::Error) -> bool {
    matches!(error, rpc_client::Error::SessionExpired) || error.is(Rejection::LeaseNotFound)
}

impl LockGuard {
    /// Returns whether you still hold the lock, as far as the client knows. It doesn't ask the cluster, so you can call
    /// it before every step of your work. Once it is false, it stays false.
    pub fn is_held(&self) -> bool {
        if self.holder.is_lost() || self.session.lapse(self.margin()).is_some() {
            self.is_lost.store(true, Ordering::Relaxed);
        }
        !self.is_lost.load(Ordering::Relaxed)
    }

    /// Runs `work`, and drops it with [`Error::LockLost`] as soon as [`LockGuard::lost`] would return.
    ///
    /// That stops the work only where it awaits something. Tasks that it has spawned and requests that it has sent
    /// carry on, so fence its writes too.
    ///
    /// ```no_run
    /// # async fn make_report() -> String { String::new() }
    /// # async fn example(client: quorate_client::Client) -> quorate_client::Result<()> {
    /// let guard = client.lock("locks/report").await?;
    /// let report = guard.run(make_report()).await?;
    /// guard.put("report", report).await?;
    /// # Ok(()) }
    /// ```
    pub async fn run<T>(&self, work: impl Future<Output = T>) -> Result<T> {
        let (mut work, mut lost) = (pin!(work), pin!(self.lost()));
        poll_fn(|context| {
            // After a pause of the process, the work can wake up before the timer has fired.
            if !self.is_held() || lost.as_mut().poll(context).is_ready() {
                tracing::warn!(key = %self.holder.entry.key.escape_ascii(), "lost a lock, stopping its work");
                return Poll::Ready(Err(Error::LockLost));
            }
            work.as_mut().poll(context).map(Ok)
        })
        .await
    }

    /// Waits until somebody deletes the lock's key, or until renewals have failed for so long that only a tenth of the
    /// TTL remains. It costs no request, so you can use it in a `select!` loop.
    pub async fn lost(&self) {
        if self.is_held() {
            tokio::select! {
                () = self.session.expires_within(self.margin()) => {}
                () = self.holder.lost() => {}
            }
            self.is_lost.store(true, Ordering::Relaxed);
        }
    }

    /// Writes a key if you still hold the lock, and fails with [`Error::LockLost`] otherwise. Returns the revision.
    pub async fn put(&self, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Result<i64> {
        self.write(only_if(self.fence(), Request::RequestPut(put(key, value))))
            .await
    }

    /// Deletes a key if you still hold the lock, and fails with [`Error::LockLost`] otherwise.
    pub async fn delete(&self, key: impl AsRef<[u8]>) -> Result<()> {
        self.write(only_if(self.fence(), Request::RequestDeleteRange(delete(key))))
            .await
            .map(drop)
    }

    /// Changes the value that [`Client::leaders`] shows.
    pub async fn proclaim(&self, value: impl AsRef<[u8]>) -> Result<()> {
        self.write(self.holder.entry.proclaim(self.holder.lease, bytes(value)))
            .await
            .map(drop)
    }

    /// Returns a number that grows from holder to holder. Send it with your writes to other systems, and let them reject
    /// tokens that are lower than one that they have seen. A restore that lowers the revision hands out tokens again.
    pub fn fencing_token(&self) -> i64 {
        self.holder.entry.created
    }

    /// Returns a condition for your own [transactions](Client::raw), which is true while you hold the lock.
    pub fn fence(&self) -> Compare {
        self.holder.entry.exists()
    }

    /// Releases the lock, and waits for the cluster to confirm that. Fails with [`Error::LockLost`] if it was already
    /// gone. After other errors, the attempts continue in the background.
    pub async fn unlock(self) -> Result<()> {
        self.holder.leave().await?.then_some(()).ok_or(Error::LockLost)
    }

    fn margin(&self) -> Duration {
        self.client.ttl() / 10
    }

    async fn write(&self, request: TxnRequest) -> Result<i64> {
        let response = self
            .client
            .write(|raw| async move { raw.txn(request).await })
            .await?;
        response
            .succeeded
            .then(|| revision(response.header))
            .ok_or(Error::LockLost)
    }
}

impl fmt::Debug for LockGuard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("LockGuard").field(&self.holder.entry).finish()
    }
}
