//! Unary requests to other members.

pub(crate) mod traces;

use crate::connection::chain;
use crate::{Connector, Error, Peers, StoreEngine, Versions, http};
use api::quorate::peer::diagnosis_client::DiagnosisClient;
use api::quorate::peer::lease_handover_client::LeaseHandoverClient;
use api::quorate::peer::logins_client::LoginsClient;
use api::quorate::peer::observer_client::ObserverClient;
use api::quorate::peer::peer_client::PeerClient;
use api::quorate::peer::{HandOverRequest, LeaseKeepAlivesRequest, MemberStatusRequest, RemainingTime};
use model::pb::etcdserverpb as pb;
use model::pb::quorate::attribution::v1::{Observations, ObservationsRequest};
use model::pb::quorate::console::v1::{MemberHealth, MemberStatus};
use model::pb::quorate::tokens::{TokensRequest, TokensResponse};
use model::{ClusterId, LeaseId, MemberId, Rejection, Revision};
use std::time::Duration;
use telemetry::traces::TracedRequest;
use tonic::transport::Channel;
use tonic::{Code, Request, Response, Status};

impl Peers {
    /// Renews leases at `leader`, in order. Returns the TTLs of the first ones, at least of one.
    pub async fn renew_leases(&self, leader: MemberId, ids: Vec<i64>) -> Result<Vec<i64>, Error> {
        let response = self.ask(
            leader,
            LeaseKeepAlivesRequest { ids },
            async |mut client, request| client.lease_keep_alives(request).await,
        );
        Ok(response.await?.ttls)
    }

    /// Queries `leader` for the remaining time to live of a lease.
    pub async fn time_to_live(
        &self,
        leader: MemberId,
        request: pb::LeaseTimeToLiveRequest,
    ) -> Result<pb::LeaseTimeToLiveResponse, Error> {
        self.ask(leader, request, async |mut client, request| {
            client.lease_time_to_live(request).await
        })
        .await
    }

    /// Promotes a learner at `leader`. Returns the members.
    pub async fn promote(&self, leader: MemberId, learner: MemberId) -> Result<Vec<pb::Member>, Error> {
        let request = pb::MemberPromoteRequest { id: learner.0 };
        let response = self.ask(leader, request, async |mut client, request| {
            client.member_promote(request).await
        });
        Ok(response.await?.members)
    }

    /// Queries a member for the hash of its keys.
    pub async fn hash_kv(&self, id: MemberId, revision: Revision) -> Result<pb::HashKvResponse, Error> {
        let request = pb::HashKvRequest { revision: revision.0 };
        self.ask(id, request, async |mut client, request| {
            client.hash_kv(request).await
        })
        .await
    }

    /// Queries a member for its state, as the console shows it.
    pub(crate) async fn status(&self, id: MemberId) -> Result<MemberStatus, Error> {
        self.ask(id, MemberStatusRequest {}, async |mut client, request| {
            client.member_status(request).await
        })
        .await
    }

    /// Queries a member for its problems. Fails for earlier versions.
    pub(crate) async fn health(&self, id: MemberId) -> Result<MemberHealth, Error> {
        self.call(id, MemberStatusRequest {}, async |channel, request| {
            DiagnosisClient::new(channel).health(request).await
        })
        .await
    }

    /// Asks a member what it has seen of its clients. Fails for earlier versions.
    pub async fn observations(
        &self,
        id: MemberId,
        request: ObservationsRequest,
    ) -> Result<Observations, Error> {
        let limit = self.shared.message_bytes_max;
        self.call(id, request, async |channel, request| {
            ObserverClient::new(channel)
                .max_decoding_message_size(limit)
                .observations(request)
                .await
        })
        .await
    }

    /// Asks a member for its simple tokens. The response of an earlier version is empty.
    pub(crate) async fn tokens(&self, id: MemberId, request: TokensRequest) -> Result<TokensResponse, Error> {
        self.call(id, request, async |channel, request| {
            match LoginsClient::new(channel).tokens(request).await {
                Err(status) if status.code() == Code::Unimplemented => {
                    Ok(Response::new(TokensResponse::default()))
                }
                result => result,
            }
        })
        .await
    }

    /// Announces traced requests to a member.
    pub(crate) async fn announce_traces(
        &self,
        id: MemberId,
        requests: Vec<TracedRequest>,
    ) -> Result<(), Error> {
        let announcement = traces::encode(&requests);
        let announced = self.ask(id, announcement, async |mut client, request| {
            client.announce_traces(request).await
        });
        announced.await.map(drop)
    }

    /// Sends the remaining times that a leader has promised. Returns whether `to` leads in the next term,
    /// and has used them.
    pub(crate) async fn hand_over_leases(
        &self,
        to: MemberId,
        handover: node::LeaseHandover,
    ) -> Result<bool, Error> {
        let encode = |(id, remaining): (LeaseId, Duration)| RemainingTime {
            id: id.0,
            milliseconds: remaining.as_nanos().div_ceil(1_000_000) as u64,
        };
        let (term, leases) = (handover.term, handover.leases.into_iter().map(encode).collect());
        let response = self.call(to, HandOverRequest { term, leases }, async |channel, request| {
            LeaseHandoverClient::new(channel).hand_over(request).await
        });
        Ok(response.await?.accepted)
    }

    /// Queries a member for its versions, over a separate connection.
    pub async fn version_of(&self, id: MemberId) -> Result<Versions, Error> {
        self.try_urls(id, |connector, url| async move {
            http::version_of(connector, &url).await
        })
        .await
    }

    /// Returns the IDs that the member at `urls` lists; `None` if it does not respond as a member of `cluster`.
    pub(crate) async fn member_ids(&self, cluster: ClusterId, urls: Vec<String>) -> Option<Vec<MemberId>> {
        for url in urls {
            if let Ok(listed) = http::members_of(&*self.shared.connector, &url).await
                && listed.cluster == cluster
            {
                return Some(listed.members.iter().map(|member| MemberId(member.id)).collect());
            }
        }
        None
    }

    /// Queries a member for its capabilities.
    pub(crate) async fn capabilities_of(&self, id: MemberId) -> Result<Option<Vec<String>>, Error> {
        self.try_urls(id, |connector, url| async move {
            http::capabilities_of(connector, &url).await
        })
        .await
    }

    /// Queries a member for its storage engine, over a separate connection. Earlier versions report none.
    pub(crate) async fn store_engine_of(&self, id: MemberId) -> Result<Option<StoreEngine>, Error> {
        self.try_urls(id, |connector, url| async move {
            http::store_engine_of(connector, &url).await
        })
        .await
    }

    /// Queries a member for the quota for which it would discard history, over a separate connection.
    pub(crate) async fn history_quota_of(&self, id: MemberId) -> Result<Option<u64>, Error> {
        self.try_urls(id, |connector, url| async move {
            http::history_quota_of(connector, &url).await
        })
        .await
    }

    /// Sends an HTTP request to one URL of a member after the other. Returns the first response, or the last error.
    async fn try_urls<'a, T, F: Future<Output = Result<T, Error>>>(
        &'a self,
        id: MemberId,
        request: impl Fn(&'a dyn Connector, String) -> F,
    ) -> Result<T, Error> {
        let peer = self.shared.peer(id).ok_or(Error::UnknownMember(id))?;
        let mut result = Err(Error::UnknownMember(id));
        for url in peer.urls() {
            result = request(&*self.shared.connector, url).await;
            if result.is_ok() {
                break;
            }
        }
        result
    }

    /// Calls a unary method of the service `Peer`.
    async fn ask<Q, A>(
        &self,
        id: MemberId,
        message: Q,
        call: impl AsyncFnOnce(PeerClient<Channel>, Request<Q>) -> Result<Response<A>, Status>,
    ) -> Result<A, Error> {
        let limit = self.shared.message_bytes_max;
        self.call(id, message, async |channel, request| {
            call(PeerClient::new(channel).max_decoding_message_size(limit), request).await
        })
        .await
    }

    /// Sends a unary request over the connection used for raft messages.
    async fn call<Q, A>(
        &self,
        id: MemberId,
        message: Q,
        call: impl AsyncFnOnce(Channel, Request<Q>) -> Result<Response<A>, Status>,
    ) -> Result<A, Error> {
        let peer = self.shared.peer(id).ok_or(Error::UnknownMember(id))?;
        let unreachable = |reason: String| Error::Unreachable {
            peer: id.to_string(),
            reason,
        };
        let channel = peer
            .channel()
            .ok_or_else(|| unreachable("not connected".to_owned()))?;
        let mut request = Request::new(message);
        self.shared.add_sender_headers(request.metadata_mut(), id);
        match tokio::time::timeout(self.shared.request_timeout, call(channel, request)).await {
            Ok(Ok(answer)) => Ok(answer.into_inner()),
            Ok(Err(status)) => Err(match rejection(&status) {
                Some(rejection) => rejection.into(),
                None if matches!(status.code(), Code::Unavailable | Code::Cancelled) => {
                    unreachable(chain(&status))
                }
                None => Error::Unexpected {
                    peer: id.to_string(),
                    reason: chain(&status),
                },
            }),
            Err(_) => Err(Error::TimedOut { peer: id.to_string() }),
        }
    }
}

/// Returns the rejection that a status stands for.
fn rejection(status: &Status) -> Option<Rejection> {
    Rejection::ALL
        .iter()
        .copied()
        .find(|rejection| rejection.message() == status.message())
}
