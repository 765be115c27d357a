//! Announces traced requests to the other members, so that they add their spans to the trace.

use crate::state::inner::NodeInner;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;

/// Maximum time for an announcement. Later it would be useless, and the next ones wait for it.
const TIMEOUT: Duration = Duration::from_millis(100);

pub(crate) async fn run(node: Arc<NodeInner>) {
    let Some(traces) = &node.entry_traces else {
        return;
    };
    loop {
        let requests = tokio::select! {
            biased;
            () = node.stopping() => return,
            requests = traces.next_announcements() => requests,
        };
        let peers = &node.resources.peers;
        let mut announcements = JoinSet::new();
        for member in node.state.cluster().members() {
            if member.id != node.member && peers.connected_for(member.id).is_some() {
                announcements.spawn(peers.announce_traces(member.id, requests.clone()));
            }
        }
        // Best effort: the rest is cancelled.
        let _ = tokio::time::timeout(TIMEOUT, announcements.join_all()).await;
    }
}
