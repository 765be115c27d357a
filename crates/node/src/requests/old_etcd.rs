//! Keeps transactions out of the log that etcd before 3.7 applies differently.
//!
//! There, only the member that has received a transaction carries out its reads. If one of them fails, that member skips the
//! writes, and the others apply them. Their next corruption check then stops the cluster.

use crate::state::core::Core;
use crate::state::shared::Shared;
use model::pb::etcdserverpb::request_op::Request as Op;
use model::pb::etcdserverpb::{RequestOp, TxnRequest};
use model::{Rejection, Request};
use mvcc::Read;
use state_machine::auth::Principal;
use state_machine::membership::Version;
use std::ops::RangeInclusive;

impl Shared {
    /// Returns whether a request is a transaction with reads, in a cluster with such members.
    pub(crate) fn may_differ_on_old_etcd(&self, request: &Request) -> bool {
        let Request::Txn(txn) = request else { return false };
        let mut ops = txn.success.iter().chain(&txn.failure);
        ops.any(|op| matches!(op.request, Some(Op::RequestRange(_))))
            && self.state.cluster().version() < Some(Version::new(3, 7))
            && self.resources.peers.has_etcd_members()
    }
}

impl Core {
    /// Rejects such a transaction as far as the present state shows it. A compaction or a revocation can still overtake one.
    pub(super) fn check_for_old_etcd(
        &self,
        request: &Request,
        principal: Principal<'_>,
    ) -> Result<(), Rejection> {
        let Request::Txn(txn) = request else { return Ok(()) };
        if !self.may_differ_on_old_etcd(request) {
            return Ok(());
        }
        let auth = self.state.auth();
        // With another revision, the outcome depends on entries that this member or the client has not seen.
        if auth.is_enabled() && auth.revision() == principal.revision {
            auth.authorize(principal, request, &state_machine::LeaseKeys(&self.state.lessor))?;
        }
        // The client may have its revision from a member that is ahead of this one.
        let unapplied = self
            .engine
            .status()
            .last_index
            .saturating_sub(self.engine.applied());
        let view = self.state.store.view();
        check_reads(txn, view.compacted().0..=view.revision().0 + unapplied as i64)
    }
}

/// Checks both branches, because the state that selects one can change before the transaction is applied.
fn check_reads(txn: &TxnRequest, readable: RangeInclusive<i64>) -> Result<(), Rejection> {
    let revision = |op: &RequestOp| match &op.request {
        Some(Op::RequestRange(range)) => Some(range.revision),
        _ => None,
    };
    let writing = [&txn.success, &txn.failure]
        .into_iter()
        .filter(|ops| ops.iter().any(|op| revision(op).is_none()));
    match writing
        .flatten()
        .filter_map(revision)
        .find(|revision| *revision > 0 && !readable.contains(revision))
    {
        Some(revision) if revision < *readable.start() => Err(Rejection::Compacted),
        Some(_) => Err(Rejection::FutureRevision),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::pb::etcdserverpb::RangeRequest;

    #[test]
    fn only_an_unreadable_revision_beside_a_write_is_rejected() {
        let put = RequestOp {
            request: Some(Op::RequestPut(Default::default())),
        };
        for (revision, expected) in [
            (0, Ok(())),
            (4, Err(Rejection::Compacted)),
            (5, Ok(())),
            (9, Ok(())),
            (10, Err(Rejection::FutureRevision)),
        ] {
            let get = RequestOp {
                request: Some(Op::RequestRange(RangeRequest {
                    revision,
                    ..Default::default()
                })),
            };
            let mut txn = TxnRequest {
                compare: Vec::new(),
                success: vec![put.clone()],
                failure: vec![get],
            };
            assert_eq!(check_reads(&txn, 5..=9), Ok(()));
            txn.failure.push(put.clone());
            assert_eq!(check_reads(&txn, 5..=9), expected);
        }
    }
}
