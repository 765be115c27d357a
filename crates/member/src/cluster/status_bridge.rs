//! Passes the state of members between their consoles.

use gateway::{HealthSource, MemberStatus, ObservationSource, StatusExchange, StatusSource};
use model::pb::quorate::attribution::v1::{Observations, ObservationsRequest};
use model::pb::quorate::console::v1::MemberHealth;
use model::{MemberId, Rejection};
use node::BoxFuture;
use peer::rafthttp::Peers;
use peer::{Error, Reports};
use std::sync::Arc;

/// Connects the gateway's console with the peer transport.
pub(crate) struct StatusBridge {
    pub(crate) peers: Peers,
    /// What this member reports to the others.
    pub(crate) reports: Arc<Reports>,
}

impl StatusExchange for StatusBridge {
    fn fetch(&self, member: MemberId) -> BoxFuture<Result<MemberStatus, String>> {
        let peers = self.peers.clone();
        Box::pin(async move {
            let status = peers.status(member).await;
            status.map_err(|error| plain_reason(error, peers.is_etcd(member)))
        })
    }

    fn fetch_health(&self, member: MemberId) -> BoxFuture<Option<MemberHealth>> {
        let peers = self.peers.clone();
        Box::pin(async move { peers.health(member).await })
    }

    fn runs_etcd(&self, member: MemberId) -> bool {
        self.peers.is_etcd(member)
    }

    fn fetch_observations(
        &self,
        member: MemberId,
        request: ObservationsRequest,
    ) -> BoxFuture<Option<Observations>> {
        let peers = self.peers.clone();
        Box::pin(async move { peers.observations(member, request).await })
    }

    fn serve_observations(&self, source: ObservationSource) {
        let _ = self.reports.observations.set(source);
    }

    fn serve_health(&self, source: HealthSource) {
        let _ = self.reports.health.set(source);
    }

    fn serve(&self, source: StatusSource) {
        // A member starts its gateway once.
        let _ = self.reports.status.set(source);
    }
}

/// Returns why a member has not sent its status, for readers of the console. The errors of the transport name its layers.
fn plain_reason(error: Error, runs_etcd: bool) -> String {
    match error {
        Error::Rejected(Rejection::Stopped) => "it is starting or stopping".to_owned(),
        Error::Rejected(rejection) => rejection.to_string(),
        Error::TimedOut { .. } => "no response in time".to_owned(),
        Error::Unexpected { reason, .. } if runs_etcd => reason,
        Error::Unexpected { reason, .. } => {
            tracing::debug!(reason, "failed to get the status of a peer");
            "the request for its state failed".to_owned()
        }
        Error::Unreachable { .. } | Error::UnknownMember(_) => "there is no connection to it".to_owned(),
    }
}
