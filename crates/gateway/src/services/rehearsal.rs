//! Tells previews and dry runs whether a transaction would be accepted. The module `import::prefix` describes their question.

use crate::shared::Shared;
use model::pb::etcdserverpb::TxnRequest;
use node::Caller;
use state_machine::validate;

/// Returns the error that the transaction would get, or `None` if the request is no such question.
pub(super) fn answer(shared: &Shared, request: &TxnRequest, caller: &Caller) -> Option<node::Result<()>> {
    let txn = import::prefix::rehearsed(request)?;
    let validated = validate::txn(&txn, shared.options.txn_ops_max).map_err(node::Error::from);
    Some(validated.and_then(|()| shared.node.keys().rehearse_txn(txn, caller)))
}
