//! Describes changes, and previews the console's rollbacks and deletions with the code of `quoratectl rollback`.

use super::local::{self, Local};
use crate::services::console::call::Call;
use crate::shared::Shared;
use crate::status::{rejected, status};
use import::prefix::{PreviewLimits, RollbackError, WORKING_BYTES};
use model::KeyRange;
use node::Caller;
use node::attribution::pb;
use std::sync::Arc;
use tonic::{Code, Status};

pub(super) async fn describe(
    shared: &Arc<Shared>,
    call: &Call,
    request: pb::DescribeChangeRequest,
) -> Result<pb::DescribeChangeResponse, Status> {
    call.catch_up().await?;
    let (shared, caller) = (Arc::clone(shared), call.caller().await?);
    let describe = move || describe_for(&shared, &caller, request.revision);
    call.alone(describe).await?.map_err(status)
}

/// Can take long, because it may have to check each key of the change.
pub(super) fn describe_for(
    shared: &Shared,
    caller: &Caller,
    revision: i64,
) -> node::Result<pb::DescribeChangeResponse> {
    let readable = shared.node.keys().readable(&KeyRange::all(), caller)?;
    Ok(pb::DescribeChangeResponse {
        header: Some(shared.header()),
        ..state_machine::changes::describe(&shared.node.view(), revision, &readable)?
    })
}

pub(super) async fn preview(
    shared: &Arc<Shared>,
    call: &Call,
    request: pb::PreviewRollbackRequest,
) -> Result<pb::PreviewRollbackResponse, Status> {
    let preview = move |local: &mut Local<'_>| {
        let (shared, charge) = (local.shared, local.charge);
        let limits = PreviewLimits {
            writes_max: shared.options.txn_ops_max,
            temp_dir: &shared.options.resources.data_dir,
            reserve: &|bytes| charge.resize(bytes).is_ok(),
        };
        import::prefix::preview_rollback(local, &request, &limits)
    };
    let response = local::run(shared, call, WORKING_BYTES, preview).await?;
    Ok(pb::PreviewRollbackResponse {
        header: Some(shared.header()),
        ..response.map_err(to_status)?
    })
}

fn to_status(error: RollbackError) -> Status {
    let code = match (&error, error.rejection()) {
        (RollbackError::NoMemory, _) => Code::ResourceExhausted,
        (_, Some(rejection)) => rejected(rejection).code(),
        (_, None) => Code::InvalidArgument,
    };
    Status::new(code, error.to_string())
}
