//! Asks all members who watches a key.

use super::observations;
use crate::services::console::call::Call;
use crate::services::range_stream::read_error;
use crate::shared::Shared;
use crate::status::status;
use model::KeyRange;
use model::pb::etcdserverpb::RangeRequest;
use mvcc::Kv;
use node::attribution::pb;
use tonic::Status;

pub(super) async fn watchers(
    shared: &Shared,
    call: &Call,
    request: pb::WatchersRequest,
) -> Result<pb::WatchersResponse, Status> {
    let (node, key, caller) = (&shared.node, request.key, call.caller().await?);
    node.keys()
        .authorize_watch(&KeyRange::Single(key.clone()), &caller)
        .map_err(status)?;
    let read = RangeRequest {
        key: key.clone(),
        keys_only: true,
        ..Default::default()
    };
    let mut found = node.keys().range(read, &caller).await.map_err(status)?;
    let kv = found.kvs.pop().map(Kv::decode).transpose().map_err(read_error)?;
    let revision = kv
        .as_ref()
        .map_or(found.header.unwrap_or_default().revision, |kv| kv.modified);
    let question = pb::ObservationsRequest {
        applied_index: node.applied().0,
        watched: Some(pb::KeyRevision { key, revision }),
        watched_deletion: kv.is_none(),
        ..Default::default()
    };
    let (others, missing_members) = observations::of_peers(shared, &question).await;
    let own = call.alone(observations::watchers(shared, &question)).await?;
    let mut whole = pb::WatchersResponse {
        header: Some(shared.header()),
        revision,
        missing_members,
        ..Default::default()
    };
    for part in others.into_iter().filter_map(|other| other.watchers).chain(own) {
        whole.count += part.count;
        whole.behind += part.behind;
        whole.watchers.extend(part.watchers);
    }
    observations::keep_first_watchers(&mut whole.watchers);
    Ok(whole)
}
