//! Locks and elections within a namespace.
//!
//! Their names get the prefix, like the keys of a client that runs the same rules itself. With full names, `Leader`
//! would read, `Proclaim` write and `Unlock` delete any key of the cluster.

use crate::forward;
use crate::messages;
use crate::namespace::Namespace;
use crate::proxy::Proxy;
use crate::unary::Call;
use crate::upstream::{Lane, Retry};
use futures::TryStreamExt;
use model::Rejection;
use model::pb::v3electionpb::{
    CampaignRequest, CampaignResponse, LeaderKey, LeaderRequest, LeaderResponse, ProclaimRequest,
    ProclaimResponse, ResignRequest, ResignResponse,
};
use model::pb::v3lockpb::{LockRequest, LockResponse, UnlockRequest, UnlockResponse};
use std::sync::Arc;
use tonic::body::Body;
use tonic::codec::{Codec, EncodeBody};
use tonic::{Status, Streaming};
use tonic_prost::ProstCodec;

/// Handles a request for a lock.
pub async fn lock(call: Arc<Call>, mut request: LockRequest) -> Result<LockResponse, Status> {
    let namespace = &call.proxy.namespace;
    request.name = namespace.add(&request.name);
    let mut response: LockResponse = call.send(&request, Retry::Unsent).await?;
    namespace.strip_name(&mut response.key);
    Ok(response)
}

/// Handles the release of a lock.
pub async fn unlock(call: Arc<Call>, mut request: UnlockRequest) -> Result<UnlockResponse, Status> {
    call.proxy
        .namespace
        .key(&mut request.key)
        .map_err(as_lock_error)?;
    call.send(&request, Retry::Unsent).await
}

/// Handles a candidacy.
pub async fn campaign(call: Arc<Call>, mut request: CampaignRequest) -> Result<CampaignResponse, Status> {
    let namespace = &call.proxy.namespace;
    request.name = namespace.add(&request.name);
    let mut response: CampaignResponse = call.send(&request, Retry::Unsent).await?;
    if let Some(leader) = &mut response.leader {
        namespace.strip_name(&mut leader.name);
        namespace.strip_name(&mut leader.key);
    }
    Ok(response)
}

/// Handles a new value of a leader.
pub async fn proclaim(call: Arc<Call>, mut request: ProclaimRequest) -> Result<ProclaimResponse, Status> {
    add_to_leader(&call.proxy.namespace, request.leader.as_mut())?;
    call.send(&request, Retry::Unsent).await
}

/// Handles the resignation of a leader.
pub async fn resign(call: Arc<Call>, mut request: ResignRequest) -> Result<ResignResponse, Status> {
    add_to_leader(&call.proxy.namespace, request.leader.as_mut())?;
    call.send(&request, Retry::Unsent).await
}

/// Handles a request for the leader.
pub async fn leader(call: Arc<Call>, mut request: LeaderRequest) -> Result<LeaderResponse, Status> {
    let namespace = &call.proxy.namespace;
    request.name = namespace.add(&request.name);
    Ok(strip_leader(
        namespace,
        call.send(&request, Retry::Idempotent).await?,
    ))
}

/// Handles a request for all leaders and their values.
pub async fn observe(proxy: &Proxy, request: http::Request<Body>) -> Result<http::Response<Body>, Status> {
    let namespace = proxy.namespace.clone();
    let response = forward::server_stream(proxy, Lane::Relayed, request, |message| {
        let name = namespace.add(&messages::decode::<LeaderRequest>(&message)?.name);
        Ok(messages::encode(&LeaderRequest { name }))
    });
    let response = response.await?;
    if response.headers().contains_key(Status::GRPC_STATUS) {
        return Ok(response);
    }
    let status = response.status();
    let mut codec = ProstCodec::<LeaderResponse, LeaderResponse>::default();
    Ok(response.map(|body| {
        let leaders = Streaming::new_response(codec.decoder(), body, status, None, Some(usize::MAX));
        let leaders = leaders.map_ok(move |leader| strip_leader(&namespace, leader));
        Body::new(EncodeBody::new_server(
            codec.encoder(),
            leaders,
            None,
            Default::default(),
            None,
        ))
    }))
}

fn add_to_leader(namespace: &Namespace, leader: Option<&mut LeaderKey>) -> Result<(), Status> {
    let Some(leader) = leader else {
        return Ok(());
    };
    leader.name = namespace.add(&leader.name);
    namespace.key(&mut leader.key).map_err(as_lock_error)
}

fn strip_leader(namespace: &Namespace, mut response: LeaderResponse) -> LeaderResponse {
    if let Some(kv) = &mut response.kv {
        namespace.strip_name(&mut kv.key);
    }
    response
}

/// Returns a rejection with the code that these services use for all errors.
fn as_lock_error(rejection: Rejection) -> Status {
    Status::unknown(rejection.message())
}
