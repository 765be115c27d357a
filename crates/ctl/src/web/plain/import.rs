//! Previews an import here, so that it works with any cluster.

use crate::blocking::BlockingClient;
use crate::web::json::{CallError, INTERNAL, INVALID_ARGUMENT};
use import::key_file::{PreviewError, Upload};
use rpc_client::Client;
use rpc_client::pb::quorate::attribution::v1::{PreviewImportRequest, PreviewImportResponse};

/// The default of the servers.
pub(super) const TXN_OPS_MAX: usize = 128;

pub(super) async fn preview(
    client: &Client,
    request: PreviewImportRequest,
) -> Result<PreviewImportResponse, CallError> {
    let mut cluster = BlockingClient::new(client.clone(), tokio::runtime::Handle::current());
    let preview = move || {
        let temp_dir = std::env::temp_dir();
        Upload::parse_here(&request, &temp_dir)?.preview(&mut cluster, TXN_OPS_MAX, &temp_dir)
    };
    let result = tokio::task::spawn_blocking(preview)
        .await
        .map_err(|error| CallError::new(INTERNAL, error))?;
    result.map_err(|error| match error {
        PreviewError::File(message) => CallError::new(INVALID_ARGUMENT, message),
        PreviewError::Cluster(error) => {
            CallError::new(error.rejection().map_or(INTERNAL, |_| INVALID_ARGUMENT), error)
        }
        error => CallError::new(INTERNAL, error),
    })
}
