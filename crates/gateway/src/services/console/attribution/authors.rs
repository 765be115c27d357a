//! Looks up the users and times of changes.

use crate::services::console::call::Call;
use crate::services::range_stream::read_error;
use crate::shared::Shared;
use model::KeyRange;
use model::pb::etcdserverpb::RangeRequest;
use monitor::time_ms;
use mvcc::{Kv, Read, View};
use node::Caller;
use node::attribution::pb;
use state_machine::changes::Operation;
use tonic::Status;

const CHANGES_MAX: usize = 1000;

pub(super) async fn authors(
    shared: &Shared,
    call: &Call,
    request: pb::AuthorsRequest,
) -> Result<pb::AuthorsResponse, Status> {
    if request.changes.len() > CHANGES_MAX {
        return Err(Status::invalid_argument(format!(
            "a request can name at most {CHANGES_MAX} changes"
        )));
    }
    // The client may have read the history from another member. Without a quorum, the newest changes stay unknown.
    let revision = shared.node.view().revision().0;
    if request.changes.iter().any(|change| change.revision > revision) && shared.node.leader().is_some() {
        let _ = call.catch_up().await;
    }
    Ok(pb::AuthorsResponse {
        authors: call.look_up(request.changes, author).await?,
        header: Some(shared.header()),
    })
}

fn author(shared: &Shared, caller: &Caller, change: pb::KeyRevision) -> Result<Option<pb::Author>, Status> {
    let (node, revision) = (&shared.node, change.revision);
    let may_read = node
        .keys()
        .authorize_watch(&KeyRange::Single(change.key.clone()), caller)
        .is_ok();
    // Without the second check, one readable key would reveal the authors of all revisions.
    if !may_read || !has_happened(&node.view(), &change).map_err(read_error)? {
        return Ok(Some(pb::Author {
            revision,
            ..Default::default()
        }));
    }
    let mut author = node.ledger().lock().author(revision);
    if let Some(operation) = Operation::of(&node.view(), revision).map_err(read_error)? {
        author.set_kind(pb::author::Kind::Write);
        (author.change, author.user, author.message) = (operation.first, operation.user, operation.message);
    }
    (author.time_ms, author.error_ms) = shared
        .monitor
        .revision_time(revision, time_ms())
        .unwrap_or_default();
    Ok(Some(author))
}

/// Returns whether the store shows that the revision changed the key.
fn has_happened(view: &View, change: &pb::KeyRevision) -> mvcc::Result<bool> {
    let revision = change.revision;
    if change.key.is_empty() || !(2..=view.revision().0).contains(&revision) {
        return Ok(false);
    }
    let version_at = |revision: i64| {
        let request = RangeRequest {
            key: change.key.clone(),
            revision: revision.max(view.compacted().0),
            keys_only: true,
            ..Default::default()
        };
        view.range(&request)?.kvs.pop().map(Kv::decode).transpose()
    };
    Ok(match version_at(revision)? {
        Some(kv) => kv.modified == revision || kv.create == revision,
        None => version_at(revision - 1)?.is_some(),
    })
}
