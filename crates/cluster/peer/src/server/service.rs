//! gRPC service for other members.

use super::connection_handle::ConnectionHandle;
use crate::Requests;
use crate::calls::traces;
use crate::connection::routes::{Routes, responses};
use crate::connection::{BATCH_TIMEOUT, dial};
use crate::identity::{REMOVED, Sender};
use crate::shared::Shared;
use crate::snapshot::receive::receive;
use api::quorate::peer::diagnosis_server::Diagnosis;
use api::quorate::peer::lease_handover_server::LeaseHandover;
use api::quorate::peer::logins_server::Logins;
use api::quorate::peer::observer_server::Observer;
use api::quorate::peer::peer_server::Peer;
use api::quorate::peer::{
    HandOverRequest, HandOverResponse, LeaseKeepAlivesRequest, LeaseKeepAlivesResponse, MemberStatusRequest,
    ProbeRequest, ProbeResponse, RaftBatch, RemainingTime, SnapshotChunk, SnapshotProgress,
    TraceAnnouncement, TraceAnnouncementResponse,
};
use futures::stream::BoxStream;
use model::pb::etcdserverpb as pb;
use model::pb::quorate::attribution::v1::{Observations, ObservationsRequest};
use model::pb::quorate::console::v1::{MemberHealth, MemberStatus};
use model::pb::quorate::tokens::{TokensRequest, TokensResponse};
use model::{LeaseId, Rejection};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tonic::{Code, Request, Response, Status, Streaming};

/// Service on the peer listener.
#[derive(Clone)]
pub(crate) struct Service {
    pub(crate) shared: Arc<Shared>,
    pub(crate) requests: Arc<dyn Requests>,
}

impl Service {
    /// Checks the sender of a request and marks its connection as authenticated.
    pub(crate) fn authenticate<T>(&self, request: &Request<T>) -> Result<Sender, Status> {
        let sender = self.shared.identity.check(request.metadata())?;
        if self.requests.is_removed(sender.member) {
            tracing::warn!(peer = %sender.member, "rejected request from removed member");
            return Err(Status::failed_precondition(REMOVED));
        }
        if let Some(peer) = self.shared.peer(sender.member)
            && let Some(outdated) = peer.outdated()
        {
            // It may have been upgraded since this member asked.
            peer.retry_now();
            return Err(Status::failed_precondition(outdated.to_string()));
        }
        if let Some(connection) = request.extensions().get::<ConnectionHandle>() {
            connection.set_authenticated();
        }
        Ok(sender)
    }

    /// Steps batches into raft unless the sender was removed meanwhile, or has turned out to be outdated.
    pub(crate) fn step(
        &self,
        sender: &Sender,
        batches: impl IntoIterator<Item = RaftBatch>,
    ) -> Result<(), Status> {
        if self.requests.is_removed(sender.member) {
            return Err(Status::failed_precondition(REMOVED));
        }
        if let Some(outdated) = self.shared.peer(sender.member).and_then(|peer| peer.outdated()) {
            return Err(Status::failed_precondition(outdated.to_string()));
        }
        self.shared.step(sender.member, batches)
    }
}

#[tonic::async_trait]
impl Diagnosis for Service {
    async fn health(&self, request: Request<MemberStatusRequest>) -> Result<Response<MemberHealth>, Status> {
        self.authenticate(&request)?;
        into_response(self.requests.health())
    }
}

#[tonic::async_trait]
impl Logins for Service {
    async fn tokens(&self, request: Request<TokensRequest>) -> Result<Response<TokensResponse>, Status> {
        self.authenticate(&request)?;
        into_response(self.requests.tokens(request.into_inner()).await)
    }
}

#[tonic::async_trait]
impl Observer for Service {
    async fn observations(
        &self,
        request: Request<ObservationsRequest>,
    ) -> Result<Response<Observations>, Status> {
        self.authenticate(&request)?;
        into_response(self.requests.observations(request.into_inner()).await)
    }
}

#[tonic::async_trait]
impl Peer for Service {
    type RaftStream = BoxStream<'static, Result<RaftBatch, Status>>;
    type SnapshotStream = BoxStream<'static, Result<SnapshotProgress, Status>>;

    async fn raft(
        &self,
        request: Request<Streaming<RaftBatch>>,
    ) -> Result<Response<Self::RaftStream>, Status> {
        let sender = self.authenticate(&request)?;
        tracing::debug!(peer = %sender.member, version = sender.version, "peer connected");
        dial::on_contact(&self.shared, sender.member, sender.peer_urls.clone());
        let (member, (end, ended)) = (sender.member, oneshot::channel());
        let service = self.clone();
        let metrics = self.shared.metrics.source(sender.member);
        let mut batches = request.into_inner();
        // Reads in a separate task, because the final status can be sent only when the request stream has ended.
        tokio::spawn(async move {
            let status = loop {
                let Ok(batch) = tokio::time::timeout(BATCH_TIMEOUT, batches.message()).await else {
                    break Some(Status::deadline_exceeded("timed out waiting for raft messages"));
                };
                match batch {
                    Ok(Some(batch)) => {
                        metrics.count(&batch);
                        if let Err(status) = service.step(&sender, [batch]) {
                            break Some(status);
                        }
                    }
                    Ok(None) => break None,
                    Err(status) => break Some(status),
                }
            };
            if status.is_some() {
                metrics.failures.inc();
            }
            // Messages in flight on the response stream are lost.
            if service
                .shared
                .peer(member)
                .is_some_and(|peer| !peer.routes.is_connected())
            {
                service.shared.report_unreachable(member);
            }
            let _ = end.send(status);
        });
        let reverse_stream = self.shared.peer(member).map(Routes::open);
        Ok(Response::new(responses(reverse_stream, ended)))
    }

    async fn snapshot(
        &self,
        request: Request<Streaming<SnapshotChunk>>,
    ) -> Result<Response<Self::SnapshotStream>, Status> {
        let sender = self.authenticate(&request)?;
        Ok(Response::new(receive(
            self.shared.clone(),
            self.requests.clone(),
            sender,
            request.into_inner(),
        )))
    }

    async fn probe(&self, request: Request<ProbeRequest>) -> Result<Response<ProbeResponse>, Status> {
        self.authenticate(&request)?;
        let mut response = Response::new(ProbeResponse {});
        crate::connection::clock_drift::stamp(response.metadata_mut());
        Ok(response)
    }

    async fn lease_keep_alives(
        &self,
        request: Request<LeaseKeepAlivesRequest>,
    ) -> Result<Response<LeaseKeepAlivesResponse>, Status> {
        self.authenticate(&request)?;
        let ttls = self.requests.keep_alives(request.into_inner().ids).await;
        into_response(ttls.map(|ttls| LeaseKeepAlivesResponse { ttls }))
    }

    async fn lease_keep_alive(
        &self,
        request: Request<pb::LeaseKeepAliveRequest>,
    ) -> Result<Response<pb::LeaseKeepAliveResponse>, Status> {
        self.authenticate(&request)?;
        let id = request.into_inner().id;
        let ttls = self.requests.keep_alives(vec![id]).await;
        // A TTL of 0 would tell the client that its lease is gone.
        let ttl = ttls.and_then(|ttls| ttls.first().copied().ok_or(Rejection::Timeout));
        // The caller adds its own header for its client.
        let header = None;
        into_response(ttl.map(|ttl| pb::LeaseKeepAliveResponse { header, id, ttl }))
    }

    async fn lease_time_to_live(
        &self,
        request: Request<pb::LeaseTimeToLiveRequest>,
    ) -> Result<Response<pb::LeaseTimeToLiveResponse>, Status> {
        self.authenticate(&request)?;
        into_response(self.requests.time_to_live(request.into_inner()).await)
    }

    async fn member_promote(
        &self,
        request: Request<pb::MemberPromoteRequest>,
    ) -> Result<Response<pb::MemberPromoteResponse>, Status> {
        self.authenticate(&request)?;
        into_response(self.requests.promote(request.into_inner()).await)
    }

    async fn member_status(
        &self,
        request: Request<MemberStatusRequest>,
    ) -> Result<Response<MemberStatus>, Status> {
        self.authenticate(&request)?;
        into_response(self.requests.status())
    }

    async fn announce_traces(
        &self,
        request: Request<TraceAnnouncement>,
    ) -> Result<Response<TraceAnnouncementResponse>, Status> {
        self.authenticate(&request)?;
        let requests = traces::decode(request.into_inner());
        self.requests.add_announced_traces(requests);
        Ok(Response::new(TraceAnnouncementResponse {}))
    }

    async fn hash_kv(
        &self,
        request: Request<pb::HashKvRequest>,
    ) -> Result<Response<pb::HashKvResponse>, Status> {
        self.authenticate(&request)?;
        into_response(self.requests.hash_kv(request.into_inner()).await)
    }
}

#[tonic::async_trait]
impl LeaseHandover for Service {
    async fn hand_over(
        &self,
        request: Request<HandOverRequest>,
    ) -> Result<Response<HandOverResponse>, Status> {
        self.authenticate(&request)?;
        let HandOverRequest { term, leases } = request.into_inner();
        let decode = |lease: RemainingTime| (LeaseId(lease.id), Duration::from_millis(lease.milliseconds));
        let accepted = self
            .requests
            .inherit_leases(term, leases.into_iter().map(decode).collect());
        into_response(accepted.map(|accepted| HandOverResponse { accepted }))
    }
}

fn into_response<T>(result: Result<T, Rejection>) -> Result<Response<T>, Status> {
    match result {
        Ok(message) => Ok(Response::new(message)),
        Err(rejection) => Err(Status::new(
            Code::from_i32(rejection.code() as i32),
            rejection.message(),
        )),
    }
}
