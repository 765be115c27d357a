//! Passes the remaining times of leases to the next leader.

use crate::service::{Service, into_response};
use crate::{Error, Peers};
use api::quorate::peer::lease_handover_client::LeaseHandoverClient;
use api::quorate::peer::lease_handover_server::LeaseHandover;
use api::quorate::peer::{HandOverRequest, HandOverResponse, RemainingTime};
use model::{LeaseId, MemberId};
use std::time::Duration;
use tonic::{Request, Response, Status};

/// Beginning of the paths of the service.
pub(crate) const PATH: &str = "/quorate.peer.LeaseHandover/";

impl Peers {
    /// Sends the remaining times that the leader of `term` has promised. Returns whether `to` leads in the next term,
    /// and has used them.
    pub async fn hand_over_leases(
        &self,
        to: MemberId,
        term: u64,
        leases: Vec<(LeaseId, Duration)>,
    ) -> Result<bool, Error> {
        let encode = |(id, remaining): (LeaseId, Duration)| RemainingTime {
            id: id.0,
            milliseconds: remaining.as_nanos().div_ceil(1_000_000) as u64,
        };
        let leases = leases.into_iter().map(encode).collect();
        let response = self.call(to, HandOverRequest { term, leases }, async |channel, request| {
            LeaseHandoverClient::new(channel).hand_over(request).await
        });
        Ok(response.await?.accepted)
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
            .requests()
            .inherit_leases(term, leases.into_iter().map(decode).collect());
        into_response(accepted.map(|accepted| HandOverResponse { accepted }))
    }
}
