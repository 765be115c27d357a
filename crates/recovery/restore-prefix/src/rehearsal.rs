//! Asks a cluster whether it would accept transactions.
//!
//! The API does not tell a client its limits. But a server checks the size and the permissions of a transaction before it
//! looks at the conditions, so one whose condition is false is refused for the same reasons, and changes nothing.

use crate::PlanBug;
use crate::cluster::{CallError, Cluster};
use model::pb::etcdserverpb::compare::TargetUnion;
use model::pb::etcdserverpb::{RangeRequest, RangeResponse, TxnRequest};
use seeded_bugs::seeded_bug;

/// A cluster in which the transactions of this crate succeed without an effect.
pub(crate) struct Rehearsal<'a>(pub(crate) &'a mut dyn Cluster);

impl Cluster for Rehearsal<'_> {
    fn range(&mut self, request: RangeRequest) -> Result<RangeResponse, CallError> {
        self.0.range(request)
    }

    #[seeded_bug(PlanBug::RehearsalWrites, i64::MAX => 0)]
    fn txn(&mut self, mut request: TxnRequest) -> Result<bool, CallError> {
        if let Some(unchanged) = request.compare.first_mut() {
            unchanged.target_union = Some(TargetUnion::ModRevision(i64::MAX));
            self.0.txn(request)?;
        }
        Ok(true)
    }

    fn has_lease(&mut self, id: i64) -> Result<bool, CallError> {
        self.0.has_lease(id)
    }
}
