//! Adds owners and times to leases and leased keys.

use super::observations::{self, key_times, time_of};
use crate::services::console::call::Call;
use crate::services::range_stream::read_error;
use crate::shared::Shared;
use crate::status::status;
use bytes::Bytes;
use console::Query;
use model::{KeyRange, LeaseId};
use monitor::time_ms;
use mvcc::Read;
use node::Caller;
use node::attribution::pb::leased_key::Origin;
use node::attribution::{lock_name, merge_lease, pb};
use prost::Message;
use std::collections::{BTreeMap, BTreeSet};
use tonic::Status;

const ITEMS_MAX: usize = 10_000;
const EVENTS_MAX: usize = 200;
/// Memory for a lease or key, including what the other members report about it.
const ITEM_BYTES: usize = 1024;
/// Keys of a lease among which a readable one is sought. Applying entries waits meanwhile.
const LEASE_KEYS_MAX: usize = 1000;

pub(super) async fn owners(
    shared: &Shared,
    call: &Call,
    request: pb::OwnersRequest,
) -> Result<pb::OwnersResponse, Status> {
    let items = request.leases.len() + request.keys.len();
    if items > ITEMS_MAX {
        return Err(Status::invalid_argument(format!(
            "a request can name at most {ITEMS_MAX} leases and keys"
        )));
    }
    let _charge = call.charge(items * ITEM_BYTES)?;
    if !request.serializable {
        call.catch_up().await?;
    }
    let mut keys = call.look_up(request.keys, leased_key).await?;
    let readable = BTreeSet::from_iter(call.look_up(request.leases.clone(), readable_lease).await?);
    let (mut known, missing_members) = complete(shared, &request.leases, &mut keys).await;
    let user = call.caller().await?.username;
    let is_own = |lease: &pb::LeaseInfo| {
        !user.is_empty() && lease.owner.as_ref().is_some_and(|owner| owner.user == user)
    };
    let leases = request.leases.iter().filter_map(|id| known.remove(id));
    Ok(pb::OwnersResponse {
        header: Some(shared.header()),
        leases: leases
            .filter(|lease| readable.contains(&lease.id) || is_own(lease))
            .collect(),
        keys,
        missing_members,
        time_ms: time_ms(),
    })
}

pub(super) async fn leased_keys(
    shared: &Shared,
    call: &Call,
    request: pb::LeasedKeysRequest,
) -> Result<pb::LeasedKeysResponse, Status> {
    let range = KeyRange::prefix(request.prefix.clone());
    let is_first = request.cursor.is_empty();
    let query = Query::leased_keys(request, call.leases(), call.host()?);
    let mut response = call.unary(query).await?.into_inner();
    let _charge = call.charge(response.encoded_len() + response.keys.len() * ITEM_BYTES)?;
    response.missing_members = complete(shared, &[], &mut response.keys).await.1;
    if is_first {
        let readable = shared
            .node
            .keys()
            .readable(&range, &call.caller().await?)
            .map_err(status)?;
        let events = shared
            .node
            .ledger()
            .lock()
            .events(EVENTS_MAX, |key| covers(&readable, key));
        let describe = |shared: &Shared, _: &Caller, mut event: pb::LeasedKeyEvent| {
            event.user = shared.node.ledger().lock().author(event.revision).user;
            event.time_ms = time_of(shared, event.revision);
            Ok(Some(event))
        };
        response.events = call.look_up(events, describe).await?;
    }
    response.time_ms = time_ms();
    Ok(response)
}

/// Returns whether one of the sorted ranges contains a key.
fn covers(ranges: &[KeyRange], key: &[u8]) -> bool {
    let started = ranges.partition_point(|range| range.start()[..] <= *key);
    ranges[..started].last().is_some_and(|range| range.contains(key))
}

fn leased_key(shared: &Shared, caller: &Caller, key: Bytes) -> Result<Option<pb::LeasedKey>, Status> {
    if key.is_empty()
        || shared
            .node
            .keys()
            .authorize_watch(&KeyRange::Single(key.clone()), caller)
            .is_err()
    {
        return Ok(None);
    }
    let kv = shared.node.view().get(&key).map_err(read_error)?;
    Ok(kv.filter(|kv| kv.lease != 0).map(|kv| pb::LeasedKey {
        key,
        value_bytes: kv.value.len() as i64,
        create_revision: kv.create,
        mod_revision: kv.modified,
        lease: Some(pb::LeaseInfo {
            id: kv.lease,
            remaining_ms: -1,
            ..Default::default()
        }),
        ..Default::default()
    }))
}

/// Returns the ID if the caller is root, or may read a key of the lease.
fn readable_lease(shared: &Shared, caller: &Caller, id: i64) -> Result<Option<i64>, Status> {
    if shared.node.logins().authorize_root(caller).is_ok() {
        return Ok(Some(id));
    }
    let readable = shared
        .node
        .keys()
        .readable(&KeyRange::all(), caller)
        .unwrap_or_default();
    let (mut is_readable, mut visited) = (false, 0);
    shared.node.leases().read(|leases| {
        leases.all_keys(LeaseId(id), |key| {
            is_readable = covers(&readable, key);
            visited += 1;
            !is_readable && visited < LEASE_KEYS_MAX
        })
    });
    Ok(is_readable.then_some(id))
}

fn lease_of(key: &pb::LeasedKey) -> i64 {
    key.lease.as_ref().map_or(0, |lease| lease.id)
}

/// Sets the times and the origin of a key that this member knows. Returns the question for the other members if one is missing.
fn set_times(shared: &Shared, key: &mut pb::LeasedKey) -> Option<pb::LeasedKey> {
    (key.created_ms, key.held_since_ms) = key_times(shared, key);
    key.origin = shared.node.ledger().lock().origin(&key.key).into();
    let lacks_origin = key.origin() == Origin::Unknown && key.value_bytes > 0;
    let mut question = pb::LeasedKey {
        create_revision: key.create_revision,
        ..Default::default()
    };
    if (key.held_since_ms == 0 || lacks_origin) && lock_name(&key.key, lease_of(key)).is_some() {
        question.key = key.key.clone();
        question.lease = key.lease.clone();
    } else if key.created_ms != 0 {
        return None;
    }
    Some(question)
}

/// Completes `keys` with what all members know. Returns their leases and those of `ids`, and the missing members.
async fn complete(
    shared: &Shared,
    ids: &[i64],
    keys: &mut [pb::LeasedKey],
) -> (BTreeMap<i64, pb::LeaseInfo>, Vec<u64>) {
    let ids: BTreeSet<i64> = ids.iter().copied().chain(keys.iter().map(lease_of)).collect();
    if ids.is_empty() {
        return Default::default();
    }
    let questions = keys
        .iter_mut()
        .enumerate()
        .filter_map(|(position, key)| Some((position, set_times(shared, key)?)));
    let (positions, questions): (Vec<_>, Vec<_>) = questions.unzip();
    let request = pb::ObservationsRequest {
        applied_index: shared.node.applied().0,
        leases: ids.into_iter().collect(),
        keys: questions,
        ..Default::default()
    };
    let (reports, missing) = observations::of_peers(shared, &request).await;
    let own = request
        .leases
        .iter()
        .filter_map(|id| Some((*id, observations::lease(shared, *id)?)));
    let mut leases: BTreeMap<_, _> = own.collect();
    for report in reports {
        for lease in report.leases {
            if let Some(known) = leases.get_mut(&lease.id) {
                merge_lease(known, lease);
            }
        }
        for (position, times) in positions.iter().zip(report.keys) {
            let key = &mut keys[*position];
            if key.created_ms == 0 {
                key.created_ms = times.created_ms;
            }
            if key.held_since_ms == 0 {
                key.held_since_ms = times.held_since_ms;
            }
            if key.origin() == Origin::Unknown {
                key.origin = times.origin;
            }
        }
    }
    for key in keys {
        if let Some(lease) = leases.get(&lease_of(key)) {
            key.lease = Some(lease.clone());
        }
    }
    (leases, missing)
}
