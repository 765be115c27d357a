//! Collects what the members have seen of their clients. They exchange this only to answer a query.

use crate::shared::Shared;
use futures::future::join_all;
use model::{EventKind, LeaseId, LogIndex, Revision};
use monitor::time_ms;
use node::attribution::pb::key_watcher::State;
use node::attribution::{LeaseClient, pb};
use std::time::Duration;

/// Time after which a member counts as missing.
const FETCH_TIMEOUT: Duration = Duration::from_secs(1);
const WATCHERS_MAX: usize = 1000;

/// Returns the observations of the other members, and the IDs of those that sent none.
pub(super) async fn of_peers(
    shared: &Shared,
    request: &pb::ObservationsRequest,
) -> (Vec<pb::Observations>, Vec<u64>) {
    let exchange = shared.options.resources.exchange.as_deref();
    let fetch = |id| async move {
        let fetched = exchange?.fetch_observations(id, request.clone());
        let observations = tokio::time::timeout(FETCH_TIMEOUT, fetched).await.ok()??;
        Some((observations, shared.started.elapsed()))
    };
    let mut peers: Vec<_> = shared.node.cluster().members().map(|member| member.id).collect();
    peers.retain(|id| *id != shared.node.member_id());
    let responses = join_all(peers.iter().copied().map(fetch)).await;
    let (mut received, mut missing) = (Vec::new(), Vec::new());
    for (id, response) in peers.into_iter().zip(responses) {
        match response {
            Some((mut observations, arrived)) => {
                add_delay(&mut observations, shared.started.elapsed() - arrived);
                received.push(observations);
            }
            None => missing.push(id.0),
        }
    }
    (received, missing)
}

/// Keeps the ages of an early response comparable with those of later ones.
fn add_delay(observations: &mut pb::Observations, delay: Duration) {
    let owners = observations
        .leases
        .iter_mut()
        .filter_map(|lease| lease.owner.as_mut());
    for owner in owners.filter(|owner| owner.age_ms >= 0) {
        owner.age_ms = owner.age_ms.saturating_add(delay.as_millis() as i64);
    }
}

/// Answers another member, unless this one is behind it.
pub(crate) async fn observations_for_peer(
    shared: &Shared,
    request: pb::ObservationsRequest,
) -> Option<pb::Observations> {
    if request.rejected_clients {
        return Some(pb::Observations {
            rejected_clients: shared.monitor.rejected_clients(),
            ..Default::default()
        });
    }
    let applied = shared.node.wait_applied(LogIndex(request.applied_index));
    tokio::time::timeout(FETCH_TIMEOUT, applied).await.ok()?.ok()?;
    let watchers = match request.watched {
        Some(_) => tokio::task::spawn_blocking(watchers(shared, &request))
            .await
            .ok()?,
        None => None,
    };
    let report = |load: pb::LoadRequest| shared.load.report(load.totals, shared.started.elapsed());
    let leases = request.leases.iter().filter_map(|id| lease(shared, *id));
    let times = |key: &pb::LeasedKey| {
        let (created_ms, held_since_ms) = key_times(shared, key);
        pb::LeasedKey {
            created_ms,
            held_since_ms,
            origin: shared.node.ledger().lock().origin(&key.key).into(),
            ..Default::default()
        }
    };
    Some(pb::Observations {
        leases: leases
            .filter(|lease| lease.owner.is_some() || lease.remaining_ms >= 0)
            .collect(),
        keys: request.keys.iter().map(times).collect(),
        watchers,
        ..request.load.map(report).unwrap_or_default()
    })
}

/// Returns the search for this member's watchers of a change. It visits all watchers, so it needs a thread that may block.
pub(super) fn watchers(
    shared: &Shared,
    request: &pb::ObservationsRequest,
) -> impl FnOnce() -> Option<pb::WatchersResponse> + use<> {
    let (hub, member, change) = (
        shared.node.watch_hub().clone(),
        shared.node.member_id().0,
        request.watched.clone(),
    );
    let kind = if request.watched_deletion {
        EventKind::Delete
    } else {
        EventKind::Put
    };
    move || {
        let (change, mut found) = (change?, pb::WatchersResponse::default());
        hub.audience(&change.key, Revision(change.revision), kind, |client, state| {
            // The member's own watches, such as those for locks, have no client.
            let Some(client) = client.and_then(|client| client.downcast_ref::<LeaseClient>()) else {
                return;
            };
            found.count += 1;
            found.behind += i64::from(state == State::Behind);
            found.watchers.push(pb::KeyWatcher {
                state: state.into(),
                client: Some(client.at(member)),
            });
            if found.watchers.len() == 2 * WATCHERS_MAX {
                keep_first_watchers(&mut found.watchers);
            }
        });
        keep_first_watchers(&mut found.watchers);
        Some(found)
    }
}

pub(super) fn keep_first_watchers(watchers: &mut Vec<pb::KeyWatcher>) {
    watchers.sort_by_key(|watcher| watcher.state() != State::Behind);
    watchers.truncate(WATCHERS_MAX);
}

/// Returns what this member knows about a lease, if it exists.
pub(super) fn lease(shared: &Shared, id: i64) -> Option<pb::LeaseInfo> {
    let node = &shared.node;
    let ttl = node.leases().local_time_to_live(LeaseId(id))?;
    Some(pb::LeaseInfo {
        id,
        granted_ttl: ttl.granted,
        remaining_ms: ttl.remaining.map_or(-1, |remaining| remaining.as_millis() as i64),
        owner: node
            .ledger()
            .lock()
            .owner(LeaseId(id), node.member_id().0, shared.started.elapsed()),
    })
}

/// Returns when a key was created, and since when it has held its lock.
pub(super) fn key_times(shared: &Shared, key: &pb::LeasedKey) -> (i64, i64) {
    let lease = key.lease.as_ref().map_or(0, |lease| lease.id);
    let held_since = shared
        .node
        .ledger()
        .lock()
        .held_since(&key.key, key.create_revision, lease);
    (
        time_of(shared, key.create_revision),
        held_since.map_or(0, |revision| time_of(shared, revision)),
    )
}

/// Returns the time of a revision, or 0 if its age could be wrong by more than two seconds and a tenth.
pub(super) fn time_of(shared: &Shared, revision: i64) -> i64 {
    let now_ms = time_ms();
    let time = shared.monitor.revision_time(revision, now_ms);
    match time {
        Some((time_ms, error_ms)) if error_ms <= 2000 + (now_ms - time_ms) / 10 => time_ms,
        _ => 0,
    }
}
