//! Runs the code of `quoratectl` for the console's previews: on a thread of its own, and with the caller's permissions.

use crate::services::console::call::Call;
use crate::services::rehearsal;
use crate::shared::Shared;
use crate::shared::query_thread::lower_priority;
use crate::status::status;
use admission::memory::Charge;
use import::prefix::{
    CallError, Cluster, EventVisitor, History, PREVIEW_BYTES_MAX, Revisions, WORKING_BYTES,
};
use model::pb::etcdserverpb::{RangeRequest, RangeResponse, TxnRequest};
use model::{KeyRange, LeaseId, Rejection, Revision, RevisionKey};
use mvcc::{KeyChange, Kv, Read};
use node::Caller;
use node::attribution::pb;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tonic::Status;

const PAGE_BYTES_MAX: usize = 1 << 20;
const PAGE_ROWS_MAX: usize = 1000;
/// Time for parsing and comparing. The console's pages wait for a minute.
const TIME_MAX: Duration = Duration::from_secs(50);
const STOPPED: &str = "the preview takes too long for the console; use quoratectl";

/// Runs a preview that needs about `bytes` of memory, when its turn has come.
pub(super) async fn run<R: Send + 'static>(
    shared: &Arc<Shared>,
    call: &Call,
    bytes: usize,
    preview: impl FnOnce(&mut Local<'_>) -> R + Send + 'static,
) -> Result<R, Status> {
    authorize(shared, call).await?;
    let place = shared
        .previews
        .enter(call.client(), bytes, shared.memory.limit())
        .await;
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
        let result = preview(&mut Local {
            shared: &shared,
            caller,
            charge: &charge,
            is_stopped: &is_stopped,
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
    Ok(result)
}

/// Rejects a caller who can read nothing. Only the file or the change tells which keys it needs.
async fn authorize(shared: &Shared, call: &Call) -> Result<Caller, Status> {
    let caller = call.caller().await?;
    shared
        .node
        .keys()
        .readable(&KeyRange::all(), &caller)
        .map_err(status)?;
    Ok(caller)
}

/// This member, for a thread that may block. It has no way to write.
pub(super) struct Local<'a> {
    pub(super) shared: &'a Shared,
    caller: Caller,
    pub(super) charge: &'a Charge,
    pub(super) is_stopped: &'a dyn Fn() -> bool,
}

impl Local<'_> {
    fn check_stop(&self) -> Result<(), CallError> {
        if (self.is_stopped)() {
            return Err(CallError::Failed(STOPPED.to_owned()));
        }
        Ok(())
    }
}

impl Cluster for Local<'_> {
    fn range(&mut self, request: RangeRequest) -> Result<RangeResponse, CallError> {
        self.check_stop()?;
        let (node, range) = (&self.shared.node, KeyRange::new(request.key, request.range_end));
        node.keys()
            .authorize_watch(&range, &self.caller)
            .map_err(failure)?;
        let (header, limit) = (self.shared.header(), request.limit.max(1) as usize);
        if request.count_only {
            let count = node.view().count(&range, request.revision);
            return Ok(RangeResponse {
                header: Some(header),
                count: count.map_err(|error| failure(error.into()))? as i64,
                ..RangeResponse::default()
            });
        }
        let page = node
            .view()
            .chunk(&range, None, request.revision, limit, PAGE_BYTES_MAX, false);
        let page = page.map_err(|error| failure(error.into()))?;
        Ok(RangeResponse {
            header: Some(header),
            more: page.next.is_some(),
            kvs: page.kvs,
            count: 0,
        })
    }

    fn txn(&mut self, request: TxnRequest) -> Result<Option<i64>, CallError> {
        self.check_stop()?;
        let answer = rehearsal::answer(self.shared, &request, &self.caller);
        let answer = answer.unwrap_or(Err(Rejection::PermissionDenied.into()));
        answer.map(|()| Some(0)).map_err(failure)
    }

    fn has_lease(&mut self, id: i64) -> Result<bool, CallError> {
        Ok(self
            .shared
            .node
            .leases()
            .read(|leases| leases.contains(LeaseId(id))))
    }

    fn free_bytes(&mut self) -> Option<u64> {
        import::prefix::free_bytes(&self.shared.node.maintenance().status(&self.caller).ok()?)
    }
}

impl History for Local<'_> {
    fn describe(&mut self, revision: i64) -> Result<Option<pb::DescribeChangeResponse>, CallError> {
        self.check_stop()?;
        let described = super::changes::describe_for(self.shared, &self.caller, revision);
        described.map(Some).map_err(failure)
    }

    fn events(
        &mut self,
        range: &KeyRange,
        revisions: &Revisions,
        visit: &mut EventVisitor<'_>,
    ) -> Result<io::Result<()>, CallError> {
        let node = &self.shared.node;
        node.keys()
            .authorize_watch(range, &self.caller)
            .map_err(failure)?;
        let mut bytes = 0;
        for revision in revisions.iter() {
            let Some(changes) = self.changes(range, Revision(revision), &mut bytes)? else {
                return Ok(Err(io::ErrorKind::FileTooLarge.into()));
            };
            for change in changes.into_iter().rev() {
                let decode = |encoded| Kv::decode(encoded).map_err(|error| failure(error.into()));
                let before = (!change.prev_kv.is_empty()).then(|| decode(change.prev_kv));
                if let Err(error) = visit(before.transpose()?, decode(change.kv)?) {
                    return Ok(Err(error));
                }
            }
        }
        Ok(Ok(()))
    }
}

impl Local<'_> {
    /// Returns the changes of a revision, newest first, and adds their size to `total`. Returns `None` if that gets too large.
    fn changes(
        &self,
        range: &KeyRange,
        revision: Revision,
        total: &mut usize,
    ) -> Result<Option<Vec<KeyChange>>, CallError> {
        let start = |main| RevisionKey { main, sub: 0 };
        let (mut changes, earlier) = (Vec::new(), *total);
        let mut next = Some(start(revision.next()));
        while let Some(before) = next.filter(|next| *next > start(revision)) {
            self.check_stop()?;
            // The first row tells how many the revision has, so that no other one is read.
            let rows = (before.sub as usize).clamp(1, PAGE_ROWS_MAX);
            let part = (self.shared.node.view())
                .history_before(&KeyRange::all(), before, rows, PAGE_BYTES_MAX, &|key| {
                    range.contains(key)
                })
                .map_err(|error| failure(error.into()))?;
            *total += part.changes.iter().map(KeyChange::bytes).sum::<usize>();
            if *total > PREVIEW_BYTES_MAX || self.charge.resize(WORKING_BYTES + *total - earlier).is_err() {
                return Ok(None);
            }
            changes.extend(part.changes);
            next = part.next;
        }
        Ok(Some(changes))
    }
}

fn failure(error: node::Error) -> CallError {
    match error {
        node::Error::Rejected(rejection) => CallError::Rejected(rejection),
        error => CallError::Failed(error.to_string()),
    }
}
