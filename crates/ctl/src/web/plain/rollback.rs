//! Previews a rollback or a deletion here, so that it works with any cluster.

use super::import::TXN_OPS_MAX;
use crate::blocking::BlockingClient;
use crate::web::json::{CallError, INTERNAL, INVALID_ARGUMENT};
use import::prefix::PreviewLimits;
use rpc_client::Client;
use rpc_client::pb::quorate::attribution::v1::{PreviewRollbackRequest, PreviewRollbackResponse};

pub(super) async fn preview(
    client: &Client,
    request: PreviewRollbackRequest,
) -> Result<PreviewRollbackResponse, CallError> {
    let mut cluster = BlockingClient::new(client.clone(), tokio::runtime::Handle::current());
    let preview = move || {
        let limits = PreviewLimits {
            writes_max: TXN_OPS_MAX,
            temp_dir: &std::env::temp_dir(),
            reserve: &|_| true,
        };
        import::prefix::preview_rollback(&mut cluster, &request, &limits)
    };
    let result = tokio::task::spawn_blocking(preview)
        .await
        .map_err(|error| CallError::new(INTERNAL, error))?;
    result.map_err(|error| {
        let code = error.rejection().map(|rejection| rejection.code() as i32);
        CallError::new(code.unwrap_or(INVALID_ARGUMENT), error)
    })
}
