//! Leases that are revoked when their owner is dropped.
//!
//! A task does that, because `Drop` cannot wait. When `main` returns, Tokio drops that task along with the connections.
//! The task then hands its lease to the [`Finalizer`], so that a program does not stay registered after its end.

use crate::finalizer::Finalizer;
use model::Rejection;
use model::pb::etcdserverpb::LeaseRevokeRequest;
use rpc_client::Lane;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use tokio::runtime::Handle;

/// What the leases of one client share.
pub(crate) struct Revocations {
    raw: rpc_client::Client,
    /// The number of leases that are neither revoked nor with the finalizer.
    owned: AtomicUsize,
    finalizer: OnceLock<Finalizer<i64>>,
}

impl Revocations {
    pub(crate) fn new(raw: &rpc_client::Client) -> Arc<Revocations> {
        Arc::new(Revocations {
            raw: raw.with_own_outcome(),
            owned: AtomicUsize::new(0),
            finalizer: OnceLock::new(),
        })
    }

    fn finalizer(&self) -> &Finalizer<i64> {
        self.finalizer.get_or_init(|| {
            let raw = self.raw.clone();
            Finalizer::start(move || {
                let raw = raw.with_new_connections().ok()?;
                Some(move |id| {
                    let raw = raw.clone();
                    async move { _ = revoke(&raw, id).await }
                })
            })
        })
    }
}

/// Revokes its lease when it is dropped.
pub(crate) struct OwnedLease {
    /// `None` once the lease is revoked.
    revocation: Option<Revocation>,
    runtime: Handle,
}

impl OwnedLease {
    pub(crate) fn new(id: i64, revocations: &Arc<Revocations>) -> OwnedLease {
        revocations.owned.fetch_add(1, Ordering::SeqCst);
        OwnedLease {
            revocation: Some(Revocation {
                id,
                is_due: true,
                revocations: Arc::clone(revocations),
            }),
            runtime: Handle::current(),
        }
    }

    /// Revokes the lease now. After a failure, the attempts continue in the background.
    pub(crate) async fn revoke(mut self) -> rpc_client::Result<()> {
        if let Some(revocation) = &mut self.revocation {
            revoke(&revocation.revocations.raw, revocation.id).await?;
            revocation.is_due = false;
        }
        self.revocation = None;
        Ok(())
    }
}

impl Drop for OwnedLease {
    fn drop(&mut self) {
        if let Some(revocation) = self.revocation.take() {
            self.runtime.spawn(revocation.run());
        }
    }
}

struct Revocation {
    id: i64,
    is_due: bool,
    revocations: Arc<Revocations>,
}

impl Revocation {
    async fn run(mut self) {
        let raw = &self.revocations.raw;
        // Also beyond the TTL, because a cluster that returns from an outage extends all leases.
        if let Err(error) = raw.persist(Lane::Release, || revoke(raw, self.id)).await {
            // A runtime that shuts down can drop the connection before this task.
            crate::retry::pause().await;
            tracing::warn!(%error, "cannot revoke a lease, so its key stays until it expires");
        }
        self.is_due = false;
    }
}

impl Drop for Revocation {
    /// A runtime drops its tasks one by one, so waiting for each lease would cost a round trip for each. Revoking all
    /// leases at the first one would take a lock from a holder that is still at work on another thread.
    fn drop(&mut self) {
        let finalizer = self.is_due.then(|| self.revocations.finalizer());
        if let Some(finalizer) = finalizer {
            finalizer.submit(self.id);
        }
        let is_last = self.revocations.owned.fetch_sub(1, Ordering::SeqCst) == 1;
        // Not with every C library does the end of the main thread wait.
        if let Some(finalizer) = finalizer.filter(|_| is_last) {
            finalizer.wait();
        }
    }
}

async fn revoke(raw: &rpc_client::Client, id: i64) -> rpc_client::Result<()> {
    match raw.lease_revoke(LeaseRevokeRequest { id }).await {
        Err(error) if !error.is(Rejection::LeaseNotFound) => Err(error),
        _ => Ok(()),
    }
}
