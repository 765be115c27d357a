//! Limits the keys that a transaction visits, before it is proposed.
//!
//! All writes wait while a transaction is applied, and a few kilobytes of range comparisons can take minutes. The key
//! counts provide a cheap estimate for `max-txn-keys`. Lowering `max-txn-ops` wouldn't help, because nested transactions
//! multiply it.

use super::Keys;
use crate::{Caller, Error, Result};
use model::pb::etcdserverpb as pb;
use state_machine::{LeaseKeys, txn, txn_cost};

impl Keys<'_> {
    /// Rejects a transaction that would visit too many keys. Returns the request otherwise. Costs nothing for a
    /// transaction of single keys.
    pub(super) async fn limit_txn(self, request: pb::TxnRequest, caller: &Caller) -> Result<pb::TxnRequest> {
        let ranges = txn_cost::ranges(&request);
        if ranges == 0 {
            return Ok(request);
        }
        let (view, keys_max) = (self.node.state.store.view(), self.node.options.txn_keys_max);
        let mut result = txn_cost::check(&view, &request, keys_max).map_err(Error::from);
        let mut request = request;
        if result.is_ok() && txn_cost::needs_row_check(ranges) {
            // The check reads up to two million rows, and cannot be canceled.
            if self.authorize_txn(&request, caller).is_err() {
                // The permission may be newer than this member's state.
                if !txn::is_serializable(&request) {
                    self.node.read_barrier().await?;
                }
                self.authorize_txn(&request, caller)?;
            }
            let check = move || (txn_cost::check_rows(&view, &request, keys_max), request);
            let (checked, returned) = self.node.blocking(check).await?;
            request = returned;
            result = checked.map_err(Error::from);
        }
        if result.is_err() {
            // Without permission, the error must not reveal how many keys there are.
            self.authorize_txn(&request, caller)?;
        }
        result.map(|()| request)
    }

    fn authorize_txn(self, request: &pb::TxnRequest, caller: &Caller) -> Result<()> {
        let (auth, leases) = (self.node.state.auth(), LeaseKeys(&self.node.state.lessor));
        Ok(auth.authorize_txn(caller.principal_in(&auth), request, &leases)?)
    }
}
