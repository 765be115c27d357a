//! Previews the console's import with the code of `quoratectl import`, and with the caller's permissions. A child process
//! parses the file.

use crate::services::console::call::Call;
use crate::services::rehearsal;
use crate::shared::Shared;
use crate::shared::query_thread::lower_priority;
use crate::status::{rejected, status};
use admission::memory::Charge;
use attribution::pb;
use key_file::{ParserLimits, PreviewError, Upload};
use model::pb::etcdserverpb::{RangeRequest, RangeResponse, TxnRequest};
use model::{KeyRange, LeaseId, Rejection};
use node::Caller;
use restore_prefix::{CallError, Cluster};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tonic::{Code, Status};

const PAGE_BYTES_MAX: usize = 1 << 20;
/// Time for parsing and comparing. The console's pages wait for a minute.
const TIME_MAX: Duration = Duration::from_secs(50);

pub(super) async fn preview(
    shared: &Arc<Shared>,
    call: &Call,
    request: pb::PreviewImportRequest,
) -> Result<pb::PreviewImportResponse, Status> {
    authorize(shared, call).await?;
    let limit = shared.memory.limit();
    let bytes = key_file::parser_bytes(&request, limit);
    let place = shared.previews.enter(call.client(), bytes, limit).await;
    call.catch_up().await?;
    let (shared, caller, charge) = (
        Arc::clone(shared),
        authorize(shared, call).await?,
        call.charge(0)?,
    );
    let (sender, result) = oneshot::channel();
    let work = move || {
        lower_priority();
        let (_place, _work) = (place, charge.begin_work());
        let end = shared.started.elapsed() + TIME_MAX;
        // The call is dropped when its client leaves.
        let is_stopped = || sender.is_closed() || shared.started.elapsed() > end;
        let mut local = Local {
            shared: &shared,
            caller,
            is_stopped: &is_stopped,
        };
        let result = run(&mut local, &request, &charge).map_err(|error| match is_stopped() {
            true => PreviewError::Stopped,
            false => error,
        });
        _ = sender.send((result, charge));
    };
    // Not a thread of the runtime's pool, which could not get its priority back.
    std::thread::Builder::new()
        .name("preview".into())
        .spawn(work)
        .map_err(|error| {
            Status::resource_exhausted(format!("cannot start a thread for the preview: {error}"))
        })?;
    let (result, _charge) = result
        .await
        .map_err(|_| Status::internal("internal error: the preview failed"))?;
    result.map_err(to_status)
}

/// Rejects a caller who can read nothing. Only the file tells which keys it needs, because an export has its own prefix.
async fn authorize(shared: &Shared, call: &Call) -> Result<Caller, Status> {
    let caller = call.caller().await?;
    shared.node.readable(&KeyRange::all(), &caller).map_err(status)?;
    Ok(caller)
}

fn run(
    local: &mut Local<'_>,
    request: &pb::PreviewImportRequest,
    charge: &Charge,
) -> Result<pb::PreviewImportResponse, PreviewError> {
    let shared = local.shared;
    let limits = ParserLimits {
        memory_limit: shared.memory.limit(),
        reserve: &|bytes| match bytes <= shared.memory.limit() {
            true => charge.resize(bytes).map_err(|_| PreviewError::NoMemory),
            false => Err(PreviewError::too_large()),
        },
        is_stopped: local.is_stopped,
        temp_dir: &shared.options.console.data_dir,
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

/// This member, for a thread that may block. It has no way to write.
struct Local<'a> {
    shared: &'a Shared,
    caller: Caller,
    is_stopped: &'a dyn Fn() -> bool,
}

impl Local<'_> {
    fn check_stop(&self) -> Result<(), CallError> {
        if (self.is_stopped)() {
            return Err(CallError::Failed(PreviewError::Stopped.to_string()));
        }
        Ok(())
    }
}

impl Cluster for Local<'_> {
    fn range(&mut self, request: RangeRequest) -> Result<RangeResponse, CallError> {
        self.check_stop()?;
        let (node, range) = (&self.shared.node, KeyRange::new(request.key, request.range_end));
        node.authorize_watch(&range, &self.caller).map_err(failure)?;
        let (header, limit) = (self.shared.header(), request.limit.max(1) as usize);
        let page = node.view().chunk(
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
        self.check_stop()?;
        let answer = rehearsal::answer(self.shared, &request, &self.caller);
        let answer = answer.unwrap_or(Err(Rejection::PermissionDenied.into()));
        answer.map(|()| true).map_err(failure)
    }

    fn has_lease(&mut self, id: i64) -> Result<bool, CallError> {
        Ok(self
            .shared
            .node
            .read_leases(|leases| leases.contains(LeaseId(id))))
    }

    fn free_bytes(&mut self) -> Option<u64> {
        restore_prefix::free_bytes(&self.shared.node.status(&self.caller).ok()?)
    }
}

fn failure(error: node::Error) -> CallError {
    match error {
        node::Error::Rejected(rejection) => CallError::Rejected(rejection),
        error => CallError::Failed(error.to_string()),
    }
}
