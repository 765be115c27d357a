//! Maintains the cluster version on the leader. It is the lowest version of all members: raised after all members were
//! upgraded, and lowered during a downgrade.

use crate::state::inner::NodeInner;
use membership::{Downgrade, Version, decide_cluster_version, version_in_cluster};
use model::Request;
use model::pb::membershippb::{ClusterVersionSetRequest, DowngradeInfoSetRequest};
use std::sync::Arc;
use std::time::Duration;

/// Interval of checks, unless members or the leader change.
const INTERVAL: Duration = Duration::from_secs(4);
/// A request for the version of a member gets an election timeout, and at least this.
const PEER_TIMEOUT_MIN: Duration = Duration::from_secs(1);

pub(crate) async fn run(node: Arc<NodeInner>) {
    loop {
        tokio::select! {
            biased;
            () = node.notifiers.versions.notified() => {}
            () = tokio::time::sleep(INTERVAL) => {}
            () = node.stopping() => return,
        }
        if let Some(term) = node.leadership.leading_term() {
            update_cluster_version(&node, term).await;
        }
    }
}

async fn update_cluster_version(node: &Arc<NodeInner>, term: u64) {
    // Wait for membership changes of earlier terms, which may not be applied yet.
    if node.read_barrier().await.is_err() {
        return;
    }
    let Ok(voter) = node.as_voter() else { return };
    let cluster = node.state.cluster();
    let mut versions = Vec::with_capacity(cluster.members().len());
    let own: Option<Version> = node.options.version.parse().ok();
    for member in cluster.members() {
        if member.id == node.member {
            versions.push(own.map(|own| version_in_cluster(own, cluster.version())));
            continue;
        }
        let request = node.options.peers.version(member.id);
        let limit = node.options.election_timeout.max(PEER_TIMEOUT_MIN);
        let response = tokio::time::timeout(limit, request).await.ok().flatten();
        versions.push(response.and_then(|version| version.parse().ok()));
    }
    // The lowest version only stands in until all members of a new cluster have responded.
    let kept = cluster
        .version()
        .filter(|version| node.keeps_etcd_version && *version > Version::LOWEST);
    match decide_cluster_version(cluster.version(), cluster.downgrade(), &versions) {
        Ok(Some(version)) if kept.is_some_and(|kept| version > kept) => {}
        Ok(Some(version)) => {
            tracing::info!(from = ?cluster.version(), to = %version, "setting cluster version");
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
