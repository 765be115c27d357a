//! Ends the start of a member that would need peers with an outdated release for its quorum.

use anyhow::anyhow;
use node::Handle;
use peer::rafthttp::Peers;
use std::time::Duration;

const CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// Completes when the voters that aren't outdated are no majority. A member that serves clients never waits for this: it
/// only refuses those peers.
pub(crate) async fn prevent_quorum(node: &Handle, peers: &Peers) -> anyhow::Error {
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        // A member that replays its log lists the voters of earlier times.
        if node.raft().applied() < node.raft().committed() {
            continue;
        }
        let cluster = node.cluster();
        let voters = cluster.voters().count();
        let outdated = cluster
            .voters()
            .filter_map(|voter| Some((&voter.name, peers.outdated(voter.id)?)));
        let (names, mut releases): (Vec<_>, Vec<_>) =
            outdated.map(|(name, release)| (name.as_str(), release)).unzip();
        if voters - names.len() <= voters / 2
            && let Some(release) = releases.pop()
        {
            return anyhow!("there is no quorum without {}: {release}", names.join(" and "));
        }
    }
}
