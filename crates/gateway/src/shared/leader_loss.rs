//! Decides when calls that require a leader (`hasleader`) fail.
//!
//! etcd's clients give up a watch for good after `no leader`. When the leader crashes, its clients arrive at the other
//! members just as those elect a new one. So a new call gets as much time as an open stream: both fail only when the
//! loss of the leader has lasted.

use super::Shared;
use super::quorum_loss::needs_quorum;
use crate::status::rejected;
use crate::transport::client::Phase;
use crate::transport::refusal::refusal;
use api::methods::{Rpc, RpcService};
use model::Rejection;
use std::sync::Arc;
use tokio::sync::watch;
use tokio::time::Instant;
use tonic::Status;

/// Reports whether the loss of the leader has lasted.
pub(crate) async fn monitor(shared: Arc<Shared>, has_lasted: watch::Sender<bool>) {
    // etcd ends streams at the third of its checks, which are one election timeout apart.
    let grace = shared.node.election_timeout() * 5 / 2;
    let mut leader = shared.node.leader_watch();
    while leader.wait_for(Option::is_none).await.is_ok() {
        let elected = async { leader.wait_for(Option::is_some).await.is_ok() };
        if tokio::time::timeout(grace, elected).await.is_err() {
            has_lasted.send_replace(true);
            // `shared` keeps the sender.
            let _ = leader.wait_for(Option::is_some).await;
            has_lasted.send_replace(false);
        }
    }
}

impl Shared {
    /// Returns whether a call that requires a leader fails without waiting for one.
    pub(crate) fn lacks_leader_for(&self, method: Rpc) -> bool {
        // Clients use health checks to choose a member, and would take a delay for a hang.
        self.node.leader().is_none() && (*self.leaderless.borrow() || method.service() == RpcService::Health)
    }

    /// Waits until calls that require a leader must fail.
    pub(crate) async fn leader_lost(&self) {
        // The monitor may not have seen a new leader yet.
        let is_lost = |has_lasted: &bool| *has_lasted && self.node.leader().is_none();
        if self.leaderless.clone().wait_for(is_lost).await.is_err() {
            std::future::pending().await
        }
    }

    /// Holds a call that requires a leader back during an election, but not beyond `limit`.
    pub(crate) async fn wait_for_leader(&self, method: Rpc, limit: Option<Instant>) -> Result<(), Status> {
        let (mut leader, mut phase) = (self.node.leader_watch(), self.phase.clone());
        let expired = async {
            match limit {
                Some(limit) => tokio::time::sleep_until(limit).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            true = async { leader.wait_for(Option::is_some).await.is_ok() } => Ok(()),
            _ = phase.wait_for(|phase| *phase != Phase::Serving) => Err(rejected(Rejection::Stopped)),
            () = self.quorum_loss.wait_until_lost(method.rules().quorum), if needs_quorum(method) => Err(refusal()),
            () = self.leader_lost() => Err(rejected(Rejection::NoLeader)),
            () = expired => Err(rejected(Rejection::NoLeader)),
        }
    }
}
