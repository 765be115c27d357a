//! Previews the console's import with the code of `quoratectl import`, and with the caller's permissions.

use crate::services::console::call::Call;
use crate::shared::Shared;
use crate::status::rejected;
use attribution::pb;
use key_file::{PreviewError, Previewer};
use model::pb::etcdserverpb::{RangeRequest, RangeResponse, TxnRequest};
use model::{KeyRange, LeaseId};
use node::Caller;
use restore_prefix::{CallError, Cluster};
use std::sync::Arc;
use tokio::runtime::Handle;
use tonic::Status;

const PAGE_BYTES_MAX: usize = 1 << 20;

pub(super) async fn preview(
    shared: &Arc<Shared>,
    call: &Call,
    request: pb::PreviewImportRequest,
) -> Result<pb::PreviewImportResponse, Status> {
    let (shared, caller, charge) = (Arc::clone(shared), call.caller().await?, call.charge(0)?);
    call.catch_up().await?;
    let preview = move || {
        let previewer = Previewer {
            cluster: &mut Local(&shared, caller),
            writes_max: shared.options.txn_ops_max,
            temp_dir: shared.options.console.data_dir.clone(),
            reserve: &|bytes| bytes <= shared.memory.limit() && charge.resize(bytes).is_ok(),
        };
        let response = previewer.preview(&request)?;
        Ok(pb::PreviewImportResponse {
            header: Some(shared.header()),
            ..response
        })
    };
    call.alone(preview).await?.map_err(|error| match error {
        PreviewError::File(message) => Status::invalid_argument(message),
        PreviewError::Cluster(error) => {
            let code = error
                .rejection()
                .map_or(tonic::Code::Unknown, |rejection| rejected(rejection).code());
            Status::new(code, error.to_string())
        }
    })
}

/// This member, for a thread that may block.
struct Local<'a>(&'a Shared, Caller);

impl Cluster for Local<'_> {
    fn range(&mut self, request: RangeRequest) -> Result<RangeResponse, CallError> {
        let (Local(shared, caller), range) = (self, KeyRange::new(request.key, request.range_end));
        shared.node.authorize_watch(&range, caller).map_err(failure)?;
        let (header, limit) = (shared.header(), request.limit.max(1) as usize);
        let page = shared.node.view().chunk(
            &range,
            None,
            request.revision,
            limit,
            PAGE_BYTES_MAX,
            request.count_only,
        );
        let page = page.map_err(|error| failure(error.into()))?;
        Ok(RangeResponse {
            header: Some(header),
            more: page.next.is_some(),
            kvs: page.kvs,
            count: 0,
        })
    }

    fn txn(&mut self, request: TxnRequest) -> Result<bool, CallError> {
        let Local(shared, caller) = self;
        apply::validate::txn(&request, shared.options.txn_ops_max).map_err(CallError::Rejected)?;
        Ok(Handle::current()
            .block_on(shared.node.txn(request, caller))
            .map_err(failure)?
            .succeeded)
    }

    fn has_lease(&mut self, id: i64) -> Result<bool, CallError> {
        Ok(self.0.node.lessor().lock().contains(LeaseId(id)))
    }
}

fn failure(error: node::Error) -> CallError {
    match error {
        node::Error::Rejected(rejection) => CallError::Rejected(rejection),
        error => CallError::Failed(error.to_string()),
    }
}
