//! Requests to the server.

use super::app::{Change, Version};
use super::screen::{Data, Screen};
use crate::advice::plain;
use crate::command::console::failure;
use crate::command::exploration::tree;
use crate::exit::Failure;
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt};
use rpc_client::pb::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use rpc_client::pb::etcdserverpb::request_op::Request as Op;
use rpc_client::pb::etcdserverpb::{
    Compare, DeleteRangeRequest, LeaseLeasesRequest, LeaseTimeToLiveRequest, PutRequest, RequestOp,
    TxnRequest,
};
use rpc_client::pb::quorate::console::v1::*;
use rpc_client::{Client, Outcome};

/// Number of rows that a screen loads.
const ROWS_MAX: i64 = 10_000;
/// Number of leases and locks that a screen loads. Each lease needs a request.
const LEASES_MAX: usize = 500;
/// Number of changes that a key shows.
const CHANGES_MAX: i64 = 50;

/// Loads the data of a screen. With `serializable`, keys are those of the member, which works without a leader.
pub(crate) async fn load(
    client: &Client,
    screen: &Screen,
    separator: &Bytes,
    serializable: bool,
) -> Result<Data, Failure> {
    let result = match screen {
        Screen::Overview | Screen::Help => {
            let overview = client.overview(OverviewRequest::default()).await;
            overview.map(|overview| Data::Overview(Box::new(overview), None))
        }
        Screen::Keys(prefix) => {
            let request = TreeRequest {
                prefix: prefix.clone(),
                separator: separator.clone(),
                limit: ROWS_MAX,
                with_bytes: true,
                serializable,
                ..Default::default()
            };
            tree::read_level(client, request).await.map(Data::Keys)
        }
        Screen::Key(key) => load_key(client, key, serializable).await,
        Screen::Search { text, prefix } => {
            let request = SearchRequest {
                prefix: prefix.clone(),
                query: text.clone(),
                serializable,
                limit: ROWS_MAX,
                ..Default::default()
            };
            search(client, request).await.map(Data::Search)
        }
        Screen::Locks => {
            let request = LocksRequest {
                limit: LEASES_MAX as i64,
                serializable,
                ..Default::default()
            };
            client.locks(request).await.map(Data::Locks)
        }
        Screen::Leases => leases(client).await,
        Screen::Lease(id) => {
            let request = LeaseTimeToLiveRequest { id: *id, keys: true };
            client.lease_time_to_live(request).await.map(Data::Lease)
        }
        Screen::Events => {
            let request = OverviewRequest {
                with_timeline: true,
                samples_after_ms: i64::MAX,
                ..Default::default()
            };
            client
                .overview(request)
                .await
                .map(|overview| Data::Events(Box::new(overview)))
        }
        Screen::Requests => {
            let request = SlowRequestsRequest::default();
            client.slow_requests(request).await.map(Data::Requests)
        }
    };
    result.map_err(|error| match error.is_unimplemented() {
        true => failure(error),
        false => Failure::error(plain(&error)).because(error),
    })
}

/// Loads the leases that expire first.
async fn leases(client: &Client) -> rpc_client::Result<Data> {
    /// Requests that are sent at once.
    const PARALLEL: usize = 16;
    let all = client.lease_leases(LeaseLeasesRequest {}).await?.leases;
    let ids: Vec<i64> = all.iter().take(LEASES_MAX).map(|lease| lease.id).collect();
    let load = |id| client.lease_time_to_live(LeaseTimeToLiveRequest { id, keys: false });
    let mut leases: Vec<_> = futures::stream::iter(ids)
        .map(load)
        .buffered(PARALLEL)
        .try_collect()
        .await?;
    // The order stays the same while the leases are renewed.
    leases.retain(|lease| lease.ttl >= 0);
    leases.sort_by_key(|lease| lease.id);
    Ok(Data::Leases(leases, all.len() > LEASES_MAX))
}

async fn load_key(client: &Client, key: &Bytes, serializable: bool) -> rpc_client::Result<Data> {
    let request = ValueRequest {
        serializable,
        key: key.clone(),
        ..Default::default()
    };
    let value = client.value(request).await?;
    let request = HistoryRequest {
        key: key.clone(),
        limit: CHANGES_MAX,
        decode: true,
        serializable,
        ..Default::default()
    };
    let mut responses = client.history(request).await?;
    let mut history = HistoryResponse::default();
    while let Some(response) = responses.next().await {
        let response = response?;
        history.changes.extend(response.changes);
        history.times.extend(response.times);
        history.cursor = response.cursor;
    }
    Ok(Data::Key(Box::new(value), history))
}

async fn search(client: &Client, request: SearchRequest) -> rpc_client::Result<SearchResponse> {
    let mut responses = client.search(request).await?;
    let mut whole = SearchResponse::default();
    while let Some(response) = responses.next().await {
        let response = response?;
        whole.matches.extend(response.matches);
        (whole.cursor, whole.restricted) = (response.cursor, response.restricted);
    }
    Ok(whole)
}

/// Executes a change, unless the key was changed since it was shown.
pub(crate) async fn change(client: &Client, change: Change) -> Result<(), String> {
    let (
        Version {
            key,
            mod_revision,
            lease,
        },
        value,
    ) = match change {
        Change::Put(version, value) => (version, Some(value)),
        Change::Delete(version) => (version, None),
    };
    let compare = Compare {
        result: CompareResult::Equal as i32,
        target: CompareTarget::Mod as i32,
        key: key.clone(),
        target_union: Some(TargetUnion::ModRevision(mod_revision)),
        ..Default::default()
    };
    let op = match value {
        Some(value) => Op::RequestPut(PutRequest {
            key,
            value,
            lease,
            ..Default::default()
        }),
        None => Op::RequestDeleteRange(DeleteRangeRequest {
            key,
            ..Default::default()
        }),
    };
    let request = TxnRequest {
        compare: vec![compare],
        success: vec![RequestOp { request: Some(op) }],
        failure: Vec::new(),
    };
    let client = client.with_own_outcome();
    match client.txn(request).await {
        Ok(response) if response.succeeded => Ok(()),
        Ok(_) => Err("Nothing was written: the key was changed by others. Look at its new value.".into()),
        Err(error) => match client.last_write() {
            Some(Outcome::Applied) => Ok(()),
            Some(Outcome::Unknown) => Err(format!(
                "Outcome unknown: it may have been written, or may still be ({}). Check with r.",
                plain(&error)
            )),
            Some(Outcome::NotApplied) | None => Err(format!("Nothing was written: {}.", plain(&error))),
        },
    }
}
