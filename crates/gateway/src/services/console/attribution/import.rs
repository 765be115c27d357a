//! Previews the console's import with the code of `quoratectl import`, and with the caller's permissions. A child process
//! parses the file.

use super::local::{self, Local};
use crate::services::console::call::Call;
use crate::shared::Shared;
use crate::status::rejected;
use import::key_file::{ParserLimits, PreviewError, Upload};
use node::attribution::pb;
use std::sync::Arc;
use tonic::{Code, Status};

pub(super) async fn preview(
    shared: &Arc<Shared>,
    call: &Call,
    request: pb::PreviewImportRequest,
) -> Result<pb::PreviewImportResponse, Status> {
    let bytes = import::key_file::parser_bytes(&request, shared.memory.limit());
    let preview = move |local: &mut Local<'_>| {
        run(local, &request).map_err(|error| match (local.is_stopped)() {
            true => PreviewError::Stopped,
            false => error,
        })
    };
    local::run(shared, call, bytes, preview).await?.map_err(to_status)
}

fn run(
    local: &mut Local<'_>,
    request: &pb::PreviewImportRequest,
) -> Result<pb::PreviewImportResponse, PreviewError> {
    let (shared, charge) = (local.shared, local.charge);
    let limits = ParserLimits {
        memory_limit: shared.memory.limit(),
        reserve: &|bytes| match bytes <= shared.memory.limit() {
            true => charge.resize(bytes).map_err(|_| PreviewError::NoMemory),
            false => Err(PreviewError::too_large()),
        },
        is_stopped: local.is_stopped,
        temp_dir: &shared.options.resources.data_dir,
    };
    let upload = Upload::parse_in_child(request, &limits)?;
    let response = upload.preview(local, shared.options.txn_ops_max, limits.temp_dir)?;
    Ok(pb::PreviewImportResponse {
        header: Some(shared.header()),
        ..response
    })
}

fn to_status(error: PreviewError) -> Status {
    let code = match &error {
        PreviewError::File(_) | PreviewError::Stopped => Code::InvalidArgument,
        PreviewError::Cluster(error) => error
            .rejection()
            .map_or(Code::Unknown, |rejection| rejected(rejection).code()),
        PreviewError::NoMemory => Code::ResourceExhausted,
        PreviewError::NoParser => Code::FailedPrecondition,
        PreviewError::Parser(cause) => {
            tracing::warn!(
                cause,
                "the parser of an import preview failed; only that preview is affected"
            );
            Code::Internal
        }
    };
    Status::new(code, error.to_string())
}
