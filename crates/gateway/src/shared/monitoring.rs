//! Connects the member's monitor with this gateway, and with the other members.

use super::metrics::{CallCounters, gather_used};
use super::opening::Opening;
use crate::options::StatusExchange;
use crate::transport::client::Phase;
use admission::memory::MemoryAccount;
use console::pb::{MemberHealth, MemberStatus, MethodCalls};
use model::MemberId;
use monitor::ClientCertificates;
use node::BoxFuture;
use node::attribution::pb::{ObservationsRequest, RejectedClient};
use prometheus::proto::MetricFamily;
use std::sync::Arc;
use tokio::sync::watch;

/// The parts of a gateway that its monitor reads.
pub(crate) struct Observed {
    pub(crate) opening: Opening,
    pub(crate) phase: watch::Receiver<Phase>,
    pub(crate) memory: Arc<MemoryAccount>,
    pub(crate) certificates: Arc<ClientCertificates>,
    pub(crate) calls: CallCounters,
    pub(crate) registry: prometheus::Registry,
}

impl monitor::Frontend for Observed {
    fn is_open(&self) -> bool {
        self.opening.is_open()
    }

    fn is_stopping(&self) -> bool {
        *self.phase.borrow() != Phase::Serving
    }

    fn memory(&self) -> &MemoryAccount {
        &self.memory
    }

    fn certificates(&self) -> &ClientCertificates {
        &self.certificates
    }

    fn calls(&self) -> Vec<MethodCalls> {
        self.calls.read()
    }

    fn gather(&self) -> Vec<MetricFamily> {
        gather_used(&self.registry)
    }
}

/// The released interface to the other members, as the monitor needs it.
pub(crate) struct Exchange(pub(crate) Arc<dyn StatusExchange>);

impl monitor::Peers for Exchange {
    fn status(&self, member: MemberId) -> BoxFuture<Result<MemberStatus, String>> {
        self.0.fetch(member)
    }

    fn health(&self, member: MemberId) -> BoxFuture<Option<MemberHealth>> {
        self.0.fetch_health(member)
    }

    fn rejected_clients(&self, member: MemberId) -> BoxFuture<Option<Vec<RejectedClient>>> {
        let request = ObservationsRequest {
            rejected_clients: true,
            ..Default::default()
        };
        let observations = self.0.fetch_observations(member, request);
        Box::pin(async { Some(observations.await?.rejected_clients) })
    }

    fn runs_etcd(&self, member: MemberId) -> bool {
        self.0.runs_etcd(member)
    }
}
