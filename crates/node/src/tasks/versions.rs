//! Maintains the cluster version on the leader. It is the lowest version of all members: raised after all members were
//! upgraded, and lowered during a downgrade.

use crate::state::inner::NodeInner;
use model::Request;
use model::pb::membershippb::{ClusterVersionSetRequest, DowngradeInfoSetRequest};
use state_machine::membership::{Cluster, Downgrade, Version, decide_cluster_version, version_in_cluster};
use std::sync::Arc;
use std::time::Duration;

/// Interval of checks, unless members or the leader change.
const INTERVAL: Duration = Duration::from_secs(4);
/// A request for the version of a member gets an election timeout, and at least this.
const PEER_TIMEOUT_MIN: Duration = Duration::from_secs(1);

/// A round in which all members have responded, and nothing had to change.
struct Settled {
    term: u64,
    cluster: Arc<Cluster>,
    asked_at: Duration,
}

impl Settled {
    /// Returns whether another round would have the same result. A member changes its version only with a restart, which
    /// ends its connection.
    fn holds(&self, node: &NodeInner, term: u64) -> bool {
        let age = node.clock.now().saturating_sub(self.asked_at);
        let is_same_process = |id| {
            node.resources
                .peers
                .connected_for(id)
                .is_some_and(|time| time > age)
        };
        let mut ids = self.cluster.members().map(|member| member.id);
        term == self.term
            && self.cluster == node.state.cluster()
            && ids.all(|id| id == node.member || is_same_process(id))
    }
}

pub(crate) async fn run(node: Arc<NodeInner>) {
    let mut settled: Option<Settled> = None;
    loop {
        tokio::select! {
            biased;
            () = node.notifiers.versions.notified() => {}
            () = tokio::time::sleep(INTERVAL) => {}
            () = node.stopping() => return,
        }
        if let Some(term) = node.leadership.leading_term()
            && !settled.as_ref().is_some_and(|settled| settled.holds(&node, term))
        {
            settled = update_cluster_version(&node, term).await;
        }
    }
}

async fn update_cluster_version(node: &Arc<NodeInner>, term: u64) -> Option<Settled> {
    // Wait for membership changes of earlier terms, which may not be applied yet.
    node.read_barrier().await.ok()?;
    let voter = node.as_voter().ok()?;
    let (cluster, asked_at) = (node.state.cluster(), node.clock.now());
    let mut versions = Vec::with_capacity(cluster.members().len());
    let own: Option<Version> = node.options.version.parse().ok();
    for member in cluster.members() {
        if member.id == node.member {
            versions.push(own.map(|own| version_in_cluster(own, cluster.version())));
            continue;
        }
        let request = node.resources.peers.version(member.id);
        let limit = node.options.election_timeout.max(PEER_TIMEOUT_MIN);
        let response = tokio::time::timeout(limit, request).await.ok().flatten();
        versions.push(response.and_then(|version| version.parse().ok()));
    }
    // The lowest version only stands in until all members of a new cluster have responded.
    let kept = cluster
        .version()
        .filter(|version| node.options.keep_cluster_version && *version > Version::LOWEST);
    let decision = decide_cluster_version(cluster.version(), cluster.downgrade(), &versions)
        .map(|version| version.filter(|version| kept.is_none_or(|kept| *version <= kept)));
    let is_settled =
        matches!(decision, Ok(None)) && cluster.downgrade() == Downgrade::Off && !versions.contains(&None);
    match decision {
        Ok(Some(version)) => {
            let from = cluster.version().map(|from| from.to_string());
            tracing::info!(from, to = %version, "setting cluster version");
            let request = Request::ClusterVersionSet(ClusterVersionSetRequest {
                ver: version.to_string(),
            });
            // A late proposal could undo the decision of the next leader.
            if let Err(error) = voter.propose_as_leader(term, request).await {
                tracing::warn!(%error, "failed to set cluster version; will retry");
            }
        }
        Ok(None) => {}
        Err(error) => {
            tracing::warn!(%error, "versions of the members are incompatible; cluster version unchanged")
        }
    }
    end_downgrade(node, &versions).await;
    is_settled.then_some(Settled {
        term,
        cluster,
        asked_at,
    })
}

/// Ends a downgrade when all members run the target version.
async fn end_downgrade(node: &Arc<NodeInner>, versions: &[Option<Version>]) {
    let cluster = node.state.cluster();
    let Downgrade::To(target) = cluster.downgrade() else {
        return;
    };
    let done = versions
        .iter()
        .all(|version| version.map(Version::cluster) == Some(target));
    if !done || cluster.version() != Some(target) {
        return;
    }
    let Ok(voter) = node.as_voter() else { return };
    tracing::info!(version = %target, "the cluster has been downgraded");
    let request = Request::DowngradeInfoSet(DowngradeInfoSetRequest {
        enabled: false,
        ver: String::new(),
    });
    if let Err(error) = voter.propose(request).await {
        tracing::warn!(%error, "failed to end the downgrade; will retry");
    }
}
