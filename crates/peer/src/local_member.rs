//! This member, as the handlers of requests from other members see it.

use crate::{JoinHandler, JoinRequest, JoinResponse, StoreEngine, Versions};
use model::Rejection;
use model::pb::etcdserverpb as pb;
use model::pb::quorate::attribution::v1::{Observations, ObservationsRequest};
use model::pb::quorate::console::v1::{MemberHealth, MemberStatus};
use node::{BoxFuture, Handle, WeakHandle};
use std::sync::{Arc, OnceLock};

/// The parts of this member that serve other members.
pub struct LocalMember {
    /// The node. The handle is weak, so that open connections do not keep the store of a stopped member open.
    pub node: WeakHandle,
    /// Returns Quorate's version. It is a function because tests upgrade a member while it runs.
    pub release: Box<dyn Fn() -> &'static str + Send + Sync>,
    /// Automatic member replacement, if it is configured.
    pub joins: Option<JoinHandler>,
    /// What the consoles of other members ask for.
    pub reports: Arc<Reports>,
}

type Source<T> = OnceLock<Box<dyn Fn() -> Option<T> + Send + Sync>>;
type Query<Q, T> = OnceLock<Box<dyn Fn(Q) -> BoxFuture<Option<T>> + Send + Sync>>;

/// Sources of reports about this member. They are set when its gateway starts, and return `None` after it has stopped.
#[derive(Default)]
pub struct Reports {
    /// Its state, as the console shows it.
    pub status: Source<MemberStatus>,
    /// Its problems.
    pub health: Source<MemberHealth>,
    /// What it has seen of its clients.
    pub observations: Query<ObservationsRequest, Observations>,
}

impl LocalMember {
    /// Passes a request to the node. The sender can only act on a rejection, so a local fault is reported as a stop, after
    /// which it asks another member.
    pub(crate) async fn ask<T, F>(&self, request: impl FnOnce(Handle) -> F) -> Result<T, Rejection>
    where
        F: Future<Output = node::Result<T>>,
    {
        let node = self.node.upgrade().ok_or(Rejection::NoLeader)?;
        request(node).await.map_err(|error| match error {
            node::Error::Rejected(rejection) => rejection,
            _ => Rejection::Stopped,
        })
    }

    /// Handles a request of automatic member replacement. With `needs_proof`, only the successor of a member at that
    /// member's listed URLs may be admitted. The error says why the sender is rejected.
    pub(crate) async fn join(&self, request: JoinRequest, needs_proof: bool) -> Result<JoinResponse, String> {
        match (self.node.upgrade(), &self.joins) {
            (Some(node), Some(joins)) => joins.handle(&node, request, needs_proof).await,
            (Some(node), None) if node.is_leader() => {
                Err("the leader runs without --target-voters; set it on every member".to_owned())
            }
            _ => Ok(JoinResponse::NotLeader),
        }
    }

    pub(crate) fn has_leader(&self) -> bool {
        self.node.upgrade().is_some_and(|node| node.leader().is_some())
    }

    pub(crate) fn versions(&self, etcd_version: &str) -> Versions {
        let cluster = self.node.upgrade().and_then(|node| node.cluster().version());
        let server = match etcd_version.parse() {
            Ok(ours) => state_machine::membership::version_in_cluster(ours, cluster).to_string(),
            Err(_) => etcd_version.to_owned(),
        };
        let cluster_or = |without: &str| cluster.map_or_else(|| without.to_owned(), |it| it.to_string());
        Versions {
            server,
            cluster: cluster_or("not_decided"),
            storage: cluster_or("unknown"),
            quorate: (self.release)().to_owned(),
        }
    }

    pub(crate) fn members(&self) -> Vec<pb::Member> {
        let listed = |node: Handle| {
            node.cluster()
                .listed()
                .map(state_machine::membership::Member::to_pb)
                .collect()
        };
        self.node.upgrade().map(listed).unwrap_or_default()
    }

    pub(crate) fn store_engine(&self) -> Option<StoreEngine> {
        let (name, key_bytes_max) = self.node.upgrade()?.maintenance().store_engine();
        Some(StoreEngine {
            name: name.to_owned(),
            key_bytes_max: key_bytes_max as u64,
        })
    }
}
