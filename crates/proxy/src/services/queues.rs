//! Locks and elections within a namespace. A name is the prefix of its queue's keys, so a client that builds the queue from
//! keys itself, as Go's does, joins the same one.

use crate::call::unary::Call;
use crate::call::{forward, messages};
use crate::namespace::Namespace;
use crate::proxy::Proxy;
use crate::upstream::{Lane, Retry};
use api::status::rejected;
use http::{Request, Response};
use model::pb::v3electionpb::{
    CampaignRequest, CampaignResponse, LeaderKey, LeaderRequest, LeaderResponse, ProclaimRequest,
    ProclaimResponse, ResignRequest, ResignResponse,
};
use model::pb::v3lockpb::{LockRequest, LockResponse, UnlockRequest, UnlockResponse};
use std::sync::Arc;
use tonic::Status;
use tonic::body::Body;

pub(crate) async fn lock(call: Arc<Call>, mut request: LockRequest) -> Result<LockResponse, Status> {
    let namespace = &call.proxy.namespace;
    request.name = namespace.add(&request.name);
    let mut response: LockResponse = call.send(&request, Retry::Unsent).await?;
    namespace.strip_name(&mut response.key);
    Ok(response)
}

pub(crate) async fn unlock(call: Arc<Call>, mut request: UnlockRequest) -> Result<UnlockResponse, Status> {
    call.proxy.namespace.key(&mut request.key).map_err(rejected)?;
    call.send(&request, Retry::Unsent).await
}

pub(crate) async fn campaign(
    call: Arc<Call>,
    mut request: CampaignRequest,
) -> Result<CampaignResponse, Status> {
    let namespace = &call.proxy.namespace;
    request.name = namespace.add(&request.name);
    let mut response: CampaignResponse = call.send(&request, Retry::Unsent).await?;
    if let Some(leader) = &mut response.leader {
        namespace.strip_name(&mut leader.name);
        namespace.strip_name(&mut leader.key);
    }
    Ok(response)
}

pub(crate) async fn proclaim(
    call: Arc<Call>,
    mut request: ProclaimRequest,
) -> Result<ProclaimResponse, Status> {
    add_prefix(&call.proxy.namespace, &mut request.leader)?;
    call.send(&request, Retry::Unsent).await
}

pub(crate) async fn resign(call: Arc<Call>, mut request: ResignRequest) -> Result<ResignResponse, Status> {
    add_prefix(&call.proxy.namespace, &mut request.leader)?;
    call.send(&request, Retry::Unsent).await
}

pub(crate) async fn leader(call: Arc<Call>, mut request: LeaderRequest) -> Result<LeaderResponse, Status> {
    let namespace = &call.proxy.namespace;
    request.name = namespace.add(&request.name);
    let response = call.send(&request, Retry::Idempotent).await?;
    Ok(strip_prefix(namespace, response))
}

pub(crate) async fn observe(proxy: &Proxy, mut request: Request<Body>) -> Result<Response<Body>, Status> {
    // The proxy must be able to read the responses.
    request.headers_mut().remove("grpc-accept-encoding");
    let namespace = proxy.namespace.clone();
    let response = forward::server_stream(proxy, Lane::Relayed, request, |message| {
        let LeaderRequest { name } = messages::decode(&message)?;
        Ok(messages::encode(&LeaderRequest {
            name: namespace.add(&name),
        }))
    });
    let response = response.await?;
    // An error before the first response is in the headers, which must remain the end of the stream.
    if response.headers().contains_key(Status::GRPC_STATUS) {
        return Ok(response);
    }
    Ok(response.map(|body| {
        let body = messages::map(body, move |response| strip_prefix(&namespace, response));
        forward::relayed(body, Lane::Relayed, None)
    }))
}

fn add_prefix(namespace: &Namespace, leader: &mut Option<LeaderKey>) -> Result<(), Status> {
    // The member rejects a request without one.
    let Some(leader) = leader else {
        return Ok(());
    };
    leader.name = namespace.add(&leader.name);
    namespace.key(&mut leader.key).map_err(rejected)
}

fn strip_prefix(namespace: &Namespace, mut response: LeaderResponse) -> LeaderResponse {
    if let Some(kv) = &mut response.kv {
        namespace.strip_name(&mut kv.key);
    }
    response
}
