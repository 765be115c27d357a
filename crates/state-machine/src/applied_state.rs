//! The applied state that readers see.

use crate::Alarms;
use crate::auth::AuthSnapshot;
use crate::membership::Cluster;
use crate::terms::StoredTerms;
use arc_swap::ArcSwap;
use lease::Lessor;
use parking_lot::Mutex;
use std::sync::Arc;

/// The applied state after the last commit, shared by all threads. The parts are replaced one after the other. A reader
/// that needs a consistent combination compares revisions, as with [`AuthSnapshot::revision`] after a range.
pub struct AppliedState {
    /// Keys.
    pub store: mvcc::Store,
    /// Leases. Unlike the other parts, keep-alives and applied commands change them in place. Hold the lock briefly.
    pub lessor: Mutex<Lessor>,
    pub(crate) auth: ArcSwap<AuthSnapshot>,
    pub(crate) cluster: ArcSwap<Cluster>,
    pub(crate) alarms: ArcSwap<Alarms>,
    pub(crate) terms: ArcSwap<StoredTerms>,
}

impl AppliedState {
    /// Returns users, roles and their permissions.
    pub fn auth(&self) -> Arc<AuthSnapshot> {
        self.auth.load_full()
    }

    /// Returns whether users and roles have not changed since `auth` was returned. Cheaper than comparing with a new
    /// one.
    pub fn is_current_auth(&self, auth: &Arc<AuthSnapshot>) -> bool {
        Arc::ptr_eq(&self.auth.load(), auth)
    }

    /// Like [`AppliedState::is_current_auth`], for a caller that must not keep old users and roles in memory.
    pub fn is_current_weak_auth(&self, auth: &std::sync::Weak<AuthSnapshot>) -> bool {
        std::ptr::eq(Arc::as_ptr(&self.auth.load()), auth.as_ptr())
    }

    /// Returns members, cluster version and downgrade state.
    pub fn cluster(&self) -> Arc<Cluster> {
        self.cluster.load_full()
    }

    /// Returns the lineage of the applied log, and its last term. `applied` must have been read before this call.
    pub fn lineage(&self, applied: model::LogIndex) -> (crate::lineage::Lineage, u64) {
        self.terms.load().lineage(applied.0)
    }

    /// Returns the active alarms.
    pub fn alarms(&self) -> Arc<Alarms> {
        self.alarms.load_full()
    }
}

/// Keys of leases, for permission checks.
pub struct LeaseKeys<'a>(pub &'a Mutex<Lessor>);

impl crate::auth::LeaseKeys for LeaseKeys<'_> {
    fn check(
        &self,
        lease: model::LeaseId,
        check: &crate::auth::KeysCheck<'_>,
    ) -> Result<(), model::Rejection> {
        self.0.lock().key_set(lease).map_or(Ok(()), check)
    }
}
