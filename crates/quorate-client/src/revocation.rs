//! Leases that are revoked when their owner is dropped.
//!
//! A task does that, because `Drop` cannot wait. When `main` returns, Tokio drops that task along with the connections.
//! Its own `Drop` then sends the request from another thread, so that a program does not stay registered after its end.

use client::Lane;
use model::Rejection;
use model::pb::etcdserverpb::LeaseRevokeRequest;
use std::collections::HashSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::runtime::{Builder, Handle};

/// How long an unavailable cluster can delay the end of a program.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

/// The leases of one client that are still to be revoked.
pub(crate) struct Revocations {
    raw: client::Client,
    pending: Mutex<HashSet<i64>>,
    has_given_up: AtomicBool,
}

impl Revocations {
    pub(crate) fn new(raw: &client::Client) -> Arc<Revocations> {
        Arc::new(Revocations {
            raw: raw.with_own_outcome(),
            pending: Mutex::default(),
            has_given_up: AtomicBool::new(false),
        })
    }

    fn pending(&self) -> MutexGuard<'_, HashSet<i64>> {
        self.pending.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Revokes all pending leases without the program's runtime.
    fn flush(&self) {
        let leases = std::mem::take(&mut *self.pending());
        if self.has_given_up.load(Ordering::Relaxed) {
            return;
        }
        let revoke_all = || {
            let runtime = Builder::new_current_thread().enable_all().build().ok()?;
            let result = runtime.block_on(async {
                let raw = self.raw.with_new_connections().ok()?;
                let all = futures::future::try_join_all(leases.iter().map(|id| revoke(&raw, *id)));
                tokio::time::timeout(SHUTDOWN_TIMEOUT, all).await.ok()?.ok()
            });
            // A name lookup may hang.
            runtime.shutdown_background();
            result
        };
        let result = std::thread::scope(|scope| {
            std::thread::Builder::new()
                .spawn_scoped(scope, revoke_all)
                .ok()?
                .join()
                .ok()?
        });
        self.has_given_up.store(result.is_none(), Ordering::Relaxed);
    }
}

/// Revokes its lease when it is dropped.
pub(crate) struct OwnedLease {
    /// `None` once the lease is revoked.
    id: Option<i64>,
    revocations: Arc<Revocations>,
    runtime: Handle,
}

impl OwnedLease {
    pub(crate) fn new(id: i64, revocations: &Arc<Revocations>) -> OwnedLease {
        OwnedLease {
            id: Some(id),
            revocations: Arc::clone(revocations),
            runtime: Handle::current(),
        }
    }

    /// Revokes the lease now. After a failure, the attempts continue in the background.
    pub(crate) async fn revoke(mut self) -> client::Result<()> {
        if let Some(id) = self.id {
            revoke(&self.revocations.raw, id).await?;
        }
        self.id = None;
        Ok(())
    }
}

impl Drop for OwnedLease {
    fn drop(&mut self) {
        let Some(id) = self.id else { return };
        self.revocations.pending().insert(id);
        self.runtime
            .spawn(Revocation(id, Arc::clone(&self.revocations)).run());
    }
}

struct Revocation(i64, Arc<Revocations>);

impl Revocation {
    async fn run(self) {
        let Revocation(id, revocations) = &self;
        // Also beyond the TTL, because a cluster that returns from an outage extends all leases.
        if let Err(error) = revocations
            .raw
            .persist(Lane::Release, || revoke(&revocations.raw, *id))
            .await
        {
            // A runtime that shuts down can drop the connection before this task.
            crate::retry::pause().await;
            tracing::warn!(%error, "cannot revoke a lease, so its key stays until it expires");
        }
        revocations.pending().remove(id);
    }
}

impl Drop for Revocation {
    fn drop(&mut self) {
        let Revocation(id, revocations) = self;
        if revocations.pending().contains(id) {
            revocations.flush();
        }
    }
}

async fn revoke(raw: &client::Client, id: i64) -> client::Result<()> {
    match raw.lease_revoke(LeaseRevokeRequest { id }).await {
        Err(error) if !error.is(Rejection::LeaseNotFound) => Err(error),
        _ => Ok(()),
    }
}
