//! gRPC service for other members.

use super::connection_handle::ConnectionHandle;
use crate::LocalMember;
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
use model::{LeaseId, MemberId, Rejection, Revision};
use node::Handle;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tonic::{Code, Request, Response, Status, Streaming};

/// Service on the peer listener.
#[derive(Clone)]
pub(crate) struct Service {
    pub(crate) shared: Arc<Shared>,
    pub(crate) local: Arc<LocalMember>,
}

impl Service {
    /// Checks the sender of a request and marks its connection as authenticated.
    pub(crate) fn authenticate<T>(&self, request: &Request<T>) -> Result<Sender, Status> {
        let sender = self.shared.identity.check(request.metadata())?;
        if self.shared.is_removed(sender.member) {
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
        if self.shared.is_removed(sender.member) {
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
        let health = self.local.reports.health.get().and_then(|source| source());
        into_response(health.ok_or(Rejection::Stopped))
    }
}

#[tonic::async_trait]
impl Logins for Service {
    async fn tokens(&self, request: Request<TokensRequest>) -> Result<Response<TokensResponse>, Status> {
        self.authenticate(&request)?;
        let list = async |node: Handle| node.logins().tokens_for_peer(request.into_inner()).await;
        into_response(self.local.ask(list).await)
    }
}

#[tonic::async_trait]
impl Observer for Service {
    async fn observations(
        &self,
        request: Request<ObservationsRequest>,
    ) -> Result<Response<Observations>, Status> {
        self.authenticate(&request)?;
        let observations = match self.local.reports.observations.get() {
            Some(source) => source(request.into_inner()).await,
            None => None,
        };
        into_response(observations.ok_or(Rejection::Stopped))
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
        let ids = Vec::from_iter(request.into_inner().ids.into_iter().map(LeaseId));
        let ttls = self
            .local
            .ask(async |node| node.leases().renew_as_leader(&ids).await)
            .await;
        into_response(ttls.map(|ttls| LeaseKeepAlivesResponse { ttls }))
    }

    async fn lease_time_to_live(
        &self,
        request: Request<pb::LeaseTimeToLiveRequest>,
    ) -> Result<Response<pb::LeaseTimeToLiveResponse>, Status> {
        self.authenticate(&request)?;
        let find = async |node: Handle| node.leases().time_to_live_as_leader(request.into_inner()).await;
        into_response(self.local.ask(find).await)
    }

    async fn member_promote(
        &self,
        request: Request<pb::MemberPromoteRequest>,
    ) -> Result<Response<pb::MemberPromoteResponse>, Status> {
        self.authenticate(&request)?;
        let learner = MemberId(request.into_inner().id);
        let promote = async |node: Handle| {
            let members = node.members().promote_as_leader(learner).await?.members;
            let header = Some(node.header());
            Ok(pb::MemberPromoteResponse { header, members })
        };
        into_response(self.local.ask(promote).await)
    }

    async fn member_status(
        &self,
        request: Request<MemberStatusRequest>,
    ) -> Result<Response<MemberStatus>, Status> {
        self.authenticate(&request)?;
        let status = self.local.reports.status.get().and_then(|source| source());
        into_response(status.ok_or(Rejection::Stopped))
    }

    async fn announce_traces(
        &self,
        request: Request<TraceAnnouncement>,
    ) -> Result<Response<TraceAnnouncementResponse>, Status> {
        self.authenticate(&request)?;
        if let Some(node) = self.local.node.upgrade() {
            node.add_announced_traces(traces::decode(request.into_inner()));
        }
        Ok(Response::new(TraceAnnouncementResponse {}))
    }

    async fn hash_kv(
        &self,
        request: Request<pb::HashKvRequest>,
    ) -> Result<Response<pb::HashKvResponse>, Status> {
        self.authenticate(&request)?;
        let revision = Revision(request.into_inner().revision);
        let hash = async |node: Handle| node.maintenance().hash_kv_unchecked(revision).await;
        into_response(self.local.ask(hash).await)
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
        let leases = leases.into_iter().map(decode).collect();
        let inherit = async |node: Handle| Ok(node.leases().inherit(&node::LeaseHandover { term, leases }));
        let accepted = self.local.ask(inherit).await;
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
